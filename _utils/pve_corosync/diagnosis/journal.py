"""What the journal of a run says of it in short: its phases, how it ended, when. Pure."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Any

from pve_corosync.diagnosis import phases
from pve_corosync.pillar.layout import Layout
from pve_corosync.results import BAD, BROKEN_OFF, OPEN, UNDER_WAY

#: in journals of earlier releases, the end of links that the watch staged for nothing: others count before it
WITHDRAWN = "withdrawn"
#: the phase that an orchestration to a layout ends with, the first one, and the one of a quorum device.
LAST = phases.PHASES["verify"]
LINKS = phases.PHASES["apply"]
DEVICE = "quorum device"
#: what is done to nodes, whose names the first line has; it is one phase.
ON_MEMBERS = ("rebuild", "remove", "reboot")
#: phases that tell whether the links of a layout connect, and how they end then.
TESTS = {("probe", "done"): True, ("probe", "failed"): False, (LINKS, "reached"): True}
#: the event of a test of the layout that is active: it says nothing of a later change to that layout.
ACTIVE = "the layout is active"
#: a run that continues another one begins within this: the watch tries again after 10 minutes at most.
CONTINUED_S = 660
#: after so long the same command means a new piece of work, in seconds.
LEFT_OPEN_S = 4 * 3600


def past_run(lines: list[dict], over: bool) -> dict:
    """Return one run in short.

    :param lines: the journal of the run, in its order; not empty.
    :param over: whether it is no longer at work: without an end it was broken off then.
    :returns: ``{"jid", "cluster", "layout", "by", "command", "result", "seconds", "begun", "begun_at",
        "ended_at", "codes", "summary", "phases", "does", "node"}``; times in seconds, ``begun`` as text.
        ``by`` and ``command`` are "" if the journal does not have them, as those of earlier releases.
        ``does`` is the function of the runner that does the same again, ``apply`` for a run to a layout.
    """
    first = lines[0]
    rows = [_in_short(part) for part in parts(lines)]
    rows = [row for row in rows if row["result"] != WITHDRAWN] or rows[-1:]
    bad = [row for row in rows if row["result"] in BAD]
    seconds = sum(row["seconds"] or 0 for row in rows)
    last = (bad or rows)[-1]
    result = last["result"] or BROKEN_OFF
    if not over and not (rows[-1]["result"] and rows[-1]["phase"] == LAST):
        result = UNDER_WAY
    elif not bad and last["result"]:  # of several phases the first one tells whether the links were moved
        result = rows[0]["result"]
    elif bad and last is not rows[0] and result == "refused":
        result = "failed"  # the phases before it were carried out, so the run is half done
    does, node = _work(first)
    codes = []
    for row in rows:
        codes += row["codes"]
    return {
        "does": does,
        "node": node,
        "jid": str(first["jid"]),
        "cluster": first["cluster"],
        "layout": first.get("layout", "?"),
        "by": str(first.get("user") or first.get("by") or ""),
        "command": str(first.get("command") or ""),
        "result": result,
        "seconds": round(seconds, 2) or None,
        "begun": time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(first["time"])),
        "begun_at": first["time"],
        "ended_at": rows[-1]["ended_at"],
        "codes": list(dict.fromkeys(codes)),
        "summary": last["summary"],
        "phases": rows,
    }


def left_open(past: Iterable[dict], now: float) -> dict | None:
    """Return the last run that changed something, if it did not end well.

    :param past: runs as :func:`past_run` returns them, the newest first. :param now: seconds of the epoch.
    """
    for run in past:
        phases_of_run = {row["phase"] for row in run.get("phases") or ()}
        if run["result"] == "refused" or phases_of_run in ({"probe"}, {LAST}):
            continue  # it only asked
        over = run.get("does") == "reboot" and now - run["begun_at"] > LEFT_OPEN_S
        return run if run["result"] in OPEN and not over else None
    return None


def last_test(past: Iterable[dict], layout: Layout) -> dict[str, Any] | None:
    """Return ``{"at", "ok", "summary", "codes"}`` of the last test of a layout; None without one.

    A test that passed proves nothing if the layout has other addresses or ports now. One that failed counts
    until it is repeated.

    :param past: runs, newest first, of ``journal.past_run``.
    """
    for run in past:
        for phase in reversed(run.get("phases") or ()):
            ok = TESTS.get((phase["phase"], phase.get("result")))
            if (phase.get("layout") or run["layout"]) != layout.name or ok is None or phase.get("active"):
                continue
            if ok and phase.get("fingerprint") != layout.fingerprint:
                return None
            about = {"summary": phase.get("summary") or "", "codes": phase.get("codes") or []}
            return about | {"at": run["begun_at"], "ok": ok}
    return None


def continues(lines: list[dict], before: list[dict]) -> bool:
    """Tell whether a run continued the one before it in their cluster: both are about one outage.

    A failover that stopped is tried again. The watch of earlier releases moved the links in one run, and did
    the rest in another.
    """
    first = lines[0]
    last = before[-1]
    rows = [_in_short(part) for part in parts(before)]
    to_layout = {rows[0]["phase"], _in_short(parts(lines)[0])["phase"]} == {LINKS}
    finished = rows[-1]["phase"] == LAST and not any(row["result"] in BAD for row in rows)
    same = first.get("layout") == before[0].get("layout")
    return to_layout and same and not finished and 0 <= first["time"] - last["time"] < CONTINUED_S


def _work(first: dict) -> tuple[str, str | None]:
    """Return what a run was for, by the first line of its journal, and the node that it was for."""
    for does in ON_MEMBERS:
        if does in first:
            return does, first[does]
    if first.get("phase") == DEVICE:
        return "device", None
    return ("restart" if first.get("strategy") == "restart" else "apply"), None


def parts(lines: list[dict]) -> list[list[dict]]:
    """Return the lines of each phase of a run, from its line "begun" on."""
    grouped: list[list[dict]] = []
    for line in lines:
        if line["event"] == "begun" or not grouped:
            grouped.append([])
        grouped[-1].append(line)
    return grouped


def _in_short(part: list[dict]) -> dict:
    end = next((line for line in part if line["event"] == "ended"), {})
    return {
        "phase": part[0].get("phase") or next((does for does in ON_MEMBERS if does in part[0]), LINKS),
        "layout": part[0].get("layout") or "",
        "result": end.get("result") or "",
        "seconds": (end.get("seconds") or {}).get("total"),
        "ended_at": end.get("time"),
        "codes": end.get("codes") or [],
        "summary": end.get("summary") or "",
        "active": any(line["event"] == ACTIVE for line in part),
        "fingerprint": part[0].get("fingerprint") or "",
    }
