"""Which of a node's addresses come back after a reboot. Pure.

An address comes back, will be lost, or is set by something other than ``/etc/network/interfaces``: FRR, DHCP,
a script, a VPN. Only a loss is an alarm.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import TypedDict

from pve_corosync.addresses import canonical
from pve_corosync.tools.corosync import GUESTS
from pve_corosync.tools.interfaces import Interface, make_interface

BACK = "back"
LOST = "lost"
ELSEWHERE = "elsewhere"
#: The kinds of interfaces, as ``ip`` names them, that count as network cards. A container's cards are veths.
CARD_KINDS = ("", "veth")
#: The kinds of interfaces that are gone after a reboot, unless ``/etc/network/interfaces`` creates them.
CONFIGURED_KINDS = ("bridge", "bond", "vlan")
#: The VLAN tags of a frame, the inner one first.
Tags = tuple[int, ...]


class Fate(TypedDict):
    """What a reboot does to one address."""

    fate: str
    #: Why a reboot loses the address: ``absent`` (the interfaces file does not set it at boot), ``card`` (a
    #: network card will be missing), ``no-port`` or ``no-slave`` (an empty bridge or bond), ``down`` (an
    #: interface is kept down), ``vids`` (a bridge filters out its VLAN), ``tag`` (its VLAN tag changes),
    #: ``prefix`` (the file gives it no subnet) or ``refused`` (ifupdown2 rejects the file). It is "" if the
    #: address is not lost.
    cause: str
    #: The interfaces because of which a reboot loses the address; with ``refused``, ifupdown2's error.
    names: list[str]


@dataclass(frozen=True)
class Config:
    """The network configuration for the next boot, as ifupdown2 reads it from the interfaces file."""

    interfaces: dict[str, Interface] = field(default_factory=dict)
    #: ``{interface: the interfaces that it is built on}``.
    graph: dict[str, list[str]] = field(default_factory=dict)
    auto: list[str] = field(default_factory=list)
    hotplug: list[str] = field(default_factory=list)
    #: The interfaces that ifupdown2 has brought up since the last boot; empty if it has no record of them.
    applied: dict[str, Interface] = field(default_factory=dict)
    #: The error with which ifupdown2 gives up on the interfaces file; "" if it accepts the file.
    refusal: str = ""


@dataclass(frozen=True)
class Address:
    """An address that a node has now."""

    host: str
    version: int
    has_subnet: bool
    is_leased: bool


@dataclass(frozen=True)
class NetDevice:
    """A network interface that a node has now."""

    name: str
    kind: str
    mac: str
    altnames: list[str]
    master: str
    parent: str  #: the interface that a VLAN is on
    tag: int  #: the VLAN ID; 0 if the interface is no VLAN
    addresses: list[Address]


def read_links(rows: Iterable[dict]) -> list[NetDevice]:
    """Return the interfaces in the rows of ``ip -d -j addr``."""
    return [_read_link(row) for row in rows]


def _read_link(row: dict) -> NetDevice:
    details = row.get("linkinfo") or {}
    is_vlan = details.get("info_kind") == "vlan"
    return NetDevice(
        name=row["ifname"],
        kind=details.get("info_kind") or "",
        mac=_read_mac(row),
        altnames=row.get("altnames") or [],
        master=row.get("master") or "",
        parent=row.get("link", "") if is_vlan else "",
        tag=(details.get("info_data") or {}).get("id", 0) if is_vlan else 0,
        addresses=[_read_address(entry) for entry in row.get("addr_info", ()) if entry.get("local")],
    )


def _read_mac(row: dict) -> str:
    """Return the card's own MAC address; a bond gives its cards another one."""
    in_bond = (row.get("linkinfo") or {}).get("info_slave_data") or {}
    return row.get("permaddr") or in_bond.get("perm_hwaddr") or row.get("address") or ""


def _read_address(entry: dict) -> Address:
    version = 6 if ":" in entry["local"] else 4
    has_subnet = entry["prefixlen"] < (128 if version == 6 else 32)
    return Address(canonical(entry["local"]), version, has_subnet, bool(entry.get("dynamic")))


def predict_cards(links: Iterable[NetDevice], link_files: Iterable[str]) -> dict[str, str]:
    """Return ``{name of a card after a reboot: its name now}``; the name now is "" if it is not known.

    :param link_files: The texts of the systemd.link(5) files. ``pve-network-interface-pinning`` writes such a
        file for each card, with the card's MAC address. It also writes the new names into ``interfaces.new``.
    """
    names = {}
    pinned: dict[str, str] = {}
    for text in link_files:
        name = re.search(r"^[ \t]*Name\s*=\s*(\S+)", text, re.MULTILINE)
        mac = re.search(r"^[ \t]*(?:Permanent)?MACAddress\s*=\s*(\S+)\s*$", text, re.MULTILINE)
        if name and mac:
            pinned.setdefault(mac[1].lower(), name[1])
        elif name:
            names[name[1]] = ""  # the file selects its card by something other than the MAC address
    for link in links:
        if link.kind in CARD_KINDS:
            names |= dict.fromkeys([pinned.get(link.mac, link.name), *link.altnames], link.name)
    return names


