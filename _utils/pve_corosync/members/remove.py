"""A node that is off leaves its cluster for good.

Facts (pvecm(1), Remove a Cluster Node; pve-cluster ClusterConfig.pm): ``pvecm delnode`` needs quorum and
stops the corosync of a node that runs; the node's folder below ``/etc/pve/nodes`` and its ssh keys stay; a
node that was taken out must never start corosync again with the files that it has.

A quorum device leaves in the same reload as the node, and its service stops afterwards: the survivor of two
nodes needs its vote until then.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster import conf_copies, device_votes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.cluster.guest_inventory import Inventory
from pve_corosync.cluster.ha import list_armed_nodes
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.quorum_loss import predict_loss
from pve_corosync.cluster.response_schemas import FACTS, LAST_PILLAR, checked
from pve_corosync.findings import Finding, errors, found
from pve_corosync.members import arbiter, qdevice
from pve_corosync.members.guest_survey import read_guest_paths, read_inventory
from pve_corosync.members.nodelist_entry import (
    check_same_config,
    find_device_users,
    find_entries,
    find_read_only,
    get_running_peers,
    has_fixed_votes,
    is_listed,
    plan_removal,
)
from pve_corosync.members.old_keys import revoke_old_keys
from pve_corosync.members.procedure import Procedure, Stopped, procedure
from pve_corosync.members.receives import end_receives_from, end_refused
from pve_corosync.members.stranded_guests import advise_on_guest
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.plan import Step, Wait
from pve_corosync.plan.request import Request
from pve_corosync.plan.writer import choose_writer
from pve_corosync.results import Result
from pve_corosync.rules.all_rules import yielding
from pve_corosync.rules.nodes import busy, describe_skipped
from pve_corosync.run.link_ports import dismiss_node

#: seconds after which an answer that refuses the removal is asked for again: the others may have answered
#: before Corosync had noticed that the node is off.
FRESH_S = 3

#: seconds until every node has loaded the cluster file that delnode has written.
SPREAD_S = 20


@procedure()
def remove(run: Procedure, node: str, test: bool = False) -> Result:
    """Take a node out, and see that every other node has the cluster without it.

    Cut off at any point, the same command goes on from there.
    """
    request = run.request
    force = request.force
    begun = run.backend.elapsed()
    cluster = run.take_over_dead_runs(test, outsider=node)
    if errors(check_removal(request, node, cluster), force) and run.backend.elapsed() > begun + FRESH_S:
        cluster = run.observe_cluster()  # the others had answered before the one that is off was given up
    others = _list_remaining(request, node, cluster)
    if is_out(request.layout, node, cluster):  # an earlier removal was cut off, or pvecm delnode was typed
        if (cluster.view.qdevice or _drops_device(request)) and node not in cluster.reinstalled:
            run.add_findings(found("remove-keep-off", node=node))
        if test:
            return run.ends("test", format_message("take-out/already", node=node))
        end_receives_from(run, cluster, node, others[0])
        return _name_what_is_left(run, node, others, others[0], cluster, "already")

    cluster, addresses = _locate_node(run, node, cluster)
    findings = [*busy(cluster), *check_removal(request, node, cluster)]
    with_device = _drops_device(request) and bool(find_device_users(get_running_peers(cluster, node)))
    member = ""
    no_quorum = any(item["code"] == "remove-no-quorum" for item in findings)
    tolerated = [*force, "remove-qdevice"]  # so that one refusal names all that is to do
    if not errors(findings, tolerated):
        member = choose_writer(others, cluster)
    if member and node not in cluster.reinstalled:
        # once the others have left the arbiter, it votes for a node that is only cut off
        if no_quorum or with_device or errors(findings, force):
            findings += _only_cut_off(run, node, member, addresses)
        if cluster.view.qdevice and not errors(findings, tolerated):
            findings.append(arbiter.check_leaving_node(run, node, cluster))
    # HA starts the node's guests as soon as it has quorum, even if these guests make the run refuse.
    has_ended = not (test or errors(findings, tolerated)) and end_receives_from(run, cluster, node, member)
    # a node that is alive may run its guests, and a reinstalled one keeps its own for a recovery
    if not errors(findings, tolerated) and not (no_quorum and node in cluster.reinstalled):
        findings += _check_guests(run, cluster, node, member, no_quorum, test)
    if run.refused([yielding(item, force) for item in findings]):
        return end_refused(run, has_ended)
    absent = _list_absent(node, cluster)
    run.add_findings(*(describe_skipped(request.view(cluster), name) for name in absent))
    steps = _plan_steps(request, node, cluster, with_device)
    if test:
        key = "take-out/both" if with_device else "take-out/files" if steps else "take-out/test"
        return run.ends("test", format_message(key, node=node, member=member))

    if steps:
        run.execute_steps(steps, others, member)
    else:
        run.run_on_node(member, format_message("take-out", node=node), "pvecm.delnode", {"name": node})
    if steps and not steps[-1].wait.quorate:
        return _name_missing_votes(run, node, others, absent)
    cluster = run.until(SPREAD_S, run.observe_cluster, lambda seen: not still_with_it(others, node, seen))
    result = _name_what_is_left(run, node, others, member, cluster, "removed")
    if with_device:
        return run.ends(result, format_message("take-out/done-both", node=node, others=others))
    return result


def _plan_steps(request: Request, node: str, cluster: Cluster, with_device: bool) -> list[Step]:
    """Return the steps that take the node out of the files; none if ``pvecm delnode`` can do it."""
    layout = request.layout
    others = {name: cluster.node(name) for name in _list_remaining(request, node, cluster)}
    fresh = [name for name in cluster.nodelist if name != node and name in cluster.reinstalled]
    if find_read_only(others) or _is_outvoted(request, node, cluster, fresh):
        steps = plan_removal(layout, node, cluster, fresh=fresh, with_device=with_device)
        # without a majority nothing can be published; the next removal does that
        return [replace(steps[0], wait=Wait())] if _is_outvoted(request, node, cluster) else steps
    if with_device:
        return [replace(plan_removal(layout, node, cluster, with_device=True)[0], act="cluster")]
    if has_fixed_votes(cluster) or _is_unpublished(others, node):
        return plan_removal(layout, node, cluster)
    return []


def _only_cut_off(run: Procedure, node: str, member: str, addresses: set[str]) -> list[Finding]:
    """Return a finding if the node answers on any network: it is cut off then, and its guests run."""
    for address in sorted(addresses):
        if run.query_node(member, "pvecm.try_ssh_port", {"target": node, "address": address})["open"]:
            return [found("remove-alive", "ssh", node=node, address=address)]
    return []


def _name_missing_votes(run: Procedure, node: str, others: list[str], absent: list[str]) -> Result:
    """End a removal after which the absent nodes still have too many votes."""
    run.report_state(run.observe_cluster())
    words = {"absent": absent}
    run.add_findings(found("remove-no-quorum", "still", severity="warning", nodes=others, words=words))
    run.add_findings(found("rebuild-old-key", "later", node=node))
    return run.ends("removed", format_message("take-out/local", node=node))


def _name_what_is_left(
    run: Procedure, node: str, others: list[str], member: str, cluster: Cluster, result: Result
) -> Result:
    """Revoke the node's old keys, and end with what is left of it, such as its entry in the pillar.

    :raises Stopped: a node does not have the cluster without it yet.
    """
    run.report_state(cluster)
    if late := still_with_it(others, node, cluster):
        raise Stopped(format_message("take-out/open", node=node, nodes=late))
    if _drops_device(run.request):
        if users := [name for name in others if cluster.node(name).conf.qdevice]:  # the node went without it
            run.add_findings(found("remove-qdevice", "kept", severity="warning", nodes=users))
        else:
            qdevice.remove_leftovers(run, others, cluster)
    run.add_findings(*revoke_old_keys(run, node, member, joined=False))
    is_gone = node in run.request.layout.nodes and node not in cluster.reinstalled
    if is_gone and dismiss_node(run, node, others):  # a second try needs the node's addresses in the pillar
        run.add_findings(found("remove-in-pillar", node=node))
    key = "take-out/no-member" if result == "already" else "take-out/done"
    return run.ends(result, format_message(key, node=node, others=others))


# -- the minion and addresses of a member that is not in the pillar ------------------------------------------


def _locate_node(run: Procedure, name: str, cluster: Cluster) -> tuple[Cluster, set[str]]:
    """Return the cluster with the node's facts if its minion answers, and all addresses that it may have."""
    pillars = [run.request.config.raw_pillar]
    if name not in run.request.minions and is_listed(cluster, name):
        pillars += _read_node_pillars(run, [*cluster.answered])
        if node := _ask_likely_minions(run, name, pillars):
            cluster = cluster.with_nodes(node)
    addresses = {row.get(name) for pillar in pillars for row in reader.list_networks(pillar)}
    for peer in cluster.answered.values():
        rows = [*peer.running.values(), *peer.configured.values(), peer.published]
        addresses.update([*(row.get(name) for row in rows), *peer.resolved(name)])
    # Leave out addresses that another node has now: a replacement may have taken over the node's address.
    taken = {at for peer in cluster.answered.values() if peer.name != name for at in peer.own}
    return cluster, {address for address in addresses - taken if address and ip.parse(address)}


