"""Finding *foreign* addresses: the pillar assigns them to a node, but that node has another address instead.

The firewall must not admit them, because on rented servers a mistyped address belongs to another customer. So
each member is asked for its addresses before a new one is admitted.

The foreign addresses are recorded in ``/etc/pve``, so that all nodes write the same rules and need not ask
again. A node that was offline adds its own entries at its next highstate. Each node also removes the entries
about itself that are no longer true.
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
#: timeout in seconds for writing RECORD, the list of pillar addresses that their nodes do not have. It is
#: short, because a failed write only means that the members are asked for their addresses again.
WRITE_TIMEOUT = 6.0
_SCHEMA = {"wrong!": [{"node! network! value! actual!": response_schemas.text}]}


def find_all(layout: Layout, node: Node, admitted: Collection[str], test: bool) -> list[WrongAddress]:
    """Return all pillar addresses that are known to be foreign, and update their record in ``/etc/pve``.

    An address is foreign if the pillar assigns it to a node that has another address instead.

    :param node: This node.
    :param admitted: The addresses that the current firewall rules admit. A node with a pillar address that is
        neither among them nor on a running link is asked for its real addresses.
    :param test: If true, the record is not written.
    :raises files.Failed: ``/etc/pve`` cannot be read.
    """
    text = read_record()
    stored = _parse_record(text)
    wrong = [row for row in stored if layout.networks.get(row.network, {}).get(row.node) == row.value]
    corrected = replace_addresses(layout.networks, wrong)
    new = _list_nodes_to_ask(corrected, node, admitted)
    # A rebuild lets the reinstalled node's pillar addresses through the firewall if the node has them, even
    # if RECORD says that it does not. So if the firewall admits an address from RECORD, that entry may be
    # outdated: ask the entry's node for its addresses again.
    surplus = {*admitted} - map_addresses(corrected).keys()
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
    return cluster_file.read_etc_pve(RECORD)


def write_record(old: str | None, wrong: list[WrongAddress]) -> None:
    """Store in ``/etc/pve`` the pillar addresses that their nodes lack; remove the file if there are none.

    :param old: The record as it was read. The write fails if another node has changed it since.
    """
    new = json.dumps({"wrong": [asdict(row) for row in wrong]}).encode() if wrong else None
    etc_pve_client.replace(WRITE_TIMEOUT, RECORD, None if old is None else old.encode("latin-1"), new, LOCK)


def _parse_record(text: str | None) -> list[WrongAddress]:
    """Return the wrong pillar addresses in the text of the file RECORD, each with the node's actual one.

    A damaged file counts as empty, since the members can be asked for their addresses again.
    """
    wrong = []
    with contextlib.suppress(stored_records.DamagedRecord):
        for row in stored_records.parse(text or "", _SCHEMA)["wrong"]:
            if ip.parse(row["actual"]):
                wrong.append(WrongAddress(row["node"], row["network"], row["value"], row["actual"]))
    return wrong


def _list_nodes_to_ask(networks: Networks, node: Node, admitted: Collection[str]) -> set[str]:
    """Return the nodes that must be asked whether they really have their pillar addresses.

    Each has an address that the firewall does not admit yet, and that no running link uses.
    """
    known = {*admitted}
    for link in node.running.values():
        known.update(link.values())
    return {name for row in networks.values() for name in row if ip.canonical(row[name]) not in known}


def _is_still_true(wrong: WrongAddress, node: Node) -> bool:
    return ip.canonical(wrong.value) not in node.own and not node.lacks(wrong.actual)
