"""Where HA will move a guest, what the guest lacks there, and the commands that keep it in place. Pure.

HA chooses by its rules and by load, and never asks whether a guest can run on a node. It moves a service
before it starts it. It stops a container before each attempt, and orders the next attempt at once
(pve-ha-manager, ``select_service_node`` in ``Manager.pm``, and ``Resources/PVECT.pm``).
"""

from __future__ import annotations

import shlex
from collections.abc import Collection
from dataclasses import dataclass

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.cluster.guest_inventory import Inventory, ServiceRecord, get_storage
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.tools.storage import SELF_CONNECTING_TYPES, is_allowed

#: HA's priority of a node that a service's group or rule does not name.
UNLISTED = -1


@dataclass(frozen=True)
class HaMove:
    """A move that HA will try, and what the guest lacks on its target."""

    target: str
    is_for_load: bool  #: no rule demands it, but HA balances the load
    storages: list[str]  #: that the target lacks, or must not use
    bridges: list[str]
    subnets: list[str]  #: of the servers of its storages, in which the target has no address
    unchecked: list[str]  #: what the target must provide, and no check can confirm: mounts, devices
    unreplicated: list[str]  #: the disks that the move has to send whole

    @property
    def is_blocked(self) -> bool:
        """Whether the guest is known not to run on the target."""
        return bool(self.storages or self.bridges or self.subnets)

    @property
    def is_quick(self) -> bool:
        """Whether the move is known to cost no more than a restart."""
        return not (self.is_blocked or self.unchecked or self.unreplicated)

    def describe_obstacles(self, inventory: Inventory) -> str:
        places = {name: pool["place"] for name, pool in inventory["pools"].items() if pool["place"] != name}
        obstacles = {
            "storages": [f"{name} ({places[name]})" if places.get(name) else name for name in self.storages],
            "bridges": self.bridges,
            "subnets": self.subnets,
            "unchecked": self.unchecked,
            "unreplicated": self.unreplicated,
        }
        return "; ".join(
            format_message(f"obstacle/{key}", names=row) for key, row in obstacles.items() if row
        )


def predict_moves(
    survey: GuestSurvey, cluster: Cluster, vmid: str, source: str, online: Collection[str]
) -> list[HaMove]:
    """Return the moves among which HA chooses for a guest that is to run on a node; none if it stays there.

    :param online: the nodes with quorum, without those in maintenance mode.
    """
    inventory = survey.inventory
    service = inventory["guests"][vmid]["ha"]
    if not service:
        return []
    priorities = {name: service["priorities"].get(name, UNLISTED) for name in online}
    if service.get("is_strict"):
        priorities = {name: priority for name, priority in priorities.items() if priority != UNLISTED}
    top = max(priorities.values(), default=UNLISTED)
    best = [name for name, priority in priorities.items() if priority == top]
    if not service["failback"] and source in priorities:
        targets = []
    elif service["origin"] in best:
        targets = [service["origin"]]
    else:
        targets = [] if source in best else best
    is_for_load = not {*targets} - {source} and bool(inventory.get("is_balancing"))
    return [
        _inspect_target(survey, cluster.node(source), cluster.node(name), vmid, is_for_load)
        for name in (best if is_for_load else targets)
        if name != source
    ]


def _inspect_target(survey: GuestSurvey, source: Node, target: Node, vmid: str, is_for_load: bool) -> HaMove:
    guest = survey.inventory["guests"][vmid]
    known = survey.inventory.get("shared_pools") or {}
    shared = {name: known[name] for name in map(get_storage, guest.get("shared") or ()) if name in known}
    storages = survey.list_lacking_pools(vmid, target.name)
    storages += [name for name, pool in shared.items() if not is_allowed(pool, target.name)]
    interfaces = {*target.cards, *(interface for interface, _address in target.own.values())}
    has_job = any(target.name in job["nodes"] for job in guest["jobs"].values())
    replicas = {
        disk for disk, row in survey.find_copies(vmid, target.name).items() if has_job and row["synced"]
    }
    mounted = [name for name, pool in shared.items() if pool["type"] not in SELF_CONNECTING_TYPES]
    host_paths = guest.get("host_paths")
    if host_paths is None:
        host_paths = [format_message("obstacle/not-reported")]
    return HaMove(
        target=target.name,
        is_for_load=is_for_load,
        storages=storages,
        bridges=[name for name in guest.get("bridges") or () if interfaces and name not in interfaces],
        subnets=_list_lacking_subnets(source, target, shared),
        unchecked=[*host_paths, *mounted],
        unreplicated=[d for d in guest["disks"] if d not in replicas and get_storage(d) not in storages],
    )


def _list_lacking_subnets(source: Node, target: Node, storages: Collection[str]) -> list[str]:
    """Return the subnets that only the source shares with the servers of some storages."""
    servers: list[str] = []
    for name, row in (source.servers.get("storages") or {}).items():
        if name in storages:
            servers += row["servers"] or source.servers.get("ceph") or []
    addresses = [server.partition("/")[0] for server in servers]
    subnets = {ip.network(own) for _, own in source.own.values() if any(ip.is_in(a, own) for a in addresses)}
    return sorted(net for net in subnets if target.own and not any(ip.is_in(own, net) for own in target.own))


def format_request(service: ServiceRecord, state: str) -> str:
    return shlex.join(["ha-manager", "set", service["name"], "--state", state])


def format_hold(service: ServiceRecord, source: str, is_balancing: bool) -> tuple[str, str]:
    """Return the command that keeps a running guest on its node, and the one that releases it.

    Turning failback off keeps HA's protection. It binds neither the balancer nor a guest outside the nodes of
    a strict rule, and in Proxmox VE 8 only a group has that option.
    """
    if is_balancing or not service["priorities"] or _is_outside(service, source):
        return format_request(service, "ignored"), format_request(service, "started")
    return _format_failback(service, False), _format_failback(service, True)


def list_start_commands(service: ServiceRecord, holder: str, recover: str) -> list[str]:
    """Return the commands that recover a guest onto a node, and have HA start it there.

    A service without its disks can reach the state ``error`` at any time. ``ha-manager set`` then refuses
    every change that does not also disable it (``check_service_state`` in ``API2/HA/Resources.pm``).

    :param recover: the command of the recovery.
    """
    hold = _format_failback(service, False)
    is_outside = _is_outside(service, holder)
    if service["group"]:
        return [f"{hold} --restricted 0" if is_outside else hold, recover]
    commands = [f"{hold} --state disabled", recover, format_request(service, "started")]
    if is_outside:
        rule = service.get("rule", "")
        commands.insert(0, shlex.join(["ha-manager", "rules", "set", "node-affinity", rule, "--strict", "0"]))
    return commands


def list_undo_options(service: ServiceRecord, holder: str) -> list[str]:
    """Return the options that undo what :func:`list_start_commands` changes in HA's configuration."""
    failback, strict = (
        ("--nofailback 0", "--restricted 1") if service["group"] else ("--failback 1", "--strict 1")
    )
    return [failback, strict] if _is_outside(service, holder) else [failback]


def _is_outside(service: ServiceRecord, node: str) -> bool:
    return bool(service.get("is_strict")) and node not in service["priorities"]


def _format_failback(service: ServiceRecord, is_on: bool) -> str:
    if service["group"]:
        return shlex.join(["ha-manager", "groupset", service["group"], "--nofailback", str(int(not is_on))])
    return shlex.join(["ha-manager", "set", service["name"], "--failback", str(int(is_on))])
