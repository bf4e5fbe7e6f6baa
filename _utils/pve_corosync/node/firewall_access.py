"""Access to this node through Proxmox VE's firewall while its name is on another network.

A failover adds entries to cluster.fw (see :mod:`.tools.firewall_access`) before it moves the node's name.
The entries are removed after the name has moved back and pve-firewall was reloaded, so that access has no
gap. They are also added while the firewall is off, because somebody may turn it on before the failback.

Another program, such as a playbook, may rewrite cluster.fw meanwhile. So each node notes the move
(:mod:`.noted_move`), and can write the entries again.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pve_corosync import addresses as ip
from pve_corosync import commands, conf
from pve_corosync.cluster.facts import CLUSTER_FW
from pve_corosync.node import (
    cluster_file,
    etc_pve_client,
    files,
    firewall_files,
    last_pillar,
    noted_move,
    subprocesses,
)
from pve_corosync.tools import firewall, firewall_access, hosts, pve

if TYPE_CHECKING:
    from pve_corosync.pillar.config import ClusterConfig

#: the timeout in seconds for a write to cluster.fw, while all other nodes write to that file too.
WRITE_TIMEOUT = 15.0
#: the timeout in seconds for a write to cluster.fw while the firewall is off or accepts all input. It is
#: shorter, because access does not depend on the write then, and the failover goes on without it.
OPTIONAL_WRITE_TIMEOUT = 5.0

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class AccessPlan:
    """The changes to cluster.fw, and to who may reach SSH and the web interface, when the names move."""

    #: the move of this node's name, if a failover needs entries in cluster.fw for it; otherwise None.
    new: firewall_access.NameMove | None = None
    #: addresses and subnets that get an entry in cluster.fw before the node names move, to keep their access
    kept: list[str] = field(default_factory=list)
    #: addresses and subnets whose entries, which a failover added to cluster.fw, go after the names move
    released: list[str] = field(default_factory=list)
    #: subnets that lose access to SSH and the web interface, because this node's name moves out of them
    closed: list[str] = field(default_factory=list)
    #: subnets that gain access to SSH and the web interface, because this node's name moves into them
    opened: list[str] = field(default_factory=list)
    diff: str = ""
    #: False if the firewall is off or accepts all input. The node names then move even if the entries that
    #: preserve access to the nodes cannot be written to cluster.fw within OPTIONAL_WRITE_TIMEOUT.
    is_filtering: bool = True
    #: the earlier move whose entries another program has deleted from cluster.fw, if any.
    lost: firewall_access.NameMove | None = None
    #: whether this node's name is about to leave its usual address.
    is_first: bool = False

    @property
    def move(self) -> firewall_access.NameMove | None:
        """The latest move for which :meth:`apply` writes entries; None if it writes none."""
        return self.new or self.lost

    def describe(self) -> dict[str, Any]:
        """Return, for ``pve_node.names``, who keeps, loses or gains access, and the diff of cluster.fw."""
        return {key: getattr(self, key) for key in ("kept", "released", "closed", "opened", "diff")}

    def apply(self) -> None:
        """Write the entries that cluster.fw must have before the node names move."""
        noted_move.save(self.new, self.is_first)
        if not self.move:
            return
        if self.is_filtering:
            firewall_files.edit_cluster_fw(self._edit, WRITE_TIMEOUT)
            return
        try:
            firewall_files.edit_cluster_fw(self._edit, OPTIONAL_WRITE_TIMEOUT)
        except etc_pve_client.NoAnswer as error:
            log.warning("cluster.fw lacks this node's entries for the failover: %s", error)

    def _edit(self, data: bytes) -> bytes:
        data = firewall_access.restore(data, self.lost) if self.lost else data
        keep = firewall_access.keep if self.is_filtering else _keep_for_all
        return keep(data, self.new) if self.new else data


def restore_entries() -> bool:
    """Write the entries again that another program has deleted; return whether this node has done that."""
    published = _read_state()[1]
    return firewall_files.edit_cluster_fw(lambda data: noted_move.restore(data, published), WRITE_TIMEOUT)


def _keep_for_all(data: bytes, move: firewall_access.NameMove) -> bytes:
    """Return cluster.fw with the entries that preserve access while this node's name is on another network.

    If all node names are in one subnet before the move, add the other nodes' entries too. One write is then
    enough for the whole cluster.
    """
    is_shared = all(ip.is_in(address, move.subnet or "") for address in move.current.values())
    for node in sorted(move.current.keys() & move.wanted.keys()) if is_shared else [move.node]:
        data = firewall_access.keep(data, replace(move, node=node))
    return data


def plan_access(wanted: dict[str, str], list_addresses: Callable[[], list[str]], pillar: Any) -> AccessPlan:
    """Return what this node's firewall needs for a move of the names.

    :param wanted: ``{node: address}`` that the node names resolve to after the move.
    :param list_addresses: Returns the addresses of this node's interfaces, with their prefix lengths.
    :param pillar: the pillar ``corosync`` of this node, if it has one.
    """
    node = files.host()
    present, published = _read_state()
    data = noted_move.restore(present, published)
    lost = noted_move.recall(published) if data != present else None
    current = {name: address for name, address in published.items() if address}
    end = firewall_access.find_end(data, node)
    if node not in current or (current[node] == wanted[node] and not end):
        return AccessPlan()
    own_addresses = list_addresses()
    filters = is_filtering(data)
    is_first = current[node] == (end or current[node]) != wanted[node]
    usual = {name: firewall_access.find_end(data, name) or at for name, at in current.items()}
    joins_others = not end and any(
        wanted.get(name) == at and not ip.is_private_ip(at) for name, at in usual.items()
    )
    if _is_lasting(wanted[node], None if joins_others else usual[node], data, pillar):
        old, new = (_find_subnet(addresses[node], own_addresses) for addresses in (current, wanted))
        plan = _plan_lasting_move(data, old, None if wanted[node] == end else new)
        if lost:  # the nodes need the entries until the move is done
            plan = replace(plan, kept=plan.released, diff=_diff(present, data), lost=lost)
        return replace(plan if filters else AccessPlan(diff=plan.diff), is_first=is_first)
    move = None
    if current[node] != wanted[node]:
        subnet = _find_subnet(current[node], own_addresses)
        if filters and _list_routes(current[node]) != {subnet}:
            subnet = _detect_local_network() or subnet
        move = firewall_access.NameMove(node, current, wanted, subnet if subnet != current[node] else None)
        data = firewall_access.keep(data, move)
    elif not filters:
        return AccessPlan()
    entries = firewall_access.read_entries(data)
    return AccessPlan(
        move if entries else None,
        kept=firewall_access.list_sources(entries) if filters and data != present else [],
        diff=_diff(present, data),
        is_filtering=filters,
        lost=lost,
        is_first=is_first,
    )


def _plan_lasting_move(data: bytes, old_subnet: str | None, new_subnet: str | None) -> AccessPlan:
    """Return how firewall access changes in a failback or a permanent move of this node's name.

    Afterwards, this node needs none of the entries that a failover has added to cluster.fw.

    :param data: The content of cluster.fw.
    :param old_subnet: The subnet that the node's name is in now.
    :param new_subnet: The subnet that the node's name moves to. It is None in a failback, because the
        original subnet has kept its access during the failover.
    """
    entries = firewall_access.read_entries(data)
    afterwards = firewall_access.release(data, [name for nodes in entries.values() for name in nodes])
    closed = firewall_access.find_open_subnet(data, old_subnet) if not entries else None
    opened = firewall_access.find_open_subnet(afterwards, new_subnet)
    return AccessPlan(
        released=firewall_access.list_sources(entries),
        closed=[closed] if closed and closed != opened else [],
        opened=[opened] if opened and closed != opened else [],
        diff=_diff(data, firewall_access.release(data, [files.host()])),
    )


def _is_lasting(address: str, origin: str | None, data: bytes, pillar: Any) -> bool:
    """Return whether this node needs no failover entries in cluster.fw once its name resolves to an address.

    The node needs none if the name is back at its original address, or has moved permanently. Without a valid
    pillar, no move counts as permanent.

    A move is permanent if the pillar's layout has the address, unless that layout is itself a failover. The
    layout ``degraded`` always counts as a failover. So does a layout that keeps a link on the old network or
    has a public address, as long as the pillar has another layout to return to.

    The entries pin the alias ``local_network``. Without it, Proxmox VE admits the subnet of the node's name.
    So two permanent moves need them all the same: one from a private to a public address, whose subnet has
    the hoster's other customers, and a failover for which the pillar has no layout to return to.

    :param origin: The name's usual address, which it had before any failover. None if the name only follows
        the other names to their usual public network, whose subnet has access already.
    :param data: The content of cluster.fw.
    """
    node = files.host()
    end = firewall_access.find_end(data, node)
    if address == end:
        return True
    if origin and ip.is_private_ip(origin) and not ip.is_private_ip(address):
        return False
    config = _parse_config(pillar)
    if not config or config.default_layout == commands.FAILOVER:
        return False
    layout = config.get_layout()
    if layout.primary_addresses.get(node) != address:
        return False
    if all(other.primary_addresses.get(node) != end for other in config.layouts.values()):
        return not (end and firewall_access.is_substitute(data, layout.primary_addresses.values()))
    return ip.private(address) and all(link.addresses.get(node) != end for link in layout.links.values())


def _parse_config(pillar: Any) -> ClusterConfig | None:
    """Return the parsed pillar, or else the last valid one; None if there is neither."""
    # Imported late, because few of the jobs that load this module need the pillar parser.
    from pve_corosync.pillar.config import parse_pillar

    return parse_pillar(pillar).config or parse_pillar(last_pillar.load().get("pillar")).config


def list_expired_nodes(pillar: Any = None) -> list[str]:
    """Return the nodes that no longer need the entries that a failover added to cluster.fw for access.

    These are the nodes that were removed from the cluster, and this node if its failover has ended. While the
    firewall is off, a node whose failover has ended also lists the other nodes whose names have moved back,
    or that have no address in ``.members``. That is safe, because no access depends on the entries then.
    """
    node = files.host()
    data, published = _read_state()
    data = noted_move.restore(data, published)
    current = published.get(node)
    needing = {name for nodes in firewall_access.read_entries(data).values() for name in nodes}
    if not current or not needing:
        return []
    expired = sorted(needing - published.keys())
    if node in needing and _is_lasting(current, firewall_access.find_end(data, node), data, pillar):
        listed = hosts.names(files.read(files.path("/etc/hosts")) or b"", [node])[node]
        expired += [node] if current in listed else []
    # Normally a node's failover entries stay in cluster.fw until it has reloaded pve-firewall, so that access
    # has no gap. With the firewall off there is no gap, so the other nodes' entries can be removed now.
    if node in expired and not firewall_access.is_filtering(data):
        others = sorted(needing - {*expired})
        expired += [
            name for name in others if published[name] in (None, firewall_access.find_end(data, name))
        ]
    return expired


def release_expired_entries(pillar: Any = None) -> None:
    """Remove the nodes that left the cluster, or whose failover ended, from cluster.fw's failover entries.

    The addresses that neither a name nor the pillar has any more lose their entries too.
    """
    if expired := list_expired_nodes(pillar):
        release_entries(expired)
    data, published = _read_state()
    if firewall_access.read_entries(data) and all(published.values()) and (config := _parse_config(pillar)):
        known = [at for row in config.networks.values() for at in row.values()]
        known += filter(None, published.values())
        firewall_files.edit_cluster_fw(lambda old: firewall_access.drop_strangers(old, known), WRITE_TIMEOUT)


def release_removed_node(gone: set[str]) -> bool:
    """Take a removed node and its addresses out of a failover's entries; return whether it had any."""
    if not (published := _read_state()[1]):
        raise files.Failed("/etc/pve does not list the cluster's nodes now")

    def edit(data: bytes) -> bytes:
        entries = firewall_access.read_entries(data)
        data = firewall_access.release(data, set().union(*entries.values()) - published.keys())
        unused = gone.difference(published.values())
        return firewall_access.drop_strangers(data, {*filter(ip.parse, entries)} - unused)

    return firewall_files.edit_cluster_fw(edit, WRITE_TIMEOUT)


