"""Joining a reinstalled or new node to its cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.findings import Finding, errors, format_with_remedy, found
from pve_corosync.members import join_harm, qdevice
from pve_corosync.members.guest_survey import read_inventory
from pve_corosync.members.join import (
    Join,
    check_join,
    check_vanished_guests,
    choose_entry_action,
    is_half_joined,
    plan_join,
)
from pve_corosync.members.nodelist_entry import check_quorum_without, find_device_users, is_listed
from pve_corosync.members.old_keys import revoke_old_keys
from pve_corosync.members.procedure import WAIT, Procedure, Stopped, procedure
from pve_corosync.members.receives import end_receives_from
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.report import ChecklistItem
from pve_corosync.results import Result
from pve_corosync.rules import forced_quorum, votes
from pve_corosync.rules.nodes import busy, not_member
from pve_corosync.run.guest_disks import add_needs, survey_guests
from pve_corosync.run.link_ports import close_ports, list_unprotected, open_firewall
from pve_corosync.run.plan_report import describe_request
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.publication import publish_addresses
from pve_corosync.run.request_commands import format_command
from pve_corosync.verification import checklist, repairs
from pve_corosync.verification.acceptance import check_layout
from pve_corosync.verification.guest_disks import describe_loss

#: seconds to wait for ``pvecm add``. It usually takes 10 to 12 s, but it waits for quorum itself, and
#: generates a 4096-bit RSA key.
JOIN_WAIT = 320
RESUME_WAIT = 150
VERIFY_S = 60


@procedure(reports_disarmed_ha=True)
def rebuild(run: Procedure, node: str, test: bool = False) -> Result:
    """Join a node to its cluster, with the id and the votes of its old entry.

    After an interruption at any point, the same command resumes. The node continues its join, or starts the
    join again if it had received only the cluster's authkey. If the node is already a member, only the steps
    after the join run.
    """
    request = run.request
    cluster = run.take_over_dead_runs(test, outsider=node)
    joinable, fresh = _ask_joinable(run, node, cluster)
    # Skip the other freshly installed nodes, which join later in runs of their own.
    request = run.request = request.with_skipped(fresh)
    run.add_findings(*(not_member(name) | {"severity": "warning"} for name in fresh))
    joining = cluster.node(node)
    # If the node is already a member, as after an interrupted rebuild, run only the steps after the join.
    if joining.version and joining.quorate and joining.writable:
        # Refuse if the cluster runs no known layout: the node names and the exit checklist both need one.
        if not locate(cluster, request.config.layouts).active:
            allowed = sorted(request.config.layouts)
            run.refuse_on([found("layout-not-in-force", "member", allowed=allowed, words={"node": node})])
        run.request = select_active_layout(request, cluster)
        run.add_findings(*join_harm.check_addresses(request.layout, joining))
        if test:
            return run.ends("test", format_message("join/already", node=node))
        _set_names(run, node, [node])
        return _put_in_service(run, node, "already")

    problems = check_join(request.layout, node, cluster, joinable, fresh, request.skip)
    if loss := forced_quorum.check_join(request.view(cluster), node):
        problems.append(loss)
    run.refuse_on([*busy(cluster), *problems])
    others = [name for name in request.nodes if name != node]
    join = plan_join(request.layout, node, others, fresh, cluster)
    layouts = request.with_base(cluster).config.layouts
    derived = [name for name in locate(cluster, layouts).active if name not in layouts]
    active_layouts = [name for name in derived or layouts if join.matches_layout(layouts[name])]
    request = run.request = select_active_layout(request, cluster, active_layouts)
    join = replace(join, host=_choose_host(run, join))
    run.report.update(describe_request(request) | {"links": join.links})
    links = [f"{number}: {address}" for number, address in join.links.items()]
    params = {"node": node, "member": join.member, "host": join.host, "links": links}
    guests = run.query_node(join.member, "pvecm.guests")
    own_paths = [path for path in guests if path.startswith(f"{node}/")]
    owned = sorted(path.split("/")[-1].removesuffix(".conf") for path in own_paths)
    needed = [*join.links.values(), phases.wanted_primary(request.layout)[node]]
    harm, advice = _check_guests(run, join, cluster, owned)
    # Give the advice on lost disks only if the run ends here. After a join, the exit checklist gives it.
    if run.refused([*join_harm.check_addresses(request.layout, joining, needed), *harm]):
        run.add_findings(*advice)
        return "refused"
    if test:
        entry = format_message(f"old-entry/{join.old_entry}" if join.old_entry else "old-entry")
        summary = format_message("join/test", entry=entry, **params)
        if owned:
            summary = format_message("join/owns", summary=summary, guests=owned)
        return run.ends("test", summary, *advice)

    end_receives_from(run, cluster, node, join.member)
    join = _keep_votes(run, join)
    # A new node is not in the members' /etc/hosts yet, so their files are updated too.
    _set_names(run, node, [node] if join.old_entry else [node, *others])
    resumed = joinable["reasons"] and _resume(run, join)
    if not resumed:
        _remove_old_entry(run, join)
        _admit_addresses(run, join, cluster)
        _exchange_ssh_keys(run, join)
        with _admit_masters(run, node, join.member):
            _join(run, join, format_message("join", **params))
    result = _put_in_service(run, node, "rebuilt", new_keys=True)

    run.report["guests"] = len(guests)
    if vanished := check_vanished_guests(guests, run.query_node(join.member, "pvecm.guests"), node):
        return run.ends("failed", format_message("join/guests-gone", node=node), *vanished)
    return result


def _ask_joinable(run: Procedure, node: str, cluster: Cluster) -> tuple[Any, list[str]]:
    """Return the node's ``pvecm.joinable`` result, and the other nodes that are also empty."""
    if node not in run.request.layout.nodes:
        return None, []
    others = [name for name in run.request.nodes if name != node and cluster.node(name).fresh]
    responses, failures = run.ask([node, *others], "pvecm.joinable", {}, WAIT)
    empty = [name for name in others if name in responses and not responses[name]["reasons"]]
    return responses.get(node) or failures.get(node), empty


