"""Parsers for ``storage.cfg``, the networks in ``ceph.conf``, ``/proc/mounts`` and the output of ``pvesm``.

Both configuration files can contain passwords and keys. The parsers return neither.

Sources: pve-storage 0c56bad, ``options`` of each plugin in PVE/Storage, PVE/CephConfig.pm and
PVE/CLI/pvesm.pm.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TypedDict

from pve_corosync import addresses as ip
from pve_corosync.texts import decode_utf8, split_lines
from pve_corosync.tools.corosync import OutputError
from pve_corosync.tools.section_config import parse_sections, split_list

#: properties of a storage that name its servers; ``server2`` is GlusterFS's, up to Proxmox VE 8.
SERVER_KEYS = ("server", "server2", "portal", "portals", "monhost")
#: without ``monhost``, storages of these types are on the cluster's own Ceph.
CEPH_TYPES = ("rbd", "cephfs")
CEPH_KEYS = ("public_network", "cluster_network", "mon_host")
#: where Proxmox VE mounts NFS and SMB storages by default.
MOUNTS = "/mnt/pve/"
#: the types of storage that are shared without ``shared 1`` (pve-storage, ``@SHARED_STORAGE``).
SHARED_TYPES = ("iscsi", "nfs", "cifs", "rbd", "cephfs", "iscsidirect", "zfs", "drbd", "glusterfs", "nvmeof")
#: the shared storage types that a node can use with only a network connection. For other types, the node also
#: needs a mount or a device.
SELF_CONNECTING_TYPES = ("nfs", "cifs", "rbd", "cephfs", "glusterfs")
LVM_TYPES = ("lvm", "lvmthin")
FOLDER_TYPES = ("dir", "btrfs")
#: the folder of the storage ``local``, on the root file system.
INSTALLED_FOLDER = "/var/lib/vz"
#: the values of a storage's ``content`` that allow guests' disks. After pve-storage 9.1.7, ``vm-vol`` and
#: ``ct-vol`` replace ``images`` and ``rootdir``.
DISK_CONTENT = frozenset(("images", "rootdir", "vm-vol", "ct-vol"))
#: the types whose default ``content`` is not guests' disks (``plugindata`` of each plugin).
DISKLESS_TYPES = ("pbs", "cephfs", "esxi")
#: seconds that ``pvesm status`` spends on one storage whose server is silent (NFSPlugin.pm).
SILENT_SERVER_S = 12.0
#: the most seconds to which the timeout of ``pvesm status`` is extended for servers that do not answer. A
#: node runs that command for the checklist at the end of a run, for which the master waits only 45 s.
MAX_STATUS_S = 39.0

#: one entry of a list of servers: ``nas:3260``, ``[fd00::5]:3260``, or ``[v2:10.0.0.1:3300/0`` of Ceph
_SERVER = re.compile(r"(?:\[?v\d:)?(?:\[([0-9A-Fa-f:.]+)\]|([\w.-]+))(?::\d+)?(?:/\d+)?\]?")


@dataclass(frozen=True)
class Storage:
    """One section of ``storage.cfg``."""

    type: str
    servers: list[str]  #: the addresses or host names of its servers, or of its base storage's servers
    path: str
    is_shared: bool
    is_for_disks: bool  #: whether it may hold disks of VMs or containers

    @property
    def is_on_own_ceph(self) -> bool:
        return self.type in CEPH_TYPES and not self.servers


class _PoolOptions(TypedDict, total=False):
    #: the path that must be mounted for a directory storage to be usable, from its ``is_mountpoint``; absent
    #: if that option is off. It is not the mount point of a ZFS pool.
    mountpoint: str
    images: str  #: the subfolder of guests' disks, if it is not ``images``
    has_base: bool  #: for shared LVM: whether it lies on a base storage, which Proxmox VE connects


class Pool(_PoolOptions):
    """Where a storage keeps its volumes on each node."""

    type: str
    place: str  #: a ZFS dataset, ``GROUP`` or ``GROUP/THINPOOL`` of LVM, or a path
    nodes: list[str] | None  #: the nodes that may use the storage; None for all, empty if it is disabled


class _Receive(TypedDict, total=False):
    is_receiving: bool  #: ZFS holds a partly received incremental stream for the volume


class Volume(_Receive):
    """A volume on one node."""

    #: the epoch time of the volume's last replication; None if none is known, as on a storage other than ZFS
    synced: int | None
    #: whether ZFS shows writes to the volume since its last replication; other storages are not examined
    is_written: bool


def parse_storages(text: str, node: str) -> dict[str, Storage]:
    """Return the storages that are enabled on a node, by name."""
    sections = _read_storages(text)
    storages = {}
    for name, properties in sections.items():
        nodes = split_list(properties.get("nodes", ""))
        if properties.get("disable", "0") != "0" or (nodes and node not in nodes):
            continue
        base = sections.get(properties.get("base", "").partition(":")[0], properties)
        content = properties.get("content", "" if properties["type"] in DISKLESS_TYPES else "images")
        storages[name] = Storage(
            type=properties["type"],
            servers=_parse_servers(" ".join(base.get(key, "") for key in SERVER_KEYS)),
            path=properties.get("path", MOUNTS + name),
            is_shared=is_shared(properties),
            is_for_disks=not DISK_CONTENT.isdisjoint(split_list(content)),
        )
    return storages


def parse_pools(text: str, shared: bool = False) -> dict[str, Pool]:
    """Return the local storages in ``storage.cfg`` by name, including the disabled ones.

    :param shared: Whether to return the shared storages instead.
    """
    pools = {}
    for name, row in _read_storages(text).items():
        if is_shared(row) != shared:
            continue
        place = "/".join(row[key] for key in ("pool", "vgname", "thinpool", "path") if key in row)
        nodes = split_list(row.get("nodes", "")) or None
        is_enabled = row.get("disable", "0") == "0"
        pool = pools[name] = Pool(type=row["type"], place=place, nodes=nodes if is_enabled else [])
        # ``is_mountpoint`` is either a boolean or the path of the mount point (DirPlugin.pm).
        mountpoint = row.get("is_mountpoint", "no")
        if mountpoint.lower() not in ("0", "no", "off", "false"):
            pool["mountpoint"] = mountpoint if mountpoint.startswith("/") else place
        if images := re.search(r"(?:^|,)images=([^,]+)", row.get("content-dirs", "")):
            pool["images"] = images[1]
        if shared and row["type"] == "lvm":
            pool["has_base"] = "base" in row
    return pools


def locate_snippet(text: str, volume: str) -> str | None:
    """Return the path of a volume such as ``local:snippets/hook.pl`` on a local storage.

    Return None for a snippet on a shared storage, or if the path is not known.

    :param text: the content of ``storage.cfg``.
    """
    name, is_snippet, file = volume.partition(":snippets/")
    row = _read_storages(text).get(name) if is_snippet else None
    if not row or is_shared(row) or "path" not in row or "snippets=" in row.get("content-dirs", ""):
        return None
    return f"{row['path']}/snippets/{file}"


def is_allowed(pool: Pool, node: str) -> bool:
    return pool["nodes"] is None or node in pool["nodes"]


def is_disabled(pool: Pool) -> bool:
    return pool["nodes"] == []


def get_zpool(pool: Pool) -> str:
    return pool["place"].partition("/")[0]


def is_shared(properties: Mapping[str, str]) -> bool:
    """Return whether all nodes see the same volumes in a storage; ``type`` is among its properties."""
    return properties["type"] in SHARED_TYPES or properties.get("shared", "0") != "0"


def extend_status_timeout(timeout: float, storages: Iterable[Storage]) -> float:
    """Return the timeout for ``pvesm status``, which waits for each silent server in turn.

    Each storage with a server, except the first, extends the timeout, up to :data:`MAX_STATUS_S`.

    :param timeout: The seconds that suffice if only one server does not answer.
    """
    further = max(0, sum(bool(row.servers) for row in storages) - 1)
    return max(timeout, min(timeout + further * SILENT_SERVER_S, MAX_STATUS_S))


def parse_states(text: str) -> dict[str, bool]:
    """Return ``{storage: whether it is active}`` of the enabled storages in the output of ``pvesm status``.

    :raises OutputError: the text lacks the header of that command's table.
    """
    if not re.search(r"(?m)^Name +Type +Status ", text):
        raise OutputError("pvesm status", text[:80], "not its table")
    rows = re.findall(r"(?m)^(\S+) +\S+ +(active|inactive) +\d", text)
    return {name: state == "active" for name, state in rows}


def drop_base(volume: str) -> str:
    """Return a volume's ID without the base of a linked clone, which only some programs print."""
    return re.sub(r":(?:\d+/)?base(?:vol)?-\d+-[^/]+/", ":", volume)


