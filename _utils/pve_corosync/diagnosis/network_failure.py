"""Diagnosis of a network that is down or unstable while all nodes have quorum. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster import absent_members
from pve_corosync.cluster.cluster import Pair
from pve_corosync.cluster.layouts.active_layout import list_regained_networks, list_replaced_networks
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.networks import load
from pve_corosync.commands import Console, call
from pve_corosync.diagnosis import failover_choice, network_users, outage
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis
from pve_corosync.messages import format_message
from pve_corosync.rules import knet
from pve_corosync.rules.networks import describe_instability, describe_repair

KIND = "dead-link"
#: the kind of verdict if Corosync sends on an unstable network.
UNSTABLE = "unstable"
#: the kind of verdict if a link answers knet's pings again, but is not connected yet.
COUNTING = "link-counting"


def diagnose_stalled_writes(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose an unstable network on which Corosync sends; advise a failover if a better network exists."""
    view = diagnosis.networks
    stalling = absent_members.find_stalling(view)
    networks = [*(view.disturbing | stalling)]
    if not networks or (load.is_only_full(view) and not stalling):
        return None
    faulty = view.disturbing | diagnosis.failed_networks
    others = {name: pairs for name, pairs in faulty.items() if name not in stalling}
    causes = [describe_instability(view, name, pairs) for name, pairs in stalling.items()]
    cause = "; ".join([*diagnosis.describe_down_networks(others), *causes])
    key = "unstable" if any(node.write_hangs for node in diagnosis.nodes.values()) else "unstable/may-stall"
    headline = diagnosis.format_message(key, place=diagnosis.describe_active_layout(), cause=cause)
    absent = absent_members.list_members(view, stalling)
    if absent and not absent_members.has_substitute(view, stalling):
        text = format_message("unstable/repair", repair=describe_repair(view, networks))
        return Conclusion(UNSTABLE, f"{headline} {text}", notes=outage.offer_stop(diagnosis, absent))
    if skipped := [name for name in absent if name in diagnosis.skip]:
        text = diagnosis.format_message("unstable/skipped", nodes=skipped)
        return Conclusion(UNSTABLE, f"{headline} {text}")
    if absent and not (diagnosis.on_node and view.disturbing):
        text, command = outage.advise_consoles(diagnosis, absent)
    else:
        text, command = outage.advise(diagnosis)
    return Conclusion(UNSTABLE, f"{headline} {text}", command)


