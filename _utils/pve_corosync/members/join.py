"""Join of a reinstalled or new node: its preconditions and its plan. Pure."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node, Presence
from pve_corosync.findings import Finding, errors, found
from pve_corosync.members.nodelist_entry import (
    check_same_config,
    collect_digests,
    find_device_users,
    find_entries,
    find_read_only,
    get_running_peers,
    get_votes,
    has_fixed_votes,
    is_listed,
    links_without,
    plan_removal,
)
from pve_corosync.messages import format_sync
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.plan import Step
from pve_corosync.plan.writer import choose_writer
from pve_corosync.rules.votes import format_manual_repair

#: the shell command that resets a node whose data is not needed, so that the node can join. It moves
#: config.db aside, as ``pvecm add`` does.
RESET_COMMAND = (
    "systemctl stop corosync pve-cluster && rm -f /etc/corosync/corosync.conf /etc/corosync/authkey"
    " && mkdir -p /root/config.db.old && mv /var/lib/pve-cluster/config.db* /root/config.db.old/"
    " && systemctl start pve-cluster"
)


@dataclass(frozen=True)
class Join:
    """The plan for joining one node."""

    node: str
    others: list[str]  #: the nodes that are already members
    member: str  #: the member through which the node joins
    key: str | None  #: digest of the cluster's authkey
    links: dict[int, str]  #: ``{link number: address}`` of the joining node
    #: what to do with the node's old nodelist entry: "" (there is none), ``keep``, or remove it by
    #: ``delnode``, ``local`` or ``publish``; see :func:`choose_entry_action`
    old_entry: str
    #: the steps that remove the node's old nodelist entry if ``pvecm delnode`` cannot, or that remove a fixed
    #: ``expected_votes`` from corosync.conf, because ``pvecm`` would not update that value for the new node
    removal: list[Step]
    #: ``nodeid`` and ``votes`` for ``pvecm add``; empty if the node's old nodelist entry is kept
    identity: dict[str, int]
    #: the member's address for SSH, one of :meth:`list_hosts`; "" until the rebuild has chosen one
    host: str = ""

    def matches_layout(self, layout: Layout) -> bool:
        """Return whether a layout gives the node the same link numbers and addresses as this plan."""
        return {number: link.addresses[self.node] for number, link in layout.links.items()} == self.links

    def list_hosts(self, layout: Layout) -> list[str]:
        """Return the member's addresses for SSH: the primary address, then those on the links' networks."""
        linked = [
            row[self.member]
            for address in self.links.values()
            for row in layout.networks.values()
            if row.get(self.node) == address and self.member in row
        ]
        return list(dict.fromkeys([layout.primary_addresses[self.member], *linked]))


def plan_join(layout: Layout, node: str, others: list[str], fresh: list[str], cluster: Cluster) -> Join:
    """Return the plan for joining a node that has passed :func:`check_join`.

    :param others: The nodes that are already members.
    :param fresh: Other freshly installed nodes, which join later.
    """
    links = resolve_links(layout, node, cluster)[0]
    member = choose_writer(others, cluster)
    entry = choose_entry_action(layout, node, cluster, links)
    steps = []
    if entry in ("local", "publish") or (not entry and has_fixed_votes(cluster)):
        steps = plan_removal(layout, node, cluster, entry == "publish", fresh)
    identity = {}
    if entry != "keep":
        identity = {"nodeid": layout.nodes[node].nodeid, "votes": get_votes(cluster, node)}
    return Join(node, others, member, cluster.node(member).key, links, entry, steps, identity)


def check_join(
    layout: Layout,
    node: str,
    cluster: Cluster,
    joinable: dict | str | None,
    fresh: Collection[str] = (),
    skip: Collection[str] = (),
) -> list[Finding]:
    """Return all obstacles to a rebuild.

    :param joinable: The node's result of ``pvecm.joinable``, or the call's error message, or None.
    :param fresh: Other freshly installed nodes, which join later.
    :param skip: Nodes that may be offline, as long as the members have quorum. ``pvecm add`` needs no more.
    """
    nodes = layout.nodes
    if node not in nodes:
        return [found("rebuild-unknown", value=str(node), words={"allowed": sorted(nodes)})]
    findings = []
    answered = cluster.answered
    if not isinstance(joinable, dict):
        minion = nodes[node].minion
        is_silent = cluster.presence(node) in (Presence.NO_ANSWER, Presence.OFF)
        command = commands.salt([minion], "test.ping") if is_silent else format_sync([minion])
        params = {"error": joinable}
        variant = "error" if joinable else ""
        findings.append(found("rebuild-silent", variant, command=command, node=node, words=params))
    elif joinable["reasons"] and not is_half_joined(node, cluster, joinable):
        params = {"reasons": joinable["reasons"], "clean": RESET_COMMAND}
        findings.append(found("rebuild-not-empty", node=node, words=params))
    others = get_running_peers(cluster, node)
    quorate = others and not find_read_only(others)
    for name in nodes:
        if name == node or name in fresh or (name in skip and name not in answered and quorate):
            continue
        if name not in answered:
            command = f"salt {nodes[name].minion} test.ping"
            variant = "skip" if quorate else "no-quorum" if others else "facts"
            findings.append(found("rebuild-silent", variant, command=command, node=name))
        elif not answered[name].runs:
            findings.append(found("rebuild-not-level", "stopped", node=name))
    entries = [entry for peer in others.values() for entry in peer.nodelist.items()]
    for name in sorted({name for name, _row in entries} - {*nodes}):
        findings.append(found("node-not-in-pillar", "join", node=name))
    view = cluster.toward(layout, skip=[node])
    findings += check_same_config("rebuild-not-level", view, others, node, fresh)
    nodeid = nodes[node].nodeid
    for other in sorted({name for name, row in entries if row.get("nodeid") == nodeid} - {node}):
        findings.append(found("rebuild-nodeid", node=other, value=nodeid, words={"joining": node}))
    findings += _check_device(layout, node, cluster, others)
    if others and not errors(findings):
        findings += resolve_links(layout, node, cluster)[1]
    return findings


def _check_device(layout: Layout, node: str, cluster: Cluster, others: dict[str, Node]) -> list[Finding]:
    """Return an error if the cluster's quorum device is an obstacle to the join.

    A new node cannot join while the cluster has a device. A reinstalled node must use the device again, and
    the run can set that up only if the pillar names the arbiter's minion.
    """
    current = find_device_users(others)
    if current and not is_listed(cluster, node):
        return [found("add-qdevice", nodes=current)]
    if current and not (layout.device and layout.device.minion):
        setup = format_manual_repair(cluster, [node])
        return [found("rebuild-qdevice", nodes=current, words={"setup": setup})]
    return []


def is_half_joined(node: str, cluster: Cluster, joinable: dict) -> bool:
    """Return whether an earlier join of the node was interrupted, and can be resumed.

    The node then has the cluster's authkey, and is in the other nodes' nodelist.
    """
    joining = cluster.node(node)
    others = get_running_peers(cluster, node)
    key = joining.key
    file = joining.copies["local"]
    return bool(
        joinable.get("half")
        and key
        and {peer.key for peer in others.values()} == {key}
        and is_listed(cluster, node)
        # Corosync must not start with an outdated corosync.conf, so a local file must equal the cluster's.
        and (file.raw is None or {file.sha256} == collect_digests(others, "cluster_file"))
    )


def resolve_links(layout: Layout, node: str, cluster: Cluster) -> tuple[dict[int, str], list[Finding]]:
    """Return ``({link: address of the node}, findings)`` for the links that the other nodes run."""
    running: dict[int, dict[str, str]] = {}
    for peer in get_running_peers(cluster, node).values():
        for number, row in links_without(peer.running, node).items():
            running.setdefault(number, {}).update(row)
    networks = {name: row for name, row in layout.networks.items() if node in row}
    addresses = {}
    findings = []
    for number, row in sorted(running.items()):
        matches = [
            network[node]
            for network in networks.values()
            if all(ip.canonical(network.get(other, "")) == address for other, address in row.items())
        ]
        if matches:
            addresses[number] = matches[0]
            continue
        params = {"addresses": sorted(row.values()), "node": node}
        findings.append(found("rebuild-link", link=number, words=params))
    return addresses, findings


def choose_entry_action(layout: Layout, node: str, cluster: Cluster, links: dict[int, str]) -> str:
    """Return how to handle the node's old entry in the nodelist of corosync.conf.

    * ``""``: There is no old entry.
    * ``keep``: The entry already has the wanted id and addresses. ``pvecm add`` overwrites it and keeps its
      id and votes, because it always passes ``--force 1`` to addnode (pve-cluster ClusterConfig.pm; see also
      the captured pvecm output ``add-linkmismatch``).
    * ``delnode``: Remove the entry with ``pvecm delnode``. The id or an address differs, and addnode refuses
      such a change, or Corosync does not reload it.
    * ``local``: Remove the entry from the other nodes' local files first. These nodes have no quorum with the
      entry, or their files differ.
    * ``publish``: Copy the local file to ``/etc/pve``. An earlier rebuild has removed the entry from the
      local files only.

    :param links: ``{link: address}`` of the node.
    """
    if not is_listed(cluster, node):
        return ""
    others = get_running_peers(cluster, node)
    local = collect_digests(others, "local")
    if find_read_only(others) or len(local) > 1:
        return "local"
    if local != collect_digests(others, "cluster_file"):
        return "local" if find_entries(others, node, "local") else "publish"
    row = find_entries(others, node, "cluster_file")[0]
    current = {int(number): ip.canonical(address) for number, address in row["addresses"].items()}
    wanted = {number: ip.canonical(address) for number, address in links.items()}
    return "keep" if (row["nodeid"], current) == (layout.nodes[node].nodeid, wanted) else "delnode"


def check_vanished_guests(before: Collection[str], after: Collection[str], node: str) -> list[Finding]:
    """Return a finding if the configuration file of a guest has disappeared during a join.

    Only the file names are compared, because backups, snapshots, edits and migrations continue during a join.

    :param before: The paths of the guests' configurations below ``/etc/pve/nodes``, before the join.
    :param after: The same paths after the join.
    :param node: The rebuilt node. The configurations that Proxmox VE kept of its old guests count too.
    """
    remaining = {path.partition("/")[2] for path in after}
    gone = sorted(path for path in before if path.partition("/")[2] not in remaining)
    return [found("rebuild-guests", paths=gone, words={"node": node})] if gone else []