def parse_volumes(text: str) -> set[str]:
    """Return the volume IDs in the output of ``pvesm list``, without the bases of linked clones.

    :raises OutputError: the text lacks the header of that command's table.
    """
    if not re.search(r"(?m)^Volid +Format ", text):
        raise OutputError("pvesm list", text[:80], "not its table")
    return set(map(drop_base, re.findall(r"(?m)^\S+:\S+", decode_utf8(text))))


def reports_absence(error: str) -> bool:
    """Return whether an error says that a path or a volume group does not exist."""
    return re.search(r'No such file or directory|Volume group ".+" not found', error) is not None


def parse_ceph_networks(text: str) -> list[str]:
    """Return the subnets of the cluster's own Ceph, and the addresses of its monitors."""
    values = dict.fromkeys(CEPH_KEYS, "")
    for line in split_lines(text.replace("\\\n", "")):
        key, _, value = re.split(r"[#;]", line)[0].partition("=")
        key = "_".join(key.split())
        if key in values:
            values[key] += " " + value.strip().strip("\"'")
    subnets = split_list(values["public_network"] + values["cluster_network"])
    monitors = [host for host in _parse_servers(values["mon_host"]) if ip.parse(host)]
    return list(dict.fromkeys([*filter(None, map(ip.network, subnets)), *monitors]))


