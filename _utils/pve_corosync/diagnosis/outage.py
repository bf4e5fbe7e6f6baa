"""Diagnosis of lost quorum and split brain, with the failover that helps. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterator
from dataclasses import replace

from pve_corosync import commands
from pve_corosync.cluster import absent_members, majority, quorum_loss
from pve_corosync.cluster.cluster import components
from pve_corosync.cluster.networks.paths import is_unplugged
from pve_corosync.cluster.node import Node, Presence
from pve_corosync.diagnosis import rejoin
from pve_corosync.diagnosis.advice import advise_failover, find_stalling_minority, needs_failover
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis, pick_command, summarize_findings
from pve_corosync.diagnosis.failover_choice import choose_failover, has_traffic_on
from pve_corosync.diagnosis.failover_search import Failover, Reason
from pve_corosync.findings import Finding
from pve_corosync.messages import MESSAGES, format_message
from pve_corosync.rules import votes
from pve_corosync.rules.networks import describe_repair
from pve_corosync.rules.totem import CRYPTO_OFF

#: codes of the obstacles to a failover that only a repair of the network or of an unreachable node removes.
CONNECTIVITY_REASONS = (
    "corosync-stopped",
    "ends-quorum",
    "goal-cannot-carry",
    "node-silent",
    "nothing-to-add",
)


def diagnose_mixed_clusters(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a pillar that mixes clusters: all nodes have quorum, but their nodelists are disjoint."""
    nodes = diagnosis.nodes
    groups = components(nodes, lambda one, two: two in nodes[one].nodelist or one in nodes[two].nodelist)
    if len(groups) < 2 or not all(node.quorate for node in nodes.values()):
        return None
    return diagnosis.conclude("wrong", "two", groups=groups)


