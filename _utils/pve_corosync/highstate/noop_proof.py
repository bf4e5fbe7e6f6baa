"""One node's proof that highstate has nothing to do, without asking the other nodes. Pure.

The local daemon and pmxcfs already know much about the other nodes: which are members and with which version
of the file (``runtime.members.*``, exec/cmap.c), which links are connected, and which nodes are online in
``/etc/pve/.members``. They do not know whether the authkey on disk matches the others', which version a
member has loaded since the last membership change, or whether another node has a newer layout record. So a
full check that found nothing to do leaves a note (:func:`build_note`). It vouches for all this while nothing
has changed that a failover or an absence would change. ``config_version`` alone is no such sign, because a
failover may move only the names or migration.

The proof cannot cover what exists only on the other nodes: see docs/uses.md.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.links import is_goal
from pve_corosync.findings import errors
from pve_corosync.masterless.local_step import EXPECTED_CODES
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan import phases
from pve_corosync.rules import all_rules
from pve_corosync.tools.corosync import RELOADED
from pve_corosync.verification import checklist

#: the schema of a stored note.
NOTE_SCHEMA = {
    "authkey! sha256! ring_id!": response_schemas.maybe(response_schemas.text),
    "version!": response_schemas.maybe(response_schemas.COUNT),
    "joined": {response_schemas.word: response_schemas.plain},
}


def list_unproved(facts: dict, layout: Layout, node_name: str, note: object = None) -> list[str]:
    """Return what this node cannot prove about a layout; an empty list means that no node has anything to do.

    :param facts: this node's, from ``corosync.facts``.
    :param node_name: its name in the layout.
    :param note: from :func:`build_note` at the last full check, or None.
    """
    node = Node(node_name, facts)
    if node_name not in layout.nodes or node.called != node_name:
        key = "unproved-name" if node.called else "unproved-name/none"
        return [format_message(key, name=node.called, own=node_name)]
    if not node.runs or not node.tells_quorum:
        return [format_message("unproved-stopped")]
    reasons = list(node.problems)
    if node.busy:
        reasons.append(format_message("unproved-busy"))
    reasons += [*_check_links(node, layout), *_check_members(node, layout)]
    if not node.key or not _is_current(note, build_note(facts)):
        reasons.append(format_message("unproved-note"))
    if reasons:
        return reasons
    # apply the rules and the exit checklist of a full check to this node
    others = [name for name in layout.nodes if name != node_name]
    cluster = Cluster({node_name: node}).toward(layout, others)
    if phases.movers(cluster):  # only a full check tests SSH before a later state moves the name
        return [format_message("unproved-primary", network=layout.primary)]
    problems = errors(all_rules.check(cluster))
    items = checklist.checklist(cluster, checklist.LINK_ITEMS)
    reasons = [item["text"] for item in problems if item["code"] not in EXPECTED_CODES]
    return reasons + [
        format_message("item-is", item=item["item"], seen=item["seen"]) for item in items if not item["ok"]
    ]


def build_note(facts: dict) -> dict[str, Any]:
    """Return the note to store after a full check that found nothing to do.

    :param facts: this node's, at the time of that check.
    """
    node = Node("", facts)
    return {
        "authkey": node.key,
        "sha256": node.copies["local"].sha256,
        "version": node.runtime.get("version"),
        "ring_id": node.ring_id,
        "joined": _get_joined_members(node),
        "published": node.published,
        "datacenter": node.datacenter,
    }


def _is_current(note: object, current: dict[str, Any]) -> bool:
    """Return whether a stored note equals the present one; that of a release before 0.5.0 lacks two keys."""
    added = {key: current[key] for key in ("published", "datacenter")}
    return isinstance(note, dict) and added | note == current


def _get_joined_members(node: Node) -> dict[str, dict]:
    """Return the daemon's ``{nodeid: {"status", "version"}}``, with string keys as in JSON."""
    return {str(nodeid): row for nodeid, row in (node.runtime.get("joined") or {}).items()}


def _check_links(node: Node, layout: Layout) -> Iterator[str]:
    """Yield the problems with the links: in the files, in the daemon and on the network."""
    text = node.copies["local"].raw
    if text is None or text != node.copies["cluster_file"].raw:
        yield format_message("unproved-files")
    try:
        has_layout = is_goal(conf.parse(text or ""), layout)
    except conf.ConfError:
        has_layout = False
    if not has_layout:
        yield format_message("unproved-links")
    if node.runtime.get("reload_status") not in RELOADED:
        yield format_message("unproved-reload")
    others = [name for name in layout.nodes if name != node.name]
    view = Topology(Cluster({node.name: node}, tuple(others)).toward(layout, others))
    if view.current.get(node.name) != view.goal:
        yield format_message("unproved-runtime")
    for number, link in layout.links.items():
        if canonical(link.addresses[node.name]) not in node.own:
            yield format_message("unproved-address", link=number)
    for peer in others:
        for number in sorted({*layout.links, *node.links.get(peer, {})}):
            if not node.seen(peer, number):
                yield format_message("unproved-link", link=number, node=peer)


def _check_members(node: Node, layout: Layout) -> Iterator[str]:
    """Yield the problems with the other nodes, according to the local daemon and pmxcfs."""
    ids = sorted(row.nodeid for row in layout.nodes.values())
    members = sorted(node.members)
    if members != ids:
        yield format_message("unproved-members", members=members, ids=ids)
    published = node.pmxcfs.get("members") or {}
    cluster = published.get("cluster") or {}
    nodes = published.get("nodelist") or {}
    if cluster.get("name") != layout.cluster_name or not cluster.get("quorate"):
        yield format_message("unproved-cluster")
    if cluster.get("version") != node.version:
        yield format_message("unproved-version", version=cluster.get("version"))
    for name, row in layout.nodes.items():
        if not (nodes.get(name) or {}).get("online") or nodes[name].get("id") != row.nodeid:
            yield format_message("unproved-online", node=name)
