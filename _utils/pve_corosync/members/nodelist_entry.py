"""A joining or leaving node's nodelist entry: its state on the other nodes, and its removal. Pure.

``layout`` is any layout of the cluster; ``node`` is the node that joins or leaves.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from pve_corosync import commands, conf
from pve_corosync.cluster import conf_copies, device_votes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.plan import Step, Wait
from pve_corosync.rules.forced_quorum import find_forced_quorum


def get_running_peers(cluster: Cluster, node: str) -> dict[str, Node]:
    return {name: peer for name, peer in cluster.answered.items() if name != node and peer.runs}


def find_read_only(others: dict[str, Node]) -> list[str]:
    """Return the nodes that have no quorum, or cannot write to /etc/pve."""
    return [name for name, peer in others.items() if not (peer.quorate and peer.writable)]


def check_quorum_without(node: str, cluster: Cluster) -> list[Finding]:
    """Return a warning if the other nodes lack quorum without a reinstalled node.

    The remedy is to remove the node's entry, or to start the members that are offline. Other reinstalled
    nodes do not count as offline, because the removal takes their entries out too. There is no warning if the
    cluster has a quorum device, or the node's entry is already gone.
    """
    others = get_running_peers(cluster, node)
    if cluster.with_quorum or not is_listed(cluster, node) or find_device_users(others):
        return []
    listed = {name for peer in others.values() for name in peer.nodelist}
    absent = sorted(listed - {node, *others, *cluster.reinstalled})
    words = {"remove": commands.command("remove", node, force=["remove-no-quorum"]), "absent": absent}
    variant = "absent" if absent else ""
    return [found("rebuild-no-quorum", variant, node=node, nodes=sorted(others), words=words)]


def collect_digests(others: dict[str, Node], kind: str) -> set[str | None]:
    return {peer.copies[kind].sha256 for peer in others.values()} - {None}


def find_entries(others: dict[str, Node], node: str, *kinds: str) -> list[dict]:
    """Return the node's nodelist entry from each of the other nodes' corosync.conf files that has one.

    :param kinds: The copies to search: ``local``, ``cluster_file`` or both.
    """
    texts = [peer.text(kind) or "" for kind in kinds for peer in others.values()]
    return [row for text in texts for row in conf_copies.read(text)[0].nodes if row["name"] == node]


def find_device_users(others: dict[str, Node]) -> list[str]:
    """Return the nodes that run with a quorum device, or have one in their file."""
    return sorted(
        name
        for name, peer in others.items()
        if peer.quorum.get("qdevice_votes") is not None or peer.conf.qdevice
    )


def check_same_config(
    code: str,
    cluster: Cluster,
    others: dict[str, Node],
    node: str,
    fresh: Collection[str] = (),
    kinds: Collection[str] = conf_copies.FILES,
) -> list[Finding]:
    """Return a finding if the running nodes' configurations differ, ignoring versions and joining nodes.

    Between the two steps of :func:`plan_removal`, only the file in ``/etc/pve`` still lists the node. That
    difference is ignored, because a repeated rebuild can resume from there.

    :param code: The code of the finding.
    :param cluster: The observed cluster, with a layout to compare it to and with ``node`` skipped.
    :param others: The running nodes other than ``node``, whose configurations are compared.
    :param fresh: Other freshly installed nodes, which join later. Their nodelist entries are ignored too.
    :param kinds: The copies of corosync.conf to compare.
    """
    excluded = (node, *fresh)
    configs = {_normalize(peer.copies[kind].raw, excluded) for peer in others.values() for kind in kinds}
    outdated = any(
        peer.version != peer.copies["local"].version
        and links_without(peer.running, *excluded) != links_without(peer.configured, *excluded)
        for peer in others.values()
    )
    if len(configs) < 2 and not outdated:
        return []
    # ``corosync.apply`` would make the files equal, but is refused while quorum is forced by hand.
    if forced := find_forced_quorum(cluster):
        return [found(code, remedy=forced["remedy"], nodes=sorted(others))]
    return [found(code, command=commands.command("apply", skip=[node]), nodes=sorted(others))]


def _normalize(text: str | None, excluded: Iterable[str]) -> str | None:
    if text is None:
        return None
    try:
        doc = _parse_without(text, excluded)
        doc.set_version(1)
    except conf.ConfError:
        return text
    return doc.text


def _parse_without(text: str, excluded: Iterable[str]) -> conf.Document:
    """Parse a corosync.conf, and remove the excluded nodes and ``expected_votes`` from the result.

    votequorum uses ``expected_votes`` instead of the nodelist's votes, and ``pvecm`` does not update it.
    """
    doc = conf.parse(text)
    for node in excluded:
        doc.remove_node(node)
    doc.remove("quorum.expected_votes")
    return doc


def has_fixed_votes(cluster: Cluster) -> bool:
    """Return whether the cluster's file sets ``expected_votes``, which does not follow the nodelist."""
    return "expected_votes" in cluster.view.quorum