def release_entries(nodes: list[str]) -> None:
    """Remove nodes from the entries that a failover has added to cluster.fw to preserve access.

    Each entry's comment lists the nodes that need it. An entry that no node needs is deleted.
    """
    if files.host() in nodes:
        files.remove(files.path(noted_move.FILE))
    firewall_files.edit_cluster_fw(lambda data: firewall_access.release(data, nodes), WRITE_TIMEOUT)


def find_lasting_subnet(data: bytes, list_addresses: Callable[[], list[str]]) -> str | None:
    """Return the node names' normal subnet, which the firewall state must put into the set ``management``.

    If an earlier release wrote that set to cluster.fw, the subnet could otherwise be locked out:
    proxmox-firewall before 1.2.0 accepts the subnet of a node's name only while there is no such set
    (firewall.rs create_management_ipset, before commit 0d7d42d).

    Return None unless an earlier release of this project wrote that set, and a node has the firewall option
    ``nftables``.
    """
    published = _read_state()[1] if firewall_access.has_set_of_earlier_release(data) else {}
    if not (current := published.get(files.host())):
        return None
    texts = etc_pve_client.read([f"nodes/{node}/host.fw" for node in published], cluster_file.READ_TIMEOUT)
    if not any(firewall.host_options((text or "").encode("latin-1"))["nftables"] for text in texts.values()):
        return None
    addresses = [address for address in published.values() if address]
    return firewall_access.find_lasting_subnet(data, addresses, _find_subnet(current, list_addresses()))


