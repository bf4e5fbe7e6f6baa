"""Diagnosis of faults in the nodes themselves, against which no failover helps. Pure.

These faults are pauses of Corosync, writes that hang or are refused, and stopped services.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from pve_corosync import commands
from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.diagnosis import Conclusion, Diagnosis, summarize_findings
from pve_corosync.messages import format_message
from pve_corosync.rules.nodes import describe_pauses
from pve_corosync.verification.services import check_services, find_stopped_services

SHOW_PAUSES = "cmd.run 'journalctl -n 5 -t corosync -g scheduled; grep -r some /proc/pressure'"
SHOW_DISKS = "cmd.run 'journalctl -n 5 -u pve-cluster; cat /proc/pressure/io; ps -o stat,args -C pmxcfs'"
RESTART_PMXCFS = "service.restart pve-cluster"
DATABASE_FOLDER = "/var/lib/pve-cluster"


@dataclass(frozen=True)
class NodeFault:
    """A fault in some nodes themselves, against which no failover helps."""

    nodes: list[str]
    text: str  #: the description of the fault, as part of a sentence
    call: str  #: the Salt function, with arguments, that shows or removes the cause on these nodes
    command: str  #: the ``salt`` command line that runs :attr:`call` on the affected nodes


def find_pauses(cluster: Cluster) -> NodeFault | None:
    """Return the fault of the nodes whose Corosync pauses, or None.

    A node counts if it pauses repeatedly, or if the cluster has not yet recovered from its latest pause.
    """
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
    """Return the fault of the nodes on which a test write to ``/etc/pve`` hangs, or None.

    The text blames the nodes, so call this only after a network fault has been ruled out.
    """
    nodes = [node for node in cluster.nodes.values() if node.write_hangs]
    shares = [f"{node.io_pressure:.0f} % on {node.name}" for node in nodes if node.io_pressure is not None]
    pressure = format_message("slow-writes/pressure", shares=shares) if shares else ""
    text = format_message("slow-writes", nodes=[node.name for node in nodes], pressure=pressure)
    if len(nodes) == 1:
        text = format_message("slow-writes/port", text=text, node=nodes[0].name)
    return _build_fault(cluster, nodes, text, SHOW_DISKS)


def find_refused_writes(cluster: Cluster) -> NodeFault | None:
    """Return the fault of the nodes whose pmxcfs refuses writes, or None.

    The remedy is a restart of pve-cluster, except on a full disk, where pmxcfs might not start again.
    """
    nodes = [node for node in cluster.nodes.values() if node.write_refused]
    if full := [node for node in nodes if node.disk]:
        text = format_message("refused-writes/full", nodes=[node.name for node in full])
        return _build_fault(cluster, full, text, f"cmd.run 'df -h {DATABASE_FOLDER}'")
    text = format_message("refused-writes", nodes=[node.name for node in nodes])
    return _build_fault(cluster, nodes, text, RESTART_PMXCFS)


def _build_fault(cluster: Cluster, nodes: list[Node], text: str, call: str) -> NodeFault | None:
    names = [node.name for node in nodes]
    command = commands.salt(map(cluster.get_minion, names), call)
    return NodeFault(names, text, call, command) if names else None


def diagnose_pauses(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes whose Corosync process pauses, unless a failed network also requires a failover."""
    fault = find_pauses(diagnosis.topology.cluster)
    if not fault:
        return None
    if diagnosis.is_split() or failover_choice.has_traffic_on(diagnosis, diagnosis.failed_networks):
        # The cluster is split, or a failed network has the node names, migration or replication. Do not
        # report the pauses, so that a later rule can advise the failover that is needed.
        return None
    command = diagnosis.node_command(fault.nodes, fault.call)
    kind = "paused" if diagnosis.quorate else "no-quorum"
    return diagnosis.conclude(kind, "paused", command, diagnosis.list_side_notes(), fault=fault.text)


def diagnose_refused_writes(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes whose pmxcfs refuses writes although it has quorum."""
    if not (fault := find_refused_writes(diagnosis.topology.cluster)):
        return None
    command = diagnosis.node_command(fault.nodes, fault.call)
    if not any(diagnosis.nodes[name].disk for name in fault.nodes):
        return diagnosis.conclude("read-only", "read-only/refused", command, fault=fault.text)
    notes = diagnosis.node_command(fault.nodes, RESTART_PMXCFS).format_note("read-only/then")
    return diagnosis.conclude("read-only", "read-only/full", command, notes, fault=fault.text)


def diagnose_stopped_services(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose enabled services that are not running, if the pillar's layout is active.

    During a failover, the verdict must show the failback, so stopped services only get a note.
    """
    cluster = diagnosis.topology.cluster
    stopped = find_stopped_services(cluster)
    if not stopped or diagnosis.wanted not in diagnosis.active_layouts:
        return None
    starts = [diagnosis.node_command(nodes, f"service.start {name}") for name, nodes in stopped.items()]
    # Without a master, one command line is typed on all the listed consoles. So join only the commands that
    # are for the same nodes.
    lines = [start.line for start in starts if start.consoles == starts[0].consoles]
    why = summarize_findings(check_services(cluster)[: len(stopped)])
    command = replace(starts[0], line=" && ".join(lines))
    return diagnosis.conclude("wrong", "services", command, why=why)
