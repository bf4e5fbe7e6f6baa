"""The ping timers and pong counts in the steps of a plan. Pure.

A link that is slow to return (``corosync_timers.is_slow_to_return``) would make a step wait, and turns a
short fault of the last working link into a long one. So:

* A link gets such a count only in a step after the one that adds it.
* It gets that of ``leave_lossy_links`` only once its fallback runs, and loses it with the last other link.
* A step that restores quorum does not wait for a count. If no other link works, it removes the count.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping

from pve_corosync import conf
from pve_corosync.cluster.networks import paths
from pve_corosync.cluster.networks.quality import is_held_back, list_bursts
from pve_corosync.cluster.topology import Links, Topology, address_sets
from pve_corosync.corosync_timers import PingTimers, compute_ping_timers, is_slow_to_return
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.link_options import to_conf
from pve_corosync.pillar.lossy_links import PONG_COUNT
from pve_corosync.plan.escape import list_unstable_addresses

#: Corosync's own ping timeout for two nodes. On a slower link, every write hangs.
LATE_TIMEOUT_MS = 1500


def list_sound(view: Topology, links: Links) -> list[int]:
    """Return the links that can connect all nodes, on networks that lose no packets."""
    unstable = list_unstable_addresses(view)
    return [n for n in view.list_working(links) if not unstable.issuperset(links[n].addresses.of.values())]


def choose_yielding(view: Topology) -> list[int]:
    """Return the links of the layout that should have the timers of ``leave_lossy_links`` now.

    Where no two nodes show which links work, none gains or loses them.
    """
    if not (yielding := lossy_links.list_yielding(view.layout)):
        return []
    links = view.layout.links
    if not (view.pairs or view.watched):
        running = view.cluster.view.interfaces
        return [n for n in yielding if lossy_links.has_timers(running.get(n, {}), links[n].options)]
    sound = [number for number in list_sound(view, view.goal) if not links[number].kept]
    return lossy_links.list_yielding(view.layout, failed=links.keys() - sound)


def list_slow_links(text: str) -> set[int]:
    """Return the links of a corosync.conf that are slow to return."""
    links = conf.parse(text).links() if PONG_COUNT in text else {}
    return {number for number, link in links.items() if is_slow_to_return(link["options"])}


def limit_pong_counts(
    view: Topology,
    links: Links,
    options: Mapping[int, dict[str, str]],
    running: Mapping[int, dict[str, str]],
    restores_quorum: bool,
) -> dict[int, dict[str, str]]:
    """Return the options of a step's links, without the long pong counts that the step must not have.

    :param running: the options of those of its links that all nodes run before it.
    """
    limited = dict(options)
    slow = [number for number in links if is_slow_to_return(options[number])]
    sound = list_sound(view, links) if slow else []
    is_known = bool(view.pairs or view.watched)
    quick = links.keys() - slow
    # a link whose count must wait is still a fallback, so those that are slow already come last
    for number in sorted(slow, key=lambda n: is_slow_to_return(running.get(n, {}))):
        own = lossy_links.get_own_options(view.layout, links[number].addresses.of)
        is_ours = lossy_links.has_count(options[number], own)
        is_slow_already = is_slow_to_return(running.get(number, {}))
        if number not in running or (restores_quorum and not is_slow_already):
            must_wait = True
        elif not is_slow_already:
            fallbacks = lossy_links.list_fallbacks(view.layout, number)
            must_wait = is_ours and not any(
                n in running and n in sound and links[n] == view.goal[n] for n in fallbacks
            )
        elif not is_known and is_ours and restores_quorum and number in list_held_back(view):
            limited[number] = lossy_links.remove_timers(options[number], own)
            continue
        elif not is_known or any(n in quick and (n in running or restores_quorum) for n in sound):
            must_wait = False
        elif is_ours:
            limited[number] = lossy_links.remove_timers(options[number], own)
            continue
        else:
            must_wait = restores_quorum and not _is_connected(view, number)
        if must_wait and not restores_quorum:
            quick.add(number)
        if must_wait:
            limited[number] = {key: value for key, value in options[number].items() if key != PONG_COUNT}
    return limited


def list_held_back(view: Topology) -> set[int]:
    """Return the links on which only the count of ``leave_lossy_links`` keeps a node from a peer."""
    held = set()
    for name in view.running:
        node = view.members[name]
        for number, link in view.current[name].items():
            own = lossy_links.get_own_options(view.layout, link.addresses.of)
            is_ours = lossy_links.has_count(node.interfaces.get(number, {}), own)
            if is_ours and any(is_held_back(node, peer, number) for peer in node.links):
                held.add(number)
    return held


def _is_connected(view: Topology, number: int) -> bool:
    return all(number in view.connected[pair] for pair in (*view.pairs, *view.watched))


def skip_counting(waits: dict[int, list[list[str]]], slow: Collection[int]) -> dict[int, list[list[str]]]:
    """Return ``{link: pairs}`` to wait for, without a slow link between nodes that another one connects."""
    served = [pair for number, pairs in waits.items() if number not in slow for pair in pairs]
    return {
        number: [pair for pair in pairs if number not in slow or pair not in served]
        for number, pairs in waits.items()
    }


def allow_for_delay(view: Topology, fast: dict[str, str]) -> dict[str, str]:
    """Return the timers of new links, with a longer timeout if a pong may be late: that connects no link.

    To echoes, a slow network is as silent as a firewall. Consoles of a minority must all write the same
    file, whatever each has measured.
    """
    if not fast or not view.has_majority(view.running):
        return fast
    timeout = int(fast["knet_ping_timeout"])
    running = address_sets(*view.current.values())
    for addresses, pair in itertools.product(address_sets(view.goal) | running, view.pairs):
        ends = {name: addresses.of.get(name, "") for name in pair}
        has_sent = addresses not in running and any(view.members[name].sends_bursts for name in pair)
        is_silent = has_sent and not list_bursts(view.cluster, ends)
        is_late = paths.measure_round_trip(view.cluster, ends) >= paths.LATE_MS
        if is_late or (is_silent and paths.check_path(view.cluster, ends) is not False):
            timeout = max(timeout, LATE_TIMEOUT_MS)
    return fast | {"knet_ping_timeout": str(timeout)}


def bridge_timers(before: list[PingTimers], options: dict[str, str], token: int) -> dict[str, str]:
    """Return the timers that keep a link up on the way from its earlier ones to new options, if it needs any.

    These are the shorter interval and the longer timeout. Nothing helps options that flap by themselves.
    """
    after = compute_ping_timers(options, token)
    unsafe = [timers for timers in before if not timers.can_change_to(after)]
    if not unsafe or not after.can_change_to(after):
        return {}
    intervals, timeouts = zip(after, *unsafe)
    bridge = PingTimers(min(intervals), max(timeouts))
    if bridge == after:
        return {}
    return to_conf({"ping_interval": bridge.interval, "ping_timeout": bridge.timeout})