def _read_node_pillars(run: Procedure, nodes: list[str]) -> list[dict]:
    """Return the pillars that the nodes have. An outdated pillar may still list the missing member."""
    answers = run.ask(nodes, "corosync.fleet_facts", {"brief": True}, form=LAST_PILLAR)[0]
    return [row["pillar"] for row in answers.values()]


def _ask_likely_minions(run: Procedure, name: str, pillars: list[dict]) -> Node | None:
    """Return the facts of the member ``name`` if its minion id can be guessed, and otherwise None.

    The guesses are the ids in the given pillars, and the other nodes' ids with this name in place of theirs.
    A minion counts only if it reports this node name and this cluster.
    """
    minions = {reader.map_minions(pillar).get(name, name) for pillar in pillars}
    minions |= {minion.replace(peer, name, 1) for peer, minion in run.request.minions.items()}
    for minion in sorted(minions - {*run.request.minions.values()}):
        event = run.backend.call_outside_minion(minion, "corosync.facts", {}, run.settings["gather_timeout"])
        node = Node(name, checked((event or {}).get("return"), FACTS)[0] or {})
        if node.called == name and run.request.config.cluster_name in node.clusters:
            return node
    return None


# -- what stands in the way, and whether it is out -----------------------------------------------------------


def is_out(layout: Layout, node: str, cluster: Cluster) -> bool:
    """Tell whether a node of the pillar is in no file and no daemon of the others."""
    others = cluster.toward(layout, skip=[node]).members.values()
    runs_with_it = any(node in one.nodelist for one in others)
    return bool(node in layout.nodes and others and not is_listed(cluster, node) and not runs_with_it)