def _choose_host(run: Procedure, join: Join) -> str:
    """Return the address of the existing member through which the new node joins.

    It is the first of that member's addresses that the new node reaches by SSH, or else the primary one.

    The addresses must be tested: after a failover, link 0 may still be on the failed network, and Corosync
    cannot report which links of a freshly installed node work.
    """
    hosts = join.list_hosts(run.request.layout)
    for host in hosts if len(hosts) > 1 else ():
        if run.query_node(join.node, "pvecm.try_ssh_port", {"target": join.member, "address": host})["open"]:
            return host
    return hosts[0]


def _check_guests(
    run: Procedure, join: Join, cluster: Cluster, owned: list[str]
) -> tuple[list[Finding], list[Finding]]:
    """Return two lists of findings: the harm that the join would do to guests, and advice on lost disks.

    The advice names the guests that can be recovered before the join.

    :param owned: The VMIDs of the node's guests. If there are none, no data is at risk, and a failure to read
        the guests is only a warning.
    """
    node = join.node

    def describe_failure(name: str, error: object, severity: str) -> Finding:
        words = {"error": error, "minion": run.request.minions[name]}
        return found("rebuild-unchecked", severity=severity, node=name, words=words)

    online = [name for name in join.others if cluster.node(name).runs]
    # Read the guests only from nodes that have quorum if ``join.member`` has it, because a node outside the
    # quorum may lack the latest changes.
    is_quorate = cluster.node(join.member).quorate
    peers = [name for name in online if name != join.member and cluster.node(name).quorate == is_quorate]
    try:
        inventory = read_inventory(run, join.member, *peers, node=node)
    except Stopped as exc:
        return [describe_failure(join.member, exc, "error" if owned else "warning")], []
    survey = add_needs(run.backend, survey_guests(run.backend, cluster, inventory), [node])
    harm = [*join_harm.check_marked_jobs(survey, node)]
    harm += join_harm.check_failback(survey, cluster, node, online)
    if node in survey.errors:
        harm.append(describe_failure(node, f"{node}: {survey.errors[node]}", "warning"))
    losses = [] if node in survey.errors else survey.list_losses(node)
    advice = [*map(describe_loss, losses), *join_harm.check_ha_starts(survey, losses)]
    if errors(harm) or any(loss.holder for loss in losses):
        advice += check_quorum_without(node, cluster)
    return harm, advice


