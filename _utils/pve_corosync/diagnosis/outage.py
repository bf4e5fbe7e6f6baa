"""Diagnosis of lost quorum and split brain, with the failover that helps. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync import commands
from pve_corosync.cluster import loss
from pve_corosync.cluster.cluster import components
from pve_corosync.cluster.node import Presence
from pve_corosync.diagnosis import rejoin, situation
from pve_corosync.diagnosis.case import Answer, Diagnosis, first_of, remedy
from pve_corosync.diagnosis.choice import choose_failover
from pve_corosync.diagnosis.failover import Failover, Reason
from pve_corosync.findings import Finding, errors
from pve_corosync.messages import MESSAGES, format_message
from pve_corosync.rules import votes

#: reasons that only a repair of the network, or of an unreachable node, removes.
AWAY = ("corosync-stopped", "goal-cannot-carry", "node-silent", "nothing-to-add")


def two_clusters(case: Diagnosis) -> Answer:
    """Diagnose a pillar that mixes clusters: all nodes have quorum, but their nodelists are disjoint."""
    nodes = case.nodes
    groups = components(nodes, lambda one, two: two in nodes[one].nodelist or one in nodes[two].nodelist)
    if len(groups) < 2 or not all(node.quorate for node in nodes.values()):
        return None
    return "wrong", case.says("two", groups=groups), ""


def split_brain(case: Diagnosis) -> Answer:
    """Diagnose a split brain: repairing the network would discard one side's writes."""
    halves = next((item for item in errors(case.findings) if item["code"] == votes.HALVES), None)
    if not halves:
        return None
    force = [votes.HALVES]
    way = choose_failover(case, case.wanted, force)
    case.also.append(format_message("split/repair" if case.dead else "split/wait", networks=list(case.dead)))
    text = case.says("split", why=halves["text"])
    if not way.layout:
        return "halves", f"{text} {format_message('split/none')}", ""
    how = commands.to_layout(way.layout, case.wanted, skip=way.skip, force=force)
    return "halves", f"{text} {format_message('split/master' if case.on_node else 'split/merge')}", how


def no_quorum(case: Diagnosis) -> Answer:
    if case.quorate:
        return None
    unknown = 2 * len(case.silent) > len(case.layout.nodes)
    about = {"cause": _cause(case), "seen": list(case.nodes)}
    return _way(case, "no-quorum", case.says("lost/seen" if unknown else "lost", **about))


def cut_off(case: Diagnosis) -> Answer:
    """Diagnose a cluster in which only some nodes have quorum."""
    lost = case.lost()
    if not lost:
        return None
    have = case.with_quorum
    there = case.observed.as_seen_by(*have).in_force(case.layouts)
    return _way(case, "cut-off", case.says("cut-off", lost=lost, have=have, cause=_cause(case)), there)


def _way(case: Diagnosis, kind: str, state: str, there: Iterable[str] = ()) -> Answer:
    """Return the verdict with a failover; ``there``, the quorate nodes' active layouts, are preferred."""
    way = choose_failover(case, situation.reference_layout(list(there), case.wanted))
    live = way.strategy == "live"
    if not way.layout or (not live and case.hung):
        return _no_way(case, kind, state, way)
    # A restart of all would miss unreachable nodes, and is not needed while some daemons run. But a
    # node can start alone only if it reaches all running ones, which a network that is down may prevent.
    start_alone = case.silent or (case.view.running and not case.dead)
    if not live and start_alone and _startable(case):
        return _start(case, kind, state)
    how = case.to_layout(way.layout, skip=way.skip, start=not live)
    networks = case.networks(way.layout)
    networks = [network for network in networks if network not in case.dead] or networks
    text = format_message("failover" if live else "failover/start", networks=networks)
    if way.price:
        price = [format_message("price", node=node, why=_why(reason)) for node, reason in way.price.items()]
        text = format_message("failover/without", way=text, price=price)
    later = [node for node in way.price if node not in case.nodes]
    if later and case.on_node:
        again = case.on_node.command(commands.REJOIN, later)
        case.also += [format_message("failover/later-there", nodes=later), f"  {again}"]
    elif later:
        case.also += [format_message("failover/later", nodes=later), f"  {case.on(later, commands.REJOIN)}"]
    if not case.on_node:
        broken = [node for node in way.price if node in case.nodes and not case.nodes[node].fresh]
        if broken:
            case.also += [format_message("failover/price", nodes=broken)]
        return kind, f"{state} {text}:", how
    if not live and not _startable(case):  # the nodes would refuse their local step
        return kind, f"{state} {format_message('failover/on-master', way=text)}:", how
    if not case.on_node.over_ssh:  # a salt-ssh user has no minions to orchestrate
        case.also += [format_message("failover/master"), f"  {how}"]
    return kind, f"{state} {format_message('failover/every', way=text)}:", case.by_each_node(way.layout)


def restart_hung(case: Diagnosis) -> tuple[str, str]:
    """Return the advice and the command for restarting unresponsive daemons.

    A daemon that starts with an older file than its peers exits, so it is stopped and gets the current file
    next.
    """
    newest = max(node.version for node in case.nodes.values())
    older = [name for name in case.hung if (case.nodes[name].copies["local"].version or 0) < newest]
    if older:
        return format_message("hung/stop", nodes=older), case.on(older, "service.stop corosync")
    lost = loss.without(case.view.cluster, *(case.nodes[name] for name in case.hung))
    key = "hung/needed" if lost and lost.losers else "hung/restart"
    return format_message(key, nodes=case.hung), case.on(case.hung, "service.restart corosync")


