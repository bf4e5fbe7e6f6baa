"""Diagnosis of faults in the nodes that look like those of a network: pauses and slow writes. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from pve_corosync import commands
from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.diagnosis import Conclusion, Diagnosis
from pve_corosync.messages import format_message
from pve_corosync.rules.nodes import describe_pauses

SHOW_PAUSES = "cmd.run 'journalctl -n 5 -t corosync -g scheduled; grep -r some /proc/pressure'"
SHOW_DISKS = "cmd.run 'journalctl -n 5 -u pve-cluster; cat /proc/pressure/io; ps -o stat,args -C pmxcfs'"


@dataclass(frozen=True)
class NodeFault:
    """A fault that no failover ends."""

    nodes: list[str]
    text: str  #: part of a sentence
    call: str  #: what shows the cause on these nodes
    minions: list[str]

    @property
    def command(self) -> str:
        """The call, as it is typed on the master."""
        return commands.salt(self.minions, self.call)


def find_pauses(cluster: Cluster) -> NodeFault | None:
    """Return the nodes that keep pausing, or from whose pause the cluster has not yet recovered."""
    is_suffering = any(
        not (node.quorate and node.writable) or not all(any(row.values()) for row in node.links.values())
        for node in cluster.nodes.values()
    )
    nodes = [
        node
        for node in cluster.answered.values()
        if pauses.keeps_pausing(node) or (is_suffering and pauses.has_just_paused(node))
    ]
    return _build_fault(cluster, nodes, "; ".join(map(describe_pauses, nodes)), SHOW_PAUSES)


def find_slow_writes(cluster: Cluster) -> NodeFault | None:
    """Return the nodes whose timed write hangs. Ask this once no network is to blame."""
    nodes = [node for node in cluster.nodes.values() if node.write_hangs]
    shares = [f"{node.io_pressure:.0f} % on {node.name}" for node in nodes if node.io_pressure is not None]
    pressure = format_message("slow-writes/pressure", shares=shares) if shares else ""
    text = format_message("slow-writes", nodes=[node.name for node in nodes], pressure=pressure)
    return _build_fault(cluster, nodes, text, SHOW_DISKS)


def _build_fault(cluster: Cluster, nodes: list[Node], text: str, call: str) -> NodeFault | None:
    names = [node.name for node in nodes]
    return NodeFault(names, text, call, [*map(cluster.get_minion, names)]) if names else None


def diagnose_pauses(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a Corosync that stands still, unless a network needs a failover as well."""
    fault = find_pauses(diagnosis.topology.cluster)
    if (
        not fault
        or diagnosis.is_split()
        or failover_choice.has_traffic_on(diagnosis, diagnosis.failed_networks)
    ):
        return None
    command = diagnosis.node_command(fault.nodes, fault.call)
    kind = "paused" if diagnosis.quorate else "no-quorum"
    return diagnosis.conclude(kind, "paused", command, diagnosis.list_side_notes(), fault=fault.text)
