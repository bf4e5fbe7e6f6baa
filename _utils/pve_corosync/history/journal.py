"""Summary of a run's journal: its phases, result and times. Pure."""

from __future__ import annotations

import itertools
import time
from collections.abc import Iterable
from typing import Any

from pve_corosync import results
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan import phases
from pve_corosync.report import PastRun
from pve_corosync.results import BROKEN_OFF, UNDER_WAY, Result

#: result, in older journals, of links that the watch staged but did not need; other phases take precedence
WITHDRAWN = "withdrawn"
#: the last and the first phase of an orchestration to a layout, and the phase of a quorum device.
LAST_PHASE = phases.PHASES["verify"]
LINKS_PHASE = phases.PHASES["apply"]
DEVICE_PHASE = "quorum device"
#: the only phase of a run by which the watch changes the timers of ``leave_lossy_links``.
TIMERS_PHASE = "link timers"
#: the same of one by which it brings back a node that it has skipped.
REJOIN_PHASE = "rejoin"
#: single-phase operations on members; the journal's first line has the node names, or the VMID.
MEMBER_OPERATIONS = ("rebuild", "remove", "reboot", "recover")
#: ``{(phase, result): passed}`` of the phases that test whether a layout's links connect.
LINK_TESTS = {("probe", "done"): True, ("probe", "failed"): False, (LINKS_PHASE, "reached"): True}
#: the event that marks a test of the active layout, which proves nothing about a later change to it.
ACTIVE = "the layout is active"
#: the event by which a node's run corrects the layout of its first line, once it has the facts.
SELECTED = "selected"
#: the event by which a run stops waiting for the nodes, because a network has failed.
OUTAGE = "outage"
#: the event by which a run leaves the cluster's lock to another.
DISPLACED = "displaced"
#: seconds within which a run can continue the previous one: the watch retries after 10 minutes at most.
MAX_RETRY_GAP_S = 660
#: seconds after which the same command starts anew instead of resuming.
RESUME_WINDOW_S = 4 * 3600


def summarize_run(lines: list[dict], has_ended: bool) -> PastRun:
    """Return the summary of one run.

    :param lines: the journal of the run, in order; not empty.
    :param has_ended: whether the run is no longer running; a journal without an end then means an
    interruption.
    """
    first = lines[0]
    rows = _list_phases(lines)
    failures = [row for row in rows if results.is_failure(row["result"])]
    seconds = sum(row["seconds"] or 0 for row in rows)
    last = (failures or rows)[-1]
    result = read_result(lines)
    if not has_ended and not (rows[-1]["result"] and rows[-1]["phase"] == LAST_PHASE):
        result = UNDER_WAY
    operation, node = _find_operation(first)
    codes = []
    for row in rows:
        codes += row["codes"]
    return {
        "does": operation,
        "node": node,
        "jid": str(first["jid"]),
        "cluster": first["cluster"],
        "layout": _find_layout(rows) or first.get("layout", "?"),
        "by": str(first.get("user") or first.get("by") or ""),
        "command": str(first.get("command") or ""),
        "until": first.get("until"),
        "result": result,
        "seconds": round(seconds, 2) or None,
        "begun": time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(first["time"])),
        "begun_at": first["time"],
        "ended_at": rows[-1]["ended_at"],
        "codes": list(dict.fromkeys(codes)),
        "summary": last["summary"],
        "phases": rows,
    }


def _find_layout(rows: list[dict]) -> str:
    """Return the layout of the last link change but a rollback: a failover may go on to a second one."""
    changes = [row for row in rows if row["phase"] == LINKS_PHASE and not row["rollback"]]
    return changes[-1]["layout"] if changes else ""


def read_result(lines: list[dict]) -> Result:
    """Return the result of a run that is over, from its journal."""
    return results.combine_phases(
        [(row["phase"], row["result"] or BROKEN_OFF) for row in _list_phases(lines)]
    )


def is_preview(run: PastRun) -> bool:
    """Return whether a run had ``test=True``; older journals show that only in the result."""
    return results.is_preview(run["result"]) or any(row.get("test") for row in run.get("phases") or ())


def find_unfinished_run(past: Iterable[PastRun], now: float) -> PastRun | None:
    """Return the last run that changed something, if it did not succeed, or else the run that it displaced.

    :param past: runs as :func:`summarize_run` returns them, the newest first. :param now: seconds of the
    epoch.
    """
    is_last = True
    for run in past:
        phases_of_run = {row["phase"] for row in run.get("phases") or ()}
        if run["result"] == "refused" or is_preview(run) or phases_of_run in ({"probe"}, {LAST_PHASE}):
            continue  # it changed nothing
        if phases_of_run in ({TIMERS_PHASE}, {REJOIN_PHASE}):
            continue  # it completes no other run, and the watch repeats it
        is_open = results.is_unfinished(run["result"])
        is_old = now - run["begun_at"] > RESUME_WINDOW_S
        if is_open and is_last:
            return None if is_old and run.get("does") == "reboot" else run
        if run.get("does", "apply") != "apply":
            was_displaced = any(row.get("displaced") for row in run.get("phases") or ())
            return run if is_open and was_displaced and not is_old else None
        is_last = False
    return None


