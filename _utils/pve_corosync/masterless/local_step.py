"""The *local step*: one node's part of a masterless failover, when the nodes cannot reach each other.

Each node without quorum changes its own corosync.conf in a run of its own (``degraded=True``). All nodes
arrive at an identical file.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from pve_corosync import commands, conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.links import signatures
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.diagnosis.failover_choice import list_candidates
from pve_corosync.diagnosis.rejoin import list_local_files
from pve_corosync.findings import Finding, errors, found
from pve_corosync.masterless.node_planning import (
    build_waiting_verdict,
    diagnose_contradiction,
    list_pending_nodes,
)
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.plan import link_timers, planner, steps
from pve_corosync.plan.escape import Escape, find_escape
from pve_corosync.plan.plan import Plan, Step, Wait
from pve_corosync.report import Verdict
from pve_corosync.rules.forced_quorum import find_forced_quorum

#: codes of findings that are not reported for a local step. The operator expects them, having told the node
#: to proceed without its peers.
EXPECTED_CODES = ("node-skipped", "skip-no-quorum", "ends-quorum", "quorum-not-expected")
#: codes of findings that are not reported for a change of this node's local corosync.conf that leaves an
#: unstable network. They arise only because that change is planned as if the network were down.
PRETENDED_CODES = ("no-quorum", "absent-member")


@dataclass(frozen=True)
class LocalStep:
    """One node's part of a masterless failover: the step, and the data to report it."""

    step: Step | None  #: None if the step is already done, or if ``findings`` has an error
    findings: list[Finding]
    summary: str
    diffs: dict[str, str]
    #: the nodes that the step cannot reach through /etc/pve. Each must change its own local corosync.conf.
    cut_off: list[str]
    has_spare_link: bool = False  #: a stable link connects this node with every peer


def plan_local_step(request: NodeRequest, observed: Cluster) -> LocalStep:
    """Return this node's local step of a masterless failover.

    The step adds links, or removes the high pong count (``leave_lossy_links``) that keeps a link down.

    Disconnected nodes must arrive at identical files independently. So the step is planned only from this
    node's files and daemon, which were the same on all nodes before the outage, and raises their version by
    one. A reachable node with a higher version has done its step: its file is adopted unchanged if it keeps
    every link that runs here. Otherwise the new version exceeds all versions seen.

    The files can differ only in a measured value, such as ``knet_mtu``. The links still connect, and the rest
    of the run gives all nodes the same file.
    """
    nodes = dict(observed.answered)
    name = request.node_name
    local_node = nodes.pop(name)
    others = [other for other in request.layout.nodes if other != name]
    escape = find_local_escape(request, observed)
    alone = _cut_unstable_links(local_node, escape) if escape.disturbed else _cut_strangers(local_node)
    # Ignore any write to /etc/pve/corosync.conf that was sent and may still take effect. The peers may not
    # know of that write, and must plan the same step.
    alone = alone.with_facts(sent=None)
    plan = planner.plan(
        Cluster({name: alone}, tuple(others)).toward(request.layout, others),
        force=[*request.force, "skip-no-quorum", "pve-not-mounted", "pve-hung"],
        fast=request.config.fast_ping,
        escape=escape,
    )
    expected = (*EXPECTED_CODES, "nothing-to-add", *(PRETENDED_CODES if escape.disturbed else ()))
    findings = [item for item in plan.findings if item["code"] not in expected]
    findings += _check_substitutes(request, observed, plan)
    local_view = Cluster({name: local_node.with_facts(cluster_file=None)})
    if errors(findings, request.force):
        return _build_local_step("own-part", None, findings, list(request.peers), local_view)
    step = plan.steps[0] if plan.steps else None
    block = step.block if step else None
    # When leaving an unstable network, drop a planned change of corosync.conf that neither adds a link nor
    # changes a link's options. The planner would have done one of these unless this node already preferred
    # the link on the spare network.
    if step and escape.disturbed and not (step.add or step.change):
        step = None
    files = list_local_files(nodes)
    highest_version = max((file.version for file in files), default=0)
    if highest_version > plan.from_version:
        newest = [file for file in files if file.version == highest_version]
        text = newest[0].text
        source = newest[0].places[-1][0]
        if len(newest) == 1 and _keeps_running_links(text, local_node, request):
            findings.append(found("part-adopted", node=source, version=highest_version))
            step = _build_adoption_step(text, highest_version, source, request, local_node)
            step = replace(step, starts_from=observed.digests)
        elif step:
            doc = conf.parse(step.conf)
            doc.set_version(highest_version + 1)
            step = replace(step, version=highest_version + 1, conf=doc.text)
    if step:
        step = replace(step, number=1, act="local", nodes=[name], writers=[name], wait=Wait(), block=block)
    local_step = _build_local_step("own-part", step, findings, list(request.peers), local_view)
    return replace(
        local_step, has_spare_link=all(any(alone.links.get(peer, {}).values()) for peer in request.peers)
    )


