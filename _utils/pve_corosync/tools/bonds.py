"""Parsers for bonds, and for the cards below the bridges of Open vSwitch, which ``ip`` does not show.

``tests/contract/test_bonds.py`` tests the parsers against Debian 13's kernel, iproute2 and Open vSwitch.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any, TypedDict

from pve_corosync.tools.corosync import GUESTS, ip_rows, reading_json

#: Prints Open vSwitch's tables of bridges, ports and interfaces, each as one line of JSON.
OVS_COMMAND = (
    *("ovs-vsctl", "--timeout=1", "--format=json"),
    *("--", "--columns=ports", "list", "Bridge"),
    *("--", "--columns=_uuid,name,interfaces,bond_mode,lacp,other_config", "list", "Port"),
    *("--", "--columns=_uuid,name,type", "list", "Interface"),
)


class Bond(TypedDict):
    mode: str
    lacp_rate: str  #: ``slow`` or ``fast``; empty without LACP
    cards: list[str]


@dataclass
class Switches:
    """The bridges of Open vSwitch."""

    #: ``{internal port: the interfaces that connect the port's bridge to the outside network}``
    uplinks: dict[str, list[str]] = field(default_factory=dict)
    bonds: dict[str, Bond] = field(default_factory=dict)


def parse_bonds(text: str) -> dict[str, Bond]:
    """Return the kernel's bonds, from the output of ``ip -d -j addr``.

    :raises OutputError: the text has an unexpected format.
    """
    bonds: dict[str, Bond] = {}
    with reading_json("ip -j addr", text):
        rows = ip_rows(text)
        for row in rows:
            link = row.get("linkinfo") or {}
            if link.get("info_kind") == "bond":
                settings = link.get("info_data") or {}
                mode = settings.get("mode", "")
                bonds[row["ifname"]] = {
                    "mode": mode,
                    "lacp_rate": settings.get("ad_lacp_rate", "") if mode == "802.3ad" else "",
                    "cards": sorted(card["ifname"] for card in rows if card.get("master") == row["ifname"]),
                }
    return bonds


def parse_switches(text: str) -> Switches:
    """Return the bridges and bonds in the output of ``OVS_COMMAND``.

    :raises OutputError: the text has an unexpected format.
    """
    switches = Switches()
    with reading_json("ovs-vsctl", text):
        bridges, ports, interfaces = (_read_table(line) for line in text.strip().split("\n"))
        by_id = {row["_uuid"][0]: row for row in (*ports, *interfaces)}
        for bridge in bridges:
            members = []
            for port in (by_id[uuid] for uuid in bridge["ports"]):
                of_port = [by_id[uuid] for uuid in port["interfaces"]]
                members += of_port
                if len(of_port) > 1:
                    switches.bonds[port["name"][0]] = _read_bond(port, of_port)
            internal = [row["name"][0] for row in members if row["type"] == ["internal"]]
            cards = [row["name"][0] for row in members if row["type"] in ([""], ["system"])]
            uplinks = sorted(name for name in cards if not GUESTS.match(name))
            switches.uplinks |= dict.fromkeys(internal, uplinks)
    return switches


def _read_bond(port: dict[str, list[Any]], members: list[dict[str, list[Any]]]) -> Bond:
    """Return a bond, with the defaults of ovs-vswitchd.conf.db(5)."""
    has_lacp = port["lacp"] in (["active"], ["passive"])
    return {
        "mode": next(iter(port["bond_mode"]), "active-backup"),
        "lacp_rate": dict(port["other_config"]).get("lacp-time", "slow") if has_lacp else "",
        "cards": sorted(row["name"][0] for row in members),
    }


def _read_table(line: str) -> list[dict[str, list[Any]]]:
    table = json.loads(line)
    return [dict(zip(table["headings"], map(_read_cell, row))) for row in table["data"]]


def _read_cell(cell: Any) -> list[Any]:
    """Return the values in a cell (RFC 7047, 5.1). A set with one value is written as that value."""
    if not isinstance(cell, list):
        return [cell]
    kind, content = cell
    if kind == "set":
        return [_read_cell(value)[0] for value in content]
    return content if kind == "map" else [content]