def is_mounted(mounts: str, path: str) -> bool:
    """Return whether a path is a mount point in the content of ``/proc/mounts``."""
    return path in (
        point.replace("\\040", " ") for point in re.findall(r"(?m)^\S+ (\S+)", decode_utf8(mounts))
    )


def find_mounted_server(mounts: str, path: str) -> str:
    """Return the address of the NFS or SMB server that a path is on, "" if there is none.

    :param mounts: the content of ``/proc/mounts``.
    """
    points = _index_mounts(mounts)
    folders = (f"{path}/"[: slash.end()] for slash in re.finditer("/", f"{path}/"))
    options = ["", *(points[folder] for folder in folders if folder in points)][-1]
    address = re.search(r"(?:^|,)addr=([^,]+)", options)
    return ip.canonical(address[1]) if address and ip.parse(address[1]) else ""


@functools.lru_cache(maxsize=1)  # each storage asks
def _index_mounts(mounts: str) -> dict[str, str]:
    """Return ``{mount point with a last slash: the options of its uppermost mount}``."""
    rows = re.findall(r"(?m)^\S+ (\S+) \S+ (\S+)", decode_utf8(mounts))
    return {point.replace("\\040", " ").rstrip("/") + "/": options for point, options in rows}


def _read_storages(text: str) -> dict[str, dict[str, str]]:
    """Return ``{name: properties}``, with ``type`` among them."""
    return index_storages(parse_sections(decode_utf8(text)))


def index_storages(sections: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, str]]:
    """Return ``{name: properties}``, with ``type`` among them, from ``{"type:name": properties}``."""
    storages = {}
    for header, properties in sections.items():
        kind, _, name = header.partition(":")
        storages[name] = {**properties, "type": kind}
    return storages


def _parse_servers(text: str) -> list[str]:
    """Return the hosts in a list of servers, without their ports. Other entries are dropped."""
    hosts = []
    for entry in split_list(text):
        if ip.parse(entry):
            hosts.append(entry)
        elif match := _SERVER.fullmatch(entry):
            hosts.append(match[1] or match[2])
    return list(dict.fromkeys(map(ip.canonical, hosts)))