def _keep_votes(run: Procedure, join: Join) -> Join:
    """Return the join with the node's old votes, also if an interrupted run has removed its entry already."""
    if not join.identity:
        return join
    journal = [] if join.old_entry else run.backend.read_unfinished_attempts(run.does, join.node)
    votes = [join.identity["votes"], *(line["old_votes"] for line in journal if "old_votes" in line)][-1]
    run.backend.write_journal("votes noted", tag=run.does, old_votes=votes)
    return replace(join, identity=join.identity | {"votes": votes})


def _set_names(run: Procedure, node: str, names: list[str]) -> None:
    """Update /etc/hosts on the nodes in ``names``, so that the node names resolve to the primary network.

    Call this before the node joins or is put into service, because pmxcfs and the node's certificate take
    their addresses from /etc/hosts.
    """
    layout = run.request.layout
    for name in names:
        key = "names-to" if name == node else "names-to/node"
        text = format_message(key, network=layout.primary, node=name)
        run.run_on_node(name, text, "pve_node.names", {"addresses": phases.wanted_primary(layout)})


def _resume(run: Procedure, join: Join) -> bool:
    """Resume an interrupted join on the node; return whether it is a member now."""
    text = format_message("join/resume", node=join.node)
    joined = run.run_on_node(join.node, text, "pvecm.resume", {"key": join.key}, RESUME_WAIT)["joined"]
    if not joined:
        run.backend.report_progress(format_message("join/again"))
    return joined


def _remove_old_entry(run: Procedure, join: Join) -> None:
    """Remove the node's old entry, unless the join overwrites it."""
    if join.old_entry == "delnode":
        text = format_message("take-out", node=join.node)
        run.run_on_node(join.member, text, "pvecm.delnode", {"name": join.node})
    run.execute_steps(join.removal, join.others, join.member)


def _admit_addresses(run: Procedure, join: Join, cluster: Cluster) -> None:
    """Open the members' firewalls for each address that the joining node has both now and in the pillar.

    The node may have had other addresses before it was reinstalled.
    """
    joining = cluster.node(join.node)
    networks = {}
    for network, addresses in run.request.layout.networks.items():
        if join.node in addresses and ip.canonical(addresses[join.node]) in joining.own:
            networks[network] = {join.node: addresses[join.node]}
    members = [cluster.node(name) for name in join.others]
    text = format_message("admit/firewall", node=join.node)
    open_firewall(run, members, {"networks": networks, "ports": []}, text)


def _exchange_ssh_keys(run: Procedure, join: Join) -> None:
    """Exchange the SSH keys of the node and the member through Salt: ``pvecm add`` cannot prompt."""
    node_keys = run.query_node(join.node, "pvecm.identity")
    member_keys = run.query_node(join.member, "pvecm.identity")
    text = format_message("admit", member=join.member, node=join.node)
    run.run_on_node(join.member, text, "pvecm.admit", {"public": node_keys["public"]})
    text = format_message("know", node=join.node, host=join.host)
    run.run_on_node(join.node, text, "pvecm.know", {"host": join.host, "key": member_keys["host_key"]})


@contextlib.contextmanager
def _admit_masters(run: Procedure, node: str, member: str) -> Iterator[None]:
    """Admit the Salt masters in the joining node's host.fw before the ``with`` block joins the node.

    The join may turn on the cluster's firewall on the node. The rules must already be in ``/etc/pve`` when
    the node receives it. Otherwise no Salt job reaches the node for five minutes, so the rules cannot be
    added later (measured with pve-firewall 6.0.4).

    ``member`` writes the file, and only if the cluster's firewall is on. The rules are removed again if the
    block raises :class:`Stopped` and the node is not in the nodelist.
    """
    state = run.ask([member], "pve_firewall.state", {}, WAIT)[0].get(member, {})
    is_on = (state.get("cluster_fw") or {}).get("enabled")
    if is_on:
        try:
            call = run.query_node(node, "pve_firewall.list_masters") | {"node": node}
            text = format_message("admit/masters", node=node)
            run.run_on_node(member, text, "pve_firewall.admit_masters", call)
        except Stopped as error:
            # Only warn if the masters could not be admitted: host.fw may already have rules that admit them.
            run.add_findings(found("rebuild-firewall", node=node, words={"error": error}))
    try:
        yield
    except Stopped:
        if is_on and not is_listed(run.observe_cluster(), node):
            run.ask([member], "pve_firewall.admit_masters", {"node": node, "masters": [], "ports": []}, WAIT)
        raise