def still_with_it(others: list[str], node: str, cluster: Cluster) -> list[str]:
    """Return the other nodes that do not yet run one configuration without it, with quorum."""

    def without(one: Node) -> bool:
        local = one.copies["local"]
        shared = one.copies["cluster_file"]
        same = local.sha256 and local.sha256 == shared.sha256 and one.version == local.version
        return bool(same and one.quorate and one.writable and node not in one.nodelist)

    return [name for name in others if not without(cluster.node(name))]


def check_removal(request: Request, node: str, cluster: Cluster) -> list[Finding]:
    """Return what stands in the way of taking a node out, all at once."""
    layout = request.layout
    names = _list_remaining(request, node, cluster)
    if node not in layout.nodes and not is_listed(cluster, node):
        allowed = sorted({*layout.nodes, *cluster.nodelist})
        return [found("remove-unknown", value=node, words={"allowed": allowed})]
    if not names:
        return [found("remove-not-level", "only", nodes=[], words={"node": node})]
    view = cluster.toward(layout, skip=[node])
    members = view.members
    heirs = device_votes.list_heirs(view, node) if _drops_device(request) else []
    others = {name: members[name] for name in names if name in members and members[name].runs}
    findings = _alive(node, cluster, others)
    if stopped := [name for name in names if name not in others]:
        command = commands.command("status", skip=[node])
        findings.append(found("remove-not-level", "silent", command=command, nodes=stopped))
    if lost := find_read_only(others):
        ids = {layout.nodes[name].nodeid for name in others}
        together = all(ids <= one.members for one in others.values())
        variant = "forced" if together and "remove-no-quorum" in request.force else ""
        words: dict[str, Any] = {"node": node}
        findings.append(found("remove-no-quorum", variant, nodes=lost, forceable=together, words=words))
    elif others and not heirs and _is_outvoted(request, node, cluster):
        words = {"absent": _list_absent(node, cluster)}
        findings.append(found("remove-no-quorum", "reload", nodes=[*others], words=words))
    kinds = ["local"] if _is_unpublished(others, node) else [*conf_copies.FILES]
    findings += check_same_config("remove-not-level", view, others, node, kinds=kinds)
    if not _drops_device(request) and (have := find_device_users(others)):
        variant = "kept" if "remove-qdevice" in request.force else ""
        findings.append(found("remove-qdevice", variant, nodes=have, words={"node": node}))
    if heirs:
        findings.append(found("remove-qdevice", "heirs", nodes=[*others], words={"absent": heirs}))
    return findings


def _drops_device(request: Request) -> bool:
    return request.layout.device is False and "remove-qdevice" not in request.force


