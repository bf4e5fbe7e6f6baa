"""The guests of a cluster and the volumes on its nodes, also on one that has not joined yet."""

from __future__ import annotations

import time
from dataclasses import dataclass

from pve_corosync.cluster import guest_inventory
from pve_corosync.cluster.guest_inventory import Inventory, get_storage
from pve_corosync.cluster.response_schemas import checked, flag, maybe, number, text
from pve_corosync.members.procedure import WAIT, Procedure, Stopped
from pve_corosync.messages import format_message
from pve_corosync.tools.storage import Volume
from pve_corosync.verification.guest_disks import DiskLoss, assess_loss

#: as ``pve_guests.volumes`` returns them.
VOLUMES_SCHEMA = {text: maybe({text: {"synced!": maybe(number), "is_written!": flag}})}


@dataclass(frozen=True)
class GuestSurvey:
    """Some guests, and the volumes of their storages on each node."""

    inventory: Inventory
    #: ``{node: {storage: its volumes, None if the node lacks the pool}}`` of the nodes that reported them.
    volumes: dict[str, dict[str, dict[str, Volume] | None]]
    #: why each other node did not.
    errors: dict[str, str]
    now: float

    def find_loss(self, vmid: str) -> DiskLoss | None:
        """Return what a guest has lost; None if all its disks were seen on its node."""
        guest = self.inventory["guests"][vmid]
        node = guest["node"]
        missing = [disk for disk in guest["disks"] if disk not in self._find_disks(vmid, node)]
        if not missing:
            return None
        storages = self.volumes.get(node, {})
        unreadable = sorted({name for name in map(get_storage, missing) if storages.get(name) is None})
        # A node on which the guest has run since its last replication has the same snapshot, and more data.
        others = sorted({*self.volumes, *self.errors} - {node})
        others.sort(key=lambda name: not any(v["is_written"] for v in self._find_disks(vmid, name).values()))
        replicas = {name: self._find_ages(vmid, name) for name in others}
        row = {"disks": guest["disks"], "missing": missing, "unreadable": unreadable}
        return assess_loss(vmid, node, row, replicas)

    def list_lacking_pools(self, vmid: str, node: str) -> list[str]:
        """Return the guest's storages that a node is known to lack, or must not use."""
        lacking = []
        for name in sorted(set(map(get_storage, self.inventory["guests"][vmid]["disks"]))):
            allowed = self.inventory["pools"][name]["nodes"]
            if self.volumes.get(node, {}).get(name, {}) is None or not (allowed is None or node in allowed):
                lacking.append(name)
        return lacking

    def _find_disks(self, vmid: str, node: str) -> dict[str, Volume]:
        storages = self.volumes.get(node, {})
        return {
            disk: volume
            for disk in self.inventory["guests"][vmid]["disks"]
            if (volume := (storages.get(get_storage(disk)) or {}).get(disk))
        }

    def _find_ages(self, vmid: str, node: str) -> dict[str, float] | None:
        """Return the ages of the guest's replicas on a node; None if it may have some that it cannot see."""
        disks = self._find_disks(vmid, node)
        is_in_job = any(node in job["nodes"] for job in self.inventory["guests"][vmid]["jobs"].values())
        if node in self.errors or (is_in_job and not disks and None in self.volumes[node].values()):
            return None
        return {disk: max(0, int(self.now - row["synced"])) for disk, row in disks.items() if row["synced"]}


def read_inventory(run: Procedure, *members: str, **selection: str) -> Inventory:
    """Return the guests as the first member that reports them has them in ``/etc/pve``.

    :param members: nodes that share one ``/etc/pve``. The others are asked only if the first fails, as one
        with an older release does.
    :param selection: the arguments of ``pve_guests.describe``.
    :raises Stopped: no member reported them.
    """
    errors: dict[str, str] = {}
    for names in filter(None, (members[:1], members[1:])):
        answers, failures = run.ask(names, "pve_guests.describe", selection, WAIT)
        errors |= failures
        for name, answer in answers.items():
            inventory, problem = checked(answer, guest_inventory.SCHEMA)
            if not problem:
                return inventory
            errors[name] = problem
    raise Stopped("; ".join(f"{name}: {error}" for name, error in errors.items()))


def survey_guests(run: Procedure, inventory: Inventory, answering: list[str]) -> GuestSurvey:
    """Ask the nodes for the volumes in an inventory's pools; guests without local disks cost no call."""
    if not inventory["pools"]:
        return GuestSurvey(inventory, {}, {}, time.time())
    wait = run.settings["exit_timeout"]
    answers, errors = run.ask(answering, "pve_guests.volumes", {"pools": inventory["pools"]}, wait)
    errors |= {
        name: format_message("answer/late") for name in run.request.layout.nodes if name not in answering
    }
    volumes = {}
    for name, answer in answers.items():
        value, problem = checked(answer, VOLUMES_SCHEMA)
        if problem:
            errors[name] = problem
        else:
            volumes[name] = value
    return GuestSurvey(inventory, volumes, errors, time.time())
