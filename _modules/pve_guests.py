"""
The guests of this Proxmox VE node: whether each is running, starts at boot, and has its disks.

:depends: pve-cluster, qemu-server, pve-container

.. versionadded:: 0.4.0
"""

import contextlib
import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Data, Name, Names, one_of
from pve_corosync.api.public_function import internal
from pve_corosync.cluster import guest_inventory, ha, ha_services
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.node import files, storages, tasks
from pve_corosync.node.moved_disks import compare_disks, list_suspects
from pve_corosync.node.processes import ProcessTable
from pve_corosync.tools import guests as guest_files
from pve_corosync.tools import pve
from pve_corosync.tools.corosync import OutputError
from salt.exceptions import CommandExecutionError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

__virtualname__ = "pve_guests"

__func_alias__ = {"list_": "list"}

#: seconds for ``qm list`` or ``pct list``. Both start slowly, as Perl programs that load all of PVE's API.
LIST_TIMEOUT = 15.0
#: type in ``/etc/pve/.vmlist`` -> configuration folder, list command, parser of its output.
TYPES = {
    "qemu": ("qemu-server", ["qm", "list"], guest_files.parse_qm_list),
    "lxc": ("lxc", ["pct", "list"], guest_files.parse_pct_list),
}
#: seconds for a command that changes a guest. ``ha-manager set`` and ``qm unlock`` each wait up to 10 s for a
#: lock.
CHANGE_TIMEOUT = 40.0

HaState = Annotated[str, one_of("started", "stopped", "disabled", "ignored")]


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "pmxcfs", "pve-cluster")


@public
def list_() -> dict:
    """
    List the guests on this node. It works without quorum.

    Returns ``{"100": {"kind": "vm" or "ct", "name", "runs": bool, "onboot": bool, "ids"}}``, from
    ``/etc/pve/.vmlist``, ``qm`` and ``pct``. ``ids`` lists the guest's SMBIOS UUID and MAC addresses.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' pve_guests.list
    """
    configs = _read_own_configs()
    result = {}
    for folder, command, parse in TYPES.values():
        if texts := {vmid: text for (_node, place, vmid), text in configs.items() if place == folder}:
            listed = parse(shell.run(command, LIST_TIMEOUT))
            for vmid in filter(listed.__contains__, texts):
                onboot = guest_files.starts_at_boot(texts[vmid])
                result[vmid] = listed[vmid] | {"onboot": onboot, "ids": guest_files.list_ids(texts[vmid])}
    return result


@internal
@public
def missing_disks(guests: Names | None = None) -> dict:
    """Return the guests of this node that lack local disks.

    A check of all guests also sets or clears the node's fact ``disks_in_doubt``, according to the result.

    :param guests: Check only these VMIDs, and leave ``disks_in_doubt`` as it is.

    Returns ``{"100": {"folder", "disks": [all local volumes], "missing": [volume], "unreadable":
    [storage]}}``. The volumes of an unreadable storage, such as a disabled one, are among the missing ones.
    """
    storage_cfg = __salt__["pmxcfs.files"]("storage.cfg")["storage.cfg"] or ""
    texts = dict.fromkeys(guest_inventory.FILES, "") | {guest_inventory.STORAGE: storage_cfg}
    inventory = guest_inventory.build_inventory(_read_own_configs(guests), texts)
    try:
        own = storages.find_volumes(inventory["pools"])
    except files.Failed:
        own = dict.fromkeys(inventory["pools"])
    result = GuestSurvey(inventory, {files.host(): own}).describe_missing(files.host())
    if guests is None:
        storages.set_disks_in_doubt(bool(result))
    return result


