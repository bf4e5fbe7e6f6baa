"""Summary of a run's journal: its phases, result and times. Pure."""

from __future__ import annotations

import itertools
import time
from collections.abc import Iterable
from typing import Any

from pve_corosync import results
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan import phases
from pve_corosync.report import ChecklistItem, PastRun
from pve_corosync.results import BROKEN_OFF, UNDER_WAY, Result

#: a result in older journals: the watch prepared a link change on the nodes, but did not need to execute it.
#: Such a phase is ignored if the run has other phases.
WITHDRAWN = "withdrawn"
#: the name in a run's journal of the last phase of a layout change, the exit checklist.
LAST_PHASE = phases.PHASES["verify"]
#: the name in a run's journal of the first phase of a layout change, which changes the links.
LINKS_PHASE = phases.PHASES["apply"]
#: the name in a run's journal of the phase of a QDevice change.
DEVICE_PHASE = "quorum device"
#: the watch changes the strict ping settings of ``leave_lossy_links`` in a separate run, which consists of
#: this one phase.
TIMERS_PHASE = "link timers"
#: the watch rejoins a node that it had skipped in a separate run, which consists of this one phase.
REJOIN_PHASE = "rejoin"
#: the same for its stop of a node that stalls the others.
STOP_PHASE = "stop of Corosync"
#: the faults that a probe's test of the links measures. ``probe-silent`` is none of them: it says that a node
#: has tested nothing, as one does that lacks its address.
MEASURED_FAULTS = ("network-unstable", "port-busy", "port-filtered")
#: operations on members, each with a single phase. The journal's first line has the operation as a key, with
#: the node names or the VMID as its value.
MEMBER_OPERATIONS = ("rebuild", "remove", "reboot", "recover")
#: ``{(phase, result): whether the test passed}`` for the phases that show whether a layout's links connect.
LINK_TESTS = {("probe", "done"): True, ("probe", "failed"): False, (LINKS_PHASE, "reached"): True}
#: the code of a failed login in a rehearsal, or before a planned move of the node names.
SSH_REFUSED = "ssh-refused"
#: the codes of all that such a test can find on the network of the names: SSH, its forwarding, and port 8006.
NAME_FAULTS = (SSH_REFUSED, "forwarding-refused", "web-unreachable")
#: the names in a run's journal of the exit checklist's checks of SSH and of the links.
SSH_ITEM, LINKS_ITEM = "PVE's ssh", "links connected"
#: the journal event of a rehearsal whose layout is already active. Such a rehearsal does not prove that a
#: later change to that layout would work.
ACTIVE = "the layout is active"
#: the journal event of a rehearsal that has failed while a network of the pillar's layout was down.
INCONCLUSIVE = "inconclusive"
#: the journal event with the layout that a node's run has selected from the facts. It corrects the layout in
#: the journal's first line.
SELECTED = "selected"
#: the journal event of a run that stops waiting for the nodes, because a network has failed.
OUTAGE = "outage"
#: the journal event of a run that gives up the cluster's lock to another run.
DISPLACED = "displaced"
#: the longest gap in seconds after which a run still counts as a retry of the previous run. The watch retries
#: after 10 minutes at most.
MAX_RETRY_GAP_S = 660
#: seconds after which repeating a reboot or a guest's recovery starts anew instead of resuming the
#: unfinished run. The limit does not apply to layout changes.
RESUME_WINDOW_S = 4 * 3600


