"""Advice on an old copy of a disk that blocks a replication job on the job's target. Pure.

The advice never deletes the copy. If the guest was started from an older replica, or its disk was rolled
back, the copy alone has the data that the guest had written. An older date on the copy cannot rule that out:
a disk's date is that of its last replication, and a replication to a third node renews it even if the disk
lacks that data.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable

from pve_corosync.cluster.disk_loss import DivergedCopies, supersedes
from pve_corosync.messages import format_message
from pve_corosync.verification.guest_disks import describe_copies


def compare_copies(copies: DivergedCopies | None, node: str, target: str) -> str:
    """Return the remedy for disks that have no common snapshot on a guest's node and on a job's target.

    :param copies: The disks on both nodes. If None, the remedy cannot say which copy is newer.
    """
    if not copies:
        return format_message("old-copy/unknown", node=node, target=target)
    return format_message(
        "old-copy/older" if supersedes(copies.own, copies.on_target) else "old-copy/newer",
        node=node,
        target=target,
        own=describe_copies(copies.own, node, copies.now),
        copy=describe_copies(copies.on_target, target, copies.now),
        aside=format_setting_aside(target, copies.datasets),
    )


def format_setting_aside(node: str, datasets: Iterable[str]) -> str:
    """Return the advice to give datasets a name that Proxmox VE ignores (``zfs_parse_zvol_list``)."""
    commands = []
    for dataset in datasets:
        parent, slash, name = dataset.rpartition("/")
        commands.append(shlex.join(["zfs", "rename", dataset, f"{parent}{slash}kept-{name}"]))
    return format_message("old-copy/aside", target=node, commands=commands)
