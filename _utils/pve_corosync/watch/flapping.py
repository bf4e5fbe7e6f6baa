"""Links that keep failing. A burst of packets misses them, because it mostly finds them up. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Burst


def record_flapping(cluster: Cluster, values: dict[str, dict]) -> Cluster:
    """Return the cluster with knet's pings since the first failure as the measurement of each flapping link.

    Both ends must report it: a node that reboots or stands still makes a link fail at the other end only.

    :param values: from ``snapshot.parse_responses``.
    """
    reports = {name: row["look"].get("flapping") or {} for name, row in values.items()}
    nodes = []
    for name, node in cluster.answered.items():
        bursts: dict[str, Burst] = {}
        for peer, links in reports.get(name, {}).items():
            for number in links.keys() & reports.get(peer, {}).get(name, {}).keys():
                if address := node.running.get(int(number), {}).get(peer):
                    counts = links[number]
                    bursts[address] = {
                        "sent": counts["sent"],
                        "lost": counts["lost"],
                        "limit": None,
                        "udp": True,
                    }
        if bursts:
            nodes.append(node.with_facts(bursts=node.bursts | bursts))
    return cluster.with_nodes(*nodes) if nodes else cluster
