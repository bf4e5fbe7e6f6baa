"""Restores the firewall rules that keep the nodes' neighbours on a public network out.

Another program, such as a playbook, may delete a failover's entries from cluster.fw. The nodes may then lose
SSH to each other, and their neighbours gain it. And a node that returns or joins without a run has no rules
for Corosync's ports.
"""

from __future__ import annotations

import time

from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.run.backend import ask_nodes
from pve_corosync.watch.mails import queue_notice
from pve_corosync.watch.state import DAY_S
from pve_corosync.watch.store import WatchStore

#: seconds to wait for the nodes, which all write to the same file.
WAIT_S = 30


def restore(managed: ManagedCluster, policy: WatchPolicy, store: WatchStore, observed: Cluster) -> None:
    """Have the nodes restore their rules if the watch is armed, and queue a mail on the outcome.

    Closing the ports is mailed only if it fails.
    """
    if policy.failover is None or time.time() < store.load().paused_until:
        return
    ready = [node for name, node in observed.answered.items() if node.writable and name not in managed.skip]
    exposed = [node.name for node in ready if node.has_open_ports]
    if errors := ask_nodes(managed, exposed, "pve_firewall.close_ports", {}, WAIT_S)[1]:
        item = found("firewall-missing", "failed", nodes=[*errors], words={"error": min(errors.values())})
        queue_notice(store, "mail-subject/ports", f"{item['text']}\n{item['remedy']}", item["code"], DAY_S)
    if nodes := [node.name for node in ready if node.lacks_access_entries]:
        errors = ask_nodes(managed, nodes, "pve_firewall.restore_access", {}, WAIT_S)[1]
        key = "mail/firewall-lost" if errors else "mail/firewall-restored"
        reasons = [f"{name}: {text}" for name, text in errors.items()]
        lines = [format_message(key), *reasons, format_message("firewall-rewritten/cause")]
        queue_notice(store, "mail-subject/firewall", "\n".join(lines), key, DAY_S)
