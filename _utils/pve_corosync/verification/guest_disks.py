"""The findings on guests whose disks are not on their node, as after its reinstallation. Pure.

The remedies never remove a guest or restore a backup over it, because both would delete the disks that the
guest still has.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_loss import Copies, DiskLoss, compute_age
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.texts import lasting
from pve_corosync.tools.storage import FOLDER_TYPES, LVM_TYPES, Pool, get_zpool, is_allowed, is_disabled


def check_guest_disks(cluster: Cluster) -> list[Finding]:
    """Return a warning for each guest that lacks disks, and for each node whose disks could not be checked.

    :param cluster: The result of ``run.guest_disks.add_missing_disks``.
    """
    findings = [
        found("guest-disks-unknown", node=node.name, why=node.disks_error)
        for node in cluster.members.values()
        if node.disks_error
    ]
    return findings + [describe_loss(loss) for loss in cluster.disk_losses if loss.node in cluster.members]


def describe_loss(loss: DiskLoss) -> Finding:
    """Return the warning that a guest lacks disks on its node.

    The warning has ``corosync.recover`` as its command only if a complete copy is known to be the newest.
    """
    if loss.unreadable:
        variant = "storage-replica" if loss.holder and not loss.surviving else "storage"
    elif not loss.has_copy(loss.missing):
        variant = "unasked" if loss.unasked else "none"
    elif loss.surviving:
        variant = "surviving"
    elif loss.unasked:
        variant = "newer"
    elif loss.rivals:
        variant = "rivals"
    elif loss.unfinished:
        variant = "unfinished"
    else:
        variant = "partial" if loss.lacking else ""
    words = list_words(loss)
    data: dict[str, Any] = {
        "guest": loss.guest,
        "node": loss.node,
        "disks": loss.missing,
        "replica": loss.holder,
        "age_s": compute_age(loss.held, loss.now),
    }
    command = "" if variant else words["recover"]
    return found("guest-disks-missing", variant, command=command, words=words, **data)


def list_words(loss: DiskLoss) -> dict[str, Any]:
    """Return the values for the placeholders in the messages about a guest's missing disks."""
    kept = [*loss.copies.get(loss.node, ()), *loss.shared]
    others = [name for name in loss.copies if name != loss.node]
    return {
        "guest": loss.guest,
        "node": loss.node,
        "holder": loss.holder,
        "missing": loss.missing,
        "lacking": loss.lacking,
        "unfinished": loss.unfinished,
        "surviving": loss.surviving,
        "unreadable": loss.unreadable,
        "unasked": [*loss.unasked],
        "rest": " " + format_message("disks/rest", disks=kept) if kept else "",
        "copy": _describe_holding(loss, loss.holder) if loss.held else "",
        "copies": [_describe_holding(loss, name) for name in others],
        "steps": [format_step(loss.node, name, loss.pools[name]) for name in loss.unreadable],
        "checks": _list_checks(loss),
        "keep": format_message("keep-job"),
        "restore": format_message("disks/restore"),
        "replace": _describe_replacement(loss),
        "recover": format_recovery(loss.guest, loss.chosen),
        "recover_part": format_recovery(loss.guest, loss.chosen, ["recover-partial"]),
        "choose": format_recovery(loss.guest, "NODE", ["recover-older"]),
    }


def format_recovery(vmid: str, holder: str | None, force: Iterable[str] = ()) -> str:
    """Return the ``corosync.recover`` command for a guest.

    :param holder: The node whose copy to use, or None to let the command choose the best copy.
    """
    command = commands.command("recover", vmid, force=force)
    return f"{command} to={commands.quote_name(holder)}" if holder else command


def _describe_replacement(loss: DiskLoss) -> str:
    """Return advice on replacing a guest's lost disks without moving the guest, from a copy or a backup."""
    holders = [name for name, row in loss.copies.items() if name != loss.node and row.keys() & loss.missing]
    if not holders:
        return format_message("disks/restore")
    sources = [_describe_holding(loss, name) for name in holders]
    step = format_message("disks/copy", missing=loss.missing, node=loss.node, sources=sources)
    if not loss.unasked:
        return step
    return format_message("disks/copy-unasked", unasked=[*loss.unasked], checks=_list_checks(loss), step=step)


def format_step(node: str, storage: str, pool: Pool) -> str:
    """Return the instruction, with its command, that makes an existing storage usable on a node again."""
    if is_disabled(pool):
        key, words = "enable", ["pvesm", "set", storage, "--disable", "0"]
    elif not is_allowed(pool, node):
        key, words = "enable", ["pvesm", "set", storage, "--nodes", ",".join([*(pool["nodes"] or ()), node])]
    # -f is needed, because the pool was last used by the node's previous installation.
    elif pool["type"] == "zfspool":
        key, words = "import", ["zpool", "import", "-f", get_zpool(pool)]
    elif pool["type"] in LVM_TYPES:
        key, words = "activate", ["vgchange", "-ay", pool["place"].partition("/")[0]]
    elif pool["type"] in FOLDER_TYPES:
        key, words = "mount", ["mount", pool.get("mountpoint", pool["place"])]
    else:
        key, words = "inspect", ["pvesm", "list", storage]
    return format_message(f"storage-step/{key}", node=node, storage=storage, command=shlex.join(words))


def _list_checks(loss: DiskLoss) -> list[str]:
    """Return instructions that make the unchecked nodes and storages readable, as they may hold copies."""
    checks = []
    for node, storages in loss.unasked.items():
        steps = [format_step(node, name, loss.pools[name]) for name in storages]
        checks += steps or [format_message("storage-step/answer", node=node)]
    return checks


def _describe_holding(loss: DiskLoss, node: str | None) -> str:
    copies = loss.copies[node or ""]
    text = describe_copies(copies, node, loss.now)
    return text if len(copies) == len(loss.disks) else format_message("copy/part", copy=text, disks=[*copies])


def describe_copies(copies: Copies, node: str | None, now: float) -> str:
    """Describe the copy of a guest's disks on a node: its age, and whether it is an unmodified replica."""
    age = compute_age(copies, now)
    if age is None:
        key = "undated"
    elif any(row["is_written"] or not row["synced"] for row in copies.values()):
        key = "used"
    else:
        key = "replica"
    return format_message(f"copy/{key}", node=node, age=lasting(age or 0))
