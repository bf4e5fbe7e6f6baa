"""Planning on one node: the steps that it can take alone, and the other nodes that it must wait for."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.topology import Topology
from pve_corosync.diagnosis import rejoin
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.plan.escape import Escape
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.report import Verdict
from pve_corosync.run.planning import plan_request
from pve_corosync.run.request_commands import format_console_move, format_master_command


def plan_on_node(request: NodeRequest, observed: Cluster, findings: Iterable[Finding] = ()) -> Plan:
    """Return the plan with this node as the writer of each step.

    If this node cannot execute the plan alone, the plan has an error and no steps. Its first step is then
    kept in ``Plan.first``.
    """
    plan = plan_request(request, observed, findings, Escape() if request.has_blocked_links else None)
    plan.steps = [replace(step, writers=[request.node_name]) for step in plan.steps]
    remote_steps = [step for step in plan.steps if step.act in ("local", "restart")]
    if not remote_steps:
        return plan
    plan.first = plan.steps[0]
    plan.steps = []
    plan.complete = False
    step_names = [format_message("step-named", number=step.number, text=step.text) for step in remote_steps]
    details = {"which": step_names, "command": format_master_command(request)}
    finding = found("alone-needs-all", steps=[step.number for step in remote_steps], words=details)
    plan.findings = ordered([*plan.findings, finding])
    return plan


def list_pending_nodes(
    request: NodeRequest, observed: Cluster, cut_off: list[str], step: Step | None = None
) -> list[str]:
    """Return the nodes of ``cut_off`` that still have to change their local corosync.conf.

    Their local file or their running version differs from this node's. ``cut_off`` are the nodes that this
    node's change cannot reach through ``/etc/pve``.

    A node that has quorum with a newer version is not listed, because it has continued without this node.

    :param step: The step that this node has executed since the cluster was observed, if any.
    """

    def get_file_and_version(name: str) -> tuple:
        node = observed.node(name)
        return node.copies["local"].raw, node.version

    own = (step.conf, step.version) if step else get_file_and_version(request.node_name)
    ahead = [name for name in observed.with_quorum if observed.node(name).version > own[1]]
    return [name for name in cut_off if get_file_and_version(name) != own and name not in ahead]


def add_advised_skips(request: NodeRequest, observed: Cluster) -> NodeRequest:
    """Return the request, also skipping the unreachable nodes that status advises to skip."""
    failover = advise_failover(diagnose_request(request, observed)).failover
    return request.with_skipped([name for name in failover.skip_reasons if name not in observed.answered])


def diagnose_contradiction(request: NodeRequest, observed: Cluster) -> Verdict | None:
    """Return a verdict if some nodes run links that conflict with the newest corosync.conf, or else None.

    A local step cannot help these nodes, so the verdict has the command to rejoin them.
    """
    nodes = rejoin.list_contradicting(Topology(request.view(observed)))
    if not nodes:
        return None
    text = format_message("contradiction", cluster=request.layout.cluster_name, nodes=nodes)
    return _build_verdict(request, "no-quorum", text, request.console.command(commands.REJOIN, nodes), nodes)


def build_waiting_verdict(request: NodeRequest, pending: list[str], observed: Cluster) -> Verdict | None:
    """Return the verdict that this node has done its step and the nodes in ``pending`` must do theirs.

    Return None if no node is pending, apart from nodes that are skipped or that status advises to skip. A
    verdict of :func:`diagnose_contradiction` takes precedence.
    """
    if contradiction := diagnose_contradiction(request, observed):
        return contradiction
    request = add_advised_skips(request, observed)
    pending = [name for name in pending if name not in request.skip]
    if not pending:
        return None
    finished = [name for name in request.nodes if name not in pending]
    key = "turn-of/whole" if request.get_local_node(observed).quorate else "turn-of"
    text = format_message(key, done=finished, left=pending)
    return _build_verdict(request, "waiting", text, format_console_move(request, pending), pending)


def _build_verdict(request: NodeRequest, kind: str, text: str, command: str, nodes: list[str]) -> Verdict:
    """Return a verdict whose command must be typed on these nodes."""
    consoles = request.console.list_consoles(nodes)
    return {"kind": kind, "ok": False, "text": text, "command": command, "also": [], "on": consoles}
