"""Planning a start of this node's Corosync: whether it is safe, and with which corosync.conf.

A start with an outdated file, or over an unstable path, can stall the writes to ``/etc/pve`` on all nodes.
"""

from __future__ import annotations

from pve_corosync import commands, conf
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.effective_layout import find_not_joined
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.diagnosis import rejoin
from pve_corosync.findings import Finding, found
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step
from pve_corosync.rules.networks import CODE as UNSTABLE
from pve_corosync.run.request_commands import format_command


def plan_safe_start(request: NodeRequest, observed: Cluster) -> tuple[Step | None, list[str]]:
    """Return ``(the step that starts this node's Corosync, [])``, or ``(None, why a start is not safe)``.

    :func:`.diagnosis.rejoin.choose_start_file` decides.
    """
    # Use the cluster's layout, not the requested one, because the node starts with the other nodes' file.
    layout = locate(observed, request.config.layouts).layout
    if UNSTABLE in request.force:
        observed = observed.with_nodes(request.get_local_node(observed).with_facts(stepped_back=False))
    file, reasons = rejoin.choose_start_file(observed, request.node_name, layout, request.peers)
    if file is None:
        return None, reasons
    others = [node for name, node in observed.answered.items() if name != request.node_name]
    text = format_message("start-own" if any(node.runs for node in others) else "start-own/newest")
    return Step(
        "restart",
        file.version,
        file.text,
        text,
        nodes=[request.node_name],
        deadline_s=40,
        links=dict.fromkeys(conf.parse(file.text).links(), ""),
        cost="none",
        starts_from=observed.digests,
    ), []


def predict_cluster(request: NodeRequest, observed: Cluster, step: Step) -> Cluster | None:
    """Return the expected cluster once this node's daemon runs; None if it would have no quorum.

    The result is also None if Corosync runs on no node yet, because the prediction copies a running node's
    facts.
    """
    doc = conf.parse(step.conf)
    local_name = request.node_name
    answered = observed.answered
    nodes = doc.nodes()
    running = [name for name, node in answered.items() if node.runs]
    members = [name for name in nodes if name in {local_name, *running}]
    votes = {name: row["votes"] for name, row in nodes.items()}
    total = sum(votes[name] for name in members)
    if not running or 2 * total <= sum(votes.values()):
        return None
    peer = answered[running[0]]
    quorum = peer.quorum | {"quorate": True, "expected": sum(votes.values()), "total": total}
    quorum |= {"members": sorted(nodes[name]["nodeid"] for name in members)}
    linked = {number: {"connected": True} for number in doc.links()}
    files = [node.copies["local"] for node in answered.values()]
    digest = next((file.sha256 for file in files if file.raw == step.conf), None)
    started = answered[local_name].with_facts(
        corosync=answered[local_name].corosync | {"state": "active"},
        local={"version": step.version, "sha256": digest, "text": step.conf},
        runtime=peer.runtime | {"nodeid": nodes[local_name]["nodeid"]},
        links=dict.fromkeys(running, linked),
    )
    others = [answered[name] for name in members if name != local_name]
    others = [node.with_facts(links=node.measured | {local_name: linked}) for node in others]
    return observed.with_nodes(
        *(
            node.with_facts(quorum=quorum, pmxcfs=node.pmxcfs | {"writable": node.mounted})
            for node in (started, *others)
        )
    )


def explain_unsafe_start(
    request: NodeRequest, observed: Cluster, reasons: list[str], rejoin_only: bool
) -> tuple[Finding, list[str]]:
    """Return the finding that this node's Corosync was not started, and the commands to try next.

    :param reasons: why the start could harm the cluster, from :func:`plan_safe_start`.
    :param rejoin_only: no layout was requested, so the commands name none.
    """
    local_name = request.node_name
    unreachable = [name for name in request.peers if name not in observed.answered]
    next_commands = []
    if unreachable:
        retry = request.console.command(commands.REJOIN) if rejoin_only else format_command(request, "apply")
        next_commands.append(format_message("next-by-ssh", nodes=unreachable, command=retry))
    if any(node.runs for node in observed.answered.values()):
        next_commands.append(format_message("next-on-master", command=commands.command("status")))
    details = {"version": observed.last_used_version + 1}
    variant = ""
    if local_name in find_not_joined(request.view(observed), request.layout):
        variant = "removed"
    elif rejoin.list_network_obstacles(observed, local_name, locate(observed, request.config.layouts).layout):
        variant = "network"
    return found("alone-not-started", variant, node=local_name, why=reasons, words=details), next_commands
