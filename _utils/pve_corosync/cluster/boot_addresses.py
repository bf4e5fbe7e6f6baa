"""Which of a node's addresses come back after a reboot. Pure.

An address comes back, will be lost, or is set by something other than ``/etc/network/interfaces``: FRR, DHCP,
a script, a VPN. Only a loss is an alarm.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import TypedDict

from pve_corosync.addresses import canonical, unusable
from pve_corosync.tools.corosync import GUESTS
from pve_corosync.tools.interfaces import Interface

BACK = "back"
LOST = "lost"
ELSEWHERE = "elsewhere"
#: What stands for a leased address in ``next_boot.interfaces``, which earlier releases read.
DYNAMIC = "dynamic"
#: The kinds of links that count as cards. Those of a container are veths.
CARD_KINDS = ("", "veth")
#: The kinds of links that are gone after a reboot unless the file creates them.
CONFIGURED_KINDS = ("bridge", "bond", "vlan")


class Fate(TypedDict):
    """What a reboot does to one address."""

    fate: str
    #: Why it is lost: ``absent``, ``card``, ``no-port``, ``down``, ``prefix`` or ``refused``.
    cause: str
    #: The interfaces that the cause is about, or ifupdown2's error.
    names: list[str]


@dataclass(frozen=True)
class Config:
    """What ifupdown2 reads in the file that the next boot uses."""

    interfaces: dict[str, Interface] = field(default_factory=dict)
    #: ``{interface: the interfaces that it is built on}``.
    graph: dict[str, list[str]] = field(default_factory=dict)
    auto: list[str] = field(default_factory=list)
    hotplug: list[str] = field(default_factory=list)
    #: What ifupdown2 has brought up since the last boot; empty if it has no record of that.
    applied: dict[str, Interface] = field(default_factory=dict)
    #: The error with which ifupdown2 gives up on the file.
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
    addresses: list[Address]


def read_links(rows: Iterable[dict]) -> list[NetDevice]:
    """Return the interfaces in the rows of ``ip -d -j addr``."""
    return [
        NetDevice(
            name=row["ifname"],
            kind=(row.get("linkinfo") or {}).get("info_kind") or "",
            mac=_read_mac(row),
            altnames=row.get("altnames") or [],
            master=row.get("master") or "",
            addresses=[_read_address(entry) for entry in row.get("addr_info", ()) if entry.get("local")],
        )
        for row in rows
    ]


def _read_mac(row: dict) -> str:
    """Return the card's own MAC address; a bond gives its cards another one."""
    in_bond = (row.get("linkinfo") or {}).get("info_slave_data") or {}
    return row.get("permaddr") or in_bond.get("perm_hwaddr") or row.get("address") or ""


def _read_address(entry: dict) -> Address:
    version = 6 if ":" in entry["local"] else 4
    has_subnet = entry["prefixlen"] < (128 if version == 6 else 32)
    return Address(canonical(entry["local"]), version, has_subnet, bool(entry.get("dynamic")))


def predict_cards(links: Iterable[NetDevice], link_files: Iterable[str]) -> set[str]:
    """Return the names that the cards have after a reboot.

    :param link_files: the texts of the systemd.link(5) files. ``pve-network-interface-pinning`` writes one
        for each card, with its MAC address, and the new names into ``interfaces.new``.
    """
    names = set()
    pinned: dict[str, str] = {}
    for text in link_files:
        name = re.search(r"^\s*Name\s*=\s*(\S+)", text, re.MULTILINE)
        mac = re.search(r"^\s*(?:Permanent)?MACAddress\s*=\s*(\S+)\s*$", text, re.MULTILINE)
        if name and mac:
            pinned.setdefault(mac[1].lower(), name[1])
        elif name:
            names.add(name[1])  # it matches a card by something else
    for link in links:
        if link.kind in CARD_KINDS:
            names |= {pinned.get(link.mac, link.name), *link.altnames}
    return names


def predict_fates(config: Config, links: list[NetDevice], cards: set[str]) -> dict[str, Fate]:
    """Return the fate of every address that a node has now.

    :param cards: the result of :func:`predict_cards`.
    """
    next_boot = _Boot(config, links, cards)
    fates: dict[str, Fate] = {}
    for link in links:
        for address in link.addresses:
            if fates.get(address.host, {"fate": LOST})["fate"] == LOST:  # two interfaces can share it
                fates[address.host] = next_boot.predict_fate(address, link)
    return fates


