"""What one node does of the degraded path, where the nodes do not see each other.

A node without quorum does its share, and the others do theirs by their own run; all come to the same bytes.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from pve_corosync import commands, conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster import copies
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.links import signatures
from pve_corosync.diagnosis.case import Diagnosis
from pve_corosync.diagnosis.choice import list_candidates
from pve_corosync.diagnosis.rejoin import local_files
from pve_corosync.findings import Finding, errors, found
from pve_corosync.masterless.on_node import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan import planner, steps
from pve_corosync.plan.plan import Plan, Step, Wait

#: what a node that goes on without its peers gives up is known to who asked for it.
EXPECTED = ("node-skipped", "skip-no-quorum", "quorum-not-expected")


@dataclass(frozen=True)
class LocalStep:
    """What one node does of the degraded path."""

    step: Step | None  #: none and no error: it has done its share
    findings: list[Finding]
    summary: str
    diffs: dict[str, str]
    cut: list[str]  #: the nodes that must do theirs


def local_share(request: NodeRequest, observed: Cluster) -> LocalStep:
    """Return this node's share of the degraded path: one step for it alone, which only adds links.

    Nodes that do not see each other must come to the same bytes by themselves. So the step is planned from
    nothing but this node's own files and daemon, which are the same on all nodes before anything went wrong,
    with the version one above them. If another node can be asked and has a higher file, its share is done,
    and that file is taken as it is, provided that it keeps every link that runs here; else the version goes
    above all that was seen.
    """
    nodes = dict(observed.answered)
    name = request.own
    own = nodes.pop(name)
    others = [other for other in request.layout.nodes if other != name]
    plan = planner.plan(
        Cluster({name: own}, tuple(others)).toward(request.layout, others),
        force=[*request.force, "skip-no-quorum", "pve-not-mounted", "pve-hung"],
        fast=request.loaded.get("fast_ping"),
    )
    findings = [item for item in plan.findings if item["code"] not in (*EXPECTED, "nothing-to-add")]
    seen = Cluster({name: own.with_facts(cluster_file=None)})
    if errors(findings, request.force):
        return _part("own-part", None, findings, list(request.peers), seen)
    step = plan.steps[0] if plan.steps else None
    files = local_files(nodes)
    top = max((file.version for file in files), default=0)
    if top > plan.from_version:
        newest = [file for file in files if file.version == top]
        text = newest[0].text
        source = newest[0].places[-1][0]
        if len(newest) == 1 and _keeps(text, own, request):
            findings.append(found("part-adopted", node=source, version=top))
            step = replace(_adopted(text, top, source, request, own), starts_from=observed.digests)
        elif step:
            doc = conf.parse(step.conf)
            doc.set_version(top + 1)
            step = replace(step, version=top + 1, conf=doc.text)
    if step:
        step = replace(step, number=1, act="local", nodes=[name], writers=[name], wait=Wait())
    return _part("own-part", step, findings, list(request.peers), seen)


def _part(
    whose: str, step: Step | None, findings: list[Finding], cut: list[str], observed: Cluster
) -> LocalStep:
    """Return a share of the degraded path.

    :param whose: the phrase with its summary.
    """
    summary = (
        format_message(whose, text=step.text, version=step.version)
        if step
        else format_message(f"{whose}/done")
    )
    return LocalStep(step, findings, summary, planner.diffs(step.conf if step else "", observed), cut)


def quorate_share(request: NodeRequest, observed: Cluster, plan: Plan) -> LocalStep | None:
    """Return the share of the degraded path of a quorate partition that other nodes are cut off from.

    The first step of the plan for all nodes only adds links. The quorate ones take it through the cluster
    file, and those that are cut off take the same bytes over in their own part.

    :param plan: for all nodes.
    :returns: as of :func:`local_share`; None if that plan has no such step.
    """
    step = plan.first
    if not step:
        return None
    group = next((list(names) for names in plan.partitions if request.own in names), [])
    cut = [name for name in request.nodes if name not in group]
    nodes = [observed.answered[name] for name in group]
    more = step.act != "local" or step.nodes or step.remove or step.change
    if not cut or more or not all(node.quorate and node.writable for node in nodes):
        return None
    findings = [item for item in plan.findings if item["code"] != "alone-needs-all"]
    seen = observed.as_seen_by(*group)
    if _has(step, seen, request):
        return _part("quorate-part", None, findings, cut, seen)
    connected = step.wait.connected.items()
    pairs = {n: [pair for pair in rows if set(pair) <= set(group)] for n, rows in connected}
    wait = Wait(pairs, quorate=True, writable=True)
    deadline = max(step.deadline_s, steps.PVE_DEADLINE_S)
    step = replace(step, number=1, act="cluster", nodes=group, wait=wait, deadline_s=deadline)
    return _part("quorate-part", step, findings, cut, seen)


def _has(step: Step, observed: Cluster, request: NodeRequest) -> bool:
    """Tell whether all these nodes run the links of a step already, from one and the same file."""
    view = Topology(observed.toward(request.layout))
    nodes = view.cluster.answered
    texts = set()
    for node in nodes.values():
        texts |= {node.copies[kind].raw for kind in copies.FILES}
    try:
        one, want = (signatures(conf.parse(text)) for text in (next(iter(texts)) or "", step.conf))
    except conf.ConfError:
        return False
    return len(texts) == 1 and one == want and all(view.current.get(name) == want for name in nodes)


def _keeps(text: str, own: Node, request: NodeRequest) -> bool:
    """Tell whether a file has every link that this node runs, as it runs, for the same cluster and nodes."""
    try:
        doc = conf.parse(text)
    except conf.ConfError:
        return False
    if doc.cluster_name != request.layout.cluster_name or set(doc.nodes()) != set(request.layout.nodes):
        return False
    view = Topology(Cluster({request.own: own}).toward(request.layout))
    have = signatures(doc)
    return all(have.get(number) == sig for number, sig in view.current[request.own].items())


def _adopted(text: str, version: int, source: str, request: NodeRequest, own: Node) -> Step:
    """Return the step that takes the file of another node."""
    name = request.own
    links = conf.parse(text).links()
    networks = {
        row[name]: network for network, row in reversed(request.layout.networks.items()) if name in row
    }
    added = sorted(set(links) - set(own.nodelist[name]["addresses"]))
    summary = format_message("take-file/links" if added else "take-file", node=source, links=added)
    names = {number: networks.get(link["addresses"].get(name), "?") for number, link in links.items()}
    return Step("local", version, text, summary, links=names, add=added, cost=format_message("no-more-loss"))


def turn_of_others(request: NodeRequest, observed: Cluster) -> dict | None:
    """Return the verdict on a cluster without quorum if this node has done its part, and others have not.

    Its part is done if its own file has a link of a layout that the cluster file, which nobody can write now,
    does not have.
    """
    own = request.here(observed)
    name = request.own
    files = [copies.Text(own.text(kind) or "") for kind in copies.FILES]
    if own.quorate or not own.runs or not all(file.text for file in files):
        return None
    local, shared = ({row.get(name) for row in file.links.values()} for file in files)
    added = {
        network
        for network, row in request.layout.networks.items()
        if name in row and canonical(row[name]) in local - shared
    }
    for layout in _list_failovers(request, observed):
        if added & {link.network for link in layout.links.values()}:
            asked = request.with_layout(layout.name).fitted(observed)
            part = local_share(asked, observed)
            if not part.step and not errors(part.findings, request.force):
                return asked.turn_of(asked.left(observed, part.cut), observed)
    return None


def _list_failovers(request: NodeRequest, observed: Cluster) -> list[Layout]:
    """Return the layouts that this node may have begun a failover to, in the order in which status names
    them."""
    wanted = request.loaded["layout"]
    case = Diagnosis(observed, request.layouts(), wanted, skip=request.skip, on_node=request.console)
    return list_candidates(case, commands.FAILOVER)