def _join(run: Procedure, join: Join, text: str) -> None:
    links = {str(number): address for number, address in join.links.items()}
    kwargs = {"host": join.host, "links": links} | join.identity
    try:
        joined = run.run_on_node(join.node, text, "pvecm.add", kwargs, JOIN_WAIT)
    except Stopped:
        if not _has_joined(run, join):
            raise
    else:
        progress = format_message("join/done", version=joined["version"], seconds=joined["seconds"])
        run.backend.report_progress(progress)


def _has_joined(run: Procedure, join: Join) -> bool:
    """Return whether the node joined despite pvecm's error, and finish the join if it did.

    The new nodelist entry can cost a member its quorum. If a write is under way at that moment, the member's
    pmxcfs leaves its Corosync process group (CPG; dcdb.c). Corosync may be quorate again some seconds before
    pmxcfs has rejoined the group. Whatever pvecm writes meanwhile is lost, and the node's certificate then
    does not match its key (seen in the lab).
    """
    node = join.node
    cluster = run.observe_cluster()
    joinable = run.ask([node], "pvecm.joinable", {}, WAIT)[0].get(node)
    return (
        isinstance(joinable, dict)
        and is_half_joined(node, cluster, joinable)
        # choose_entry_action() returns "keep" if the node's nodelist entry has the wanted id and addresses.
        and choose_entry_action(run.request.layout, node, cluster, join.links) == "keep"
        and _resume(run, join)
    )


def _put_in_service(run: Procedure, node: str, result: Result, new_keys: bool = False) -> Result:
    """Put the new member into service, verify the whole cluster, and return the result.

    :param new_keys: Whether the node has new keys. If so, its services are reloaded even if its certificate
        needs no update.
    """
    settings = run.settings
    _release_join_lock(run, node)
    if problems := publish_addresses(run, run.backend.gather()[0], [node]):
        raise Stopped(format_with_remedy(problems[0]))
    text = format_message("certificates/node", node=node)
    wait = settings["certs_timeout"] + 5
    options = {"reload": False}  # the loop below reloads the services
    new_keys = run.run_on_node(node, text, "pve_certs.update", options, wait)["changed"] or new_keys
    for name in run.request.nodes:
        kwargs = {"always": name == node and new_keys}
        text = format_message("reload-services/node", node=name)
        run.run_on_node(name, text, "corosync.refresh_services", kwargs, settings["services_timeout"])
    run.add_findings(*revoke_old_keys(run, node, run.choose_other_node(node), joined=True))
    _use_quorum_device(run, node)
    _check_disks(run, node)
    return _verify(run, node, result)


def _release_join_lock(run: Procedure, node: str) -> None:
    """Release a leftover lock on corosync.conf, which would block a failover or failback for 120 s.

    ``pvecm addnode`` leaves the lock behind if the new file costs the member its quorum, as happens after
    ``pvecm expected``. Errors are ignored: the lock then expires, and a run that is blocked by it reports
    that.
    """
    run.ask([name for name in run.request.nodes if name != node], "pvecm.release_lock", {}, WAIT)


def _check_disks(run: Procedure, node: str) -> None:
    """Have the node check whether its guests' disks exist, and warn if that check fails.

    The exit checklist checks all guests of a node only if the node is marked ``disks_in_doubt``. A node that
    was joined by hand does not have that mark yet.
    """
    error = run.ask([node], "pve_guests.missing_disks", {}, WAIT)[1].get(node)
    # A node that is marked ``disks_in_doubt`` needs no warning, because it is asked again later.
    if error and not run.observe_cluster().node(node).disks_in_doubt:
        retry = commands.command("rebuild", node)
        run.add_findings(found("guest-disks-unknown", command=retry, node=node, why=error))


