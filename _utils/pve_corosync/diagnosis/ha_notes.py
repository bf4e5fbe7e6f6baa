"""Notes on HA that accompany the verdict. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha import FENCE_AFTER, list_armed_nodes, list_stalled_nodes
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.messages import format_message
from pve_corosync.report import PastRun
from pve_corosync.results import UNDER_WAY


def describe_reset(nodes: Mapping[str, Node], now: float) -> list[str]:
    """Return the line on the nodes that HA is about to reset, if there are any."""
    to_be_reset = {name: node for name, node in nodes.items() if node.armed and node.lost_quorum}
    if not to_be_reset:
        return []
    # Without quorum, a node's copy of the HA manager's status is no longer updated. The age of that copy is
    # therefore the time since quorum was lost, to within one round of the manager.
    ages = []
    for node in to_be_reset.values():
        if node.time and node.ha.get("written"):
            # Add the age of the node's facts, which grew while the master waited for an offline node. Ignore
            # an age that is negative or above FENCE_AFTER: it only means that the clocks differ.
            waited = now - node.time
            ages.append(node.time - node.ha["written"] + (waited if 0 < waited < FENCE_AFTER else 0))
    if ages and 0 <= max(ages) < FENCE_AFTER:
        return [format_message("ha/reset", nodes=list(to_be_reset), seconds=FENCE_AFTER - max(ages))]
    return [format_message("ha/reset/untimed", nodes=list(to_be_reset), seconds=FENCE_AFTER)]


def describe_stall(cluster: Cluster) -> list[str]:
    """Return the line on the nodes that HA resets if their writes go on stalling, if there are any."""
    nodes = list_armed_nodes(cluster, list_stalled_nodes(cluster))
    return [format_message("ha/reset/stalls", nodes=nodes, seconds=FENCE_AFTER)] if nodes else []


def describe_maintenance(diagnosis: Diagnosis) -> list[str]:
    """Return notes on the nodes in HA's maintenance mode, each with the command that ends the mode.

    A node that a run is rebooting gets no command, because that run ends the maintenance mode itself.

    The list is empty if no node has quorum.
    """
    quorate = [name for name, node in diagnosis.nodes.items() if node.quorate]
    if not quorate:
        return []
    last = diagnosis.past_runs[0] if diagnosis.past_runs else PastRun()
    is_rebooting = last.get("does") == "reboot" and last["result"] == UNDER_WAY
    rebooted = (last.get("node") or "").split(",") if is_rebooting else []
    lines = []
    for name in diagnosis.nodes[quorate[0]].ha.get("maintenance") or ():
        if name in rebooted:
            lines.append(format_message("reboot/maintenance", node=name, run=last["jid"]))
            continue
        command = diagnosis.node_command(quorate[:1], f"ha_manager.maintenance {name} enable=False")
        lines += command.format_note("ha/maintenance", node=name)
    return lines
