"""The fact ``servers``: the storage servers, Ceph networks and arbiter that a node depends on.

No resolver is asked, because it may be behind the network that has failed. A host name gets its address from
the hosts file or from the storage's mount, or stays a name.
"""

from __future__ import annotations

from typing import TypedDict

from pve_corosync import addresses as ip
from pve_corosync.tools import hosts, storage, system

#: in ``/etc/pve``. They are read on the node alone, and never sent over ssh: they can contain secrets.
STORAGE_CFG = "storage.cfg"
CEPH_CONF = "ceph.conf"
PVE_FILES = (STORAGE_CFG, CEPH_CONF)


class Servers(TypedDict):
    storages: dict[str, storage.Storage]
    ceph: list[str]  #: subnets and monitors of the cluster's own Ceph
    arbiter: str
    interfaces: dict[str, str]  #: ``{address of a server: interface of its route}``


def describe_servers(
    node: str,
    storage_cfg: str = "",
    ceph_conf: str = "",
    arbiter: str = "",
    hosts_file: str = "",
    mounts: str = "",
    routes: str = "",
) -> Servers:
    """Return the fact from the contents of a node's files.

    :param arbiter: its host in corosync.conf.
    :param mounts, routes: the contents of ``/proc/mounts`` and ``/proc/net/route``.
    """

    def resolve(host: str, fallback: str = "") -> str:
        if not host or ip.parse(host):
            return ip.canonical(host)
        return next(iter(hosts.names(hosts_file, [host])[host]), fallback or host)

    storages = storage.parse_storages(storage_cfg, node)
    mounted = storage.parse_mounted_servers(mounts)
    arbiter = resolve(arbiter)
    addresses = [arbiter]
    for name, row in storages.items():
        row["servers"] = [resolve(host, mounted.get(name, "")) for host in row["servers"]]
        addresses += row["servers"]
    interfaces = {address: system.find_interface(routes, address) for address in addresses}
    return {
        "storages": storages,
        "ceph": storage.parse_ceph_networks(ceph_conf),
        "arbiter": arbiter,
        "interfaces": {address: name for address, name in interfaces.items() if name},
    }
