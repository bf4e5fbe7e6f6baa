"""The fact ``servers``: the storage servers, Ceph networks and arbiter that a node depends on.

No DNS server is asked, because it may be behind the network that has failed. The address of a host name is
taken from the storage's mount, which keeps using that address even if the name has changed its address since.
Otherwise it is taken from ``/etc/hosts``. If neither has it, the host name is reported as it is.
"""

from __future__ import annotations

from typing import TypedDict

from pve_corosync import addresses as ip
from pve_corosync.tools import hosts, storage, system

STORAGE_CFG = "storage.cfg"
CEPH_CONF = "ceph.conf"
#: the files in ``/etc/pve`` that name storage servers and Ceph's networks. They can contain secrets, so only
#: the node itself reads them, and they are never sent over ssh.
PVE_FILES = (STORAGE_CFG, CEPH_CONF)


class NetworkStorage(TypedDict):
    type: str
    servers: list[str]  #: addresses or host names; empty on the cluster's own Ceph


class Servers(TypedDict):
    storages: dict[str, NetworkStorage]
    unlocated: list[str]  #: shared storages whose servers are not known, such as those of a vendor's plugin
    for_disks: list[str]  #: the storages for guests' disks, local ones too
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
    """Return the storage servers, Ceph networks and arbiter that a node depends on, read from its files.

    The node reports the result as its fact ``servers``.

    :param arbiter: The arbiter's host in corosync.conf.
    :param mounts: The content of ``/proc/mounts``.
    :param routes: The content of ``/proc/net/route``.
    """

    def resolve(host: str, mounted: str = "") -> str:
        if not host or ip.parse(host):
            return ip.canonical(host)
        return mounted or next(iter(hosts.names(hosts_file, [host])[host]), host)

    storages: dict[str, NetworkStorage] = {}
    unlocated = []
    arbiter = resolve(arbiter)
    enabled = storage.parse_storages(storage_cfg, node)
    for name, row in enabled.items():
        mounted = storage.find_mounted_server(mounts, row.path)
        servers = [resolve(host, mounted) for host in row.servers]
        if mounted and not servers and not row.is_on_own_ceph:
            servers = [mounted]
        if servers or row.is_on_own_ceph:
            storages[name] = {"type": row.type, "servers": servers}
        elif row.is_shared:
            unlocated.append(name)
    addresses = [arbiter, *(server for row in storages.values() for server in row["servers"])]
    interfaces = {address: system.find_interface(routes, address) for address in addresses}
    return {
        "storages": storages,
        "unlocated": unlocated,
        "for_disks": [name for name, row in enabled.items() if row.is_for_disks],
        "ceph": storage.parse_ceph_networks(ceph_conf),
        "arbiter": arbiter,
        "interfaces": {address: name for address, name in interfaces.items() if name},
    }
