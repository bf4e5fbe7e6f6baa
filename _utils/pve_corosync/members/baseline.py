"""The baseline of a reboot: the resources that worked before, and those that are missing later. Pure.

No list of checks can foresee every problem. A reboot therefore also compares: each guest, storage, interface
and network that the run has seen working must work again before the run continues.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.node import Node
from pve_corosync.tools.corosync import GUESTS

#: the kinds of resources. A ``service`` is a guest that HA manages, on any node. A ``guest`` is a guest
#: outside HA that starts when its node boots.
Kind = Literal["service", "guest", "storage", "interface", "network"]

#: the HA states of a service that an operator has stopped.
STOPPED_ON_REQUEST = ("stopped", "request_stop")
#: the HA states of a service that is moving to another node. The baseline counts such a service as working,
#: so it must arrive, and then either run or be stopped by the operator.
IN_TRANSIT = ("migrate", "relocate")
#: matches the name of a VLAN device (``eno1.5``). The groups are the underlying interface and the tag.
_VLAN = re.compile(r"(.+)\.(\d+)")
#: matches the name of the bridge that Proxmox VE creates for a guest with a VLAN tag (``vmbr0v5``). The
#: groups are the underlying interface and the tag.
_TAGGED_BRIDGE = re.compile(r"(.+)v(\d+)")


class Resource(NamedTuple):
    """An HA service, guest, storage, interface or network. ``node`` is "" for services and networks."""

    kind: Kind
    name: str
    node: str = ""


#: ``{working resource: amount}``. The amount of an interface is the number of its network cards that have a
#: carrier. For all other resources it is 1.
Baseline = Mapping[Resource, int]


@dataclass(frozen=True)
class Shortfall:
    """A resource of the baseline that has failed, has lost network cards, or cannot be checked now."""

    resource: Resource
    before: int
    #: the number of an interface's network cards that have a carrier now. For a guest, HA service, storage or
    #: network it is 0, which means that it does not work. None if the resource could not be checked.
    now: int | None
    #: the HA state of a service; or, if the resource could not be checked, the error of that check.
    detail: str = ""

    @property
    def is_final(self) -> bool:
        """Whether waiting is useless: HA leaves a service in the state ``error`` until an operator acts."""
        return self.resource.kind == "service" and self.detail == "error"


@dataclass
class Survey:
    """Which guests, HA services, storages, interfaces and networks work at one moment of a reboot.

    ``amounts`` has 1 for each such resource that works and 0 for each that does not; for an interface, it has
    the number of network cards with a carrier. Resources that were removed, disabled or stopped by the
    operator are not in ``amounts``.
    """

    amounts: dict[Resource, int] = field(default_factory=dict)
    service_states: dict[str, str] = field(default_factory=dict)
    #: ``{(kind, node): error}`` for the resources that could not be checked
    errors: dict[tuple[Kind, str], str] = field(default_factory=dict)
    nodes: set[str] = field(default_factory=set)  #: the nodes that have reported their interfaces

    def add_services(self, states: Mapping[str, str]) -> None:
        self.service_states.update(states)
        for name, state in states.items():
            if state not in STOPPED_ON_REQUEST:
                self.amounts[Resource("service", name)] = int(state == "started")

    def add_guests(
        self, node: str, guests: Mapping[str, Mapping[str, Any]], managed: Collection[str]
    ) -> None:
        """Add the guests of a node that start at boot and are not managed by HA.

        :param guests: The result of ``pve_guests.list``.
        :param managed: The ids of HA's services, such as ``vm:100``.
        """
        for vmid, guest in guests.items():
            if guest["onboot"] and f"{guest['kind']}:{vmid}" not in managed:
                self.amounts[Resource("guest", vmid, node)] = int(guest["runs"])

    def add_storages(self, node: str, states: Mapping[str, bool]) -> None:
        for name, is_active in states.items():
            self.amounts[Resource("storage", name, node)] = int(is_active)

    def add_interfaces(self, node: Node) -> None:
        """Add each bridge, bond and VLAN of a node, with the number of its cards that have a carrier.

        The cards are counted instead of named, because a reboot may rename a card.
        """
        self.nodes.add(node.name)
        for name, cards in node.cards.items():
            if _is_for_guest(node, name):
                continue
            vlan = _VLAN.fullmatch(name)
            is_named_after_card = vlan and list(cards) == [vlan[1]]
            label = f"VLAN {vlan[2]}" if vlan and is_named_after_card else name
            resource = Resource("interface", label, node.name)
            ports = set(cards) - {name, *node.no_carrier, *node.portless}
            # A veth port is not a network card. It belongs to a container, for example a Docker container.
            working = [port for port in ports if not port.startswith("veth")]
            self.amounts[resource] = self.amounts.get(resource, 0) + len(working)

    def add_networks(self, cluster: Cluster) -> None:
        view = reach.view_networks(cluster)
        for name in view.pairs:
            self.amounts[Resource("network", name)] = int(view.is_up(name))

    def list_shortfalls(self, baseline: Baseline) -> list[Shortfall]:
        """Return the resources of a baseline that work less well in this survey, or could not be checked."""
        shortfalls = []
        for resource, before in sorted(baseline.items()):
            if error := self.errors.get((resource.kind, resource.node)):
                shortfalls.append(Shortfall(resource, before, None, error))
                continue
            has_vanished = resource.kind == "interface" and resource.node in self.nodes
            now = self.amounts.get(resource, 0 if has_vanished else before)
            if now < before:
                state = self.service_states.get(resource.name, "")
                shortfalls.append(Shortfall(resource, before, now, state))
        return shortfalls


def _is_for_guest(node: Node, name: str) -> bool:
    """Return whether an interface exists only while a guest needs it (PVE/Network.pm).

    That is assumed for a guest's own devices, and for a VLAN or tagged bridge on which the node has no
    address.
    """
    bridge = _TAGGED_BRIDGE.fullmatch(name)
    is_tagged = bool(_VLAN.fullmatch(name) or (bridge and bridge[1] in node.cards))
    return bool(GUESTS.match(name)) or (is_tagged and not node.facts["addresses"].get(name))


def extend_baseline(baseline: Baseline, survey: Survey) -> Baseline:
    """Return a copy of the baseline, extended by the resources that work in the survey.

    The baseline has the guests, HA services, storages, interfaces and networks that must work again after a
    reboot. The survey is their state at one moment.
    """
    states = survey.service_states
    moving = {Resource("service", name): 1 for name, state in states.items() if state in IN_TRANSIT}
    # The union of counters has the greater amount of each resource, and omits those with 0.
    return Counter(baseline) | Counter(survey.amounts) | Counter(moving)


def dump_baseline(baseline: Baseline) -> list[list]:
    """Return a baseline as the journal stores it."""
    return [[*resource, amount] for resource, amount in sorted(baseline.items())]


def load_baseline(rows: Iterable[list]) -> Baseline:
    return {Resource(kind, name, node): amount for kind, name, node, amount in rows}