def list_by_interface(config: Config, fates: dict[str, Fate], links: list[NetDevice]) -> dict[str, list[str]]:
    """Return ``{interface: its addresses that are not lost}``, the form that earlier releases read."""
    listed: dict[str, list[str]] = {}
    for link in links:
        planned = config.interfaces.get(link.name, Interface())
        for address in link.addresses:
            fate = fates[address.host]["fate"]
            if fate != LOST and not unusable(address.host):
                is_dynamic = fate == ELSEWHERE and address.version in planned.dynamic
                listed.setdefault(link.name, []).append(DYNAMIC if is_dynamic else address.host)
    return listed


def make_fate(fate: str, cause: str = "", names: Iterable[str] = ()) -> Fate:
    """Return the record of a fate."""
    return {"fate": fate, "cause": cause, "names": sorted(names)}


class _Boot:
    """The next boot of a node."""

    def __init__(self, config: Config, links: list[NetDevice], cards: set[str]) -> None:
        self.config = config
        self.links = {link.name: link for link in links}
        self.cards = cards
        roots = [*config.auto, *(name for name in config.hotplug if name in cards)]
        started = {name for top in roots for name in self._walk_down(top, with_ovs=False)}
        self.started = {name: row for name, row in config.interfaces.items() if name in started}

    def predict_fate(self, address: Address, link: NetDevice) -> Fate:
        """Return the fate of an address that is on an interface now."""
        holders = [name for name, row in self.started.items() if address.host in row.addresses]
        if holders:
            losses = [self._find_loss(name, address, link) for name in holders]
            return losses[0] if losses[0] and all(losses) else make_fate(BACK)
        if not self._is_set_elsewhere(address, link):
            refusal = self.config.refusal
            return make_fate(LOST, "refused", [refusal]) if refusal else make_fate(LOST, "absent")
        loss = self._find_loss(link.name, address, link) if link.name in self.started else None
        return loss or make_fate(ELSEWHERE)

    def _is_set_elsewhere(self, address: Address, link: NetDevice) -> bool:
        """Return whether something else sets an address that no starting interface has in the file."""
        planned = self.started.get(link.name)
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
        # Without ifupdown2's record, an address in the file that the interface lacks shows a pending change.
        if planned is None:
            return exists_anyway or address.is_leased
        return set(static) <= {present.host for present in link.addresses}

    def _find_loss(self, name: str, address: Address, link: NetDevice) -> Fate | None:
        """Return why an address is of no use on a starting interface, or None."""
        stack = list(self._walk_down(name, with_ovs=True))
        missing = [lower for lower in stack if not self._will_exist(lower)]
        down = [lower for lower in stack if self.config.interfaces.get(lower, Interface()).is_kept_down]
        has_card = any(lower in self.cards and lower not in down for lower in stack)
        if missing and not has_card:
            return make_fate(LOST, "card", missing)
        if name in down or (down and not has_card):
            return make_fate(LOST, "down", down)
        if self.started[name].is_bridge and stack == [name] and self._has_card_now(link):
            return make_fate(LOST, "no-port", [name])
        if address.has_subnet and address.host in self.started[name].bare:
            return make_fate(LOST, "prefix", [name])
        return None

    def _walk_down(self, top: str, with_ovs: bool) -> Iterator[str]:
        """Yield an interface and everything that it is built on, each once."""
        names = [top]
        for name in names:
            yield name
            ports = self.config.interfaces.get(name, Interface()).ovs_ports if with_ovs else []
            names += [lower for lower in (*self.config.graph.get(name, ()), *ports) if lower not in names]

    def _will_exist(self, name: str) -> bool:
        interface = self.config.interfaces.get(name)
        if name in self.cards or self.config.graph.get(name) or (interface and interface.is_created):
            return True
        link = self.links.get(name)
        if link is None or link.kind in CARD_KINDS:
            return False
        return link.kind not in CONFIGURED_KINDS  # a script or a service creates it

    def _has_card_now(self, link: NetDevice) -> bool:
        """Return whether an interface is a card, or a bridge with a port that is no guest's."""
        ports = [other.name for other in self.links.values() if other.master == link.name]
        return link.kind in CARD_KINDS or any(not GUESTS.match(port) for port in ports)


def _is_version(host: str, version: int) -> bool:
    return (":" in host) == (version == 6)