def diagnose_absent_member(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a network that is down only toward a member that does not answer, or is skipped.

    A failover from the master would move the other nodes, and leave that member on the failed network. A
    failover from the member's console can move all nodes, so the advice is to type it there. If the member is
    skipped, or the network has no names, migration or replication, the advice is to repair the network.
    """
    faults = absent_members.find_faults(diagnosis.networks)
    down = diagnosis.networks.failed | faults
    absent = absent_members.list_members(diagnosis.networks, faults)
    is_stranded = failover_choice.has_traffic_on(diagnosis, diagnosis.networks.failed)
    if is_stranded and not absent and diagnosis.unanswered and not advise_failover(diagnosis).failover.layout:
        # The master finds no failover, perhaps because the answering nodes alone have too few votes. So
        # consider a failover from the console of a Corosync member that does not answer.
        absent = diagnosis.topology.unseen_members
    silent = [node for node in diagnosis.unanswered if node in absent]
    if not silent or not failover_choice.has_traffic_on(diagnosis, down):
        return _advise_repair(diagnosis, down) if faults and not is_stranded else None
    # Choose the failover that is to be typed on the console of a silent node. The search must skip the silent
    # nodes, and may find no quorum without their votes (``skip-no-quorum``). Ignore that error: in a run from
    # its own console, the node takes part and its vote counts.
    avoided = [*down, *absent_members.find_unstable(diagnosis.networks)]
    failover = failover_choice.choose_move(diagnosis.without(silent), avoided, ["skip-no-quorum"])
    if is_stranded and not failover.layout:
        return None
    taking_part = {*diagnosis.topology.unseen_members} - {*diagnosis.skip}
    skip = [node for node in failover.skip if node not in taking_part]
    function = call("failover", failover.layout, skip) if failover.layout else "corosync.status"
    key = "dead-link/console" if failover.layout else "dead-link/ask"
    fields = _describe_failure(diagnosis, down) | {"users": _list_services(diagnosis, down)}
    command = Command(Console().command(function), silent[:1])
    return diagnosis.conclude(KIND, key, command, _describe_unanswered(diagnosis), **fields, node=silent[0])


def diagnose_stranded_traffic(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose names, migration or replication on a network that is down, with the failover that helps."""
    busy = [name for name in diagnosis.failed_networks if failover_choice.has_traffic_on(diagnosis, [name])]
    if not busy or load.is_only_full(diagnosis.networks):
        return None
    failover = advise_failover(diagnosis).failover
    if not failover.layout:
        # No failover helps, so advise the repair, with notes on what blocks each failover.
        repair = diagnose_failed_network(diagnosis)
        others = outage.describe_other_repairs(outage.group_obstacles(diagnosis, failover))
        return repair and replace(repair, notes=[*others, *repair.notes])
    notes = _describe_unanswered(diagnosis)
    fields = _describe_failure(diagnosis, diagnosis.failed_networks)
    if all(map(diagnosis.networks.list_blocked_ports, busy)):
        text = diagnosis.format_message("dead-link/port", **fields)
    elif links := _list_down_links(diagnosis):
        notes.append(format_message("dead-link/repair", networks=fields["networks"], links=links))
        text = diagnosis.format_message("dead-link/move", **fields, users=_list_services(diagnosis, busy))
    else:
        sentence = _describe_repair(diagnosis, diagnosis.failed_networks)
        text = format_message("dead-link/until-then", sentence=sentence)
    if failover.layout in diagnosis.active_layouts:
        # The links are on the failover's layout already, but names, migration or replication are not. Note
        # that these need SSH: a firewall that passes the links may drop SSH, which status does not test.
        primary = diagnosis.layouts[failover.layout].primary
        notes.append(format_message("dead-link/needs-ssh", network=primary, down=busy))
    return Conclusion(KIND, text, diagnosis.layout_command(failover.layout, skip=failover.skip), notes)


def find_faulty_networks(diagnosis: Diagnosis) -> dict[str, list[Pair]]:
    """Return ``{network: pairs of nodes}`` of every network fault that the rules of this file can report.

    A fault is included even if the verdict shows a worse problem instead.
    """
    view = diagnosis.networks
    # List a network that is unstable toward a skipped or unreachable member without its pairs of nodes. A
    # listed pair is described as down unless ``view.unstable`` has it, and ``view.unstable`` lacks the pairs
    # with such a member.
    stalling: dict[str, list[Pair]] = {name: [] for name in absent_members.find_stalling(view)}
    toward_absent = stalling | absent_members.find_faults(view)
    full = {name: view.unstable[name] for name in load.list_full(view)}
    return toward_absent | view.disturbing | full | _find_awaited(diagnosis) | _find_missed(diagnosis)


def _find_awaited(diagnosis: Diagnosis) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of the networks that a failover has left, and that are down or slow."""
    view = diagnosis.networks
    return {name: pairs for name, pairs in (view.slow | view.down).items() if name in view.left}


def _find_missed(diagnosis: Diagnosis) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of the networks that are in use now, and are down or unstable.

    A network is omitted if heavy traffic can explain its packet loss, because :func:`diagnose_full_network`
    reports that.
    """
    view = diagnosis.networks
    # Include the unstable networks that no failover leaves. Storages cannot move, and names, migration and
    # replication stay if no other network is better.
    used = {name for name, usage in view.usage.items() if usage.has_movable_users or usage.storages}
    used.update(view.slow)
    endured = {name: pairs for name, pairs in view.harmful.items() if name in used} | view.bypassed
    full = load.list_full(view)
    return {name: row for name, row in (endured | diagnosis.failed_networks).items() if name not in full}


def diagnose_failed_network(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a failed network that is in use or that the failback needs, and advise its repair.

    Return None if only the failback needs the network, and another error blocks the failback too. Also return
    None if the pillar has given the network up, and only an unreachable node blocks the failback.
    """
    missed = _find_missed(diagnosis)
    down = _find_awaited(diagnosis) | missed
    if not down or (not missed and _has_other_obstacle(diagnosis)):
        return None
    repair = _advise_repair(diagnosis, down)
    names_failback = repair and repair.after_repair
    if names_failback and diagnosis.offline and not failover_choice.has_traffic_on(diagnosis, down):
        # Let another rule report the offline node first, because the failback would be refused without that
        # node.
        return None
    return repair


def diagnose_full_network(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a network that loses packets because of heavy traffic, while writes still work."""
    view = diagnosis.networks
    full = {name: view.unstable[name] for name in load.list_full(view)}
    if not full:
        return None
    key = "load/congested" if view.disturbing else "load/transfers"
    fields = _describe_failure(diagnosis, full)
    return diagnosis.conclude(KIND, key, Command(), _describe_unanswered(diagnosis), **fields)


def diagnose_counting_link(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a link that answers pings again, and that Corosync will soon reconnect by itself."""
    findings = knet.check_slow_links(diagnosis.topology.cluster)
    item = next((item for item in findings if item["code"] == COUNTING), None)
    if not item or not diagnosis.active_layouts:
        return None
    return diagnosis.conclude(COUNTING, "counting", **item["data"])


def _advise_repair(diagnosis: Diagnosis, down: dict[str, list[Pair]]) -> Conclusion | None:
    notes = _describe_unanswered(diagnosis)
    networks = diagnosis.layout.networks
    cut = diagnosis.networks.select_cut(down)
    if public := [name for name in cut if not all(map(ip.private, networks.get(name, {}).values()))]:
        notes.append(format_message("dead-link/ban", networks=public))
    if not (diagnosis.active_layout or list_replaced_networks(diagnosis.topology.cluster)):
        return Conclusion(KIND, _describe_repair(diagnosis, down), notes=notes)
    if _are_given_up(diagnosis, down):
        if diagnosis.unreachable:
            return None
        fields = _describe_failure(diagnosis, down) | {"layout": diagnosis.wanted}
        command = diagnosis.layout_command(diagnosis.wanted)
        return diagnosis.conclude(KIND, "dead-link/given-up", command, notes, **fields)
    text = _describe_failback(diagnosis, down)
    return Conclusion(KIND, text, diagnosis.layout_command(diagnosis.wanted), notes, after_repair=[*down])


def _are_given_up(diagnosis: Diagnosis, down: Collection[str]) -> bool:
    """Return whether the failback need not wait for the repair of the networks in ``down``.

    The pillar's layout must not use these networks, nothing else may use them, and no error may block the
    failback.
    """
    home = diagnosis.observed.toward(diagnosis.layouts[diagnosis.wanted], diagnosis.skip)
    needed = home.layout.used_networks.union(list_regained_networks(home))
    usage = diagnosis.networks.usage
    if diagnosis.planned_text or not needed.isdisjoint(down):
        return False
    if any(usage[name].has_movable_users or usage[name].has_fixed_users for name in down if name in usage):
        return False
    return not outage.list_obstacles(diagnosis, diagnosis.search_to(diagnosis.wanted))


def _describe_failback(diagnosis: Diagnosis, down: dict[str, list[Pair]]) -> str:
    """Return the text that tells the operator to repair the networks in ``down``, and then to fail back.

    If the active failover has moved everything off these networks, the text first says when the cluster
    failed over, and to which layout.
    """
    view = diagnosis.networks
    pin = diagnosis.position.pin
    left = {name for name in view.left if not view.list_blocked_ports(name)}
    is_dealt_with = left.issuperset(down) and not _list_services(diagnosis, down)
    if not (pin and pin.layout == diagnosis.active_layout and is_dealt_with):
        return format_message("dead-link/home", sentence=_describe_repair(diagnosis, down))
    fields = _describe_failure(diagnosis, down) | describe_pin(diagnosis, pin)
    return diagnosis.format_message("dead-link/failed-over", **fields)


def describe_pin(diagnosis: Diagnosis, pin: LayoutRecord) -> dict[str, str]:
    """Return the message fields for the active failover: its ``target`` network or layout, and its ``time``.

    :param pin: The layout record of that failover.
    """
    layout = diagnosis.layout
    network = layout.via if layout.primary == diagnosis.layouts[diagnosis.wanted].primary else layout.primary
    return {"target": network or pin.layout, "time": diagnosis.format_time(pin.since)}


def _has_other_obstacle(diagnosis: Diagnosis) -> bool:
    """Return whether the failback is blocked by more than a failed network, such as by a wrong address."""
    obstacles = outage.list_obstacles(diagnosis, diagnosis.search_to(diagnosis.wanted))
    return any(item["code"] not in ("primary-dead", "network-unstable") for item in obstacles)


def _list_down_links(diagnosis: Diagnosis) -> list[str]:
    return [*diagnosis.networks.select_cut(diagnosis.down_networks)]


def _describe_unanswered(diagnosis: Diagnosis) -> list[str]:
    return [format_message("besides", what=diagnosis.describe_unreachable())] if diagnosis.unanswered else []


def _describe_repair(diagnosis: Diagnosis, down: dict[str, list[Pair]]) -> str:
    """Return the sentences that say what is down, and what to repair."""
    fields = _describe_failure(diagnosis, down)
    view = diagnosis.networks
    cut = [name for name in view.select_cut(down) if not view.list_blocked_ports(name)]
    if users := _list_services(diagnosis, cut):
        fields["cause"] = format_message("unreachable-network/cause", down=fields["cause"], users=users)
    if links := _list_down_links(diagnosis):
        return diagnosis.format_message("dead-link", **fields, links=links)
    repair = describe_repair(view, [*down])
    return diagnosis.format_message("unreachable-network", **fields, repair=repair[0].upper() + repair[1:])


def _describe_failure(diagnosis: Diagnosis, down: dict[str, list[Pair]]) -> dict[str, Any]:
    """Return the values for the placeholders in the messages about networks that are down.

    ``place`` describes the active layout, ``cause`` says what is down, and ``networks`` has the names.
    ``risk`` is a warning if some nodes are connected by only one link, and otherwise "".
    """
    has_single_link = any(len(links) == 1 for links in diagnosis.topology.connected.values())
    return {
        "place": diagnosis.describe_active_layout(),
        "cause": "; ".join(diagnosis.describe_down_networks(down)),
        "risk": format_message("dead-link/risk") if has_single_link else "",
        "networks": [*down],
    }


def _list_services(diagnosis: Diagnosis, networks: Iterable[str]) -> list[str]:
    usage = diagnosis.networks.usage
    services = [network_users.list_services(usage[name]) for name in networks if name in usage]
    return list(dict.fromkeys(itertools.chain(*services)))
