"""Where HA will move a guest, what the guest lacks there, and the commands that keep it in place. Pure.

HA chooses a node by its rules and by load, and never checks whether the guest can run there. It moves a
service before it starts the service. It stops a container before each attempt to move it, and orders the next
attempt at once (pve-ha-manager, ``select_service_node`` in ``Manager.pm``, and ``Resources/PVECT.pm``).
"""

from __future__ import annotations

import shlex
from collections.abc import Collection
from dataclasses import dataclass

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.cluster.guest_inventory import Inventory, ServiceRecord, get_storage, list_needs
from pve_corosync.cluster.ha_rules import UNLISTED, get_priority
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.tools.storage import is_allowed


@dataclass(frozen=True)
class HaMove:
    """A move of a guest that HA may try, and what the guest lacks on the target node."""

    target: str
    is_for_load: bool  #: no rule demands the move, but HA's load balancer may make it
    storages: list[str]  #: the guest's storages that the target lacks, or must not use
    bridges: list[str]
    subnets: list[str]  #: the subnets of the guest's storage servers in which the target has no address
    absent: list[str]  #: the folders, devices and shared storages that the target was seen to lack
    #: the paths and shared storages that the guest needs, and that could not be checked on the target
    unchecked: list[str]
    unreplicated: list[str]  #: the disks without a replica on the target, which the move must copy in full

    @property
    def is_blocked(self) -> bool:
        """Whether the guest cannot run on the target, because the target is known to lack something."""
        return bool(self.storages or self.bridges or self.subnets or self.absent)

    @property
    def is_quick(self) -> bool:
        """Whether the target is known to have all that the guest needs, with a replica of each local disk."""
        return not (self.is_blocked or self.unchecked or self.unreplicated)

    def describe_obstacles(self, inventory: Inventory) -> str:
        places = {name: pool["place"] for name, pool in inventory["pools"].items() if pool["place"] != name}
        obstacles = {
            "storages": [f"{name} ({places[name]})" if places.get(name) else name for name in self.storages],
            "bridges": self.bridges,
            "subnets": self.subnets,
            "absent": self.absent,
            "unchecked": self.unchecked,
            "unreplicated": self.unreplicated,
        }
        return "; ".join(
            format_message(f"obstacle/{key}", names=row) for key, row in obstacles.items() if row
        )


def predict_moves(
    survey: GuestSurvey, cluster: Cluster, vmid: str, source: str, online: Collection[str]
) -> list[HaMove]:
    """Return the moves that HA may choose for a guest on ``source``; none if the guest stays there.

    :param source: The node on which the guest runs, or is about to be started.
    :param online: The nodes with quorum, without those in maintenance mode.
    """
    inventory = survey.inventory
    service = inventory["guests"][vmid]["ha"]
    if not service:
        return []
    priorities = {name: _get_priority(service, name) for name in online if not _is_outside(service, name)}
    top = max(priorities.values(), default=UNLISTED)
    barred = service["separate_on"]
    best = [name for name, priority in priorities.items() if priority == top and name not in barred]
    together = sorted(name for name in service["together_on"] if name in best)
    if not service["failback"] and source in priorities and not _is_separated(service, source):
        targets = []
    elif together:
        targets = [max(together, key=together.count)]
    elif service["origin"] in best:
        targets = [service["origin"]]
    else:
        targets = [] if source in best else best
    must_move = any(name != source for name in targets)
    is_for_load = not must_move and _is_balanced(inventory, service)
    return [
        _inspect_target(survey, cluster.node(source), cluster.node(name), vmid, is_for_load)
        for name in (best if is_for_load else targets)
        if name != source
    ]


def describe_certainty(service: ServiceRecord) -> str:
    """Return a message's verb for a predicted move: certain, or only possible if HA has unknown rules."""
    return format_message("ha-move/possible" if service["unknown"] else "ha-move/certain")


def _inspect_target(survey: GuestSurvey, source: Node, target: Node, vmid: str, is_for_load: bool) -> HaMove:
    guest = survey.inventory["guests"][vmid]
    known = survey.inventory["shared_pools"]
    shared = {name: known[name] for name in map(get_storage, guest["shared"]) if name in known}
    storages = survey.list_lacking_pools(vmid, target.name)
    storages += [name for name, pool in shared.items() if not is_allowed(pool, target.name)]
    interfaces = {*target.cards, *(interface for interface, _address in target.own.values())}
    has_job = survey.is_in_job(vmid, target.name)
    replicas = {
        disk for disk, row in survey.find_copies(vmid, target.name).items() if has_job and row["synced"]
    }
    provided = survey.provided.get(target.name, {})
    needs = {name: provided.get(need) for name, need in list_needs(survey.inventory, vmid).items()}
    return HaMove(
        target=target.name,
        is_for_load=is_for_load,
        storages=storages,
        bridges=[name for name in guest["bridges"] if interfaces and name not in interfaces],
        subnets=_list_lacking_subnets(source, target, shared),
        absent=[name for name, is_there in needs.items() if is_there is False],
        unchecked=[name for name, is_there in needs.items() if is_there is None],
        unreplicated=[d for d in guest["disks"] if d not in replicas and get_storage(d) not in storages],
    )