def links_without(links: dict[int, dict[str, str]], *excluded: str) -> dict[int, dict[str, str]]:
    """Return the links without some nodes, dropping links that only those nodes have."""
    rows = {n: {name: a for name, a in row.items() if name not in excluded} for n, row in links.items()}
    return {number: row for number, row in rows.items() if row}


def is_listed(cluster: Cluster, node: str) -> bool:
    """Return whether a file of any other running node still lists the node."""
    return bool(find_entries(get_running_peers(cluster, node), node, *conf_copies.FILES))


def get_votes(cluster: Cluster, node: str) -> int:
    """Return the node's votes in the other nodes' files; 1, PVE's default, if none lists it."""
    rows = find_entries(get_running_peers(cluster, node), node, "cluster_file", "local")
    return rows[0]["votes"] if rows else 1


def plan_removal(
    layout: Layout,
    node: str,
    cluster: Cluster,
    only_publish: bool = False,
    fresh: Collection[str] = (),
    with_device: bool = False,
) -> list[Step]:
    """Return the steps ``local`` and ``publish`` that remove a node whose missing vote prevents quorum.

    Once the node is out of the nodelist, its vote is no longer expected. This is safe only because the node
    is known to be empty and to run nothing. ``pvecm delnode`` itself needs quorum, and ``pvecm expected``
    would last only until the next reload.

    :param only_publish: Whether the node is already removed from the local files, so that only ``publish``
        remains.
    :param fresh: Other freshly installed nodes. They are removed too, because their votes are also missing.
    :param with_device: Whether to remove the quorum device's section in the same step.
    """
    peers = get_running_peers(cluster, node)
    text = next(filter(None, (peer.text("local") for peer in peers.values())))
    removed = [node, *(name for name in fresh if is_listed(cluster, name))]
    key = "take-out/nodelist" if is_listed(cluster, node) else "take-out/votes"
    if only_publish:
        doc = conf.parse(text)
    else:
        doc = _parse_without(text, (node, *fresh))
        doc.set_version(cluster.last_used_version + 1)
    if with_device:
        doc.remove(device_votes.SECTION)
        key = "take-out/device"
    nodes = [name for name in layout.nodes if name in peers]
    local, publish = plan_local_change(doc, format_message(key, node=removed), nodes, cluster)
    return [replace(publish, number=1)] if only_publish else [local, publish]


def plan_local_change(doc: conf.Document, text: str, nodes: list[str], cluster: Cluster) -> list[Step]:
    """Return two steps that install a corosync.conf with which the nodes regain quorum.

    The first step, ``local``, writes each node's local file. The second, ``publish``, copies it to
    ``/etc/pve``. pmxcfs reloads Corosync only if that changes the writing node's local file (dcdb.c). So if a
    member misses the first step, for example because its minion is unreachable, the second step instead
    writes a higher version to ``/etc/pve`` (a ``cluster`` step). That file differs from the local ones, so
    pmxcfs reloads Corosync, also on the member that was missed.

    :param text: The description of the first step.
    """
    step = Step(
        "local",
        doc.version,
        doc.text,
        text,
        nodes=nodes,
        deadline_s=30,
        links=dict.fromkeys(doc.links(), ""),
        wait=Wait(quorate=True, writable=True),
        starts_from=cluster.digests,
    )
    publish = replace(step, act="publish", text=format_message("step/publish"), number=2)
    nodeids = {cluster.node(name).nodeid for name in nodes}
    if all(cluster.node(name).members <= nodeids for name in nodes):
        return [step, publish]
    shared = conf.parse(doc.text)
    shared.set_version(step.version + 1)
    return [step, replace(publish, act="cluster", version=shared.version, conf=shared.text)]