def find_local_escape(request: NodeRequest, observed: Cluster) -> Escape:
    """Return the unstable networks that stall writes to ``/etc/pve/corosync.conf``, if any.

    Each node must then change its local corosync.conf, as without quorum. The result's ``suspects`` are the
    nodes that drop the packets of the unstable links before the other nodes do. This node is the only one,
    because it cannot rely on another node to drop them.
    """
    escape = find_escape(Topology(planner.aimed(request.view(observed))))
    return replace(escape, suspects=[request.node_name]) if escape.disturbed else Escape()


def _cut_unstable_links(node: Node, escape: Escape) -> Node:
    """Return a node's facts as if the unstable networks were down and the node were alone.

    The change of the node's local corosync.conf is planned from these facts. It must be the same as after a
    complete failure of these networks, because each node plans on its own, and all must get the same file.
    """
    unstable = escape.addresses
    own = node.nodelist[node.name]
    sound = [number for number in own["addresses"] if node.address(own, number) not in unstable]
    links = {peer: {n for n in sound if up.get(n)} for peer, up in node.links.items()}
    return node.left_with(links, [node.nodeid or 0], 0)


def _cut_strangers(node: Node) -> Node:
    """Return a node's facts without its links to nodes outside its Corosync membership.

    Such links can still be up after one cable of a mesh is cut.
    """
    members = {name for name, row in node.nodelist.items() if row["nodeid"] in node.members}
    if not node.tells_quorum or not any(
        any(up.values()) for peer, up in node.links.items() if peer not in members
    ):
        return node
    links = {peer: {n for n in up if up[n] and peer in members} for peer, up in node.links.items()}
    return node.left_with(links, sorted(node.members), node.quorum.get("total") or 0)


def _check_substitutes(request: NodeRequest, observed: Cluster, plan: Plan) -> list[Finding]:
    """Return an error if this node reaches no other node on any network of its new links.

    The plan of a local step cannot detect this, because it has only this node's facts.
    """
    networks = sorted({step.links[number] for step in plan.steps[:1] for number in step.add})
    view = reach.view_networks(request.view(observed))
    if not networks or not all(view.is_cut_off(network, request.node_name) for network in networks):
        return []
    words = {"layout": request.layout.name}
    return [found("substitute-down", node=request.node_name, networks=networks, words=words)]


def _build_local_step(
    summary_key: str, step: Step | None, findings: list[Finding], cut_off: list[str], observed: Cluster
) -> LocalStep:
    """Return a planned change of this node's local corosync.conf, with its summary and diffs.

    :param summary_key: the message key of the summary.
    """
    summary = (
        format_message(summary_key, text=step.text, version=step.version)
        if step
        else format_message(f"{summary_key}/done")
    )
    return LocalStep(step, findings, summary, planner.diffs(step.conf if step else "", observed), cut_off)


def plan_quorate_step(request: NodeRequest, observed: Cluster, plan: Plan) -> LocalStep | None:
    """Return the failover step of the nodes that have quorum, while other nodes are cut off from them.

    The first step of the cluster-wide plan only adds links. The quorate nodes apply it through the cluster
    file, and the cut-off nodes adopt the same file in their local step.

    :param plan: The plan for all nodes.
    :returns: As for :func:`plan_local_step`; None if the plan has no such step.
    """
    step = plan.first
    if not step:
        return None
    partition = next((list(names) for names in plan.partitions if request.node_name in names), [])
    cut_off = [name for name in request.nodes if name not in partition]
    nodes = [observed.answered[name] for name in partition]
    held_back = link_timers.list_held_back(Topology(request.view(observed)))
    needs_all_nodes = step.act != "local" or step.nodes or step.remove or {*step.change} - held_back
    if not cut_off or needs_all_nodes or not all(node.quorate and node.writable for node in nodes):
        return None
    findings = [item for item in plan.findings if item["code"] != "alone-needs-all"]
    partition_view = observed.as_seen_by(*partition)
    lifted = held_back - link_timers.list_slow_links(step.conf)
    must_lift = any(lifted & node.slow_links.keys() for node in nodes)
    if not must_lift and _nodes_run_step(step, partition_view, request):
        return _build_local_step("quorate-part", None, findings, cut_off, partition_view)
    connected = step.wait.connected.items()
    pairs = {n: [pair for pair in rows if set(pair) <= set(partition)] for n, rows in connected}
    keeps_quorum = not find_forced_quorum(request.view(observed))
    wait = Wait(pairs, quorate=keeps_quorum, writable=keeps_quorum)
    deadline = max(step.deadline_s, steps.PVE_DEADLINE_S)
    step = replace(step, number=1, act="cluster", nodes=partition, wait=wait, deadline_s=deadline)
    return _build_local_step("quorate-part", step, findings, cut_off, partition_view)


