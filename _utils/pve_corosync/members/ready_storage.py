"""The storages that a node serves to others, and the disks that its VMs would lose in its reboot. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from pve_corosync import addresses as ip
from pve_corosync.cluster.node import Node
from pve_corosync.members.ready_check import Check, NodeChecks
from pve_corosync.messages import format_message
from pve_corosync.verification.receives import check_moved_disks

#: the storage type of Proxmox Backup Server. No guest runs on such a storage, so it does not block a reboot.
BACKUP_TYPE = "pbs"


class StorageChecks(NodeChecks):
    """The checks of the rebooting node's storages."""

    def check_moved_disks(self) -> Iterator[Check]:
        """Check that no VM would lose its writes since a failed disk move. No force overrides such a loss."""
        for item in check_moved_disks(self.cluster, self.node.name):
            if "error" in item["data"]:
                yield self._fail("disks", "reboot-unread", part="disks", error=item["text"])
            else:
                yield Check("disks", item["text"], item | {"severity": "error"})

    def check_served_storages(self) -> Iterator[Check]:
        """Check that no other node has a storage whose only server is this node.

        A Proxmox Backup Server storage is only mentioned, and does not fail the check.
        """
        users: dict[tuple[str, str], list[str]] = {}
        for other in self.cluster.members.values():
            for name, row in (other.servers.get("storages") or {}).items():
                if row["servers"] and all(self._is_served_to(other, server) for server in row["servers"]):
                    users.setdefault((name, row["type"]), []).append(other.name)
        for (name, kind), nodes in sorted(users.items()):
            if kind == BACKUP_TYPE:
                yield Check("storage", format_message("ready-backups", node=self.node.name, storage=name))
            else:
                yield self._fail("storage", "reboot-storage", storage=name, nodes=nodes)

    def _is_served_to(self, other: Node, server: str) -> bool:
        """Return whether ``server``, as the node ``other`` has it for a storage, is the rebooting node.

        A host name is not resolved: its first label is compared with the node's name. An address counts if
        the rebooting node has it and ``other`` does not. The result is False if ``other`` is the rebooting
        node.
        """
        if other.name == self.node.name:
            return False
        if not ip.parse(server):
            return server.partition(".")[0] == self.node.name
        return server in self.node.own and server not in other.own and not ip.unusable(server)