def _start(case: Diagnosis, kind: str, state: str) -> Answer:
    text = format_message("blocked/start", nodes=case.stopped_on)
    return kind, f"{state} {text}", case.on(case.stopped_on, commands.REJOIN)


def _startable(case: Diagnosis) -> bool:
    """Return whether all stopped daemons can safely start without a change on the other nodes."""
    if case.quorate:  # a node that cannot reach all quorate nodes would displace one of them
        return bool(case.stopped_on) and {*case.stopped_on} <= {*case.rejoining}
    for node in case.stopped_on:
        if not rejoin.file_to_start(case.view.cluster, node, case.name, case.members)[0]:
            return False
    return bool(case.stopped_on)


def _why(reason: Reason) -> str:
    """Return a short reason for skipping a node."""
    key = f"price/{reason.code}"
    return format_message(key if key in MESSAGES else "price/other")


def _no_way(case: Diagnosis, kind: str, state: str, way: Failover) -> Answer:
    """Return the verdict if no failover helps: what to repair, or what to run on the nodes."""
    if case.hung:
        how, command = restart_hung(case)
        return kind, f"{state} {how}", command
    if not case.quorate and _startable(case):
        return _start(case, kind, state)
    if blocking := obstacles_by_layout(case, way):
        first = blocking.pop(next(iter(blocking)))
        command = case.act_on(first)
        case.also += other_repairs(blocking)
        return kind, f"{state} {format_message('blocked', why=first_of(first))}", command
    if case.stopped_on:
        if level := _level(case):
            return kind, f"{state} {format_message('blocked/differ', nodes=case.with_quorum)}", level
        if not case.quorate or _startable(case):
            return _start(case, kind, state)
    if case.without_code:
        return kind, f"{state} {format_message('blocked/code', nodes=case.without_code)}", case.sync()
    if case.keyless:
        return kind, f"{state} {format_message('blocked/key')}", case.accept()
    if case.silent:
        return _ask_for_silent(case, kind, state)
    if case.dead:
        return kind, f"{state} {_repair(case)}", ""
    return kind, f"{state} {format_message('repair/votes')}", ""


def _ask_for_silent(case: Diagnosis, kind: str, state: str) -> Answer:
    """Return the verdict on unreachable nodes. A Corosync member with a link up is not offline."""
    cluster = case.view.cluster
    ids = set[int]().union(*(node.members for node in case.nodes.values()))
    running = [
        name for name in case.silent if case.layout.nodes[name].nodeid in ids and cluster.may_run(name)
    ]
    if unknown := [name for name in case.silent if name not in running]:
        case.also.append(
            format_message("blocked/runs-all" if case.on_node else "blocked/runs", nodes=case.silent)
        )
        return kind, f"{state} {format_message('blocked/off', nodes=unknown)}", ""
    command = f"ssh {running[0]} true" if case.on_node else case.on(running, "test.ping")
    return kind, f"{state} {format_message('blocked/member', nodes=running)}", command


def _repair(case: Diagnosis) -> str:
    """Return the advice on which networks to repair; one is enough if it connects all nodes."""
    apart = {pair for pair, links in case.view.connected.items() if not links}
    apart &= set().union(*case.dead.values())
    enough = [network for network, pairs in case.dead.items() if apart <= {*pairs}]
    key = "repair/one" if len(enough) > 1 else "repair"
    return format_message(key, networks=enough or list(case.dead))


def _level(case: Diagnosis) -> str:
    """Return the command that aligns the quorate nodes' files, if they differ, so others can adopt one."""
    quorate = {name: case.nodes[name] for name in case.with_quorum}
    if not quorate or rejoin.current_file(quorate, quorate)[0]:
        return ""
    others = [name for name in case.members if name not in quorate]
    way = case.search_to(case.layout.name, without=others)
    return commands.command("apply", way.layout, way.skip) if way.layout else ""


def obstacles(case: Diagnosis, way: Failover) -> list[Finding]:
    """Return the errors that block a failover and can be fixed on a reachable node or in the pillar."""
    return next(iter(obstacles_by_layout(case, way).values()), [])


def obstacles_by_layout(case: Diagnosis, way: Failover) -> dict[str, list[Finding]]:
    blocking: dict[str, list[Finding]] = {}
    for name in sorted(way.reasons, key=lambda name: name != commands.FAILOVER):
        reasons = way.reasons[name]
        items = [reason.finding for reason in reasons if reason.finding and reason.code not in AWAY]
        if items and items not in blocking.values():
            blocking[name] = case.in_detail(items)
    return blocking


def other_repairs(blocking: dict[str, list[Finding]]) -> list[str]:
    """Return the lines that give each layout's first obstacle and its remedy."""
    lines = []
    for layout, findings in blocking.items():
        lines.append(format_message("blocked/or", layout=layout, why=first_of(findings)))
        lines += remedy(findings[0])
    return lines


def _cause(case: Diagnosis) -> str:
    """Return the known causes of the lost quorum."""
    known = {"stopped": case.stopped_on, "hangs": case.hung, "installed": case.are(Presence.FRESH)}
    causes = [format_message(key, nodes=nodes) for key, nodes in known.items() if nodes] + case.down()
    # nodes without quorum that run another configuration than the others
    runs = {node: case.view.members[node].version for node in case.view.running}
    theirs = max([runs[node] for node in runs if case.nodes[node].quorate], default=0)
    other = {runs[node] for node in runs if theirs and not case.nodes[node].quorate} - {theirs}
    for version in sorted(other):
        nodes = [node for node in runs if runs[node] == version]
        causes.append(format_message("other-version", nodes=nodes, version=version, theirs=theirs))
    if case.silent:
        causes += [case.unheard()]
    return "; ".join(causes) or format_message("votes", votes=case.votes())
