"""A change of nothing but the timers of ``leave_lossy_links``, as the watch makes it. Pure.

Its layout is read from the running cluster, so it cannot apply an edit of the pillar.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from pve_corosync.cluster.topology import Topology
from pve_corosync.corosync_timers import compute_ping_timers
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.layout import Layout, Link
from pve_corosync.plan import link_timers

#: a link's values for the keys of ``lossy_links.TIMERS``.
Timers = dict[str, str]


def read_running_layout(view: Topology) -> Layout | None:
    """Return the view's layout with the links and options that run; None if the daemons have other links."""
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
    """Return the timers that a running link has without the key; None if the key has no part in them.

    :param remembered: an earlier result. It holds while the timers are lifted, or between the two reloads.
    """
    timers = lossy_links.select_timers(link.options)
    own = lossy_links.get_own_options(view.layout, link.addresses)
    if lossy_links.PONG_COUNT in dict(own.items() & timers.items()):
        return None
    if remembered is not None:
        token = view.cluster.token()
        slow = lossy_links.add_timers(remembered)
        bridge = link_timers.bridge_timers([compute_ping_timers(slow, token)], remembered, token)
        if timers in (remembered, remembered | bridge, slow | bridge, slow):
            return remembered
    return lossy_links.remove_timers(timers, own) if lossy_links.has_count(timers, own) else None


def build_timer_layout(view: Topology, running: Layout, timers: Mapping[int, Timers]) -> Layout:
    """Return the running layout with other timers on some links. No step waits for a link that has failed."""
    sound = link_timers.list_sound(view, view.current[view.running[0]])
    links = {}
    for number, link in running.links.items():
        options = {key: value for key, value in link.options.items() if key not in lossy_links.TIMERS}
        options |= timers.get(number, lossy_links.select_timers(link.options))
        links[number] = replace(link, options=options, optional=number not in sound)
    # for a network that is left, the planner would set priorities; no address is from the pillar
    return replace(running, links=links, abandoned_addresses=[], wrong_addresses=())
