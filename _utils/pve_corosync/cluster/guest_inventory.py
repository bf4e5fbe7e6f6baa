"""Guests as the cluster's files describe them: their disks, replication jobs and HA services. Pure.

Sources: pve-guest-common ``ReplicationConfig.pm``; pve-ha-manager ``select_service_node`` in ``Manager.pm``.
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
DATACENTER = "datacenter.cfg"
FILES = (STORAGE, REPLICATION, DATACENTER, *ha_services.FILES)


class JobRecord(TypedDict):
    """A replication job."""

    nodes: list[str]  #: its target, and its last source
    deletes_replica: bool  #: it was deleted, and the scheduler on the guest's node has yet to carry that out


# A node with 0.8.0 does not report the keys of the classes with ``total=False``.
class _Restriction(TypedDict, total=False):
    rule: str  #: the name of its node affinity rule
    is_strict: bool  #: its group or rule allows only the nodes that it names


class ServiceRecord(_Restriction):
    """A guest's HA service."""

    name: str  #: as ``vm:100``
    requested: str  #: the state in ``resources.cfg``
    state: str  #: the manager's state, ``starting`` until the guest runs; "" if it does not manage it
    origin: str  #: the node that it has left for maintenance
    group: str
    priorities: dict[str, float]  #: of the nodes that its group or rule names
    failback: bool


class _Needs(TypedDict, total=False):
    shared: list[str]  #: its volumes on shared storages
    bridges: list[str]
    host_paths: list[str]


class GuestRecord(_Needs):
    """A VM or a container."""

    node: str
    folder: str  #: of its configuration, a key of ``tools.guests.KINDS``
    disks: list[str]  #: the volumes on storages that are not shared
    jobs: dict[str, JobRecord]
    ha: ServiceRecord | None


class _Surroundings(TypedDict, total=False):
    shared_pools: dict[str, storage.Pool]
    in_maintenance: list[str]  #: the nodes to which HA moves nothing
    is_balancing: bool  #: HA moves running services by load


class Inventory(_Surroundings):
    """The answer of ``pve_guests.describe``."""

    guests: dict[str, GuestRecord]
    pools: dict[str, storage.Pool]  #: of the local storages that these guests use
    is_disarmed: bool  #: HA carries out no request


SERVICE_SCHEMA = {
    "name! requested! state! origin! group!": text,
    "priorities!": {text: number},
    "failback! is_strict": flag,
    "rule": text,
}
GUEST_SCHEMA = {
    "node!": text,
    "folder!": one_of(*guests.KINDS),
    "disks! shared bridges host_paths": TEXTS,
    "jobs!": {text: {"nodes!": TEXTS, "deletes_replica!": flag}},
    "ha!": maybe(SERVICE_SCHEMA),
}
SCHEMA = {
    "guests!": {VMID: GUEST_SCHEMA},
    "pools! shared_pools": {text: {"type! place! mountpoint images": text, "nodes!": maybe(TEXTS)}},
    "in_maintenance": TEXTS,
    "is_disarmed! is_balancing": flag,
}


def build_inventory(configs: Mapping[tuple[str, str, str], str], texts: Mapping[str, str]) -> Inventory:
    """Return the inventory of some guests.

    :param configs: ``{(node, folder, VMID): configuration}``. :param texts: the contents of :data:`FILES`.
    :raises ValueError: the status of HA's manager is not JSON.
    """
    local = storage.parse_pools(texts[STORAGE])
    shared = storage.parse_pools(texts[STORAGE], shared=True)
    jobs = _parse_jobs(texts[REPLICATION])
    manager = json.loads(texts[ha_services.MANAGER] or "{}")
    services = _parse_services(texts, manager.get("service_status") or {})
    rows = {}
    used: set[str] = set()
    for (node, folder, vmid), config in configs.items():
        disks = guests.list_disks(config)
        used.update(map(get_storage, disks))
        rows[vmid] = GuestRecord(
            node=node,
            folder=folder,
            disks=[disk for disk in disks if get_storage(disk) in local],
            shared=[disk for disk in disks if get_storage(disk) in shared],
            bridges=guests.list_bridges(config),
            host_paths=guests.list_host_paths(config),
            jobs=jobs.get(vmid, {}),
            ha=services.get(f"{guests.KINDS[folder]}:{vmid}"),
        )
    states = manager.get("node_status") or {}
    return Inventory(
        guests=rows,
        pools={name: pool for name, pool in local.items() if name in used},
        shared_pools={name: pool for name, pool in shared.items() if name in used},
        in_maintenance=[name for name, state in states.items() if state == "maintenance"],
        is_disarmed=bool(manager.get("disarm")),
        is_balancing=_is_balancing(texts[DATACENTER]),
    )


def get_storage(volume: str) -> str:
    return volume.partition(":")[0]


def _is_balancing(config: str) -> bool:
    """The balancer works only with these two schedulers (``load_balance`` in ``Manager.pm``)."""
    options = ",".join(re.findall(r"(?m)^crs:\s*(\S+)", config)).split(",")
    return "ha-auto-rebalance=1" in options and ("ha=static" in options or "ha=dynamic" in options)


def _parse_jobs(config: str) -> dict[str, dict[str, JobRecord]]:
    """Return ``{VMID: {name: job}}``."""
    jobs: dict[str, dict[str, JobRecord]] = {}
    for header, options in ha.sections(config).items():
        name = header.partition(":")[2]
        jobs.setdefault(name.partition("-")[0], {})[name] = JobRecord(
            nodes=[options[key] for key in ("target", "source") if key in options],
            deletes_replica=options.get("remove_job") == "full",
        )
    return jobs


def _parse_services(texts: Mapping[str, str], status: Mapping[str, Any]) -> dict[str, ServiceRecord]:
    affinities = ha_services.parse_affinities(texts)
    services = {}
    for name, options in ha.sections(texts[ha_services.RESOURCES]).items():
        row = status.get(name, {})
        state = row.get("state", "")
        requested = options.get("state", "started")
        affinity = affinities[name]
        services[name] = ServiceRecord(
            name=name,
            requested="started" if requested == "enabled" else requested,
            state="starting" if state == "started" and not row.get("running") else state,
            origin=row.get("maintenance_node", ""),
            group=affinity.group,
            priorities=affinity.priorities,
            rule=affinity.rule,
            is_strict=affinity.is_strict,
            failback=affinity.failback,
        )
    return services
