"""Ceph around the reboot of a node: ``noout`` on its OSDs meanwhile, and the waits before and after.

The node records where the flag was set, so any later run can remove it. A flag that was already set stays.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.response_schemas import checked
from pve_corosync.findings import Finding, errors, found
from pve_corosync.members.ceph import SURVEY_SCHEMA, check_ceph
from pve_corosync.members.procedure import Procedure, Stopped
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import MasterBackend

#: seconds for a survey, and between two of them.
SURVEY_S = 45
PAUSE_S = 3.0
#: seconds that the run waits for Ceph although the operator has forced its finding.
FORCED_S = 120
#: the survey of a node without Ceph.
NO_CEPH = {"configured": False}


def mark_unchecked(
    request: Request, backend: MasterBackend, nodes: Sequence[str], returned: dict[str, Any]
) -> dict[str, Any]:
    """Return answers to ``corosync.ready_facts``, with Ceph as not known on each node of an earlier release
    if another node has Ceph.

    :param nodes: all reachable members.
    """
    outdated = {name: row for name, row in returned.items() if isinstance(row, dict) and "ceph" not in row}
    if not outdated:
        return returned
    others = [name for name in nodes if name not in returned]
    answers = backend.call_nodes(others, "corosync.ready_facts", {}, SURVEY_S) if others else {}
    rows = returned | phases.values(others, answers)[0]
    if not any(map(_has_ceph, rows.values())):
        return returned
    marked = dict(returned)
    for name, row in outdated.items():
        if isinstance(row.get("problems"), dict):
            reason = format_message("reboot/ceph-earlier", minion=request.minions[name])
            marked[name] = row | {"ceph": None, "problems": row["problems"] | {"ceph": reason}}
    return marked


def _has_ceph(facts: Any) -> bool:
    """Return whether a node reports Ceph, or an error from it."""
    return isinstance(facts, dict) and facts.get("ceph", NO_CEPH) != NO_CEPH


def wait_until_stoppable(run: Procedure, node: str, patience: float) -> None:
    """Wait until Ceph has recovered from the last reboot. The check that follows refuses if it has not."""
    started = run.backend.elapsed()
    announced = ""
    while True:
        check = check_ceph(node, *_fetch_survey(run, node))
        if check is None or check.finding is None:
            return
        limit = patience if errors([check.finding], run.request.force) else min(patience, FORCED_S)
        if run.backend.elapsed() - started > limit:
            return
        if check.text != announced:
            announced = check.text
            run.backend.report_progress(format_message("reboot/ceph-wait", node=node, why=announced))
        run.backend.sleep(PAUSE_S)


def list_daemons(run: Procedure, node: str) -> tuple[list[str], list[str]]:
    """Return a node's daemons that are up, and its OSDs that lack the flag ``noout``.

    :raises Stopped: Ceph does not answer, and that is not forced.
    """
    survey, error = _fetch_survey(run, node)
    if survey is None:
        text = format_message("reboot/ceph-unknown", node=node, error=error)
        if "reboot-unread" not in run.request.force:
            raise Stopped(text)
        run.backend.report_progress(text)
        return [], []
    if not survey["configured"]:
        return [], []
    return survey["up"], [name for name in survey["osds"] if name not in survey["noout"]]


def set_noout(run: Procedure, node: str, osds: Sequence[str]) -> None:
    """Keep Ceph from rebalancing while a node is down."""
    text = format_message("reboot/ceph-noout", osds=osds)
    run.run_on_node(node, text, "corosync.ceph_noout", {"osds": list(osds)})


def wait_for_daemons(run: Procedure, node: str, daemons: Sequence[str], patience: float) -> None:
    """Wait until the daemons that were up before the reboot are up again."""

    def describe_missing() -> str:
        survey, error = _fetch_survey(run, node)
        missing = error or ", ".join(name for name in daemons if name not in (survey or {}).get("up", ()))
        if missing:
            run.backend.sleep(PAUSE_S)
        return missing

    if not daemons:
        return
    text = format_message("reboot/ceph-back", node=node, daemons=daemons)
    run.backend.report_progress(format_message("reboot/ceph-wait", node=node, why=text))
    if missing := run.wait_for(node, text, patience, describe_missing):
        raise Stopped(format_message("reboot/ceph-down", node=node, missing=missing))


def unset_noout(run: Procedure, node: str, osds: Sequence[str]) -> None:
    """Remove the flag from the OSDs that a node has in its note."""
    run.run_on_node(node, format_message("reboot/ceph-unset", osds=osds), "corosync.ceph_noout")


def unset_noted_noout(run: Procedure, nodes: Sequence[str]) -> None:
    """Remove the flags that an interrupted run has set on some nodes."""
    facts = run.ask(nodes, "corosync.ready_facts", {"brief": True}, SURVEY_S)[0] if nodes else {}
    for node, row in facts.items():
        if osds := row.get("noout"):
            unset_noout(run, node, osds)


def describe_noout(run: Procedure, node: str, osds: Sequence[str]) -> Finding:
    """Return the warning that the flag remains, with a command that works if the node is offline."""
    minion = run.request.minions[run.choose_other_node(node)]
    unset = shlex.join(["ceph", "osd", "unset-group", "noout", *osds])
    command = commands.salt([minion], f"cmd.run {shlex.quote(unset)}")
    return found("ceph-noout", "left", command=command, words={"minion": minion}, node=node, osds=list(osds))


def _fetch_survey(run: Procedure, node: str) -> tuple[dict[str, Any] | None, str]:
    """Return a node's survey and "", or None and the error. A node with an earlier release reports none."""
    responses, failures = run.ask([node], "corosync.ready_facts", {}, SURVEY_S)
    if failures:
        return None, failures[node]
    survey = responses[node].get("ceph", NO_CEPH)
    if survey is None:
        return None, responses[node]["problems"]["ceph"]
    return checked(survey, SURVEY_SCHEMA)
