"""Builds the layout with which the watch removes or restores strict ping settings, and changes nothing else.

The layout is read from the running cluster, so such a run cannot apply a pending edit of the pillar. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from pve_corosync.cluster.topology import Topology
from pve_corosync.corosync_timers import compute_ping_timers
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.layout import Layout, Link
from pve_corosync.plan import link_timers

#: a link's ping interval, ping timeout and pong count as far as they are set, by their keys in corosync.conf.
Timers = dict[str, str]


def read_running_layout(view: Topology) -> Layout | None:
    """Return the view's layout with its links and their options replaced by those that Corosync runs.

    The result is None if no daemon runs, or if the daemons' links differ from each other.
    """
    maps = [view.current[node] for node in view.running]
    if not maps or any(links != maps[0] for links in maps):
        return None
    optional = {link.network for link in view.layout.links.values() if link.optional}
    links = {}
    for number, signature in sorted(maps[0].items()):
        network = view.network_of(signature.addresses)
        options = view.cluster.view.interfaces.get(number, {})
        links[number] = Link(network, signature.addresses.of, options, network in optional)
    networks = {link.network: link.addresses for link in links.values()} | view.layout.networks
    return replace(view.layout, links=links, networks=networks, totem={}, leaves_lossy_links=False)


def find_own_timers(view: Topology, link: Link, remembered: Timers | None) -> Timers | None:
    """Return the ping settings that a running link would have without ``leave_lossy_links``.

    The result is None if ``leave_lossy_links`` has not set the link's pong count, now or earlier.

    :param remembered: This function's result for the link at an earlier check of the watch. It is returned
        again if the link has these settings, the strict ones, or the intermediate ones that keep a link up
        during a change between the two (``link_timers.bridge_timers``).
    """
    timers = lossy_links.select_timers(link.options)
    own = lossy_links.get_own_options(view.layout, link.addresses)
    from_pillar = dict(own.items() & timers.items())
    if lossy_links.PONG_COUNT in from_pillar:
        return None
    if remembered is not None:
        token = view.cluster.token()
        strict = lossy_links.add_timers(remembered)
        bridge = link_timers.bridge_timers([compute_ping_timers(strict, token)], remembered, token)
        # ``remembered`` has the link's own ping settings, as the watch found them earlier. Removing or
        # restoring the strict ones takes a link through these four sets, so none of them is a sign that its
        # own settings have changed.
        if timers in (remembered, remembered | bridge, strict | bridge, strict):
            return remembered
    return lossy_links.remove_timers(timers, own) if lossy_links.has_count(timers, own) else None


def build_timer_layout(view: Topology, running: Layout, timers: Mapping[int, Timers]) -> Layout:
    """Return the running layout with new ping settings on some links.

    Links that are down or unstable are marked as optional, so that no step waits for them.

    :param timers: ``{link: the ping settings that it should get}``.
    """
    sound = link_timers.list_sound(view, view.current[view.running[0]])
    links = {}
    for number, link in running.links.items():
        options = {key: value for key, value in link.options.items() if key not in lossy_links.TIMERS}
        options |= timers.get(number, lossy_links.select_timers(link.options))
        links[number] = replace(link, options=options, optional=number not in sound)
    # Clear the addresses of the networks that the layout leaves: the planner would demote the links on them,
    # and no priority must change here. Also clear the pillar's wrong addresses, which do not matter because
    # all links have their running addresses.
    return replace(running, links=links, abandoned_addresses=[], wrong_addresses=())
