"""Findings on HA that is still disarmed or stopped, by a run that has died or by an operator. Pure."""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha_undo import is_undo_pending
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout


def find_pending_undo(cluster: Cluster) -> tuple[list[dict], dict[str, str]]:
    """Return the calls that put HA back in service after a dead run, and the nodes that record them.

    The result is ``([undo entry], {node: id of the run})``. If the nodes have records of two runs, the
    entries of the later run count, because that run has taken over the entries of the earlier one. Call this
    only while no run is in progress.
    """
    noted = {name: node.undo for name, node in cluster.answered.items() if is_undo_pending(node)}
    latest: dict = max(noted.values(), key=lambda row: row["since"], default={"undo": []})
    return list(latest["undo"]), {name: row["txn"] for name, row in noted.items()}


def check_ha_released(layout: Layout, cluster: Cluster) -> list[Finding]:
    """Return a finding if a dead run has left HA out of service, or an operator has disarmed HA."""
    nodes = cluster.answered
    if any(node.busy for node in nodes.values()):
        return []  # a run is in progress, and will put HA back in service itself
    entries, noted = find_pending_undo(cluster)
    off = {name: node.disarmed for name, node in nodes.items() if node.disarmed}
    if entries:
        words = {
            "runs": sorted(set(noted.values())),
            "open": [
                format_message("left-to-undo", text=entry["text"], nodes=entry["nodes"]) for entry in entries
            ],
            "apply": commands.command("apply", layout.name),
        }
        return [found("ha-left-released", "by-run", words=words, nodes=sorted(noted))]
    if off:
        name = min(off)
        words = {"why": f"mode {off[name].get('mode') or 'unknown'}", "minion": layout.minion(name)}
        return [found("ha-left-released", words=words, nodes=sorted(off))]
    return []