def is_filtering(data: bytes | None = None) -> bool:
    """Return whether Proxmox VE's firewall drops what no rule accepts on this node.

    :param data: The content of cluster.fw, if the caller has just read it. By default, the file is read.
    """
    data = _read_state()[0] if data is None else data
    return firewall_access.is_filtering(data) and firewall_files.read_host_options()["enabled"]


def _read_state() -> tuple[bytes, dict[str, str | None]]:
    """Return cluster.fw, and ``{node: address}`` from ``.members``. Both are empty without ``/etc/pve``."""
    try:
        texts = etc_pve_client.read([CLUSTER_FW, ".members"], cluster_file.READ_TIMEOUT)
    except etc_pve_client.NoAnswer:
        return b"", {}
    text = texts[CLUSTER_FW] or ""
    if not (members := texts[".members"]):
        return b"", {}
    rows = pve.pmxcfs_members(members)["nodelist"]
    return text.encode("latin-1"), {name: row["ip"] and ip.canonical(row["ip"]) for name, row in rows.items()}


def _list_routes(address: str) -> set[str]:
    """Return the IPv4 routes that cover an address. pve-firewall takes its subnet from these, but is slow."""
    routes = subprocesses.run(["ip", "-4", "route", "show", "match", address]).out
    return {line.partition(" ")[0] for line in routes.splitlines()} - {"default"}


def _detect_local_network() -> str | None:
    """Return the subnet that ``pve-firewall localnet`` detects for the address of this node's name.

    The firewall accepts SSH and the web interface from that subnet, unless the alias ``local_network`` is
    set. The result is None if the command finds no route to the subnet, as when the interface is down.
    """
    result = subprocesses.run(["pve-firewall", "localnet"], timeout=5.0)
    return firewall_access.parse_local_network(result.out)


def _find_subnet(address: str, own_addresses: list[str]) -> str | None:
    """Return the subnet of one of this node's addresses.

    Return None if the node no longer has the address, or if the subnet has only that address, as a /32 does.
    """
    for interface in filter(None, map(ip.interface, own_addresses)):
        if str(interface.ip) == address and interface.network.num_addresses > 1:
            return str(interface.network)
    return None


def _diff(old: bytes, new: bytes) -> str:
    return conf.diff_changed_lines(old, new, f"/etc/pve/{CLUSTER_FW}")
