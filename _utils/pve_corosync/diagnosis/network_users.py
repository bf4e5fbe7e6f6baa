"""Report lines on the services that an outage of a network affects, or would affect. Pure."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.networks.network_usage import Usage, find_unlocated_storages, find_usage
from pve_corosync.cluster.networks.shared_link import find_shared_link
from pve_corosync.messages import format_message
from pve_corosync.rules.networks import list_cures


def describe_outage(cluster: Cluster, down: Collection[str]) -> list[str]:
    """Return warnings on the users of the failed networks that no failover can move, such as Ceph."""
    if not down:
        return []
    lines = []
    view = reach.view_networks(cluster)
    for name, usage in view.usage.items():
        if name in down and usage.has_fixed_users and not view.list_blocked_ports(name):
            key = "users-down/unstable" if name in view.unstable and name not in view.cut else "users-down"
            lines.append(format_message(key, network=name, users=list_fixed_users(usage)))
    return lines + _describe_doubts(cluster)


def describe_risks(cluster: Cluster) -> list[str]:
    """Return notes on which services would stop if a network failed.

    A network gets a note if it has Ceph or a storage, or if it has names, migration or replication but no
    link.
    """
    lines = []
    for name, usage in find_usage(cluster).items():
        if usage.ceph or usage.storages:
            fields = {"network": name, "users": list_services(usage), "fixed": list_fixed_users(usage)}
            key = "users-risk/both" if usage.has_movable_users else "users-risk/fixed"
            lines.append(format_message(key, **fields))
            if usage.links and len(cluster.layout.links) == 1:
                users = list_fixed_users(replace(usage, arbiter=False))
                lines.append(format_message("load/only-link", network=name, users=users))
        elif usage.has_movable_users and not usage.links:
            lines.append(format_message("users-risk", network=name, users=list_services(usage)))
    return lines + _describe_doubts(cluster)


def _describe_doubts(cluster: Cluster) -> list[str]:
    """Return notes on the storages that may be down.

    The network of such a storage is either not known, or is down between the nodes.
    """
    lines = []
    if any(node.servers.get("storages") for node in cluster.members.values()):
        view = reach.view_networks(cluster)
        for name in sorted(view.down.keys() - view.failed.keys()):
            if storages := sorted(view.usage[name].storages - cluster.active_storages):
                lines.append(format_message("users-doubt", network=name, storages=storages))
    if storages := find_unlocated_storages(cluster):
        lines.append(format_message("users-unknown", storages=storages))
    return lines


def list_services(usage: Usage) -> list[str]:
    """Return the users of a network as text, with the web interface and SSH in place of the node names."""
    by_name = [format_message("user/web"), format_message("user/ssh")] if usage.names else []
    return by_name + list_users(replace(usage, names=False))


def describe_left_behind(cluster: Cluster) -> list[str]:
    """Return warnings on the users, such as Ceph, that stay on the networks which a layout leaves.

    :param cluster: The cluster, viewed against that layout.
    """
    return [
        format_message("users-stay", network=name, users=list_fixed_users(usage))
        for name, usage in find_usage(cluster).items()
        if usage.has_fixed_users and usage.is_left_by(cluster.layout)
    ]


def describe_shared_link(cluster: Cluster) -> list[str]:
    """Return a warning and its remedy if migration or replication share the network of Corosync's last link.

    :param cluster: The cluster, viewed against the active layout or the layout of a preview.
    """
    if not (shared := find_shared_link(cluster)):
        return []
    warning = format_message("users-share", network=shared.network, users=shared.users)
    return [warning, format_message("load/cure", cures=list_cures(shared.users))]


def list_users(usage: Usage) -> list[str]:
    """Return all users of a network besides its links, as text."""
    movable = {"names": usage.names, "migration": usage.migration, "replication": usage.replication}
    users = [format_message(f"user/{user}") for user, uses in movable.items() if uses]
    return users + list_fixed_users(usage)


def list_fixed_users(usage: Usage) -> list[str]:
    """Return the users of a network that no failover can move, as text."""
    users = []
    if usage.ceph:
        key = "user/ceph-storages" if usage.ceph_storages else "user/ceph"
        users.append(format_message(key, storages=sorted(usage.ceph_storages)))
    for name in sorted(usage.storages):
        key = "user/iscsi-storage" if name in usage.iscsi_storages else "user/storage"
        users.append(format_message(key, storage=name))
    if usage.arbiter:
        users.append(format_message("user/arbiter"))
    return users