@internal
@public
def interrupted() -> dict:
    """Return this node's guests that an interrupted task has left locked or stopped.

    Returns ``{"locked": {VMID: "qm"|"pct"}, "stale_locks": {VMID: {"lock", "program"}}, "unstarted":
    [VMID], "running": [VMID]}``. A locked guest has the lock ``migrate`` and no task on this node.
    ``running`` has the locked VMs that ``qm list`` calls running, which it also does if their QEMU is paused.
    A lock of a backup, snapshot or clone is stale if no task other than a console runs on this node. An
    unstarted guest should have started at boot and is still off, because the task ``startall`` lost access to
    ``/etc/pve``.
    """
    configs = _read_own_configs()
    texts = {vmid: text for (_node, _folder, vmid), text in configs.items()}
    programs = {vmid: guest_files.PROGRAMS[folder] for _node, folder, vmid in configs}
    unstarted = tasks.list_missed_starts(texts)
    if unstarted:
        resources = __salt__["pmxcfs.files"](ha_services.RESOURCES)[ha_services.RESOURCES]
        of_ha = {name.partition(":")[2] for name in ha.resources(resources or "")}
        stopped = {vmid for vmid, row in list_().items() if not row["runs"]} - of_ha
        unstarted = [vmid for vmid in unstarted if vmid in stopped]
    locks = tasks.find_stale_locks(texts)
    if locks:
        # Read the locked guests' configurations again. A task may have removed its lock and ended since the
        # first read, and that lock would wrongly count as stale.
        texts = {vmid: text for (_node, _folder, vmid), text in _read_own_configs().items() if vmid in locks}
        locks = tasks.find_stale_locks(texts)
    locked = {vmid: programs[vmid] for vmid, lock in locks.items() if lock == "migrate"}
    stale = {
        vmid: {"lock": lock, "program": programs[vmid]} for vmid, lock in locks.items() if vmid not in locked
    }
    running = []
    if "qm" in locked.values():
        with contextlib.suppress(CommandExecutionError, OutputError):  # report the locks in any case
            vms = guest_files.parse_qm_list(shell.run(["qm", "list"], LIST_TIMEOUT))
            running = [vmid for vmid, row in vms.items() if vmid in locked and row["runs"]]
    return {"locked": locked, "stale_locks": stale, "unstarted": unstarted, "running": running}


@internal
@public
def moved_disks() -> dict:
    """Compare QEMU's disks with the VM's file, for each VM of which a disk move has failed since its start.

    Returns ``{VMID: {"disks": [{"drive", "volume", "path"}], "error"}}``. ``disks`` has the drives for which
    QEMU uses ``path``, and the file names another ``volume``. ``error`` is why that is not known, or "".
    """
    result: dict[str, dict] = {}
    for vmid in list_suspects(ProcessTable()):
        try:
            result[vmid] = {"disks": compare_disks(vmid), "error": ""}
        except files.Failed as exc:
            result[vmid] = {"disks": [], "error": str(exc)}
    return result


@internal
@public
def describe(node: pve.NodeName | None = None, guest: Name | None = None) -> guest_inventory.Inventory:
    """Return guests of the whole cluster with their disks, jobs and HA services. It works without quorum.

    :param node: Select the guests that a join of the named node affects: the node's own guests, and all
        guests that HA manages.
    :param guest: Select this VMID.

    Returns a ``cluster.guest_inventory.Inventory``.
    """
    texts = {name: text or "" for name, text in __salt__["pmxcfs.files"](*guest_inventory.FILES).items()}
    services = ha.resources(texts[ha_services.RESOURCES]) if node else {}
    vmids = {guest, *(name.partition(":")[2] for name in services)}
    configs = _read_configs(lambda vmid, owner: owner == node or vmid in vmids)
    try:
        return guest_inventory.build_inventory(configs, texts)
    except (ValueError, AttributeError) as exc:
        raise OutputError(f"/etc/pve/{ha_services.MANAGER}", repr(exc), "not understood") from None


