"""The nodes that have copies of the guests' disks, the age of each copy, and the unreadable storages. Pure.

Status, the checklist, a rebuild and a recovery all use this module to find a guest's disks.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.cluster.disk_loss import Copies, DiskLoss, DivergedCopies, supersedes
from pve_corosync.cluster.guest_inventory import Inventory, get_storage
from pve_corosync.cluster.response_schemas import flag, maybe, number, text
from pve_corosync.tools.storage import INSTALLED_FOLDER, Pool, Volume, get_zpool, is_allowed, is_disabled

#: ``{storage: its volumes, None if the node cannot read it}``, as ``pve_guests.volumes`` returns it.
NodeVolumes = dict[str, dict[str, Volume] | None]
VOLUMES_SCHEMA = {text: maybe({text: {"synced!": maybe(number), "is_written! is_receiving": flag}})}


@dataclass(frozen=True)
class GuestSurvey:
    """An inventory of guests, plus the volumes that each node has reported on the guests' storages."""

    inventory: Inventory
    volumes: dict[str, NodeVolumes]
    #: ``{node: why it has not reported its volumes, or not all of them}``
    errors: dict[str, str] = field(default_factory=dict)
    #: ``{node: the ZFS pools that are attached to it, but not imported}``. Only a node that lacks a pool is
    #: asked.
    importable: dict[str, list[str]] = field(default_factory=dict)
    now: float = 0.0
    #: ``{node: {path or volume group that a guest needs: whether the node has it}}``, as
    #: ``pve_guests.check_needs`` reports it.
    provided: dict[str, dict[str, bool | None]] = field(default_factory=dict)

    def _find_volumes(self, disks: list[str], node: str) -> dict[str, Volume]:
        storages = self.volumes.get(node, {})
        return {
            disk: volume for disk in disks if (volume := (storages.get(get_storage(disk)) or {}).get(disk))
        }

    def find_copies(self, vmid: str, node: str) -> Copies:
        """Return a guest's disks on a node, with the replication state of each.

        A running ``zfs receive`` is ignored, because it changes nothing until it ends.
        """
        rows = self._find_volumes(self.inventory["guests"][vmid]["disks"], node).items()
        return {disk: Volume(synced=row["synced"], is_written=row["is_written"]) for disk, row in rows}

    def list_receiving(self, vmid: str, node: str) -> list[str]:
        """Return a guest's disks on a node for which ZFS has received only part of a replication stream."""
        rows = self._find_volumes(self.inventory["guests"][vmid]["disks"], node).items()
        return [disk for disk, row in rows if row.get("is_receiving")]

    def find_diverged(self, disks: list[str], node: str, target: str) -> DivergedCopies | None:
        """Return the copies of some disks on two nodes; None unless both nodes have reported every disk."""
        own = self._find_volumes(disks, node)
        on_target = self._find_volumes(disks, target)
        if not own.keys() == on_target.keys() == {*disks} or self.errors.keys() & {node, target}:
            return None
        pools = self.inventory["pools"]
        datasets = [f"{pools[get_storage(disk)]['place']}/{disk.partition(':')[2]}" for disk in disks]
        return DivergedCopies(own, on_target, datasets, self.now)

    def find_loss(self, vmid: str, chosen: str | None = None) -> DiskLoss | None:
        """Return a guest's missing disks and their copies; None if the guest's node can use all its disks.

        :param chosen: The node to recover from. The default is the node with the best copies.
        """
        guest = self.inventory["guests"][vmid]
        node = guest["node"]
        pools = {name: self.inventory["pools"][name] for name in self._list_storages(vmid)}
        own = self.find_copies(vmid, node)
        missing = [d for d in guest["disks"] if d not in own or not is_allowed(pools[get_storage(d)], node)]
        if not missing:
            return None
        others = sorted({*self.volumes, *self.errors} - {node})
        copies = {name: row for name in others if (row := self.find_copies(vmid, name))}
        unseen = {get_storage(d) for d in missing if all(d not in row for row in [own, *copies.values()])}
        hidden = {
            name: [key for key in pools if self._may_hide_copy(vmid, name, key, key in unseen)]
            for name in others
        }
        holder = chosen or _choose_holder(copies)
        unreadable = {get_storage(d) for d in missing if d in own or self._may_hide_own(node, get_storage(d))}
        return DiskLoss(
            guest=vmid,
            node=node,
            disks=guest["disks"],
            missing=missing,
            shared=guest.get("shared") or [],
            copies=copies | ({node: own} if own else {}),
            unreadable=sorted(unreadable),
            unasked={name: [] if name in self.errors else keys for name, keys in hidden.items() if keys},
            holder=holder,
            pools=pools,
            now=self.now,
            unfinished=self._list_unfinished(vmid, holder or ""),
            chosen=chosen,
        )

    def list_losses(self, node: str) -> list[DiskLoss]:
        """Return a :class:`DiskLoss` for each guest of a node that lacks disks."""
        owned = [vmid for vmid, guest in sorted(self.inventory["guests"].items()) if guest["node"] == node]
        return [loss for loss in map(self.find_loss, owned) if loss]

    def describe_missing(self, node: str) -> dict[str, dict[str, Any]]:
        """Return the guests of a node that lack disks, in the format of ``pve_guests.missing_disks``."""
        return {
            loss.guest: {
                "folder": self.inventory["guests"][loss.guest]["folder"],
                "disks": loss.disks,
                "missing": loss.missing,
                "unreadable": loss.unreadable,
            }
            for loss in self.list_losses(node)
        }

    def list_lacking_pools(self, vmid: str, node: str) -> list[str]:
        """Return the guest's local storages that a node is known to lack, cannot read, or must not use."""
        reported = self.volumes.get(node, {})
        return [
            name
            for name in self._list_storages(vmid)
            if reported.get(name, {}) is None or not is_allowed(self.inventory["pools"][name], node)
        ]

    def is_in_job(self, vmid: str, node: str) -> bool:
        return any(node in job["nodes"] for job in self.inventory["guests"][vmid]["jobs"].values())

    def _list_unfinished(self, vmid: str, node: str) -> list[str]:
        """Return a guest's disks on a node whose first replication may have been cut off.

        These are ZFS disks without a replication snapshot. Either they have a partly received stream, or the
        node belongs to one of the guest's replication jobs. Once ``zfs receive`` has ended, the missing
        snapshot is the only sign.

        A disk with ``replicate=0`` has no such snapshot either. So without a partial stream, a disk is not
        listed if it was written to, and another disk of the guest has a replication snapshot.
        """
        copies = self.find_copies(vmid, node)
        on_zfs = [disk for disk in copies if self.inventory["pools"][get_storage(disk)]["type"] == "zfspool"]
        undated = [disk for disk in on_zfs if not copies[disk]["synced"]]
        suspects = self.list_receiving(vmid, node)
        if self.is_in_job(vmid, node):
            suspects += [disk for disk in undated if undated == on_zfs or not copies[disk]["is_written"]]
        return [disk for disk in undated if disk in suspects]

    def _list_storages(self, vmid: str) -> list[str]:
        return sorted(set(map(get_storage, self.inventory["guests"][vmid]["disks"])))

    def _may_hide_own(self, node: str, storage: str) -> bool:
        """Return whether a storage on the guest's node may hold disks that the node has not reported."""
        pool = self.inventory["pools"][storage]
        volumes = self.volumes.get(node, {}).get(storage)
        if not is_allowed(pool, node):
            return is_disabled(pool) or self._can_import(node, pool)
        return volumes is None or (not volumes and self._may_be_unmounted(pool))

    def _may_hide_copy(self, vmid: str, node: str, storage: str, is_unseen: bool) -> bool:
        """Return whether another node may have copies of a guest's disks that it has not reported.

        The replication jobs do not name all such nodes. They forget a node once HA has recovered the guest
        from it.

        :param is_unseen: Whether a missing disk of this storage was found on no node. Directory storages have
            no replicas, so a disk that was found on one node is not expected on another. An empty directory
            therefore counts as possibly unmounted, and hiding the disk, only if this is true.
        """
        pool = self.inventory["pools"][storage]
        if self._can_import(node, pool):
            return True
        if not (is_allowed(pool, node) or is_disabled(pool)):
            return False
        if node in self.errors or storage not in self.volumes[node]:
            return True
        if (volumes := self.volumes[node][storage]) is not None:
            return is_unseen and not volumes and self._may_be_unmounted(pool)
        return pool["type"] != "zfspool" or self.is_in_job(vmid, node)

    def _may_be_unmounted(self, pool: Pool) -> bool:
        """Return whether a directory storage may look empty only because its file system is not mounted.

        Without ``is_mountpoint``, Proxmox VE creates the directory even if nothing is mounted there.
        """
        return pool["type"] == "dir" and pool["place"] != INSTALLED_FOLDER and "mountpoint" not in pool

    def _can_import(self, node: str, pool: Pool) -> bool:
        return pool["type"] == "zfspool" and get_zpool(pool) in self.importable.get(node, ())


def _choose_holder(copies: Mapping[str, Copies]) -> str | None:
    """Return the node to recover a guest from: the node that has copies of the most disks.

    In a tie, each node scores a point for every other node whose data its copies fully contain, and the
    highest score wins. Next, copies that were written to since their last replication win, and then the more
    recently replicated copies. The result is None if no node has a copy.
    """

    def rank(node: str) -> tuple[int, int, bool, int]:
        own = copies[node]
        superseded = sum(supersedes(own, row) for name, row in copies.items() if name != node)
        was_in_use = any(row["is_written"] for row in own.values())
        return len(own), superseded, was_in_use, min(row["synced"] or 0 for row in own.values())

    return max(copies, key=rank, default=None)