def find_last_test(past: Iterable[PastRun], layout: Layout) -> dict[str, Any] | None:
    """Return ``{"at", "ok", "summary", "codes"}`` of the last test of a layout; None without one.

    A test that passed proves nothing if the layout has other addresses or ports now. One that failed counts
    until it is repeated.

    :param past: runs as :func:`summarize_run` returns them, the newest first.
    """
    for run in past:
        for phase in reversed(run.get("phases") or ()):
            ok = LINK_TESTS.get((phase["phase"], phase.get("result", "")))
            if (phase.get("layout") or run["layout"]) != layout.name or ok is None or phase.get("active"):
                continue
            if ok and phase.get("fingerprint") != layout.fingerprint:
                return None
            details = {"summary": phase.get("summary") or "", "codes": phase.get("codes") or []}
            return details | {"at": run["begun_at"], "ok": ok}
    return None


def is_continuation(lines: list[dict], previous: list[dict]) -> bool:
    """Return whether a run continues the previous run of its cluster, during the same outage.

    A failover that stopped is retried. The watch of earlier releases moved the links in one run, and did the
    rest in another.
    """
    first = lines[0]
    last = previous[-1]
    rows = [_summarize_phase(part) for part in split_phases(previous)]
    to_layout = {rows[0]["phase"], _summarize_phase(split_phases(lines)[0])["phase"]} == {LINKS_PHASE}
    finished = rows[-1]["phase"] == LAST_PHASE and not any(results.is_failure(row["result"]) for row in rows)
    same_layout = first.get("layout") == previous[0].get("layout")
    return to_layout and same_layout and not finished and 0 <= first["time"] - last["time"] < MAX_RETRY_GAP_S


def _find_operation(first: dict) -> tuple[str, str | None]:
    """Return a run's operation and its target node, from the first line of its journal."""
    for operation in MEMBER_OPERATIONS:
        if operation in first:
            return operation, first[operation]
    if first.get("phase") == DEVICE_PHASE:
        return "device", None
    return ("restart" if first.get("strategy") == "restart" else "apply"), None


def split_phases(lines: list[dict]) -> list[list[dict]]:
    """Return the journal lines grouped by phase; each phase starts at its "begun" line."""
    grouped: list[list[dict]] = []
    for line in lines:
        if line["event"] == "begun" or not grouped:
            grouped.append([])
        grouped[-1].append(line)
    return grouped


def _list_phases(lines: list[dict]) -> list[dict]:
    rows = [_summarize_phase(part) for part in split_phases(lines)]
    rows = [row for row in rows if row["result"] != WITHDRAWN] or rows[-1:]
    changes = [row for row in rows if row["phase"] == LINKS_PHASE and not row["rollback"]]
    for first, second in reversed([*itertools.pairwise(changes)]):
        if first["layout"] != second["layout"]:
            _supersede(rows[rows.index(first) : rows.index(second)], second["result"] or BROKEN_OFF)
    return rows


def _supersede(rows: list[dict], result: Result) -> None:
    """Let the result of a link change to another layout stand for the phases of the layout before it."""
    links, *later = rows
    links["result"] = results.combine_attempts(links["result"], result)
    for row in later:
        if results.is_failure(row["result"]) and results.is_success(result):
            row["result"] = "done"


def _summarize_phase(lines: list[dict]) -> dict:
    end = next((line for line in lines if line["event"] == "ended"), {})
    row = {
        "phase": lines[0].get("phase")
        or next((operation for operation in MEMBER_OPERATIONS if operation in lines[0]), LINKS_PHASE),
        "layout": lines[0].get("layout") or "",
        "result": end.get("result") or "",
        "seconds": (end.get("seconds") or {}).get("total"),
        "ended_at": end.get("time"),
        "codes": end.get("codes") or [],
        "summary": end.get("summary") or "",
        "active": any(line["event"] == ACTIVE for line in lines),
        "rollback": bool(lines[0].get("is_rollback")),
        "test": bool(lines[0].get("test")),
        "fingerprint": lines[0].get("fingerprint") or "",
    }
    if any(line["event"] == DISPLACED for line in lines):
        row["displaced"] = True
    return row