def _nodes_run_step(step: Step, observed: Cluster, request: NodeRequest) -> bool:
    """Return whether all answering nodes of ``observed`` run a step's links, from identical files."""
    view = Topology(observed.toward(request.layout))
    nodes = view.cluster.answered
    texts = {node.copies[kind].raw for node in nodes.values() for kind in conf_copies.FILES}
    try:
        actual, wanted = (signatures(conf.parse(text)) for text in (next(iter(texts)) or "", step.conf))
    except conf.ConfError:
        return False
    return len(texts) == 1 and actual == wanted and all(view.current.get(name) == wanted for name in nodes)


def _keeps_running_links(text: str, local_node: Node, request: NodeRequest) -> bool:
    """Return whether a file keeps this node's running links unchanged, for the same cluster and nodes."""
    try:
        doc = conf.parse(text)
    except conf.ConfError:
        return False
    if doc.cluster_name != request.layout.cluster_name or set(doc.nodes()) != set(request.layout.nodes):
        return False
    view = Topology(Cluster({request.node_name: local_node}).toward(request.layout))
    file_links = signatures(doc)
    return all(file_links.get(number) == sig for number, sig in view.current[request.node_name].items())


def _build_adoption_step(
    text: str, version: int, source: str, request: NodeRequest, local_node: Node
) -> Step:
    """Return the step that makes ``text``, the corosync.conf of node ``source``, this node's local file."""
    name = request.node_name
    links = conf.parse(text).links()
    networks = {
        row[name]: network for network, row in reversed(request.layout.networks.items()) if name in row
    }
    added = sorted(set(links) - set(local_node.nodelist[name]["addresses"]))
    summary = format_message("take-file/links" if added else "take-file", node=source, links=added)
    names = {number: networks.get(link["addresses"].get(name), "?") for number, link in links.items()}
    return Step("local", version, text, summary, links=names, add=added, cost=format_message("cost/outage"))


def diagnose_pending_nodes(request: NodeRequest, observed: Cluster) -> Verdict | None:
    """Return the verdict on a masterless failover in which some nodes have yet to do their step.

    Return None if no such failover is under way. If nodes run links that conflict with the newest
    corosync.conf, return the verdict on that conflict instead.
    """
    if contradiction := diagnose_contradiction(request, observed):
        return contradiction
    if begun := find_begun_failover(request, observed):
        return build_waiting_verdict(begun, list_pending_nodes(begun, observed, list(begun.peers)), observed)
    diagnosis = diagnose_request(request, observed)
    pending = diagnosis.list_inquorate()
    if not diagnosis.quorate or not pending or diagnosis.stopped_on:
        return None
    if not all(_is_one_step_behind(diagnosis, name) for name in pending):
        return None
    failover = advise_failover(diagnosis).failover
    if not failover.layout or failover.strategy != "live" or failover.skip_reasons.keys() & set(pending):
        return None
    return build_waiting_verdict(request.with_layout(failover.layout), pending, observed)


def _is_one_step_behind(diagnosis: Diagnosis, name: str) -> bool:
    """Return whether an unfinished run has added links on the quorate nodes, but not on the node ``name``.

    The quorate nodes then run all links of that node plus new ones, and no layout record has their
    ``config_version`` yet.
    """
    leader = diagnosis.nodes[diagnosis.with_quorum[0]]
    record = diagnosis.observed.find_newest_note(diagnosis.name)
    if record and record.version >= leader.version:
        return False
    links = diagnosis.nodes[name].running
    return links.keys() < leader.running.keys() and all(leader.running[n] == row for n, row in links.items())


def find_begun_failover(request: NodeRequest, observed: Cluster) -> NodeRequest | None:
    """Return the request of the failover for which this node has done its local step, or None.

    The result is None once the node has quorum. A failover whose new network has failed since does not count,
    because the other nodes would refuse it.
    """
    local_node = request.get_local_node(observed)
    added = list_added_networks(request, local_node)
    if local_node.quorate or not added:
        return None
    view = reach.view_networks(request.view(observed))
    added = [network for network in added if not view.is_cut_off(network, request.node_name)]
    # Try the failovers in the order that status uses.
    for layout in list_candidates(diagnose_request(request, observed), commands.FAILOVER):
        if any(link.network in added for link in layout.links.values()):
            candidate = request.with_layout(layout.name).with_effective_layout(observed)
            local_step = plan_local_step(candidate, observed)
            if not local_step.step and not errors(local_step.findings, request.force):
                return candidate
    return None


def list_added_networks(request: NodeRequest, local_node: Node) -> list[str]:
    """Return the networks of the links that a node has added in its local step.

    The local file has such a link, and the cluster file lacks it.
    """
    name = local_node.name
    files = [conf_copies.Text(local_node.text(kind) or "") for kind in conf_copies.FILES]
    if not local_node.runs or not all(file.text for file in files):
        return []
    local, shared = ({row.get(name) for row in file.links.values()} for file in files)
    networks = request.layout.networks
    return [key for key, row in networks.items() if name in row and canonical(row[name]) in local - shared]
