"""Rules about networks that are unstable, or whose stability could not be measured."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from pve_corosync.cluster import absent_members, majority
from pve_corosync.cluster.cluster import Cluster, Pair, in_order
from pve_corosync.cluster.layouts.active_layout import list_replaced_networks
from pve_corosync.cluster.networks import quality, reach, traffic
from pve_corosync.conf.links import goal_links
from pve_corosync.corosync_timers import is_slow_to_return
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.rules.entered_networks import find_entered, list_sources
from pve_corosync.tools.link_log import WINDOW_S
from pve_corosync.tools.packets import PORTS

CODE = "network-unstable"


def check_stability(cluster: Cluster) -> Iterator[Finding]:
    """Report each unstable network: as an error if the change would do harm, and otherwise as a warning.

    A change does harm if it moves a working cluster onto the unstable network, or would stall the writes of a
    majority that can write now. It also does harm if it removes the last stable link between two nodes, even
    if writes stall already. High latency alone is an error only in a planned change. A network that is
    unstable only towards an absent member gets no warning.
    """
    if not quality.has_losses(cluster):
        return
    view = reach.view_networks(cluster)
    is_working = all(node.quorate for node in cluster.members.values()) and not view.failed
    toward_absent = absent_members.find_unstable(view)
    for network in view.unstable | toward_absent:
        absent = toward_absent.get(network, [])
        pairs = [*view.unstable.get(network, ()), *absent]
        measured = view.quality(network, absent)
        data: dict[str, Any] = {"network": network, "pairs": [list(pair) for pair in pairs]}
        data |= {
            "loss_percent": measured.percent,
            "largest_packet": measured.limit,
            "failures": measured.flaps,
        }
        if measured.slow_ms:
            data["round_trip_ms"] = measured.slow_ms
        words = {"fault": describe_instability(view, network, absent), "layout": cluster.layout.name}
        is_entered = is_working and network in view.unstable and _is_entered(view, network)
        is_entered = is_entered or _would_spoil_traffic(view, network)
        would_stall = _would_stall_writes(view, network, pairs) and not _stays_bypassed(view, network)
        may_refuse = measured.is_failing or (is_working and _is_planned(view, network))
        if may_refuse and (is_entered or would_stall or _drops_last_sound_link(view, network)):
            yield found(CODE, "entered", words=words, **data)
        elif network in view.unstable:
            variant = "slow" if measured.slow_ms else ""
            yield put_load_first(view, found(CODE, variant, severity="warning", words=words, **data))


def check_stepped_back(cluster: Cluster) -> Iterator[Finding]:
    """Refuse to connect a node that has stalled all writes before, unless its paths are measured as sound."""
    for name in cluster.members:
        if not majority.is_held_back(cluster, name):
            continue
        topology = reach.view_networks(cluster).topology
        for peer in cluster.with_quorum:
            number = topology.find_preferred_link(in_order(name, peer))
            if number is None:
                continue
            ends = {end: topology.goal[number].addresses.of[end] for end in (name, peer)}
            if not majority.is_measured_sound(cluster, ends):
                yield found(CODE, "stalled", node=name, network=cluster.layout.links[number].network)
                break


def _is_planned(view: reach.NetworkView, network: str) -> bool:
    """Return whether a move onto a network is a planned change.

    A failover in an outage is not planned. Neither are the remaining phases of that failover, or a rollback.
    """
    has_fled = _carries_traffic(view, network) and any(name in view.slow for name in list_sources(view))
    return not (view.is_outage or has_fled or view.cluster.is_rolling_back)


def put_load_first(view: reach.NetworkView, item: Finding) -> Finding:
    """Return a finding about a faulty network, with the advice to reduce the load put first in its remedy.

    The finding is returned unchanged if bulk traffic cannot explain the fault.
    """
    network = item["data"]["network"]
    if cures := list_cures(view.list_bulk_users(network)):
        return item | {"remedy": format_message("load/first", network=network, cures=cures, **item)}
    return item


def list_cures(bulk_users: Collection[str]) -> list[str]:
    return [format_message(f"cure/{user}") for user in bulk_users]


def describe_repair(view: reach.NetworkView, networks: Collection[str]) -> str:
    """Return the remedy for faulty networks as a phrase, such as "reduce the load on lan, or repair lan"."""
    loaded = [name for name in networks if name in view.unstable and view.list_bulk_users(name)]
    return format_message("load/or-repair" if loaded else "load/repair", loaded=loaded, networks=networks)


def check_measurements(cluster: Cluster) -> Iterator[Finding]:
    """Report the networks that are not down, but whose packet loss a filter has kept from being measured."""
    if not any(node.filtered for node in cluster.answered.values()):
        return
    view = reach.view_networks(cluster)
    if networks := [name for name in view.pairs if name in view.filtered and name not in view.cut]:
        yield found("network-unmeasured", networks=networks, ports=[PORTS[0], PORTS[-1]])


def list_unproven_links(cluster: Cluster) -> list[tuple[Pair, int]]:
    """Return ``(pair, link number)`` of the links that a planned change would use without proof of stability.

    Such a link is still counting pongs, and no test packets have measured its path. The change would remove
    the link's strict ping settings, and prefer the link.
    """
    if cluster.is_rolling_back or not any(node.slow_links for node in cluster.members.values()):
        return []
    view = reach.view_networks(cluster)
    if view.needs_failover or view.failed:
        return []
    unproven = []
    topology = view.topology
    for pair, counting in topology.counting.items():
        number = topology.find_preferred_link(pair)
        if number is None or number not in counting or not _loses_timers(view, number):
            continue
        link = topology.goal[number]
        ends = {name: link.addresses.of[name] for name in pair}
        if topology.get_links(pair)[number] == link and not quality.measure_path(cluster, ends):
            unproven.append((pair, number))
    return unproven


def check_skipped_members(cluster: Cluster) -> Iterator[Finding]:
    """Report skipped nodes that remain Corosync members over an unstable link. They would stall each step."""
    if not cluster.skip or not quality.has_losses(cluster):
        return
    view = reach.view_networks(cluster)
    stalling = absent_members.find_stalling(view)
    if nodes := [name for name in absent_members.list_members(view, stalling) if name in cluster.skip]:
        yield found("skip-stalls", nodes=nodes, networks=[*stalling])


def describe_instability(view: reach.NetworkView, network: str, absent: Collection[Pair] = ()) -> str:
    """Describe an unstable network: the measured fault, and the node or the pairs of nodes that it affects.

    :param absent: Further pairs between which the network is unstable. Each has a member that does not
        answer, or is skipped.
    """
    pairs = [*view.unstable.get(network, ()), *absent]
    common = set(pairs[0]).intersection(*pairs)
    others = [pair for pair in view.pairs[network] if common.isdisjoint(pair)]
    if view.pairs[network] and view.pairs[network].keys() <= {*pairs} and not (absent and common):
        place = ""
    elif len(common) == 1 and any(view.measure(network, pair) for pair in others):
        place = format_message("unstable/node", node=common.pop())
    else:
        # Name the pairs instead of blaming one node. The paths between the other nodes may be unmeasured, as
        # on a console, which measures only its own paths.
        place = format_message("unstable/pairs", pairs=["-".join(pair) for pair in pairs])
    measured = view.quality(network, absent)
    is_lossy = measured.loss >= quality.UNSTABLE_LOSS
    key = "unstable/size" if measured.limit else "unstable/loss" if is_lossy else "unstable/flaps"
    key = "unstable/writes" if measured.stalls else key
    if measured.slow_ms and not (measured.limit or is_lossy):
        return format_message("unstable/slow", network=network, place=place, ms=measured.slow_ms)
    figures = {"percent": measured.percent, "size": measured.limit, "count": measured.flaps}
    return format_message(key, network=network, place=place, seconds=WINDOW_S, **figures)


def _would_stall_writes(view: reach.NetworkView, network: str, pairs: list[Pair]) -> bool:
    """Return whether the target layout would stall the writes of a majority that can write now.

    That happens if Corosync would send on the unstable network between any of the pairs.
    """
    topology = view.topology

    def keeps_quorum(group: list[str]) -> bool:
        """Return whether all nodes of a partition report quorum, and have a majority of the votes.

        The votes are counted because a node that was just cut off still reports quorum for some seconds.
        """
        nodes = [topology.members[name] for name in group]
        device_votes = min(node.quorum.get("qdevice_votes") or 0 for node in nodes)
        return all(node.quorate for node in nodes) and topology.has_majority(group, device_votes)

    can_write = not quality.is_quorum_disturbed(view.cluster) and any(map(keeps_quorum, topology.partitions))
    on_network = {number for number, link in view.cluster.links.items() if link.network == network}
    if _carries_traffic(view, network):
        # Corosync already sends on the network, so ignore the pairs whose link on it is connected. If writes
        # work anyway, those links do no harm, for example because the network drops only jumbo frames.
        pairs = [pair for pair in pairs if not view.linked[network].get(pair)]
    is_preferred = any(topology.find_preferred_link(pair) in on_network for pair in pairs)
    return can_write and (is_preferred or _would_readmit(view, network))


def _would_readmit(view: reach.NetworkView, network: str) -> bool:
    """Return whether Corosync would switch back to a lossy link on a network, with the target layout.

    That happens if the layout prefers such a link that is down now, and no strict ping settings keep it down.
    """
    cluster = view.cluster
    if all(map(traffic.sends_on_all_links, cluster.members.values())):
        return False
    links = cluster.links
    ranked = cluster.layout.ranked
    pairs = [pair for pair in view.unstable.get(network, ()) if {*pair} <= {*cluster.with_quorum}]
    fallbacks = {view.topology.find_preferred_link(pair) for pair in pairs}
    return any(
        links[number].network == network and not _is_kept_out(view, number)
        for fallback in fallbacks
        if fallback is not None
        for number in ranked[: ranked.index(fallback)]
    )


def _is_kept_out(view: reach.NetworkView, number: int) -> bool:
    """Return whether the strict ping settings of the target layout would keep a lossy link down.

    They do so only for a link that already runs. A new link connects before it gets these settings.
    """
    return _is_unchanged(view, number) and is_slow_to_return(goal_links(view.cluster.layout)[number][1])


def _is_unchanged(view: reach.NetworkView, number: int) -> bool:
    """Return whether every daemon already runs a link as the target layout has it."""
    topology = view.topology
    return all(topology.current[name].get(number) == topology.goal[number] for name in topology.running)


def _loses_timers(view: reach.NetworkView, number: int) -> bool:
    """Return whether the target layout would remove the strict ping settings that a link has now."""
    topology = view.topology
    is_slow = any(number in topology.members[name].slow_links for name in topology.running)
    return is_slow and not is_slow_to_return(goal_links(view.cluster.layout)[number][1])


def _would_spoil_traffic(view: reach.NetworkView, network: str) -> bool:
    """Return whether names, migration or replication would move from a stable network to this unstable one.

    Only the traffic between nodes that have quorum counts.
    """
    layout = view.cluster.layout
    if network in view.tolerated:
        return False
    pairs = [pair for pair in view.unstable.get(network, ()) if {*pair} <= {*view.cluster.with_quorum}]
    if network == layout.primary:
        return any(view.is_up(name, pair) for name in list_sources(view) for pair in pairs)
    is_restored = layout.name == layout.home and network in list_replaced_networks(view.cluster)
    carriers = [name for name, usage in view.usage.items() if usage.migration or usage.replication]
    # The failback points datacenter.cfg at this unstable network again, but moves the names first. So
    # migration and replication come either from the new primary network or from their current networks, and
    # get worse if either is stable.
    return is_restored and any(
        view.is_up(layout.primary, pair) or all(view.is_up(name, pair) for name in carriers) for pair in pairs
    )


def _carries_traffic(view: reach.NetworkView, network: str) -> bool:
    carriers = [row["network"] for row in traffic.find_traffic_links(view.cluster)]
    return network in view.disturbing or network in carriers


def _stays_bypassed(view: reach.NetworkView, network: str) -> bool:
    """Return whether Corosync avoids a lossy network now, and would still do so with the target layout.

    For that, the layout must keep the network's links and their strict ping settings.
    """
    if network not in view.bypassed:
        return False
    numbers = [number for number, link in view.cluster.links.items() if link.network == network]
    return all(_is_unchanged(view, number) and not _loses_timers(view, number) for number in numbers)


def _drops_last_sound_link(view: reach.NetworkView, network: str) -> bool:
    """Return whether the target layout would remove the last stable link between two nodes.

    That is so if the target layout has a link on this unstable network and only unstable or down links
    besides, while a stable link connects the two nodes now.
    """
    wanted = {link.network for link in view.cluster.links.values()}
    bad = (reach.NetworkState.UNSTABLE, reach.NetworkState.DOWN)
    return network in wanted and any(
        all(view.state(name, pair) in bad for name in wanted)
        and any(linked.get(pair) and view.is_up(name, pair) for name, linked in view.linked.items())
        for pair in view.unstable.get(network, ())
    )


def _is_entered(view: reach.NetworkView, network: str) -> bool:
    """Return whether the target layout gives a network a new role, such as the names or a required link."""
    layout = view.cluster.layout
    usage = view.usage[network]
    if network in find_entered(view):
        return True
    if usage.is_left_by(layout):
        return False
    links = view.cluster.links
    if layout.preferred.network == network and not _carries_traffic(view, network):
        return not _stays_bypassed(view, network)
    return not usage.links and any(link.network == network and not link.optional for link in links.values())
