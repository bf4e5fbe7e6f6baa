"""The pillar's ``leave_lossy_links``: which links get the timers by which Corosync leaves them. Pure.

With these timers knet gives a link up after two lost pings, and takes it back only after 20 s without such a
gap. So they suit only a link that has a *fallback*: a less preferred link that can carry the traffic
meanwhile. They are no part of ``Link.options``, so no record, derived layout or rollback inherits them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import OPTIONS, rank_links, to_conf

KEY = "leave_lossy_links"
PONG_COUNT = OPTIONS["pong_count"].conf
#: A timeout of 300 would give up a link for one lost ping, and 400 lies on the edge. knet is lenient for 9 s
#: after each failure, so the count must take well longer than that (``libknet/threads_heartbeat.c``).
TIMERS = to_conf({"ping_interval": 200, "ping_timeout": 500, "pong_count": 100})


def list_fallbacks(layout: Layout, number: int) -> list[int]:
    """Return the less preferred links that the layout relies on, to which a link can yield."""
    links = {n: link for n, link in layout.links.items() if not link.is_backup}
    if number not in links:
        return []
    order = rank_links({n: link.options for n, link in links.items()})
    abandoned = set(layout.abandoned_addresses)
    return [
        other
        for other in order[order.index(number) + 1 :]
        if not links[other].optional and abandoned.isdisjoint(links[other].addresses.values())
    ]


def list_yielding(layout: Layout, failed: Collection[int] = ()) -> list[int]:
    """Return the links that get the timers.

    :param failed: links that do not work, and so are no fallback.
    """
    if not layout.leaves_lossy_links:
        return []
    return [n for n in layout.links if any(other not in failed for other in list_fallbacks(layout, n))]


def add_timers(options: Mapping[str, str]) -> dict[str, str]:
    """Return a link's options with the timers. Its own options win."""
    return TIMERS | dict(options)


def has_timers(options: Mapping[str, str], own: Collection[str] = ()) -> bool:
    """Return whether the options of a running link have what :func:`add_timers` adds.

    :param own: the keys that the pillar gives this link itself.
    """
    added = {key: value for key, value in TIMERS.items() if key not in own}
    return bool(added) and added.items() <= options.items()


def remove_timers(options: Mapping[str, str], own: Collection[str] = ()) -> dict[str, str]:
    """Return the options of a running link without what :func:`add_timers` has added."""
    added = TIMERS.keys() - set(own) if has_timers(options, own) else set()
    return {key: value for key, value in options.items() if key not in added}


def get_own_options(layout: Layout, addresses: Mapping[str, str]) -> dict[str, str]:
    """Return the options of the layout's link with these addresses; none if it has no such link."""
    links = layout.links.values()
    return next((link.options for link in links if addresses.items() <= link.addresses.items()), {})
