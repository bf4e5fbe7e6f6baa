"""A container that HA runs on pve1 of a ``Scenario``, and may move to pve3."""

import json

from pve_corosync.cluster import guest_inventory, ha_services

STORAGES = (
    "zfspool: tank\n\tpool tank\n\nnfs: nas\n\tserver 192.0.2.9\n\nlvm: san\n\tvgname san\n\tshared 1\n"
)
CAUSES = {
    "prefers": {ha_services.RULES: "node-affinity: home\n\tnodes pve3\n\tresources ct:120\n"},
    "balanced": {guest_inventory.DATACENTER: "crs: ha=dynamic,ha-auto-rebalance=1\n"},
}
SERVICE_KEYS_OF_0_8_0 = ("name", "requested", "state", "origin", "group", "priorities", "failback")


def add_container(world, cause, storage, *lines):
    """Add container 120.

    :param cause: a key of :data:`CAUSES`. :param lines: more lines of its configuration.
    """
    disk = f"{storage}:subvol-120-disk-0"
    status = {"service_status": {"ct:120": {"node": "pve1", "state": "started", "running": 1}}}
    texts = dict.fromkeys(guest_inventory.FILES, "") | CAUSES[cause]
    texts[guest_inventory.STORAGE] = STORAGES
    texts[ha_services.RESOURCES] = "ct: 120\n"
    texts[ha_services.MANAGER] = json.dumps(status)
    configs = {("pve1", "lxc", "120"): "\n".join([f"rootfs: {disk}", *lines])}
    volumes = {"pve1": {disk: {"synced": None, "is_written": True}}}
    world.nodes.pve_guests_describe = lambda name, node: guest_inventory.build_inventory(configs, texts)
    world.nodes.pve_guests_volumes = lambda name, pools: dict.fromkeys(pools, volumes.get(name, {}))