@internal
@public
def volumes(pools: Data) -> dict:
    """Return ``{storage: {volume: {"synced", "is_written"}}}``, with None for a storage that cannot be read.

    ``synced`` is the time of the volume's last replication, or None. ``is_written`` is whether the volume was
    written to since then. A volume also has ``is_receiving`` while ZFS holds a partly received incremental
    stream for it.

    :param pools: As in the result of ``pve_guests.describe``. This node need not be in a cluster.
    """
    return storages.find_volumes(pools)


@internal
@public
def check_needs(needs: Names) -> dict:
    """Return for each path or LVM volume group whether this node has it; None if that is not known.

    This node need not be in a cluster.

    :param needs: The absolute paths, and the names of the LVM volume groups, that guests need.
    """
    return storages.check_needs(needs)


@internal
@public
def importable_pools() -> list[str]:
    """Return the ZFS pools that are attached to this node and not imported. It imports none."""
    return storages.list_importable_pools()


@internal
@public
def request_state(guest: Name, state: HaState) -> bool:
    """Set the requested HA state of a guest, and return True. HA applies the state in its next rounds.

    :param guest: The VMID.
    :param state: ``started``, ``stopped``, ``disabled`` or ``ignored``.
    """
    service = _describe_guest(guest)["ha"]
    if not service:
        raise CommandExecutionError(f"guest {guest} is no resource of HA: see ha-manager config")
    shell.run(["ha-manager", "set", service["name"], "--state", state], CHANGE_TIMEOUT)
    return True


@internal
@public
def take(guest: Name, source: pve.NodeName) -> bool:
    """Move a guest's configuration to this node, remove a leftover lock, and return True.

    :param guest: The VMID. ``corosync.recover`` has already checked the guest's disks, and has waited until
        HA no longer acts on the guest.
    :param source: The node that has the guest.
    """
    row = _describe_guest(guest)
    if row["node"] != source:
        raise CommandExecutionError(f"guest {guest} has moved from {source} to {row['node']} meanwhile")
    if row["ha"] and row["ha"]["state"] not in ("", "stopped"):
        raise CommandExecutionError(f"HA has guest {guest} in the state {row['ha']['state']} again")
    old, new = (f"nodes/{node}/{row['folder']}/{guest}.conf" for node in (source, files.host()))
    (config,) = __salt__["pmxcfs.files"](old).values()
    shell.run(["mv", "-T", *(files.path(f"/etc/pve/{name}") for name in (old, new))], CHANGE_TIMEOUT)
    if guest_files.has_leftover_lock(config or ""):
        shell.run([guest_files.PROGRAMS[row["folder"]], "unlock", guest], CHANGE_TIMEOUT)
    return True


def _describe_guest(vmid: str) -> guest_inventory.GuestRecord:
    guest = describe(guest=vmid)["guests"].get(vmid)
    if not guest:
        raise CommandExecutionError(f"the cluster has no guest {vmid}: see /etc/pve/.vmlist")
    return guest


def _read_own_configs(vmids: list[str] | None = None) -> dict[tuple[str, str, str], str]:
    node = files.host()
    return _read_configs(lambda vmid, owner: owner == node and (vmids is None or vmid in vmids))


def _read_configs(is_selected: Callable[[str, str], bool]) -> dict[tuple[str, str, str], str]:
    """Return ``{(node, folder, VMID): configuration}`` of the guests that are selected by VMID and node."""
    read = __salt__["pmxcfs.files"]
    try:
        all_guests = json.loads(read(".vmlist")[".vmlist"] or "{}").get("ids") or {}
        keys = [
            (row["node"], TYPES[row["type"]][0], vmid)
            for vmid, row in all_guests.items()
            if is_selected(vmid, row["node"]) and row["type"] in TYPES
        ]
    except (ValueError, KeyError, TypeError, AttributeError) as exc:
        raise OutputError("/etc/pve/.vmlist", repr(exc), "not understood") from None
    paths = {(node, folder, vmid): f"nodes/{node}/{folder}/{vmid}.conf" for node, folder, vmid in keys}
    texts = read(*paths.values()) if paths else {}
    return {key: texts[path] or "" for key, path in paths.items()}
