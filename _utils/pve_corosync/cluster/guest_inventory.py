"""Guests as the cluster's files describe them: their local disks, replication jobs and HA services. Pure.

Sources: pve-guest-common ``ReplicationConfig.pm``; pve-ha-manager ``select_service_node`` in ``Manager.pm``,
``Groups.pm`` (Proxmox VE 8, and 9 until the groups are migrated) and ``Rules/NodeAffinity.pm``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, TypedDict

from pve_corosync.cluster import ha, ha_services
from pve_corosync.cluster.response_schemas import TEXTS, VMID, flag, maybe, number, one_of, text
from pve_corosync.tools import guests, storage

REPLICATION = "replication.cfg"
STORAGE = "storage.cfg"
FILES = (STORAGE, REPLICATION, *ha_services.FILES)
#: HA's priority of a node that a service's group or rule does not name.
UNLISTED = -1


class JobRecord(TypedDict):
    """A replication job."""

    nodes: list[str]  #: its target, and its last source
    deletes_replica: bool  #: it was deleted, and the scheduler on the guest's node has yet to carry that out


class ServiceRecord(TypedDict):
    """A guest's HA service."""

    name: str  #: as ``vm:100``
    requested: str  #: the state in ``resources.cfg``
    state: str  #: the manager's state, ``starting`` until the guest runs; "" if it does not manage it
    origin: str  #: the node that it has left for maintenance
    group: str
    priorities: dict[str, float]  #: of the nodes that its group or rule names
    failback: bool


class GuestRecord(TypedDict):
    """A VM or a container."""

    node: str
    folder: str  #: of its configuration, a key of ``tools.guests.KINDS``
    disks: list[str]  #: the volumes on storages that are not shared
    jobs: dict[str, JobRecord]
    ha: ServiceRecord | None


class Inventory(TypedDict):
    """The answer of ``pve_guests.describe``."""

    guests: dict[str, GuestRecord]
    pools: dict[str, storage.Pool]  #: of the storages that these guests use
    is_disarmed: bool  #: HA carries out no request


SERVICE_SCHEMA = {
    "name! requested! state! origin! group!": text,
    "priorities!": {text: number},
    "failback!": flag,
}
GUEST_SCHEMA = {
    "node!": text,
    "folder!": one_of(*guests.KINDS),
    "disks!": TEXTS,
    "jobs!": {text: {"nodes!": TEXTS, "deletes_replica!": flag}},
    "ha!": maybe(SERVICE_SCHEMA),
}
SCHEMA = {
    "guests!": {VMID: GUEST_SCHEMA},
    "pools!": {text: {"type! place!": text, "nodes!": maybe(TEXTS)}},
    "is_disarmed!": flag,
}


def build_inventory(configs: Mapping[tuple[str, str, str], str], texts: Mapping[str, str]) -> Inventory:
    """Return the inventory of some guests.

    :param configs: ``{(node, folder, VMID): configuration}``. :param texts: the contents of :data:`FILES`.
    :raises ValueError: the status of HA's manager is not JSON.
    """
    pools = storage.parse_local_pools(texts[STORAGE])
    jobs = _parse_jobs(texts[REPLICATION])
    manager = json.loads(texts[ha_services.MANAGER] or "{}")
    services = _parse_services(texts, manager.get("service_status") or {})
    rows = {
        vmid: GuestRecord(
            node=node,
            folder=folder,
            disks=[disk for disk in guests.list_disks(config) if get_storage(disk) in pools],
            jobs={name: job for name, job in jobs.items() if name.partition("-")[0] == vmid},
            ha=services.get(f"{guests.KINDS[folder]}:{vmid}"),
        )
        for (node, folder, vmid), config in configs.items()
    }
    used = {get_storage(disk) for guest in rows.values() for disk in guest["disks"]}
    return Inventory(
        guests=rows, pools={name: pools[name] for name in used}, is_disarmed=bool(manager.get("disarm"))
    )


def get_storage(volume: str) -> str:
    return volume.partition(":")[0]


def is_preferred(service: ServiceRecord, node: str, others: list[str]) -> bool:
    """Return whether HA moves a service to a node as soon as that is online, beside these others."""
    best = max((service["priorities"].get(name, UNLISTED) for name in others), default=UNLISTED)
    return service["failback"] and service["priorities"].get(node, UNLISTED) > best


def format_stay(service: ServiceRecord) -> str:
    """Return the command that turns HA's failback off for a service."""
    if service["group"]:
        return f"ha-manager groupset {service['group']} --nofailback 1"
    return f"ha-manager set {service['name']} --failback 0"


def _parse_jobs(config: str) -> dict[str, JobRecord]:
    return {
        name.partition(":")[2]: JobRecord(
            nodes=[options[key] for key in ("target", "source") if key in options],
            deletes_replica=options.get("remove_job") == "full",
        )
        for name, options in ha.sections(config).items()
    }


def _parse_services(texts: Mapping[str, str], status: Mapping[str, Any]) -> dict[str, ServiceRecord]:
    groups = ha.sections(texts[ha_services.GROUPS])
    affinities = _parse_affinities(texts[ha_services.RULES])
    services = {}
    for name, options in ha.sections(texts[ha_services.RESOURCES]).items():
        row = status.get(name, {})
        state = row.get("state", "")
        requested = options.get("state", "started")
        group = groups.get(f"group:{options.get('group')}")
        services[name] = ServiceRecord(
            name=name,
            requested="started" if requested == "enabled" else requested,
            state="starting" if state == "started" and not row.get("running") else state,
            origin=row.get("maintenance_node", ""),
            group=options["group"] if group else "",
            priorities=_parse_priorities(group.get("nodes", "") if group else affinities.get(name, "")),
            failback=group.get("nofailback", "0") == "0" if group else options.get("failback") != "0",
        )
    return services


def _parse_affinities(config: str) -> dict[str, str]:
    """Return ``{service: nodes of its rule}``. Services that are kept together share one's rule."""
    rules = [
        (name.partition(":")[0], re.findall(r"\w+:\d+", options.get("resources", "")), options)
        for name, options in ha.sections(config).items()
        if options.get("disable", "0") == "0"
    ]
    nodes: dict[str, str] = {}
    for kind, services, options in rules:
        if kind == "node-affinity":
            nodes |= dict.fromkeys(services, options.get("nodes", ""))
    for _kind, services, options in rules:
        shared = {nodes[name] for name in services if name in nodes}
        if options.get("affinity") == "positive" and len(shared) == 1:
            nodes |= dict.fromkeys(services, shared.pop())
    return nodes


def _parse_priorities(nodes: str) -> dict[str, float]:
    """Parse a list such as ``pve1:2,pve2``."""
    return {name: int(priority or 0) for name, priority in re.findall(r"([\w.-]+)(?::(\d+))?", nodes)}
