"""Ceph during a node's reboot: the flag ``noout`` on the node's OSDs, and the waits before and after.

The node records on which OSDs a run has set the flag, so that any later run can remove the flag. A flag that
was set before the run is left in place.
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

#: seconds to wait for a node to report the state of Ceph.
SURVEY_S = 45
#: seconds between two queries of Ceph's state while the run waits for Ceph.
PAUSE_S = 3.0
#: the most seconds that the run waits for Ceph to tolerate the next node's reboot, if the operator has forced
#: the finding that Ceph does not.
FORCED_S = 120


def wait_until_stoppable(run: Procedure, node: str, patience: float) -> None:
    """Wait until Ceph has recovered from the previous node's reboot, and tolerates losing this node.

    A timeout raises no error. The readiness check that follows refuses the reboot, unless the operator has
    forced the Ceph finding.
    """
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
    """Return a node's Ceph daemons that are up, and its OSDs that lack the flag ``noout``.

    :raises Stopped: Ceph could not be queried, and ``reboot-unread`` is not forced.
    """
    survey, error = _fetch_survey(run, node)
    if survey is None:
        text = format_message("reboot/ceph-unknown", node=node, error=error)
        if "reboot-unread" not in run.request.force:
            raise Stopped(text)
        run.backend.report_progress(text)
    if survey is None or not survey["configured"]:
        return [], []
    return survey["up"], [name for name in survey["osds"] if name not in survey["noout"]]


def set_noout(run: Procedure, node: str, osds: Sequence[str]) -> None:
    """Set ``noout`` on a node's OSDs, which keeps Ceph from rebalancing while the node is down."""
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
    """Remove ``noout`` from the OSDs that the node has recorded as flagged by a run.

    :param osds: Used only in the text of the report.
    """
    run.run_on_node(node, format_message("reboot/ceph-unset", osds=osds), "corosync.ceph_noout")


def unset_noted_noout(run: Procedure, nodes: Sequence[str]) -> None:
    """Remove the ``noout`` flags that an interrupted run has left on the OSDs of these nodes."""
    facts = run.ask(nodes, "corosync.ready_facts", {"brief": True}, SURVEY_S)[0] if nodes else {}
    for node, row in facts.items():
        if osds := row.get("noout"):
            unset_noout(run, node, osds)


def describe_noout(run: Procedure, node: str, osds: Sequence[str]) -> Finding:
    """Return the warning that ``noout`` is still set on a node's OSDs.

    The command that removes the flag runs on another node, so it also works while this node is offline.
    """
    minion = run.request.minions[run.choose_other_node(node, run.last_seen)]
    unset = shlex.join(["ceph", "osd", "unset-group", "noout", *osds])
    command = commands.salt([minion], f"cmd.run {shlex.quote(unset)}")
    return found("ceph-noout", "left", command=command, words={"minion": minion}, node=node, osds=list(osds))


def _fetch_survey(run: Procedure, node: str) -> tuple[dict[str, Any] | None, str]:
    """Return a node's report on Ceph and "", or None and the error."""
    responses, failures = run.ask([node], "corosync.ready_facts", {}, SURVEY_S)
    if failures:
        return None, failures[node]
    survey = responses[node]["ceph"]
    if survey is None:
        return None, responses[node]["problems"]["ceph"]
    return checked(survey, SURVEY_SCHEMA)
