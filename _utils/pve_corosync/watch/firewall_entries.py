"""Restores the entries of a failover that another program, such as a playbook, has deleted from cluster.fw.

Without them, the nodes may lose SSH to each other, and their neighbours on a public network gain it.
"""

from __future__ import annotations

import time

from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.plan import phases
from pve_corosync.watch.state import DAY_S
from pve_corosync.watch.store import Mail, WatchStore

#: seconds to wait for the nodes, which all write to the same file.
WAIT_S = 30


def restore(managed: ManagedCluster, policy: WatchPolicy, store: WatchStore, observed: Cluster) -> None:
    """Have the nodes restore their entries if the watch is armed, and queue a mail on the outcome."""
    nodes = [name for name, node in observed.answered.items() if node.lacks_access_entries and node.writable]
    nodes = [name for name in nodes if name not in managed.skip]
    if not nodes or policy.failover is None or time.time() < store.load().paused_until:
        return
    errors = phases.values(nodes, managed.call_nodes(nodes, "pve_firewall.restore_access", {}, WAIT_S))[1]
    if store.load().senders:
        key = "mail/firewall-lost" if errors else "mail/firewall-restored"
        reasons = [f"{name}: {text}" for name, text in errors.items()]
        body = "\n".join([format_message(key), *reasons, format_message("firewall-rewritten/cause")])
        subject = format_message("mail-subject/firewall", cluster=store.name)
        store.queue_mail(Mail(subject=subject, body=body, key=key, seconds=DAY_S))