def _use_quorum_device(run: Procedure, node: str) -> None:
    """Set up the cluster's quorum device on the node, if the pillar names the arbiter's minion.

    A failure, such as an unreachable arbiter, is only reported, and does not undo the join. If the cluster
    has no device yet, none is set up.
    """
    wanted = run.request.config.device
    if not (wanted and wanted.minion):
        return
    cluster = run.observe_cluster()
    if not find_device_users(cluster.answered):
        run.add_findings(*votes.wanted(run.request.view(cluster)))
        return
    try:
        qdevice.set_up_on_node(run, node, wanted)
    except Stopped as exc:
        run.add_findings(found("rebuild-qdevice", "open", nodes=[node], words={"error": str(exc)}))


def _verify(run: Procedure, node: str, result: Result) -> Result:
    """Repeat the exit checklist for the active layout until it passes or times out."""
    cluster, items, accepted = run.until(
        VERIFY_S, lambda: _run_checklist(run, node), lambda outcome: checklist.passed(outcome[1])
    )
    close_ports(run, list_unprotected(cluster, run.request.nodes))
    run.add_findings(*accepted)
    run.report.update(describe_request(run.request) | {"checklist": items})
    if checklist.passed(items):
        guests = sorted(cluster.node(node).missing_disks)
        missing_addresses = join_harm.check_addresses(run.request.layout, cluster.node(node))
        absent = [item["data"]["value"] for item in missing_addresses]
        key = "join/diskless" if guests else "join/no-address" if absent else "join/true"
        summary = format_message(key, node=node, guests=guests, addresses=absent)
        return run.ends("failed" if errors(accepted) else result, summary)
    manual_repairs = repairs.find_manual_repairs(run.request.view(cluster), items)
    if manual_repairs and not errors(accepted):
        run.add_findings(*manual_repairs)
        return run.ends(result, repairs.summarize(items, manual_repairs))
    run.report_state(cluster)
    verify_hint = format_message("next-look", command=format_command(run.request, "verify"))
    run.report["next"] = [format_message("next-work", command=commands.command("rebuild", node)), verify_hint]
    # If no layout is active, advise ``apply`` first, because a repeated rebuild would be refused.
    if not locate(cluster, run.request.config.layouts).active:
        apply = format_command(run.request, "apply")
        run.report["next"].insert(0, format_message("next-links", command=apply))
    elif any(item["item"] == "certificates" and not item["ok"] for item in items):
        renew = format_command(run.request, "update_certs")
        run.report["next"].insert(0, format_message("next-certs", command=renew))
    return run.ends("failed", format_message("join/not-true", node=node))


def _run_checklist(run: Procedure, rebuilt: str) -> tuple[Cluster, list[ChecklistItem], list[Finding]]:
    """Return the facts, the exit checklist and the warnings.

    Failed replication to the node is only a warning if all other checks pass: the replicas were lost with the
    old disk, and PVE's schedule resends them, which can take any length of time.
    """
    cluster, items, accepted = run.run_exit_checklist()
    has_waiting_jobs = any(
        checklist.has_failed_before_join(cluster, node.name, job, row)
        for node in cluster.answered.values()
        for job, row in (node.exit.get("jobs") or {}).items()
        if row["target"] == rebuilt
    )
    if checklist.passed(items) and not has_waiting_jobs:
        return cluster, items, accepted
    nodes = []
    incoming_jobs = []
    for node in cluster.answered.values():
        jobs = node.exit.get("jobs") or {}
        incoming_jobs += [job for job, row in jobs.items() if row["target"] == rebuilt]
        other_jobs = {job: row for job, row in jobs.items() if job not in incoming_jobs}
        nodes.append(node.with_facts(exit=node.exit | {"jobs": other_jobs}) if jobs else node)
    other_items, warnings = check_layout(run.request.view(cluster.with_nodes(*nodes)), full=True)
    if not incoming_jobs or not checklist.passed(other_items):
        return cluster, items, accepted
    seen = next(item["seen"] for item in items if item["item"] == "replication")
    params = {"node": rebuilt, "seen": seen, "replicate": format_command(run.request, "replicate")}
    warnings.append(found("rebuild-replication", jobs=sorted(incoming_jobs), words=params))
    return cluster, other_items, warnings
