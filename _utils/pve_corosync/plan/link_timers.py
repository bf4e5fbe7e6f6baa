"""Chooses the ping settings and pong counts that the links have in each step of a plan. Pure.

A link's *pong count* is the number of pings that must be answered before knet uses the link again. This file
calls a link *slow* if a high count keeps it down for long (``corosync_timers.is_slow_to_return``). Such a
link would make a step wait, and turns a short fault of the last working link into a long one. So:

* A link gets a high count only in a step after the step that adds the link.
* A link gets the count of ``leave_lossy_links`` only once its fallback link runs, and loses the count when no
  other link works.
* A step that restores quorum does not wait for a high count. If no other link works, it removes the count.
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

#: the least ping timeout in ms that replaces the fast one if a path answers late, or is silent without being
#: known to be down. It is Corosync's default for two nodes. On a link with a longer round trip, every write
#: hangs.
LATE_TIMEOUT_MS = 1500


def list_sound(view: Topology, links: Links) -> list[int]:
    """Return the links that can connect all nodes, and are not on an unstable network."""
    unstable = list_unstable_addresses(view)
    return [n for n in view.list_working(links) if not unstable.issuperset(links[n].addresses.of.values())]


def choose_yielding(view: Topology) -> list[int]:
    """Return the links of the layout that should have the strict ping settings of ``leave_lossy_links`` now.

    If there is no pair of nodes to show which links work, each link keeps the settings that it has.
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
    """Return the links of a corosync.conf whose high pong count keeps them down for long after a failure."""
    links = conf.parse(text).links() if PONG_COUNT in text else {}
    return {number for number, link in links.items() if is_slow_to_return(link["options"])}


def limit_pong_counts(
    view: Topology,
    links: Links,
    options: Mapping[int, dict[str, str]],
    running: Mapping[int, dict[str, str]],
    restores_quorum: bool,
) -> dict[int, dict[str, str]]:
    """Return the options of a step's links, without the high pong counts that would delay a needed link.

    knet uses a link only after that number of pings is answered. So a high count is left out on a link that
    the step adds, or needs for quorum. The count of ``leave_lossy_links`` also needs another working link.

    :param links: The links after the step.
    :param options: ``{link: options}`` that the step would have without this limit.
    :param running: ``{link: options}`` before the step, of those links that all nodes run already.
    :param restores_quorum: Whether the step is meant to reconnect nodes that are cut off.
    """
    limited = dict(options)
    slow = [number for number in links if is_slow_to_return(options[number])]
    sound = list_sound(view, links) if slow else []
    # Which links work is known only if there is a pair of nodes whose links can be observed.
    is_known = bool(view.pairs or view.watched)
    quick = links.keys() - slow
    # Decide first on the links that do not have their high pong count yet. If that count is put off, such a
    # link joins ``quick``, and may let a link that already has a high count keep it.
    for number in sorted(slow, key=lambda n: is_slow_to_return(running.get(n, {}))):
        own = lossy_links.get_own_options(view.layout, links[number].addresses.of)
        # ``is_ours``: the high pong count comes from leave_lossy_links, and not from the link's own options
        # in the pillar.
        is_ours = lossy_links.has_count(options[number], own)
        is_slow_already = is_slow_to_return(running.get(number, {}))
        has_other_link = any(n in quick and (n in running or restores_quorum) for n in sound)
        if number not in running or (restores_quorum and not is_slow_already):
            # The link has to connect first, so its high pong count is put off to a later step.
            must_wait = True
        elif not is_slow_already:
            fallbacks = lossy_links.list_fallbacks(view.layout, number)
            working = [n for n in fallbacks if n in running and n in sound]
            # The link gets the high pong count of leave_lossy_links only once a fallback link works, and that
            # fallback link is configured as in the layout.
            must_wait = is_ours and not any(links[n] == view.goal[n] for n in working)
        elif not is_known and is_ours and restores_quorum and number in list_held_back(view):
            # Only the high pong count keeps this link from reconnecting a cut-off node, so remove the strict
            # ping settings.
            limited[number] = lossy_links.remove_timers(options[number], own)
            continue
        elif not is_known or has_other_link:
            # The link keeps its high pong count, which delays its return after a fault. Either a link with a
            # low count can carry the traffic meanwhile, or nothing shows which links work.
            must_wait = False
        elif is_ours:
            # No link with a low pong count can take over, so this link loses the strict ping settings. Their
            # high count would turn a short fault into a long outage.
            limited[number] = lossy_links.remove_timers(options[number], own)
            continue
        else:
            # The high pong count is among the link's own options in the pillar. Leave it out only if the step
            # restores quorum while the link is down, because the count would then delay the quorum.
            must_wait = restores_quorum and not _is_connected(view, number)
        if must_wait and not restores_quorum:
            quick.add(number)
        if must_wait:
            limited[number] = {key: value for key, value in options[number].items() if key != PONG_COUNT}
    return limited


def list_held_back(view: Topology) -> set[int]:
    """Return the links that stay down only because of the high pong count of ``leave_lossy_links``.

    A link counts only if it is down between two nodes that have no other link.
    """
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
    """Return ``{link: pairs of nodes}`` that a step waits for, without needless waits for a high pong count.

    A link with a high count comes up late, after many answered pings, and one link suffices to connect two
    nodes. So a pair is dropped from such a link if the step also waits for a link without a high count
    between the same two nodes.

    :param slow: The links that have a high pong count.
    """
    served = [pair for number, pairs in waits.items() if number not in slow for pair in pairs]
    needed = {}
    for number, pairs in waits.items():
        needed[number] = [pair for pair in pairs if pair not in served] if number in slow else [*pairs]
    return needed


def allow_for_delay(view: Topology, fast: dict[str, str]) -> dict[str, str]:
    """Return the fast ping settings for new links, with a longer timeout if a network may be slow.

    The short ping interval and timeout in ``fast`` make a new link connect sooner. But a link never connects
    if its pongs arrive after the timeout. A network with no reply to ICMP pings may be slow too: the replies
    may have been late, and not dropped by a firewall.

    The settings are unchanged if the running nodes have no majority. The operator may then run the change on
    each node's console, and these runs must all write the same file, whatever each has measured.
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
    """Return intermediate ping settings that keep a link up while its settings change.

    They combine the shortest interval with the longest timeout of the new settings, and of those old settings
    from which a direct change is unsafe. The result is ``{}`` if the link needs no such settings, or if the
    new settings would make it flap anyway.

    :param before: All ping settings that a daemon may be running for the link now.
    :param options: The link's new options.
    :param token: The token timeout in ms, from which Corosync derives the default settings.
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
