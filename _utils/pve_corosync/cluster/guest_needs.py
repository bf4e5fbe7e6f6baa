"""What a guest takes from its node besides local disks and bridges, and how a node confirms it. Pure."""

from __future__ import annotations

from pve_corosync.cluster.guest_inventory import Inventory, get_storage
from pve_corosync.messages import format_message
from pve_corosync.tools.storage import MOUNTS, SELF_CONNECTING_TYPES, Pool

#: what a node has below these folders comes with its join.
_CLUSTER_FOLDERS = (MOUNTS, "/etc/pve/")


def list_needs(inventory: Inventory, vmid: str) -> dict[str, str]:
    """Return ``{a path or a shared storage: what to ask pve_guests.check_needs}``; "" if nothing shows it."""
    guest = inventory["guests"][vmid]
    paths = guest.get("host_paths")
    if paths is None:
        return {format_message("obstacle/not-reported"): ""}
    needs = {path: path if path.startswith("/") else "" for path in paths}
    for volume in guest.get("shared") or ():
        pool = (inventory.get("shared_pools") or {}).get(get_storage(volume))
        if pool and pool["type"] not in SELF_CONNECTING_TYPES:
            needs[get_storage(volume)] = _locate_volume(volume, pool)
    return {name: "" if place.startswith(_CLUSTER_FOLDERS) else place for name, place in needs.items()}


def _locate_volume(volume: str, pool: Pool) -> str:
    """Return the file or the volume group of a shared volume, if the administrator has to attach it."""
    if pool["type"] == "dir":
        return f"{pool['place']}/{pool.get('images', 'images')}/{volume.partition(':')[2]}"
    return pool["place"] if pool["type"] == "lvm" and pool.get("has_base") is False else ""
