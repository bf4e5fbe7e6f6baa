"""Safe start of Corosync on the local node."""

from __future__ import annotations

from pve_corosync import commands, conf
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis import rejoin
from pve_corosync.findings import Finding, found
from pve_corosync.masterless.on_node import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step


def unreadable(node: Node) -> Finding:
    """Return the finding for a daemon that may be running but cannot be queried."""
    return found("runtime-unreadable", "alone", node=node.name, state=node.state)


def safe_start(request: NodeRequest, observed: Cluster) -> tuple[Step | None, list[str]]:
    """Return ``(the step that starts this node's Corosync, [])``, or ``(None, why it is not safe)``: see
    :func:`.diagnosis.rejoin.file_to_start`."""
    file, why = rejoin.file_to_start(observed, request.own, request.layout.cluster_name, request.peers)
    if file is None:
        return None, why
    others = [node for name, node in observed.answered.items() if name != request.own]
    text = format_message("start-own" if any(node.runs for node in others) else "start-own/newest")
    return Step(
        "restart",
        file.version,
        file.text,
        text,
        nodes=[request.own],
        deadline_s=40,
        links=dict.fromkeys(conf.parse(file.text).links(), ""),
        cost="none",
        starts_from=observed.digests,
    ), []


def expected(request: NodeRequest, observed: Cluster, step: Step) -> Cluster | None:
    """Return the expected cluster once this node's daemon runs; None if it would have no quorum."""
    doc = conf.parse(step.conf)
    own = request.own
    answered = observed.answered
    nodes = doc.nodes()
    running = [name for name, node in answered.items() if node.runs]
    there = [name for name in nodes if name in {own, *running}]
    votes = {name: row["votes"] for name, row in nodes.items()}
    total = sum(votes[name] for name in there)
    if not running or 2 * total <= sum(votes.values()):
        return None
    peer = answered[running[0]]
    quorum = peer.quorum | {"quorate": True, "expected": sum(votes.values()), "total": total}
    quorum |= {"members": sorted(nodes[name]["nodeid"] for name in there)}
    linked = {number: {"connected": True} for number in doc.links()}
    files = [node.copies["local"] for node in answered.values()]
    digest = next((file.sha256 for file in files if file.raw == step.conf), None)
    started = answered[own].with_facts(
        corosync=answered[own].corosync | {"state": "active"},
        local={"version": step.version, "sha256": digest, "text": step.conf},
        runtime=peer.runtime | {"nodeid": nodes[own]["nodeid"]},
        links=dict.fromkeys(running, linked),
    )
    others = [answered[name] for name in there if name != own]
    others = [node.with_facts(links=node.measured | {own: linked}) for node in others]
    return observed.with_nodes(
        *(
            node.with_facts(quorum=quorum, pmxcfs=node.pmxcfs | {"writable": node.mounted})
            for node in (started, *others)
        )
    )


def advice(
    request: NodeRequest, observed: Cluster, why: list[str], only_rejoins: bool
) -> tuple[Finding, list[str]]:
    """Return the finding for an unsafe start, and the commands to try next.

    :param only_rejoins: no layout was requested, so the commands name none.
    """
    own = request.own
    silent = [name for name in request.peers if name not in observed.answered]
    ways = []
    if silent:
        again = request.console.command(commands.REJOIN) if only_rejoins else request.command_again("apply")
        ways.append(format_message("next-by-ssh", nodes=silent, command=again))
    if any(node.runs for node in observed.answered.values()):
        ways.append(format_message("next-on-master", command=commands.command("status")))
    words = {"version": observed.highest + 1}
    return found("alone-not-started", node=own, why=why, words=words), ways