def diagnose_split_brain(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a split brain, and warn that repairing the network would discard one side's writes.

    This rule reads the nodes' facts, and not ``diagnosis.findings``. The finding on the split brain is
    missing there if the operator has forced a run to merge the sides.
    """
    finding = next(votes.apart(diagnosis.topology.cluster), None)
    if not finding:
        return None
    force = [votes.HALVES]
    failover = choose_failover(diagnosis, diagnosis.wanted, force)
    down = list(diagnosis.down_networks)
    notes = [format_message("split/repair" if down else "split/wait", networks=down)]
    text = diagnosis.format_message("split", why=finding["text"])
    if not failover.layout:
        return Conclusion("halves", f"{text} {format_message('split/none')}", notes=notes)
    command = Command(commands.to_layout(failover.layout, diagnosis.wanted, skip=failover.skip, force=force))
    advice = format_message("split/master" if diagnosis.on_node else "split/merge")
    return Conclusion("halves", f"{text} {advice}", command, notes)


def diagnose_lost_quorum(diagnosis: Diagnosis) -> Conclusion | None:
    if diagnosis.quorate:
        return None
    unknown = 2 * len(diagnosis.unreachable) > len(diagnosis.layout.nodes)
    fields = {"cause": _describe_cause(diagnosis), "seen": list(diagnosis.nodes)}
    headline = diagnosis.format_message("lost/seen" if unknown else "lost", **fields)
    text, command = advise(diagnosis)
    return Conclusion("no-quorum", f"{headline} {text}", command)


def diagnose_partial_quorum(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a cluster in which only some nodes have quorum."""
    lost = diagnosis.list_inquorate()
    if not lost:
        return None
    fields = {"lost": lost, "have": diagnosis.with_quorum, "cause": _describe_cause(diagnosis)}
    text, command = advise(diagnosis)
    return Conclusion("cut-off", f"{diagnosis.format_message('cut-off', **fields)} {text}", command)


def advise(diagnosis: Diagnosis) -> tuple[str, Command]:
    """Return the advice and the command that restore quorum."""
    advice = advise_failover(diagnosis)
    if advice.irreplaceable:
        repair = describe_repair(diagnosis.networks, advice.irreplaceable)
        return format_message("unstable/repair", repair=repair), Command(notes=offer_stop(diagnosis))
    failover = advice.failover
    is_live = failover.strategy == "live"
    if not failover.layout or (diagnosis.hung and (not is_live or advice.need == "traffic")):
        text, command = _advise_without_failover(diagnosis, failover)
        return text, replace(command, notes=[*command.notes, *offer_stop(diagnosis)])
    view = diagnosis.networks
    stalling = absent_members.list_members(view, absent_members.find_stalling(view))
    if not diagnosis.on_node and (silent := [name for name in stalling if name in failover.skip_reasons]):
        return advise_consoles(diagnosis, silent)
    # Prefer starting only the stopped daemons. A restart of all nodes would miss the unreachable nodes, and
    # is not needed while some daemons run. But a node can start alone only if it reaches all running nodes,
    # which a network that is down may prevent.
    start_alone = diagnosis.unreachable or (diagnosis.topology.running and not diagnosis.down_networks)
    if not is_live and start_alone and _can_start_stopped(diagnosis):
        return _advise_start(diagnosis)
    command = diagnosis.layout_command(failover.layout, skip=failover.skip, start=not is_live)
    target = diagnosis.layouts[failover.layout]
    linked_and_spare = [*diagnosis.list_networks(failover.layout), target.via]
    networks = [name for name in dict.fromkeys(linked_and_spare) if name]
    impaired = {*target.avoids, *diagnosis.down_networks, *diagnosis.networks.disturbing}
    networks = [network for network in networks if network not in impaired] or networks
    text = format_message("failover" if is_live else "failover/start", networks=networks)
    if is_live and failover.layout == diagnosis.wanted and diagnosis.layouts.is_edited:
        text = format_message("failover/edit", networks=networks)
    if advice.need == "traffic":
        text = format_message("failover/traffic", networks=list(advice.down))
    if failover.skip_reasons:
        skipped = [
            format_message("price", node=node, why=_describe_skip_reason(reason))
            for node, reason in failover.skip_reasons.items()
        ]
        text = format_message("failover/without", way=text, price=skipped)
    notes = _describe_silent_networks(diagnosis, networks)
    if diagnosis.find_failed_ports(target):  # this failover has to wait for a repair
        notes += offer_stop(diagnosis)
    if unreachable := [node for node in failover.skip_reasons if node not in diagnosis.nodes]:
        key = "failover/later-there" if diagnosis.on_node else "failover/later"
        notes += diagnosis.node_command(unreachable, commands.REJOIN).format_note(key, nodes=unreachable)
    if not diagnosis.on_node:
        skipped = [node for node in failover.skip_reasons if node in diagnosis.nodes]
        if broken := [node for node in skipped if not diagnosis.nodes[node].fresh]:
            notes.append(format_message("failover/price", nodes=broken))
    elif not is_live and not _can_start_stopped(diagnosis):
        # This failover must start Corosync on the nodes where it is stopped. That is not safe without a
        # change on the other nodes, so a masterless failover would be refused. Send the operator to the
        # master, which changes all nodes together.
        text = format_message("failover/on-master", way=text)
    else:
        text = format_message("failover/every", way=text)
        command = diagnosis.masterless_command(failover.layout, failover.skip)
        # Also offer the master's command, except to a user of salt-ssh, who has no minions that could run it.
        if not diagnosis.on_node.over_ssh:
            on_master = commands.to_layout(failover.layout, diagnosis.wanted, not is_live, skip=failover.skip)
            notes += Command(on_master).format_note("failover/master")
    return f"{text}:", replace(command, notes=notes)


def _describe_silent_networks(diagnosis: Diagnosis, targets: list[str]) -> list[str]:
    """Return notes that warn if SSH did not answer on the networks to which a failover moves.

    Corosync may still work on such a network, but node names, migration and replication need SSH.
    """
    down = diagnosis.failed_networks
    silent = [name for name in targets if name in diagnosis.networks.unanswered and name not in down]
    if not silent or not down:
        return []
    notes = [format_message("failover/silent", networks=silent, down=list(down))]
    if has_traffic_on(diagnosis, down):
        notes.append(format_message("failover/silent/traffic", networks=silent, down=list(down)))
    return notes


def offer_stop(diagnosis: Diagnosis, silent: Collection[str] = ()) -> list[str]:
    """Return a note that stopping Corosync on the nodes with unstable paths lets the others write again.

    This is only a note and not the verdict's command, because the stopped nodes lose quorum, and HA may reset
    them.

    The list is empty if the other nodes can write already, or would not keep quorum over stable paths.

    :param silent: Members at one end of such a path that do not answer. If one of them must stop, the command
        is for the consoles.
    """
    nodes = find_stalling_minority(diagnosis, silent)
    others = [name for name in diagnosis.with_quorum if name not in nodes]
    if not nodes or all(diagnosis.observed.node(name).write_hangs is False for name in others):
        return []
    has_ha = any(node.armed for node in diagnosis.nodes.values())
    armed = [name for name in nodes if (has_ha if name in silent else diagnosis.nodes[name].armed)]
    price = format_message("unstable/stop/ha", nodes=armed) if armed else ""
    stop = diagnosis.node_command(nodes, "service.stop corosync")
    if any(name in silent for name in nodes):
        stop = Command("systemctl stop corosync")
        price += format_message("unstable/stop/there", nodes=nodes)
    key = "unstable/stop/first" if needs_failover(diagnosis, nodes) else "unstable/stop"
    return stop.format_note(key, nodes=nodes, others=others, price=price)


def advise_consoles(diagnosis: Diagnosis, silent: list[str]) -> tuple[str, Command]:
    """Return the advice to fail over from the console of every node.

    This is for members that do not answer Salt, and to which Corosync sends over an unstable network. They
    would stall every step of a run that skips them.

    :param silent: These members.
    """
    line = commands.Console().command("corosync.failover")
    command = Command(line, diagnosis.members, notes=offer_stop(diagnosis, silent))
    return format_message("unstable/consoles", nodes=silent), command


def advise_restart(diagnosis: Diagnosis) -> tuple[str, Command]:
    """Return the advice and the command for the nodes whose Corosync does not respond.

    The remedy is a restart, unless a node has an older corosync.conf than its peers. Corosync would exit if
    it started with that file, so the advice is to stop it first. The node can then rejoin with the current
    file.
    """
    newest = max(node.version for node in diagnosis.nodes.values())
    older = [name for name in diagnosis.hung if (diagnosis.nodes[name].copies["local"].version or 0) < newest]
    if older:
        stop = diagnosis.node_command(older, "service.stop corosync")
        return format_message("hung/stop", nodes=older), stop
    hung = [diagnosis.nodes[name] for name in diagnosis.hung]
    lost = quorum_loss.predict_loss(diagnosis.topology.cluster, *hung)
    key = "hung/needed" if lost and lost.losers else "hung/restart"
    restart = diagnosis.node_command(diagnosis.hung, "service.restart corosync")
    return format_message(key, nodes=diagnosis.hung), restart


def _advise_start(diagnosis: Diagnosis) -> tuple[str, Command]:
    text = format_message("blocked/start", nodes=diagnosis.stopped_on)
    return text, diagnosis.node_command(diagnosis.stopped_on, commands.REJOIN)


def _can_start_stopped(diagnosis: Diagnosis) -> bool:
    """Return whether all stopped daemons can safely start without a change on the other nodes."""
    # While some nodes have quorum, each stopped node must be able to rejoin them. A node that cannot reach
    # all quorate nodes would displace one of them.
    if diagnosis.quorate:
        return bool(diagnosis.stopped_on) and {*diagnosis.stopped_on} <= {*diagnosis.rejoining}
    if not diagnosis.stopped_on or _is_stopped_node_apart(diagnosis):
        return False
    cluster, layout, members = diagnosis.topology.cluster, diagnosis.layout, diagnosis.members
    return all(rejoin.choose_start_file(cluster, node, layout, members)[0] for node in diagnosis.stopped_on)


def _is_stopped_node_apart(diagnosis: Diagnosis) -> bool:
    """Return whether a node with a stopped Corosync is cut off from some other node on all networks.

    Without quorum, a node must ask all other nodes for their corosync.conf before it may start Corosync.
    """
    pairs = itertools.product(diagnosis.stopped_on, diagnosis.nodes)
    return any(diagnosis.networks.are_apart(*pair) for pair in pairs)


def _describe_skip_reason(reason: Reason) -> str:
    """Return a short reason for skipping a node."""
    key = f"price/{reason.code}"
    return format_message(key if key in MESSAGES else "price/other")


def _advise_without_failover(diagnosis: Diagnosis, failover: Failover) -> tuple[str, Command]:
    """Return the advice if no failover helps: what to repair, or what to run on the nodes."""
    if diagnosis.hung:
        return advise_restart(diagnosis)
    if lift := _advise_timer_lift(diagnosis):
        return lift
    blocking = group_obstacles(diagnosis, failover)
    if readdressing := _advise_new_addresses(diagnosis):
        rest = {name: items for name, items in blocking.items() if items[0]["code"] != "no-network-alive"}
        return readdressing, Command(notes=describe_other_repairs(rest))
    if not diagnosis.quorate and _can_start_stopped(diagnosis):
        return _advise_start(diagnosis)
    if blocking:
        if unencrypted := _offer_unencrypted(diagnosis, blocking):
            return unencrypted
        first = blocking.pop(next(iter(blocking)))
        command = pick_command(first)
        notes = [*command.notes, *describe_other_repairs(blocking)]
        return format_message("blocked", why=summarize_findings(first)), replace(command, notes=notes)
    if diagnosis.stopped_on:
        if update := _advise_file_update(diagnosis):
            return update
        if _can_start_stopped(diagnosis) or not (diagnosis.quorate or _is_stopped_node_apart(diagnosis)):
            return _advise_start(diagnosis)
    if diagnosis.without_code:
        return format_message("blocked/code", nodes=diagnosis.without_code), diagnosis.sync_command()
    if diagnosis.keyless:
        return format_message("blocked/key"), diagnosis.accept_key_command()
    sources = [*_list_vote_sources(diagnosis)] or [_explain_held_start(diagnosis)]
    text, command = sources[0]
    notes = [*command.notes]
    for other_text, other in sources[1:]:
        notes.append(other_text)
        if other.line:
            notes.append(f"  {other.line}")
        notes += other.notes
    return text, replace(command, notes=notes)


def _explain_held_start(diagnosis: Diagnosis) -> tuple[str, Command]:
    """Return why a stopped Corosync may not be started, or else only that no failover helps."""
    cluster = diagnosis.topology.cluster
    for node in diagnosis.stopped_on:
        obstacles = rejoin.list_network_obstacles(cluster, node, diagnosis.layout)
        if obstacles and majority.is_held_back(cluster, node):
            start = diagnosis.node_command([node], f"{commands.REJOIN} force=network-unstable")
            return format_message("held-back", node=node), Command(notes=start.format_note("held-back/force"))
        if obstacles:
            return format_message("blocked", why=obstacles[0]), Command()
    return format_message("repair/votes"), Command()


def _offer_unencrypted(
    diagnosis: Diagnosis, blocking: dict[str, list[Finding]]
) -> tuple[str, Command] | None:
    """Return the advice if only the lack of encryption blocks a failover, or else None.

    The forced failover is a note and not the verdict's command, because it discloses the cluster's keys.
    """
    refusals = [items[0] for items in blocking.values() if items[0]["code"] == CRYPTO_OFF]
    forced = choose_failover(diagnosis, diagnosis.wanted, [CRYPTO_OFF]) if refusals else Failover()
    if not forced.layout:
        return None
    if diagnosis.on_node:
        command = diagnosis.masterless_command(forced.layout, forced.skip)
    else:
        command = diagnosis.layout_command(forced.layout, forced.skip, start=forced.strategy != "live")
    key = "unencrypted/force-every" if diagnosis.on_node else "unencrypted/force"
    notes = Command(f"{command.line} force={CRYPTO_OFF}").format_note(key)
    return format_message("unencrypted", why=refusals[0]["text"]), Command(notes=notes)


def _list_vote_sources(diagnosis: Diagnosis) -> Iterator[tuple[str, Command]]:
    """Yield ``(advice, command)`` for each action that would bring back missing votes, the quickest first."""
    mute = None if diagnosis.quorate else diagnosis.get_finding("qdevice-mute")
    stopped = mute["data"]["not_running"] if mute else []
    # Leave out the nodes on which the QDevice is not set up. Setting it up needs all nodes, and quorum.
    if idle := [name for name in stopped if not diagnosis.observed.node(name).lacks_qdevice]:
        start = diagnosis.node_command(idle, "service.start corosync-qdevice")
        yield format_message("blocked/qdevice", nodes=idle), start
    if cables := _advise_cable_check(diagnosis):
        yield cables, Command()
    if diagnosis.unreachable:
        yield _advise_on_unreachable(diagnosis)
    if diagnosis.networks.failed:
        yield _advise_repair(diagnosis), Command()
    if mute and not stopped:
        yield format_message("blocked/arbiter", remedy=mute["remedy"]), Command()
    skipped = [name for name in diagnosis.skip if name not in diagnosis.topology.unseen_members]
    if skipped and not diagnosis.quorate:
        yield format_message("blocked/skipped", nodes=skipped), Command()


def _advise_on_unreachable(diagnosis: Diagnosis) -> tuple[str, Command]:
    """Return the advice and the command for the nodes that do not answer.

    A node that is still a Corosync member with a connected link is running, so the advice warns against
    rebooting it. Any other node may be powered off.
    """
    ids = set[int]().union(*(node.members for node in diagnosis.nodes.values()))
    members = [name for name in diagnosis.unreachable if diagnosis.layout.nodes[name].nodeid in ids]
    running = [name for name in members if diagnosis.topology.cluster.may_run(name)]
    if unknown := [name for name in diagnosis.unreachable if name not in running]:
        key = "blocked/runs-all" if diagnosis.on_node else "blocked/runs"
        notes = [format_message(key, nodes=diagnosis.unreachable)]
        return format_message("blocked/off", nodes=unknown), Command(notes=notes)
    console = Command(commands.Console().command("corosync.status"))
    notes = [] if diagnosis.on_node else console.format_note("blocked/console", nodes=running)
    ping = replace(diagnosis.ping_command(running), notes=notes)
    return format_message("blocked/member", nodes=running), ping


def _advise_repair(diagnosis: Diagnosis) -> str:
    """Return the advice on which networks to repair; it says so if any one of several would be enough."""
    disconnected = {pair for pair, links in diagnosis.topology.connected.items() if not links}
    down = diagnosis.down_networks or diagnosis.failed_networks
    disconnected &= set().union(*down.values())
    sufficient = [network for network, pairs in down.items() if disconnected <= {*pairs}]
    key = "repair/one" if len(sufficient) > 1 else "repair"
    return format_message(key, networks=sufficient or list(down))


def _advise_file_update(diagnosis: Diagnosis) -> tuple[str, Command] | None:
    """Return the advice to apply the layout on the quorate nodes before a stopped node starts, or None.

    This is needed if the quorate nodes have no common current corosync.conf, if a node lacks an address that
    its corosync.conf has, or if a stopped node has a newer corosync.conf than the quorate nodes.
    """
    quorate = {name: diagnosis.nodes[name] for name in diagnosis.with_quorum}
    if not quorate:
        return None
    current = rejoin.find_current_file(quorate, quorate)[0]
    stopped = [diagnosis.nodes[name] for name in diagnosis.stopped_on]
    if not current:
        text = format_message("blocked/differ", nodes=diagnosis.with_quorum)
    elif moved := _list_readdressed(diagnosis):
        text = format_message("blocked/moved", nodes=moved)
    elif newer := [node.name for node in stopped if node.conf.version > current.version]:
        text = format_message("blocked/newer", nodes=newer)
    else:
        return None
    return _advise_run_on_quorate(diagnosis, text)


def _advise_timer_lift(diagnosis: Diagnosis) -> tuple[str, Command] | None:
    """Return the advice to remove the strict ping settings of ``leave_lossy_links``, or None.

    This is needed if only these settings make it unsafe to start Corosync on a node.
    """
    cluster = diagnosis.topology.cluster
    layout = diagnosis.layout
    held = [name for name in diagnosis.list_inquorate() if rejoin.must_lift_timers(cluster, name, layout)]
    return _advise_run_on_quorate(diagnosis, format_message("blocked/timers", nodes=held)) if held else None


def _advise_run_on_quorate(diagnosis: Diagnosis, text: str) -> tuple[str, Command] | None:
    """Return ``text`` with the command that applies the layout only on the nodes with quorum.

    Return None if the planner finds no such run.
    """
    others = [name for name in diagnosis.members if name not in diagnosis.with_quorum]
    failover = diagnosis.search_to(diagnosis.layout.name, without=others)
    if not failover.layout:
        return None
    return text, Command(commands.command("apply", failover.layout, failover.skip))


def list_obstacles(diagnosis: Diagnosis, failover: Failover) -> list[Finding]:
    """Return the errors that block a failover and can be fixed on a reachable node or in the pillar.

    Only the errors of the first layout in :func:`group_obstacles` are returned.
    """
    return next(iter(group_obstacles(diagnosis, failover).values()), [])


def group_obstacles(diagnosis: Diagnosis, failover: Failover) -> dict[str, list[Finding]]:
    """Return ``{layout: errors}`` of the errors that block a failover, except for lost connectivity.

    The usual failover layout comes first. A layout with the same errors as an earlier layout is left out.
    """
    blocking: dict[str, list[Finding]] = {}
    for name in sorted(failover.reasons, key=lambda name: name != commands.FAILOVER):
        reasons = [reason for reason in failover.reasons[name] if reason.code not in CONNECTIVITY_REASONS]
        items = [reason.finding for reason in reasons if reason.finding]
        # A node that must join the cluster comes last, because a join needs the members repaired first.
        items.sort(key=lambda item: item["code"] == "alone-not-member")
        if items and items not in blocking.values():
            blocking[name] = diagnosis.expand_parse_errors(items)
    return blocking


def describe_other_repairs(blocking: dict[str, list[Finding]]) -> list[str]:
    """Return the lines that give each layout's first obstacle and its remedy."""
    lines = []
    for layout, findings in blocking.items():
        lines.append(format_message("blocked/or", layout=layout, why=summarize_findings(findings)))
        lines += pick_command(findings).notes
    return lines


def _describe_cause(diagnosis: Diagnosis) -> str:
    """Return the known causes of the lost quorum."""
    known = {
        "stopped": diagnosis.stopped_on,
        "hangs": diagnosis.hung,
        "installed": diagnosis.list_nodes(Presence.FRESH),
    }
    causes = [format_message(key, nodes=nodes) for key, nodes in known.items() if nodes]
    causes += diagnosis.describe_down_networks()
    # Add a cause for the nodes without quorum that run another ``config_version`` than the quorate nodes.
    versions = {node: diagnosis.topology.members[node].version for node in diagnosis.topology.running}
    quorate_version = max([versions[node] for node in versions if diagnosis.nodes[node].quorate], default=0)
    inquorate_versions = {versions[node] for node in versions if not diagnosis.nodes[node].quorate}
    other_versions = inquorate_versions - {quorate_version} if quorate_version else set()
    for version in sorted(other_versions):
        nodes = [node for node in versions if versions[node] == version]
        causes.append(format_message("other-version", nodes=nodes, version=version, theirs=quorate_version))
    if diagnosis.unreachable:
        causes += [diagnosis.describe_unreachable()]
    if not diagnosis.quorate and not diagnosis.failed_networks and diagnosis.get_finding("qdevice-mute"):
        causes.append(format_message("votes/qdevice", votes=diagnosis.describe_votes()))
    return "; ".join(causes) or format_message("votes", votes=diagnosis.describe_votes())


def _advise_new_addresses(diagnosis: Diagnosis) -> str | None:
    """Return the advice for detached nodes that have lost a link address which the pillar still lists.

    Return None if there is no such node. ``lost_addresses.py`` adds a note on how to edit the pillar, unless
    the address is missing because a network card has failed.
    """
    nodes = []
    for name, node in sorted(_find_detached(diagnosis).items()):
        in_pillar = {addresses.get(name) for addresses in diagnosis.layout.networks.values()}
        if any(map(node.lacks, in_pillar.intersection(node.list_ends(node.name)))):
            nodes.append(name)
    return format_message("detached/address", nodes=nodes) if nodes else None


def _advise_cable_check(diagnosis: Diagnosis) -> str | None:
    """Return the advice to check the cables of detached nodes that have lost a carrier, or else None."""
    places = {
        format_message("detached/interface", interface=node.own[address][0], node=name)
        for name, node in _find_detached(diagnosis).items()
        for address in node.list_ends(node.name)
        if is_unplugged(node, address)
    }
    return format_message("detached/carrier", places=sorted(places)) if places else None


def _list_readdressed(diagnosis: Diagnosis) -> list[str]:
    """Return the detached nodes whose interfaces lack an address that their corosync.conf gives them."""
    detached = _find_detached(diagnosis)
    return [name for name, node in detached.items() if any(map(node.lacks, node.list_ends(node.name)))]


def _find_detached(diagnosis: Diagnosis) -> dict[str, Node]:
    """Return the *detached* nodes: they lack quorum, and each of their links lacks its address or carrier."""
    nodes = {name: diagnosis.nodes[name] for name in diagnosis.list_inquorate()}
    return {
        name: node
        for name, node in nodes.items()
        if all(node.lacks(address) or is_unplugged(node, address) for address in node.list_ends(node.name))
    }
