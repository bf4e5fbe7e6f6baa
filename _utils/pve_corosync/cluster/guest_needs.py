"""The host paths and shared storages that a guest needs on its node, and how to check for them. Pure."""

from __future__ import annotations

from pve_corosync.cluster.guest_inventory import Inventory, get_storage
from pve_corosync.tools.storage import MOUNTS, SELF_CONNECTING_TYPES, Pool

#: a node gets the content of these folders only when it joins the cluster, so paths there are not checked.
_CLUSTER_FOLDERS = (MOUNTS, "/etc/pve/")


def list_needs(inventory: Inventory, vmid: str) -> dict[str, str]:
    """Return the host paths and shared storages that a guest needs on its node.

    :returns: ``{path or storage: the path or volume group to pass to pve_guests.check_needs}``. The value is
        "" if the need cannot be checked.
    """
    guest = inventory["guests"][vmid]
    needs = {path: path if path.startswith("/") else "" for path in guest["host_paths"]}
    for volume in guest["shared"]:
        pool = inventory["shared_pools"].get(get_storage(volume))
        if pool and pool["type"] not in SELF_CONNECTING_TYPES:
            needs[get_storage(volume)] = _locate_volume(volume, pool)
    return {name: "" if place.startswith(_CLUSTER_FOLDERS) else place for name, place in needs.items()}


def _locate_volume(volume: str, pool: Pool) -> str:
    """Return the file or the LVM volume group of a volume on a shared storage; "" for other storage types.

    Only directories and LVM without a base storage count, because the administrator has to attach these.
    """
    if pool["type"] == "dir":
        return f"{pool['place']}/{pool.get('images', 'images')}/{volume.partition(':')[2]}"
    return pool["place"] if pool["type"] == "lvm" and pool.get("has_base") is False else ""