def predict_fates(config: Config, links: list[NetDevice], cards: dict[str, str]) -> dict[str, Fate]:
    """Return what a reboot does to each address that a node has now.

    :param cards: the result of :func:`predict_cards`.
    """
    next_boot = _Boot(config, links, cards)
    fates: dict[str, Fate] = {}
    for link in links:
        for address in link.addresses:
            # Two interfaces can share an address. It is lost only if it is lost on both.
            if address.host not in fates or fates[address.host]["fate"] == LOST:
                fates[address.host] = next_boot.predict_fate(address, link)
    return fates


def make_fate(fate: str, cause: str = "", names: Iterable[str] = ()) -> Fate:
    """Return the record of what a reboot does to an address; ``fate`` is BACK, LOST or ELSEWHERE."""
    return {"fate": fate, "cause": cause, "names": sorted(names)}


class _Boot:
    """A prediction of a node's interfaces and addresses after its next boot."""

    def __init__(self, config: Config, links: list[NetDevice], cards: dict[str, str]) -> None:
        self.config = config
        self.links = {link.name: link for link in links}
        self.cards = cards
        roots = [*config.auto, *(name for name in config.hotplug if name in cards)]
        started = {name for top in roots for name in _walk(top, lambda name: config.graph.get(name, []))}
        self.started = {name: row for name, row in config.interfaces.items() if name in started}
        self.has_vlan_script = any(row.has_vlan_script for row in self.started.values())
        #: ``{address: the interfaces that get it at the boot}``
        self.holders: dict[str, list[str]] = {}
        for name, row in self.started.items():
            for host in row.addresses:
                self.holders.setdefault(host, []).append(name)
        #: ``{bridge or bond: its ports now}``, without those of guests.
        self.ports: dict[str, list[NetDevice]] = {}
        for link in links:
            if not GUESTS.match(link.name):
                self.ports.setdefault(link.master, []).append(link)

    def predict_fate(self, address: Address, link: NetDevice) -> Fate:
        """Return what the reboot does to an address that is now on the interface ``link``."""
        if holders := self.holders.get(address.host):
            losses = [self._find_loss(name, address, link) for name in holders]
            # The file may give the address to several interfaces. It is lost only if it works on none of
            # them.
            return losses[0] if losses[0] and all(losses) else make_fate(BACK)
        name = self._find_next_name(link)
        if not self._is_set_elsewhere(address, link, self.started.get(name)):
            refusal = self.config.refusal
            return make_fate(LOST, "refused", [refusal]) if refusal else make_fate(LOST, "absent")
        loss = self._find_loss(name, address, link) if name in self.started else None
        return loss or make_fate(ELSEWHERE)

    def _find_next_name(self, link: NetDevice) -> str:
        """Return the name that an interface has in the configuration for the next boot.

        A reboot can rename a card, and thereby the VLANs on that card.
        """
        card, dot, tag = link.name.partition(".")
        names = [name + dot + tag for name, present in self.cards.items() if present == card]
        return next((name for name in names if name in self.started), link.name)

    def _is_set_elsewhere(self, address: Address, link: NetDevice, planned: Interface | None) -> bool:
        """Return whether an address is set by something other than the interfaces file, such as DHCP.

        :param address: An address that the file gives to no interface that starts at boot.
        :param planned: The file's entry for the address's interface; None if the boot does not start it.
        """
        static = [host for host in planned.addresses if _is_version(host, address.version)] if planned else []
        if planned and address.version in planned.dynamic and (address.is_leased or not static):
            return True
        exists_anyway = link.name == "lo" or link.kind not in (*CARD_KINDS, *CONFIGURED_KINDS, "openvswitch")
        if self.config.applied:
            applied = self.config.applied.get(link.name)
            if applied is None:
                return True
            was_leased = address.is_leased and address.version in applied.dynamic
            return not (address.host in applied.addresses or was_leased) and bool(planned or exists_anyway)
        # ifupdown2 has no record of what it has applied, so guess where ``address`` came from. If the file
        # gives the interface another address that it lacks now, the file was probably edited to replace
        # ``address``. Then ``address`` counts as lost at a reboot, and not as set by another tool.
        if planned is None:
            return exists_anyway or address.is_leased
        return set(static) <= {present.host for present in link.addresses}

    def _find_loss(self, name: str, address: Address, link: NetDevice) -> Fate | None:
        """Return why an address will not work on the interface ``name`` after the reboot; else None."""
        stack = list(_walk(name, self._list_lower))
        missing = [lower for lower in stack if not self._will_exist(lower)]
        down = [lower for lower in stack if self._get_interface(lower).is_kept_down]
        has_card = any(lower in self.cards and lower not in down for lower in stack)
        if missing and not has_card:
            return make_fate(LOST, "card", missing)
        if name in down or (down and not has_card):
            return make_fate(LOST, "down", down)
        if address.has_subnet and address.host in self.started[name].bare:
            return make_fate(LOST, "prefix", [name])
        present_tags = self._find_present_tags(link)
        if not present_tags:
            return None  # the interface has no path to a card now, or the path is not known
        ends = {lower: self._get_interface(lower) for lower in stack if not self._list_lower(lower)}
        if ends and all(end.is_bridge or end.is_bond for end in ends.values()):
            has_bond = any(end.is_bond for end in ends.values())
            return make_fate(LOST, "no-slave" if has_bond else "no-port", ends)
        next_tags = self._find_next_tags(name)
        filters = [lower for lower in stack if self._get_interface(lower).is_vlan_aware]
        if filters and not next_tags:
            return make_fate(LOST, "vids", filters)
        return make_fate(LOST, "tag", [name]) if next_tags and next_tags.isdisjoint(present_tags) else None

    def _get_interface(self, name: str) -> Interface:
        return self.config.interfaces.get(name) or make_interface(name)

    def _list_lower(self, name: str) -> list[str]:
        """Return the interfaces on which an interface will be built directly, such as a bridge's ports.

        If a card of a bond is missing at boot, the bond does not get the cards listed after it either.
        """
        interface = self._get_interface(name)
        lower = [*self.config.graph.get(name, ()), *interface.ovs_ports]
        slaves = [card for card in interface.slaves if card in lower]
        for count, card in enumerate(slaves, 1):
            if not self._will_exist(card):
                return [other for other in lower if other not in slaves[count:]]
        return lower

    def _find_next_tags(self, name: str, tags: Tags = (), above: tuple[str, ...] = ()) -> set[Tags]:
        """Return the VLAN tags of an interface's outgoing frames after the reboot, for each way out."""
        interface = self._get_interface(name)
        tags += (interface.tag,) if interface.tag else ()
        if interface.is_ovs or not (interface.tag or interface.is_bridge or interface.is_bond):
            return {tags}
        found: set[Tags] = set()
        for lower in set(self._list_lower(name)).difference(above):
            port = self._get_interface(lower)
            for passed in [tags] if self.has_vlan_script else _filter_tags(interface, port, tags):
                found |= self._find_next_tags(lower, passed, (*above, name))
        return found

    def _find_present_tags(self, link: NetDevice, tags: Tags = ()) -> set[Tags]:
        """Return the VLAN tags with which the frames of an interface leave the node now.

        The set has one tuple for each distinct tagging, because a bridge or bond can lead to several cards.
        ``tags`` are those that the interfaces above ``link`` have already added.

        The tag of an Open vSwitch port is known only from ifupdown2's record of what it has applied.
        """
        if link.kind == "openvswitch":
            applied = self.config.applied.get(link.name)
            return {(*tags, applied.tag) if applied.tag else tags} if applied else set()
        if link.kind == "vlan":
            parent = self.links.get(link.parent)
            return self._find_present_tags(parent, (*tags, link.tag)) if parent and link.tag else set()
        if link.kind not in CONFIGURED_KINDS:
            return {tags}
        ports = self.ports.get(link.name, ())
        return {found for port in ports for found in self._find_present_tags(port, tags)}

    def _will_exist(self, name: str) -> bool:
        interface = self.config.interfaces.get(name)
        if name in self.cards or self.config.graph.get(name) or (interface and interface.is_created):
            return True
        link = self.links.get(name)
        if link is None or link.kind in CARD_KINDS:
            return False
        # The interface exists now, but the interfaces file does not create it. A bridge, bond or VLAN is then
        # gone after a reboot. Any other kind is taken to be created by a script or a service.
        return link.kind not in CONFIGURED_KINDS


def _walk(top: str, list_lower: Callable[[str], list[str]]) -> Iterator[str]:
    """Yield an interface and everything that it is built on, each once."""
    names = [top]
    for name in names:
        yield name
        names += [lower for lower in dict.fromkeys(list_lower(name)) if lower not in names]


def _filter_tags(bridge: Interface, port: Interface, tags: Tags) -> list[Tags]:
    """Return the tags with which a frame leaves a bridge by a port; nothing if the bridge drops it."""
    if not (bridge.is_vlan_aware and tags):
        return [tags]
    if tags[-1] == (port.pvid or bridge.pvid or 1):
        # The outer tag is the port's default VLAN (PVID), so the bridge removes it. ``ip`` does not show
        # whether the bridge does that now, so return the tags both with and without the outer one.
        return [tags, tags[:-1]]
    return [tags] if any(first <= tags[-1] <= last for first, last in port.vids or bridge.vids) else []


def _is_version(host: str, version: int) -> bool:
    return (":" in host) == (version == 6)
