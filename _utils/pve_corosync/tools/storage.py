"""Parsers for the servers in ``storage.cfg`` and the networks in ``ceph.conf``.

Both files can contain passwords and keys. Only names of storages, hosts and networks are returned.

Sources: pve-storage 0c56bad, ``options`` of each plugin in PVE/Storage, and PVE/CephConfig.pm.
"""

from __future__ import annotations

import re
from typing import TypedDict

from pve_corosync import addresses as ip
from pve_corosync.texts import split_lines

#: properties of a storage that name its servers; ``server2`` is GlusterFS's, up to Proxmox VE 8.
SERVER_KEYS = ("server", "server2", "portal", "monhost")
#: without ``monhost``, storages of these types are on the cluster's own Ceph.
CEPH_TYPES = ("rbd", "cephfs")
CEPH_KEYS = ("public_network", "cluster_network", "mon_host")
#: where Proxmox VE mounts NFS and SMB storages by default.
MOUNTS = "/mnt/pve/"

_HEADER = re.compile(r"(\S+):\s*(\S+)\s*")
#: one entry of a list of servers: ``nas:3260``, ``[fd00::5]:3260``, or ``[v2:10.0.0.1:3300/0`` of Ceph
_SERVER = re.compile(r"(?:\[?v\d:)?(?:\[([0-9A-Fa-f:.]+)\]|([\w.-]+))(?::\d+)?(?:/\d+)?\]?")


class Storage(TypedDict):
    type: str
    servers: list[str]  #: addresses or host names; empty on the cluster's own Ceph


def parse_storages(text: str, node: str) -> dict[str, Storage]:
    """Return the storages that are enabled on a node and need a network, by name."""
    storages: dict[str, Storage] = {}
    for (kind, name), properties in _split_sections(text).items():
        nodes = _split_list(properties.get("nodes", ""))
        if properties.get("disable", "0") != "0" or (nodes and node not in nodes):
            continue
        servers = _parse_servers(" ".join(properties.get(key, "") for key in SERVER_KEYS))
        if servers or kind in CEPH_TYPES:
            storages[name] = {"type": kind, "servers": servers}
    return storages


def parse_ceph_networks(text: str) -> list[str]:
    """Return the subnets of the cluster's own Ceph, and the addresses of its monitors."""
    values = dict.fromkeys(CEPH_KEYS, "")
    for line in split_lines(text.replace("\\\n", "")):
        key, _, value = re.split(r"[#;]", line)[0].partition("=")
        key = "_".join(key.split())
        if key in values:
            values[key] += " " + value.strip().strip("\"'")
    subnets = _split_list(values["public_network"] + values["cluster_network"])
    monitors = [host for host in _parse_servers(values["mon_host"]) if ip.parse(host)]
    return list(dict.fromkeys([*filter(None, map(ip.network, subnets)), *monitors]))


def parse_mounted_servers(text: str) -> dict[str, str]:
    """Return ``{storage: address of its server}`` of the NFS and SMB mounts in ``/proc/mounts``."""
    mounts = re.findall(rf"(?m)^\S+ {MOUNTS}([^/\s]+) \S+ \S*,addr=([^,\s]+)", text)
    return {name: ip.canonical(address) for name, address in mounts if ip.parse(address)}


def _split_sections(text: str) -> dict[tuple[str, str], dict[str, str]]:
    """Return ``{(type, name): properties}``; a property without a value, such as ``disable``, is "1"."""
    sections: dict[tuple[str, str], dict[str, str]] = {}
    properties: dict[str, str] = {}
    for line in split_lines(text):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        if header := _HEADER.fullmatch(line):
            properties = sections.setdefault((header[1].lower(), header[2]), {})
        else:
            key, *value = line.split(maxsplit=1)
            properties[key] = value[0].strip() if value else "1"
    return sections


def _split_list(text: str) -> list[str]:
    return re.findall(r"[^\s,;]+", text)


def _parse_servers(text: str) -> list[str]:
    """Return the hosts in a list of servers, without their ports. Whatever is no host is dropped."""
    hosts = []
    for entry in _split_list(text):
        if ip.parse(entry):
            hosts.append(entry)
        elif match := _SERVER.fullmatch(entry):
            hosts.append(match[1] or match[2])
    return list(dict.fromkeys(map(ip.canonical, hosts)))
