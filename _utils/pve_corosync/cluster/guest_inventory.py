"""Guests as the cluster's files describe them: their disks, needs, replication jobs and HA services. Pure.

Sources: pve-guest-common ``ReplicationConfig.pm``; pve-ha-manager ``select_service_node`` in ``Manager.pm``.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, TypedDict

from pve_corosync.cluster import ha_rules, ha_services
from pve_corosync.cluster.response_schemas import TEXTS, VMID, flag, maybe, number, one_of, text
from pve_corosync.texts import decode_utf8
from pve_corosync.tools import guests, storage
from pve_corosync.tools.section_config import parse_sections

REPLICATION = "replication.cfg"
STORAGE = "storage.cfg"
DATACENTER = "datacenter.cfg"
FILES = (STORAGE, REPLICATION, DATACENTER, *ha_services.FILES)
#: a node gets the content of these folders only when it joins the cluster, so paths there are not checked.
_CLUSTER_FOLDERS = (storage.MOUNTS, "/etc/pve/")


class JobRecord(TypedDict):
    """A replication job."""

    nodes: list[str]  #: the job's target node, and its last source node
    #: the job was deleted, and the scheduler on the guest's node has yet to remove the replica
    deletes_replica: bool


class ServiceRecord(TypedDict):
    """A guest's HA service."""

    name: str  #: HA's ID of the service, such as ``vm:100``
    requested: str  #: the state that ``resources.cfg`` requests, with ``enabled`` given as ``started``
    #: the state in the HA manager's status, but ``starting`` until the guest runs; "" if the status lacks it
    state: str
    origin: str  #: the node that the service has left for maintenance; "" if there is none
    group: str
    #: ``{node: priority}`` of the nodes that the service's group or rule prefers
    priorities: dict[str, float]
    failback: bool
    rule: str  #: the name of the service's node affinity rule; "" if it has none, or has an HA group
    is_strict: bool  #: the service's group or rule allows only its preferred nodes
    # ``ha_rules.Affinity`` explains the next keys that have no comment.
    avoided: list[str]
    is_balanced: bool
    partner_rules: list[str]
    together_on: list[str]  #: the node of each active service that a rule keeps together with this service
    separate_on: list[str]  #: the nodes of the services that a rule keeps apart from this service
    unknown: list[str]


class GuestRecord(TypedDict):
    """A VM or a container."""

    node: str
    folder: str  #: the folder of the guest's configuration file; a key of ``tools.guests.KINDS``
    disks: list[str]  #: the volumes on storages that are not shared
    jobs: dict[str, JobRecord]
    ha: ServiceRecord | None
    shared: list[str]  #: the guest's volumes on shared storages
    bridges: list[str]
    host_paths: list[str]


class Inventory(TypedDict):
    """The answer of ``pve_guests.describe``."""

    guests: dict[str, GuestRecord]
    pools: dict[str, storage.Pool]  #: the local storages that the inventory's guests use, by name
    is_disarmed: bool  #: HA is disarmed, and so carries out no request
    shared_pools: dict[str, storage.Pool]
    in_maintenance: list[str]  #: the nodes in HA's maintenance mode, to which HA moves nothing
    is_balancing: bool  #: HA moves running services by load
    balances_on_start: bool


SERVICE_SCHEMA = {
    "name! requested! state! origin! group!": text,
    "priorities!": {text: number},
    "failback! is_strict! is_balanced!": flag,
    "avoided! partner_rules! together_on! separate_on! unknown!": TEXTS,
    "rule!": text,
}
GUEST_SCHEMA = {
    "node!": text,
    "folder!": one_of(*guests.KINDS),
    "disks! shared! bridges! host_paths!": TEXTS,
    "jobs!": {text: {"nodes!": TEXTS, "deletes_replica!": flag}},
    "ha!": maybe(SERVICE_SCHEMA),
}
SCHEMA = {
    "guests!": {VMID: GUEST_SCHEMA},
    "pools! shared_pools!": {
        text: {"type! place! mountpoint images": text, "nodes!": maybe(TEXTS), "has_base": flag}
    },
    "in_maintenance!": TEXTS,
    "is_disarmed! is_balancing! balances_on_start!": flag,
}