def summarize_run(lines: list[dict], has_ended: bool) -> PastRun:
    """Return the summary of one run.

    :param lines: The journal of the run, in order; not empty.
    :param has_ended: Whether the run is no longer running. A journal without an ``ended`` line then means
        that the run was interrupted.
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
        "codes": list(dict.fromkeys(code for row in rows for code in row["codes"])),
        "summary": last["summary"],
        "error": next((row["error"] for row in failures), ""),
        "phases": rows,
    }


def _find_layout(rows: list[dict]) -> str:
    """Return the layout of the run's last link change, ignoring rollbacks; "" if there is none.

    A run can have several link changes, because a failover may switch to a second layout.
    """
    changes = [row for row in rows if row["phase"] == LINKS_PHASE and not row["rollback"]]
    return changes[-1]["layout"] if changes else ""


def read_result(lines: list[dict]) -> Result:
    """Return the result of a run that is over, from its journal."""
    outcomes = [(row["phase"], row["result"] or BROKEN_OFF) for row in _list_phases(lines)]
    return results.combine_phases(outcomes)


def is_preview(run: PastRun) -> bool:
    """Return whether a run had ``test=True``; older journals show that only in the result."""
    return results.is_preview(run["result"]) or any(row.get("test") for row in run.get("phases") or ())


def find_unfinished_run(past: Iterable[PastRun], now: float) -> PastRun | None:
    """Return the run that was left unfinished and still needs to be completed, or None.

    This is the last run that changed something, if it did not succeed. After a successful layout change, it
    can be a recent earlier run that had to give up the cluster's lock, such as a reboot that a failover
    displaced.

    An unfinished reboot is ignored once it is older than :data:`RESUME_WINDOW_S`.

    :param past: The runs as :func:`summarize_run` returns them, the newest first.
    :param now: The current time in seconds since the epoch.
    """
    is_last = True
    for run in past:
        phases_of_run = {row["phase"] for row in run.get("phases") or ()}
        if run["result"] == "refused" or is_preview(run) or phases_of_run in ({"probe"}, {LAST_PHASE}):
            continue  # a refused run, a preview, a rehearsal or a mere checklist changes nothing
        if phases_of_run in ({TIMERS_PHASE}, {REJOIN_PHASE}, {STOP_PHASE}):
            # Ignore a run in which the watch only changed ping settings, or stopped or rejoined a node. It
            # finishes no earlier run, and the watch itself retries it if it fails.
            continue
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
    """Return ``{"at", "ok", "summary", "codes", "is_complete"}`` of the last test of a layout, or None.

    ``codes`` are the codes of the test's findings, and ``is_complete`` says whether SSH, its forwarding
    and port 8006 have worked between the nodes. ``is_partial`` is added if only these have failed.

    A rehearsal by ``corosync.probe`` is a test, and so is a successful change to the layout. A passed test no
    longer counts if the layout has other addresses or ports now. A failed test counts until the layout is
    tested again. It is ignored from the start if a network of the pillar's layout was down during the test. A
    test that only missed an address gives None.

    :param past: The runs as :func:`summarize_run` returns them, the newest first.
    """
    for run in past:
        for phase in reversed(run.get("phases") or ()):
            ok = LINK_TESTS.get((phase["phase"], phase.get("result", "")))
            is_of_layout = (phase.get("layout") or run["layout"]) == layout.name
            if not is_of_layout or ok is None or phase.get("active") or phase.get("inconclusive"):
                continue
            if not ok and _lacked_only_an_address(phase):
                return None
            if ok and phase.get("fingerprint") != layout.fingerprint:
                return None
            details = {"summary": phase.get("summary") or "", "codes": phase.get("codes") or []}
            if phase.get("is_partial"):
                details["is_partial"] = True
            is_complete = any(row.get("ssh_error") == "" for row in run["phases"])
            is_complete &= {*details["codes"]}.isdisjoint((*NAME_FAULTS, "web-untested"))
            return details | {"at": run["begun_at"], "ok": ok, "is_complete": is_complete}
    return None


def find_ssh_failure(past: Iterable[PastRun], layouts: Layouts, network: str) -> dict[str, Any] | None:
    """Return the last test of SSH on a network if it has failed, in the form of :func:`find_last_test`.

    Only a later rehearsal or exit checklist that passes SSH on this network cancels a failure. A change of
    the links does not, because it logs in nowhere. ``can_earn_ban`` says whether sshd has refused a login
    since the last pass.

    :param past: The runs as :func:`summarize_run` returns them, the newest first.
    """
    tests = (
        phase | {"at": run["begun_at"]}
        for run in past
        for phase in reversed(run.get("phases") or ())
        if "ssh_error" in phase and not phase.get("inconclusive") and not _lacked_only_an_address(phase)
        if layouts.has(phase["layout"]) and layouts[phase["layout"]].primary == network
    )
    if not (failures := [*itertools.takewhile(lambda test: test["ssh_error"], tests)]):
        return None
    last = {"at": failures[0]["at"], "ok": False, "summary": failures[0]["ssh_error"], "codes": [SSH_REFUSED]}
    return last | {"is_partial": True, "can_earn_ban": any(test.get("can_earn_ban") for test in failures)}


def find_closed_networks(past: Iterable[PastRun], layouts: Layouts) -> dict[str, float]:
    """Return ``{network: time}`` of the networks on which the last test of a link's port has failed.

    :param past: The runs as :func:`summarize_run` returns them, the newest first.
    """
    closed: dict[str, float] = {}
    passed: set[str] = set()
    for run in past:
        for phase in reversed(run.get("phases") or ()):
            for network in {*phase.get("closed_networks", ())} - passed:
                closed.setdefault(network, phase["ended_at"])
            has_passed = LINK_TESTS.get((phase["phase"], phase.get("result", "")))
            if has_passed and layouts.has(phase.get("layout", "")):
                passed.update(link.network for link in layouts[phase["layout"]].links.values())
    return closed


def _lacked_only_an_address(phase: dict[str, Any]) -> bool:
    """Return whether a test missed an address on a node, and measured no fault.

    Such a test tells status nothing: status checks the addresses itself, and the pillar may be corrected by
    now.
    """
    codes = set(phase.get("codes") or ())
    return "address-absent" in codes and codes.isdisjoint(MEASURED_FAULTS)


def is_continuation(lines: list[dict], previous: list[dict]) -> bool:
    """Return whether a run continues the previous run of its cluster, during the same outage.

    That happens when a failover that stopped is retried. Also, the watch of earlier releases moved the links
    in one run, and did the rest in another.

    Both runs must begin with the links of the same layout, and be less than :data:`MAX_RETRY_GAP_S` apart.
    The previous run must have failed, or stopped before its last phase.
    """
    first = lines[0]
    last = previous[-1]
    rows = [_summarize_phase(part) for part in split_phases(previous)]
    to_layout = {rows[0]["phase"], _summarize_phase(split_phases(lines)[0])["phase"]} == {LINKS_PHASE}
    finished = rows[-1]["phase"] == LAST_PHASE and not any(results.is_failure(row["result"]) for row in rows)
    same_layout = first.get("layout") == previous[0].get("layout")
    return to_layout and same_layout and not finished and 0 <= first["time"] - last["time"] < MAX_RETRY_GAP_S


def _find_operation(first: dict) -> tuple[str, str | None]:
    """Return a run's operation and its target (node names, a VMID or None), from its journal's first line."""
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
    changes = [place for place, row in enumerate(rows) if row["phase"] == LINKS_PHASE and not row["rollback"]]
    for first, second in reversed([*itertools.pairwise(changes)]):
        if rows[first]["layout"] != rows[second]["layout"]:
            _supersede(rows[first:second], rows[second]["result"] or BROKEN_OFF)
    return rows


def _supersede(rows: list[dict], result: Result) -> None:
    """Update the results of the phases for a layout that the run gave up in favor of another layout.

    The first link change gets the combined result of both link changes (``results.combine_attempts``): it has
    failed if the second has failed, and otherwise succeeded.

    :param rows: The link change to the first layout, and the phases after it. They are changed in place.
    :param result: The result of the link change to the other layout. If that succeeded, the failures of the
        later phases count as done.
    """
    links, *later = rows
    links["result"] = results.combine_attempts(links["result"], result)
    for row in later:
        if results.is_failure(row["result"]) and results.is_success(result):
            row["result"] = "done"


def _summarize_phase(lines: list[dict]) -> dict:
    end = next((line for line in lines if line["event"] == "ended"), {})
    row: dict[str, Any] = {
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
    if any(line["event"] == INCONCLUSIVE for line in lines):
        row["inconclusive"] = True
    # The checks within a link change lack SSH, and a failure there has a finding of its own.
    items = next((line["items"] for line in lines if line["event"] == "verified"), ())
    checks = {item["item"]: item for item in items if row["phase"] == LAST_PHASE}
    problems = [item for item in end.get("findings") or () if item["severity"] == "error"]
    if results.is_failure(row["result"]):
        texts = [format_message("item-seen", **item) for item in checks.values() if not item["ok"]]
        causes = [item for item in problems if not item.get("data", {}).get("forced")]
        row["error"] = [*texts, *(item["text"] for item in causes), row["summary"]][0]
        if causes and all(item["code"] in NAME_FAULTS for item in causes):
            row["is_partial"] = True
    if (ssh_error := _read_ssh_test(row, checks, problems)) is not None:
        row["ssh_error"] = ssh_error
    filtered = [item.get("data", {}) for item in problems if item["code"] == "port-filtered"]
    if closed := {data["network"] for data in filtered if "network" in data and not data.get("forced")}:
        row["closed_networks"] = sorted(closed)
    if any(item.get("data", {}).get("can_earn_ban") for item in end.get("findings") or ()):
        row["can_earn_ban"] = True
    return row


def _read_ssh_test(row: dict, checks: dict[str, ChecklistItem], problems: list[Finding]) -> str | None:
    """Return why SSH has failed in a phase; "" if it has passed, and None if the phase shows neither.

    Forwarding and port 8006 count as part of that test. A failed check says nothing about SSH if a node or a
    link was down as well. Nor does a checklist's warning show whether the move has caused its fault.
    """
    if refusals := [item["text"] for item in problems if item["code"] in NAME_FAULTS]:
        return refusals[0]
    if SSH_ITEM in checks and checks[LINKS_ITEM]["ok"]:
        if not checks[SSH_ITEM]["ok"]:
            return format_message("item-seen", **checks[SSH_ITEM])
        return "" if {*row["codes"]}.isdisjoint(NAME_FAULTS) else None
    return "" if (row["phase"], row["result"]) == ("probe", "done") else None