def _list_lacking_subnets(source: Node, target: Node, storages: Collection[str]) -> list[str]:
    """Return the subnets of the storages' servers in which ``source`` has an address, but not ``target``."""
    servers: list[str] = []
    for name, row in (source.servers.get("storages") or {}).items():
        if name in storages:
            servers += row["servers"] or source.servers.get("ceph") or []
    addresses = [server.partition("/")[0] for server in servers]
    own = [with_prefix for _interface, with_prefix in source.own.values()]
    subnets = {ip.network(row) for row in own if any(ip.is_in(address, row) for address in addresses)}
    if not target.own:  # the target's addresses are not known
        return []
    return sorted(net for net in subnets if not any(ip.is_in(address, net) for address in target.own))


def format_request(service: ServiceRecord, state: str) -> str:
    return shlex.join(["ha-manager", "set", service["name"], "--state", state])


def format_hold(inventory: Inventory, service: ServiceRecord, source: str) -> tuple[str, str]:
    """Return the command that keeps HA from moving a running guest, and the command that undoes this.

    Turning failback off is preferred, because the guest keeps HA's protection. But that stops neither the
    load balancer nor a move off a node that the guest's rules forbid, so there the service is set to
    ``ignored`` instead. The same is done if a rule is not understood, or if the service has no group and no
    rule: in Proxmox VE 8, only a group has the failback option.
    """
    has_option = service["priorities"] or service["rule"] or service["partner_rules"]
    is_forbidden = _is_outside(service, source) or _is_separated(service, source)
    if not has_option or is_forbidden or _is_balanced(inventory, service) or service["unknown"]:
        return format_request(service, "ignored"), format_request(service, "started")
    return _format_failback(service, False), _format_failback(service, True)


def plan_start(service: ServiceRecord, holder: str, recover: str, start: str) -> tuple[list[str], list[str]]:
    """Return the commands that recover an HA guest and start it on ``holder``, and a list of options.

    The commands change HA's settings, so that HA leaves the guest on ``holder``. The options are those of
    ``ha-manager`` that restore the settings later.

    A service without its disks can reach the state ``error`` at any time. ``ha-manager set`` then refuses
    every change that does not also disable the service (``check_service_state`` in ``API2/HA/Resources.pm``).

    :param holder: The node that has the copies of the guest's disks.
    :param recover: The command that recovers the guest.
    :param start: The command that starts the guest without HA. It is used if an HA rule is not understood.
    """
    if service["unknown"]:
        commands = [format_request(service, "disabled"), recover, format_request(service, "ignored"), start]
        return commands, ["--state started"]
    hold = _format_failback(service, False)
    is_outside = _is_outside(service, holder)
    if service["group"] and is_outside:
        return [f"{hold} --restricted 0", recover], ["--nofailback 0", "--restricted 1"]
    if service["group"]:
        return [hold, recover], ["--nofailback 0"]
    commands = []
    undo = ["--failback 1"]
    if is_outside:
        commands.append(_format_rule_change("node-affinity", service["rule"], "--strict", "0"))
        undo.append("--strict 1")
    # If a start on the node with the disks (``holder``) would break the guest's resource affinity rules,
    # disable the rules. Merely tying this guest to ``holder`` would make HA move the rules' other guests to
    # satisfy them.
    if holder in service["separate_on"] or {*service["together_on"]} - {holder}:
        for rule in service["partner_rules"]:
            commands.append(_format_rule_change("resource-affinity", rule, "--disable", "1"))
        undo.append("--delete disable")
    return [*commands, f"{hold} --state disabled", recover, format_request(service, "started")], undo


def _get_priority(service: ServiceRecord, node: str) -> float:
    return get_priority(service["priorities"], service["avoided"], node)


def _is_outside(service: ServiceRecord, node: str) -> bool:
    return service["is_strict"] and _get_priority(service, node) == UNLISTED


def _is_separated(service: ServiceRecord, node: str) -> bool:
    return node in service["separate_on"] and node not in service["together_on"]


def _is_balanced(inventory: Inventory, service: ServiceRecord) -> bool:
    return inventory["is_balancing"] and service["is_balanced"]


def _format_rule_change(kind: str, rule: str, *options: str) -> str:
    return shlex.join(["ha-manager", "rules", "set", kind, rule, *options])


def _format_failback(service: ServiceRecord, is_on: bool) -> str:
    if service["group"]:
        return shlex.join(["ha-manager", "groupset", service["group"], "--nofailback", str(int(not is_on))])
    return shlex.join(["ha-manager", "set", service["name"], "--failback", str(int(is_on))])