def _is_outvoted(request: Request, node: str, cluster: Cluster, fresh: Collection[str] = ()) -> bool:
    """Return whether absent members would keep the running ones from a majority after the removal.

    :param fresh: reinstalled nodes that keep their entries.
    """
    votes = cluster.votes()
    running = get_running_peers(cluster, node)
    members = set[int]().union(*(peer.members for peer in running.values()))
    present = sum(votes.get(name, 0) for name in running)
    missing = 0
    for name in [*_list_absent(node, cluster), *fresh]:
        if cluster.nodelist[name]["nodeid"] in members:  # only its minion is silent
            present += votes[name]
        else:
            missing += votes[name]
    if missing and not _drops_device(request):
        cast = device_votes.predict(cluster, running)
        present += cast
        missing += device_votes.count_expected(cluster) - cast
    return missing > 0 and missing >= present


def _is_unpublished(others: dict[str, Node], node: str) -> bool:
    """Return whether the cluster file lags behind the local files, for want of quorum or after a removal."""
    for peer in others.values():
        if peer.copies["cluster_file"].highest >= peer.copies["local"].highest:
            return False
    return bool(find_read_only(others)) or not find_entries(others, node, "local")


def _list_remaining(request: Request, node: str, cluster: Cluster) -> list[str]:
    """Return the nodes that must learn of the removal: all that run, and members that should."""
    others = [name for name in request.layout.nodes if name != node]
    remaining = []
    for name in others:
        is_excused = name in request.skip or name not in cluster.nodelist or name in cluster.reinstalled
        if cluster.node(name).runs or not is_excused:
            remaining.append(name)
    return remaining if any(cluster.node(name).runs for name in remaining) else others


def _list_absent(node: str, cluster: Cluster) -> list[str]:
    """Return the other members that keep their old files, because they report no running Corosync."""
    others = [name for name in cluster.nodelist if name != node]
    return [name for name in others if not (cluster.node(name).runs or name in cluster.reinstalled)]


def _alive(node: str, cluster: Cluster, others: dict[str, Node]) -> list[Finding]:
    """The node itself must be off: delnode would stop its corosync, and what it has would stay there."""
    own = cluster.node(node)
    minion = own.minion or node
    ids = {one.nodelist[node]["nodeid"] for one in others.values() if node in one.nodelist}
    members = [name for name, one in others.items() if ids & one.members]
    if own.runs or members:
        words = {"members": members, "minion": minion}
        loss = predict_loss(cluster, own) if own.nodeid else None
        if loss and (armed := list_armed_nodes(cluster, [*loss.losers])):
            return [found("remove-alive", "armed", node=node, words=words | {"armed": armed})]
        return [found("remove-alive", "member" if members else "", node=node, words=words)]
    if own.fresh:  # or silent
        return []
    return [found("remove-answers", node=node, words={"minion": minion})]


def _check_guests(
    run: Procedure, cluster: Cluster, node: str, member: str, lost: bool, test: bool
) -> list[Finding]:
    """Return a finding if the cluster still has guests on the node, or replicates to it.

    :param lost: without quorum none of it can be moved before the node is out: these are warnings then.
    """
    severity = "warning" if lost else None
    jobs = run.query_node(member, "pvesr.list")
    paths = read_guest_paths(run, member)
    own = {vmid: path for vmid, path in paths.items() if path.startswith(f"{node}/")}
    to_it = []
    for name, job in sorted(jobs.items()):
        # within a minute, the scheduler reverses the job of a guest that was recovered on its target
        guest_path = paths.get(name.partition("-")[0], "")
        if job["target"] == node or guest_path.startswith(f"{job['target']}/"):
            to_it.append(name)
    findings = []
    if own:
        try:
            inventory = read_inventory(run, member, node=node)
        except Stopped:  # it only serves the advice
            inventory = Inventory(guests={}, pools={}, is_disarmed=False)
        survey = GuestSurvey(inventory, {})
        advice = [advise_on_guest(survey, cluster, vmid, test, may_move=False) for vmid in own]
        if not lost:
            advice += _advise_on_jobs(node, own, jobs)
        words: dict[str, Any] = {"node": node, "advice": "\n".join(["", *advice])}
        case = "lost" if lost else ""
        findings.append(found("remove-guests", case, severity=severity, paths=[*own.values()], words=words))
    if to_it:
        words = {"node": node, "commands": [format_message("delete-job", job=name) for name in to_it]}
        findings.append(found("remove-replication", severity=severity, jobs=to_it, words=words))
    return findings


def _advise_on_jobs(node: str, guests: Collection[str], jobs: Collection[str]) -> list[str]:
    """Return the lines on the jobs that will go to the node once its guests have moved to their replicas."""
    lines = []
    for vmid in guests:
        names = [name for name in jobs if name.partition("-")[0] == vmid]
        if len(names) == 1:  # among several, it depends on where the guest goes
            lines.append("  " + format_message("delete-job", job=names[0]))
    return [format_message("delete-reversed-jobs", node=node), *lines] if lines else []
