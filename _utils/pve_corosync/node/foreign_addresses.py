"""The pillar's addresses that their own nodes contradict, and that the firewall must not admit.

On rented servers, a mistyped address is another customer's. So a member is asked before an address of it is
admitted. The result is in ``/etc/pve``: all nodes then write the same rules, and none asks again. A node that
was offline adds its own entries at its next highstate, and each removes those that are no longer true of it.
"""

from __future__ import annotations

import contextlib
import json
import logging
from collections.abc import Collection
from dataclasses import asdict

from pve_corosync import addresses as ip
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.pillar_match import find_foreign_addresses
from pve_corosync.node import cluster_file, etc_pve_client, files, member_addresses, stored_records
from pve_corosync.pillar.layout import Layout, WrongAddress
from pve_corosync.tools.firewall_members import Networks, map_addresses, replace_addresses

log = logging.getLogger(__name__)

RECORD = "priv/pve-corosync-addresses.json"
LOCK = "pve-corosync-addresses"
#: seconds. It is short, because a write that fails only has the members asked again.
WRITE_TIMEOUT = 6.0
_SCHEMA = {"wrong!": [{"node! network! value! actual!": response_schemas.text}]}


def find_all(layout: Layout, node: Node, admitted: Collection[str], test: bool) -> list[WrongAddress]:
    """Return the addresses of all members that are known to be foreign, and bring the record up to date.

    :param node: this one. :param admitted: the addresses in the present rules. :param test: write nothing.
    :raises files.Failed: ``/etc/pve`` cannot be read.
    """
    text = read_record()
    stored = _parse_record(text)
    wrong = [row for row in stored if layout.networks.get(row.network, {}).get(row.node) == row.value]
    corrected = replace_addresses(layout.networks, wrong)
    new = _list_nodes_to_ask(corrected, node, admitted)
    surplus = {*admitted} - map_addresses(corrected).keys()  # a rebuild admits what it sees on its node
    new.update(row.node for row in wrong if ip.canonical(row.value) in surplus)
    for member in (node, *member_addresses.ask_members(new - {node.name})):
        wrong = [row for row in wrong if row.node != member.name or _is_still_true(row, member)]
        known = {(row.node, row.network) for row in wrong}
        wrong += [
            row for row in find_foreign_addresses(layout, member) if (row.node, row.network) not in known
        ]
    if wrong != stored and not test:
        try:
            write_record(text, wrong)
        except files.Failed as error:
            log.warning("%s was not written: %s", RECORD, error)
    return wrong


def read_record() -> str | None:
    return etc_pve_client.read([RECORD], cluster_file.READ_TIMEOUT)[RECORD]


def write_record(old: str | None, wrong: list[WrongAddress]) -> None:
    """Replace the record, unless another node has changed it; an empty one is removed."""
    new = json.dumps({"wrong": [asdict(row) for row in wrong]}).encode() if wrong else None
    etc_pve_client.replace(WRITE_TIMEOUT, RECORD, None if old is None else old.encode("latin-1"), new, LOCK)


def _parse_record(text: str | None) -> list[WrongAddress]:
    """Return the entries; none of a damaged record, since the members can be asked again."""
    wrong = []
    with contextlib.suppress(stored_records.DamagedRecord):
        for row in stored_records.parse(text or "", _SCHEMA)["wrong"]:
            if ip.parse(row["actual"]):
                wrong.append(WrongAddress(row["node"], row["network"], row["value"], row["actual"]))
    return wrong


def _list_nodes_to_ask(networks: Networks, node: Node, admitted: Collection[str]) -> set[str]:
    """Return the nodes with an address that is neither admitted nor that of a running link."""
    known = {*admitted}
    for link in node.running.values():
        known.update(link.values())
    names: set[str] = set()
    for addresses in networks.values():
        names.update(name for name, address in addresses.items() if ip.canonical(address) not in known)
    return names


def _is_still_true(wrong: WrongAddress, node: Node) -> bool:
    return ip.canonical(wrong.value) not in node.own and not node.lacks(wrong.actual)
