"""What one node can prove of its cluster by itself, so that a highstate with nothing to do asks nobody. Pure.

The daemons and pmxcfs have told this node about the others already: who is a member and with which version
of the file (``runtime.members.*``, exec/cmap.c), which links are connected, who is online in
``/etc/pve/.members``. Two things they have not told: whether the key on the disk is that of the others, and
which version a member runs since the last change of membership. So a look at all nodes that found nothing to
do is noted (:func:`note`); it stands for the key as long as that is the same here, and for the versions
as long as that membership and those files last.

What is not looked at then is what lives on the other nodes alone: see docs/highstate.md.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster import answers
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.links import is_goal
from pve_corosync.findings import errors
from pve_corosync.masterless.local_step import EXPECTED_CODES
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.rules import every
from pve_corosync.verification import checklist

#: ``config.reload_status`` of a daemon that has its file: no reload yet, or a good one.
RELOADED = (None, 1)
#: of what :func:`note` returns.
NOTE_FORM = {
    "authkey! sha256! ring_id!": answers.maybe(answers.text),
    "version!": answers.maybe(answers.COUNT),
    "joined": {answers.word: answers.plain},
}


def proof(facts: dict, layout: Layout, own: str, noted: object = None) -> list[str]:
    """Return what this node cannot prove of a layout, in words; nothing: there is nothing to do on any node.

    :param facts: of this node, as ``corosync.facts`` returns them. :param own: its name in the layout.
    :param noted: what :func:`note` returned after the last look at all nodes, or None.
    """
    node = Node(own, facts)
    if own not in layout.nodes or node.called != own:
        return [
            format_message(
                "unproved-name" if node.called else "unproved-name/none", name=node.called, own=own
            )
        ]
    if not node.runs or not node.tells_quorum:
        return [format_message("unproved-stopped")]
    reasons = list(node.problems)
    if node.busy:
        reasons.append(format_message("unproved-busy"))
    seen = noted == note(facts)
    reasons += [*_links(node, layout), *_members(node, layout, seen)]
    if not seen and not (node.reached and node.reached.version == node.version):
        reasons.append(format_message("unproved-run", version=node.version))
    known = noted.get("authkey") if isinstance(noted, dict) else None
    if not node.key or node.key != known:
        reasons.append(format_message("unproved-key"))
    if reasons:
        return reasons
    # what the rules and the exit checklist of a look at all nodes say of this one
    others = [name for name in layout.nodes if name != own]
    cluster = Cluster({own: node}).toward(layout, others)
    wrong = errors(every.check(cluster))
    items = checklist.checklist(cluster, checklist.LINK_ITEMS)
    reasons = [item["text"] for item in wrong if item["code"] not in EXPECTED_CODES]
    return reasons + [
        format_message("item-is", item=item["item"], seen=item["seen"]) for item in items if not item["ok"]
    ]


def note(facts: dict) -> dict[str, Any]:
    """Return what is to be remembered of a look at all nodes that found nothing to do.

    :param facts: of this node, from that look.
    """
    node = Node("", facts)
    return {
        "authkey": node.key,
        "sha256": node.copies["local"].sha256,
        "version": node.runtime.get("version"),
        "ring_id": node.ring_id,
        "joined": _joined(node),
    }


def _joined(node: Node) -> dict[str, dict]:
    """Return ``{nodeid: {"status", "version"}}`` as its daemon has it, with the keys that JSON has."""
    return {str(nodeid): row for nodeid, row in (node.runtime.get("joined") or {}).items()}


def _links(node: Node, layout: Layout) -> Iterator[str]:
    """What is wrong with the links: in the file, in the daemon that should have it, and as they are."""
    text = node.copies["local"].raw
    if text is None or text != node.copies["cluster_file"].raw:
        yield format_message("unproved-files")
    try:
        goal = is_goal(conf.parse(text or ""), layout)
    except conf.ConfError:
        goal = False
    if not goal:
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


def _members(node: Node, layout: Layout, noted: bool) -> Iterator[str]:
    """What is wrong with the others, by the daemon of this node and by its pmxcfs.

    :param noted: the versions with which they joined are known from a look at all nodes.
    """
    ids = sorted(row.nodeid for row in layout.nodes.values())
    members = sorted(node.members)
    if members != ids:
        yield format_message("unproved-members", members=members, ids=ids)
    published = node.pmxcfs.get("members") or {}
    cluster = published.get("cluster") or {}
    nodes = published.get("nodelist") or {}
    joined = _joined(node)
    if cluster.get("name") != layout.cluster_name or not cluster.get("quorate"):
        yield format_message("unproved-cluster")
    if cluster.get("version") != node.version:
        yield format_message("unproved-version", version=cluster.get("version"))
    for name, row in layout.nodes.items():
        if not (nodes.get(name) or {}).get("online") or nodes[name].get("id") != row.nodeid:
            yield format_message("unproved-online", node=name)
        member = joined.get(str(row.nodeid)) or {}
        if not noted and member.get("status") != "joined":
            yield format_message("unproved-joined", node=name)
        elif not noted and name != node.name and member.get("version") != node.version:
            yield format_message("unproved-joined/version", node=name, version=member.get("version"))
