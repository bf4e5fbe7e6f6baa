"""What works in a cluster before a node is rebooted, and what of that is missing later. Pure.

No list of obstacles is complete, so a run compares instead: whatever it has seen working, it demands again.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.node import Node
from pve_corosync.tools.corosync import GUESTS

#: ``service`` is a guest of HA, wherever it runs; ``guest`` is any other one that starts with its node.
Kind = Literal["service", "guest", "storage", "interface", "network"]

#: the states of a service that an operator has asked for.
STOPPED_ON_REQUEST = ("stopped", "request_stop")
#: the states of a service between two nodes. It must arrive, and then run or be stopped on request.
IN_TRANSIT = ("migrate", "relocate")
#: a VLAN device, and the bridge that Proxmox VE makes for a tagged guest: the interface below, and the tag.
_VLAN = re.compile(r"(.+)\.(\d+)")
_TAGGED_BRIDGE = re.compile(r"(.+)v(\d+)")


class Resource(NamedTuple):
    """Something that works or does not. Services and networks belong to no node."""

    kind: Kind
    name: str
    node: str = ""


#: ``{resource: how much of it works}``: the cards of an interface, otherwise 1.
Baseline = Mapping[Resource, int]


@dataclass(frozen=True)
class Shortfall:
    """A resource that works less than it did."""

    resource: Resource
    before: int
    now: int | None  #: None if it is not known
    detail: str = ""  #: the state of a service, or why it is not known

    @property
    def is_final(self) -> bool:
        """Whether waiting is useless: HA leaves a service in the state ``error`` until an operator acts."""
        return self.resource.kind == "service" and self.detail == "error"


@dataclass
class Survey:
    """One observation of the resources. It lacks those that were removed, disabled or stopped on request."""

    amounts: dict[Resource, int] = field(default_factory=dict)
    service_states: dict[str, str] = field(default_factory=dict)
    errors: dict[tuple[Kind, str], str] = field(
        default_factory=dict
    )  #: by kind and node: why it is not known
    nodes: set[str] = field(default_factory=set)  #: those that have reported their interfaces

    def add_services(self, states: Mapping[str, str]) -> None:
        self.service_states.update(states)
        for name, state in states.items():
            if state not in STOPPED_ON_REQUEST:
                self.amounts[Resource("service", name)] = int(state == "started")

    def add_guests(
        self, node: str, guests: Mapping[str, Mapping[str, Any]], managed: Collection[str]
    ) -> None:
        """:param guests: from ``pve_guests.list``. :param managed: the services of HA."""
        for vmid, guest in guests.items():
            if guest["onboot"] and f"{guest['kind']}:{vmid}" not in managed:
                self.amounts[Resource("guest", vmid, node)] = int(guest["runs"])

    def add_storages(self, node: str, states: Mapping[str, bool]) -> None:
        for name, is_active in states.items():
            self.amounts[Resource("storage", name, node)] = int(is_active)

    def add_interfaces(self, node: Node) -> None:
        """Count the cards with a carrier below each bridge, bond and VLAN; a boot may rename a card."""
        self.nodes.add(node.name)
        for name, cards in node.cards.items():
            if _is_for_guest(node, name):
                continue
            vlan = _VLAN.fullmatch(name)
            is_named_after_card = vlan and list(cards) == [vlan[1]]
            resource = Resource(
                "interface", f"VLAN {vlan[2]}" if vlan and is_named_after_card else name, node.name
            )
            ports = set(cards) - {name, *node.no_carrier, *node.portless}
            working = [
                port for port in ports if not port.startswith("veth")
            ]  # of a container, such as Docker's
            self.amounts[resource] = self.amounts.get(resource, 0) + len(working)

    def add_networks(self, cluster: Cluster) -> None:
        view = reach.view_networks(cluster)
        for name in view.pairs:
            self.amounts[Resource("network", name)] = int(view.is_up(name))

    def list_shortfalls(self, baseline: Baseline) -> list[Shortfall]:
        """Return what worked in a baseline, and is not seen to work as well now."""
        shortfalls = []
        for resource, before in sorted(baseline.items()):
            if error := self.errors.get((resource.kind, resource.node)):
                shortfalls.append(Shortfall(resource, before, None, error))
                continue
            has_vanished = resource.kind == "interface" and resource.node in self.nodes
            now = self.amounts.get(resource, 0 if has_vanished else before)
            if now < before:
                shortfalls.append(
                    Shortfall(resource, before, now, self.service_states.get(resource.name, ""))
                )
        return shortfalls


def _is_for_guest(node: Node, name: str) -> bool:
    """Return whether an interface exists only while a guest needs it (PVE/Network.pm)."""
    bridge = _TAGGED_BRIDGE.fullmatch(name)
    is_tagged = bool(_VLAN.fullmatch(name) or (bridge and bridge[1] in node.cards))
    return bool(GUESTS.match(name)) or (is_tagged and not node.facts["addresses"].get(name))


def extend_baseline(baseline: Baseline, survey: Survey) -> Baseline:
    """Return a baseline with all that works in a survey."""
    extended = dict(baseline)
    for resource, amount in survey.amounts.items():
        if amount > extended.get(resource, 0):
            extended[resource] = amount
    for name, state in survey.service_states.items():
        if state in IN_TRANSIT:
            extended[Resource("service", name)] = 1
    return extended


def dump_baseline(baseline: Baseline) -> list[list]:
    """Return a baseline as the journal stores it."""
    return [[*resource, amount] for resource, amount in sorted(baseline.items())]


def load_baseline(rows: Iterable[list]) -> Baseline:
    return {Resource(kind, name, node): amount for kind, name, node, amount in rows}