def build_inventory(configs: Mapping[tuple[str, str, str], str], texts: Mapping[str, str]) -> Inventory:
    """Return the inventory of some guests.

    :param configs: ``{(node, folder, VMID): text of the guest's configuration}``.
    :param texts: The contents of :data:`FILES`.
    :raises ValueError: The status of HA's manager is not JSON.
    """
    local = storage.parse_pools(texts[STORAGE])
    shared = storage.parse_pools(texts[STORAGE], shared=True)
    jobs = _parse_jobs(texts[REPLICATION])
    manager = json.loads(texts[ha_services.MANAGER] or "{}")
    scheduler = ha_rules.parse_scheduler(texts[DATACENTER])
    services = _parse_services(texts, manager.get("service_status") or {}, scheduler)
    rows = {}
    used: set[str] = set()
    for (node, folder, vmid), raw in configs.items():
        config = decode_utf8(raw)
        disks = [*guests.map_disks(config).values()]
        paths = guests.list_host_paths(config)
        used.update(map(get_storage, disks))
        rows[vmid] = GuestRecord(
            node=node,
            folder=folder,
            disks=[disk for disk in disks if get_storage(disk) in local],
            shared=[disk for disk in disks if get_storage(disk) in shared],
            bridges=guests.list_bridges(config),
            host_paths=[storage.locate_snippet(texts[STORAGE], path) or path for path in paths],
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
        is_balancing=scheduler.is_balancing,
        balances_on_start=scheduler.balances_on_start,
    )


def get_storage(volume: str) -> str:
    return volume.partition(":")[0]


def list_needs(inventory: Inventory, vmid: str) -> dict[str, str]:
    """Return the host paths and shared storages that a guest needs on its node.

    :returns: ``{path or storage: the path or volume group to pass to pve_guests.check_needs}``. The value is
        "" if the need cannot be checked.
    """
    guest = inventory["guests"][vmid]
    needs = {path: path if path.startswith("/") else "" for path in guest["host_paths"]}
    for volume in guest["shared"]:
        pool = inventory["shared_pools"].get(get_storage(volume))
        if pool and pool["type"] not in storage.SELF_CONNECTING_TYPES:
            needs[get_storage(volume)] = _locate_volume(volume, pool)
    return {name: "" if place.startswith(_CLUSTER_FOLDERS) else place for name, place in needs.items()}


def _locate_volume(volume: str, pool: storage.Pool) -> str:
    """Return the file or the LVM volume group of a volume on a shared storage; "" for other storage types.

    Only directories and LVM without a base storage count, because the administrator has to attach these.
    """
    if pool["type"] == "dir":
        return f"{pool['place']}/{pool.get('images', 'images')}/{volume.partition(':')[2]}"
    return pool["place"] if pool["type"] == "lvm" and pool.get("has_base") is False else ""


def _parse_jobs(config: str) -> dict[str, dict[str, JobRecord]]:
    """Return ``{VMID: {name: job}}``."""
    jobs: dict[str, dict[str, JobRecord]] = {}
    for header, options in parse_sections(config).items():
        name = header.partition(":")[2]
        jobs.setdefault(name.partition("-")[0], {})[name] = JobRecord(
            nodes=[options[key] for key in ("target", "source") if key in options],
            deletes_replica=options.get("remove_job") == "full",
        )
    return jobs


def _parse_services(
    texts: Mapping[str, str], status: Mapping[str, Any], scheduler: ha_rules.Scheduler
) -> dict[str, ServiceRecord]:
    affinities = ha_rules.parse_affinities(texts)
    services = {}
    for name, options in parse_sections(texts[ha_services.RESOURCES]).items():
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
            avoided=affinity.avoided,
            is_balanced=affinity.is_balanced,
            partner_rules=affinity.partner_rules,
            together_on=[node for key in affinity.together for node in _list_used_nodes(status, key)[-1:]],
            separate_on=[node for key in affinity.separate for node in _list_used_nodes(status, key)],
            unknown=affinity.unknown + scheduler.unknown,
        )
    return services


def _list_used_nodes(status: Mapping[str, Any], service: str) -> list[str]:
    """Return the node of an HA service unless it is stopped, followed by its target if it is moving.

    This follows ``get_used_service_nodes`` in pve-ha-manager's Usage.pm.
    """
    row = status.get(service, {})
    state = row.get("state", "stopped")
    nodes = []
    if state not in ("stopped", "request_start", "request_start_balance"):
        nodes.append(row.get("node"))
    if state in ("migrate", "relocate", "request_start_balance"):
        nodes.append(row.get("target"))
    return [node for node in nodes if node]
