"""Reading the addresses at which the members of this node's cluster reach each other."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.node import Node
from pve_corosync.node import cluster_file, etc_pve_client, files, primary_network, services
from pve_corosync.pillar import link_options
from pve_corosync.tools import datacenter, hosts, pve
from pve_corosync.tools.firewall_members import Networks, UsedAddresses, are_names_split, map_addresses

#: ``(member, address or host name)``
LinkEnd = tuple[str, str]


def read_used_addresses(node: Node, networks: Networks, present: Networks) -> UsedAddresses:
    """Return the members' addresses that Corosync's links, the node names, migration and replication use.

    The links are those of the running daemon and of both copies of corosync.conf.

    :param node: This node, from :func:`.own_pillar.observe_self`.
    :param networks: The pillar's networks.
    :param present: The networks that the firewall currently admits.
    :raises files.Failed: ``/etc/pve`` cannot be read.
    """
    texts = etc_pve_client.read(["corosync.conf", ".members", "datacenter.cfg"], cluster_file.READ_TIMEOUT)
    copies = [texts["corosync.conf"] or "", node.text("local") or ""]
    stored, local = (conf_copies.read(text)[0] if text else conf_copies.View() for text in copies)
    running = [row | {"name": name} for name, row in node.nodelist.items()]
    rows = [*stored.nodes, *local.nodes, *running]
    if not rows and not any(copies):
        return UsedAddresses(files.host())
    nodelist = pve.pmxcfs_members(texts[".members"])["nodelist"] if texts[".members"] else {}
    members = {row["name"] for row in rows if row["name"]}
    hosts_file = files.read(files.path(primary_network.HOSTS)) or b""
    resolved = {end: _resolve(end[1], hosts_file) for end in _list_link_ends(rows)}
    names = _find_name_addresses(members, nodelist, hosts_file)
    online = {ip.canonical(row["ip"]): name for name, row in nodelist.items() if row["online"] and row["ip"]}
    in_file = {ip.canonical(text): name for name, text in _list_link_ends(stored.nodes) if ip.parse(text)}
    seen = [*names.items(), *((name, addresses) for (name, _text), addresses in resolved.items())]
    is_known = [
        node.runs or not services.read_units(["corosync"]).get("corosync", {}).get("active"),
        *(view for view, text in zip((stored, local), copies) if text),
        *resolved.values(),
        *map(names.get, nodelist),
    ]
    used = UsedAddresses(
        files.host(),
        members,
        shared=online | in_file,
        local={at: name for name, addresses in seen for at in _drop_unusable(addresses)},
        ports=[link_options.port(*link) for link in (stored or local).interfaces.items()],
        may_close=all(is_known) and not are_names_split(names, networks),
    )
    for subnet in _read_data_subnets(texts["datacenter.cfg"] or ""):
        in_subnet = _find_data_addresses(subnet, node, used, networks, present)
        used = replace(used, shared=in_subnet | used.shared)
    return used


def _list_link_ends(rows: Iterable[dict[str, Any]]) -> Iterator[LinkEnd]:
    for row in rows:
        for text in row["addresses"].values():
            yield row["name"] or text, text


def _resolve(text: str, hosts_file: bytes) -> list[str]:
    """Return the addresses of a ``ringX_addr``, which may be a host name; none if it does not resolve."""
    if ip.parse(text):
        return [ip.canonical(text)]
    addresses = hosts.names(hosts_file, [text])[text]
    if not addresses and ip.looks_like_name(text):
        with contextlib.suppress(files.Failed):
            addresses = primary_network.resolve(text)
    return _drop_unusable(addresses)


def _drop_unusable(addresses: Iterable[str | None]) -> list[str]:
    return [ip.canonical(at) for at in addresses if ip.parse(at) and not ip.unusable(at)]


def _find_name_addresses(
    members: set[str], nodelist: dict[str, Any], hosts_file: bytes
) -> dict[str, list[str]]:
    """Return ``{member: addresses}`` for the node names, from ``.members`` or else from the hosts file.

    For this node, the address in the hosts file is always included, because pmxcfs will publish it at its
    next start. If the file has several addresses for this node, the resolver's preferred address is used.
    """
    names = {}
    for name, listed in hosts.names(hosts_file, members).items():
        published = nodelist.get(name, {}).get("ip")
        if name == files.host():
            with contextlib.suppress(files.Failed):
                listed = [*primary_network.ask_resolver(hosts_file, name).values()] or listed
        names[name] = _drop_unusable([published, *(listed if not published or name == files.host() else ())])
    return names


def _read_data_subnets(text: str) -> list[str]:
    """Return the subnets of migration and replication, and those that a failback will restore."""
    settings = datacenter.settings(text)
    subnets = [*datacenter.data_networks(settings)]
    if not all(row.get("network") for row in settings.values()):
        record = cluster_file.read_etc_pve(datacenter.RECORD)
        subnets += sorted(datacenter.map_replaced_subnets(text, record or ""))
    return [subnet for subnet in subnets if ip.interface(subnet)]


def _find_data_addresses(
    subnet: str,
    node: Node,
    used: UsedAddresses,
    networks: Networks,
    present: Networks,
) -> dict[str, str]:
    """Return ``{address: member}`` for a migration or replication subnet of datacenter.cfg.

    No file lists these addresses, so the members are asked, as Proxmox VE does before a migration. They are
    not asked if the firewall rules need no change, and already have one address in the subnet for each node.
    """

    def select(addresses: dict[str, str]) -> dict[str, str]:
        return {at: name for at, name in addresses.items() if ip.is_in(at, subnet)}

    own = select(dict.fromkeys(node.own, used.node))
    admitted = map_addresses(present)
    # Select the addresses in the subnet that the firewall already admits under a current member's name. They
    # stay admitted unless the members' answers replace them. The nftables table stores no node names, so its
    # entries have the address in place of a name, and are all selected.
    kept = select({at: name for at, name in admitted.items() if name in used.members or ip.parse(name)})
    planned = map_addresses(networks)
    listed = planned | used.shared | used.local | own
    surplus = len(select(listed) | kept) - len({*used.members, *planned.values()})
    has_gap = len(select(listed) | kept) < len(used.members)
    is_in_doubt = has_gap or (surplus > 0 and bool(kept.keys() - listed.keys()))
    if not is_in_doubt and listed.keys() <= admitted.keys():
        return kept | own
    answers = {member.name: member.own for member in ask_members({*used.members} - {used.node})}
    reported = select({at: name for name, addresses in answers.items() for at in addresses}) | own
    unanswered = {*used.members} - {used.node, *answers}
    return {at: name for at, name in kept.items() if unanswered and name not in answers} | reported


def ask_members(names: Collection[str]) -> list[Node]:
    """Ask the named nodes for their addresses over SSH, and return the online members that have answered.

    SSH connects to the addresses in ``/etc/pve/.members``, never to an address from the pillar.
    """
    if not names:
        return []
    from pve_corosync.node.peers import Peers  # imported late, because few jobs ask other nodes

    text = cluster_file.read_etc_pve(".members")
    nodelist = pve.pmxcfs_members(text)["nodelist"] if text else {}
    online = {
        name: row["ip"] for name, row in nodelist.items() if name in names and row["online"] and row["ip"]
    }
    answers = Peers({name: name for name in online}, {"names": online}).facts({})
    return [Node(name, facts) for name, facts in answers.items() if facts["addresses"]]
