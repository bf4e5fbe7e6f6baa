"""The pillar's ``leave_lossy_links``: which links get the timers by which Corosync leaves them. Pure.

With these timers knet gives a link up after two lost pings, and takes it back only after 20 s without such a
gap. So they suit only a link that has a *fallback*: a less preferred link that can carry the traffic
meanwhile. They are no part of ``Link.options``, so no record, derived layout or rollback inherits them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from pve_corosync.corosync_timers import DEFAULT_TOKEN, compute_return_s, is_slow_to_return, ping_timeout
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import OPTIONS, rank_links, to_conf

KEY = "leave_lossy_links"
PONG_COUNT = OPTIONS["pong_count"].conf
#: A timeout of 300 would give up a link for one lost ping, and 400 lies on the edge. knet is lenient for 9 s
#: after each failure, so the count must take well longer than that (``libknet/threads_heartbeat.c``).
TIMERS = to_conf({"ping_interval": 200, "ping_timeout": 500, "pong_count": 100})
#: the longest ping timeout in ms with which loss still takes a link down: five lost pings in a row.
MAX_TIMEOUT = 1100


def list_fallbacks(layout: Layout, number: int) -> list[int]:
    """Return the less preferred links that the layout relies on, to which a link can yield."""
    links = {n: link for n, link in layout.links.items() if not link.is_backup}
    if number not in links:
        return []
    order = rank_links({n: link.options for n, link in links.items()})
    return [other for other in order[order.index(number) + 1 :] if layout.relies_on(links[other])]


def list_yielding(layout: Layout, failed: Collection[int] = ()) -> list[int]:
    """Return the links that get the timers.

    :param failed: links that do not work, and so are no fallback.
    """
    return [n for n in _list_with_fallback(layout, failed) if _can_take_timers(layout.links[n].options)]


def list_unprotected(layout: Layout) -> list[int]:
    """Return the links that have a fallback, and whose own timers keep Corosync from leaving them."""
    unprotected = []
    for number in _list_with_fallback(layout):
        own = layout.links[number].options
        merged = add_timers(own) if _can_take_timers(own) else own
        if not is_slow_to_return(merged) or ping_timeout(merged, DEFAULT_TOKEN) > MAX_TIMEOUT:
            unprotected.append(number)
    return unprotected


def _list_with_fallback(layout: Layout, failed: Collection[int] = ()) -> list[int]:
    if not layout.leaves_lossy_links:
        return []
    return [n for n in layout.links if any(other not in failed for other in list_fallbacks(layout, n))]


def _can_take_timers(own: Mapping[str, str]) -> bool:
    """Return whether a link's own pings suit the count. With slower ones, it would only delay the return."""
    if PONG_COUNT in own:
        return True
    merged = add_timers(own)
    is_left_soon = ping_timeout(merged, DEFAULT_TOKEN) <= MAX_TIMEOUT
    return is_left_soon and compute_return_s(merged) <= compute_return_s(TIMERS)


def select_timers(options: Mapping[str, str]) -> dict[str, str]:
    """Return those of a link's options that the key sets, whatever their values."""
    return {key: value for key, value in options.items() if key in TIMERS}


def add_timers(options: Mapping[str, str]) -> dict[str, str]:
    """Return a link's options with the timers. Its own options win."""
    return TIMERS | dict(options)


def has_timers(options: Mapping[str, str], own: Collection[str] = ()) -> bool:
    """Return whether the options of a running link have what :func:`add_timers` adds.

    :param own: the keys that the pillar gives this link itself.
    """
    added = {key: value for key, value in TIMERS.items() if key not in own}
    return bool(added) and added.items() <= options.items()


def has_count(options: Mapping[str, str], own: Collection[str] = ()) -> bool:
    """Return whether a running link has its pong count from the key, so that a run may remove it."""
    return has_timers(options, own) and PONG_COUNT not in own


def remove_timers(options: Mapping[str, str], own: Collection[str] = ()) -> dict[str, str]:
    """Return the options of a running link without what :func:`add_timers` has added."""
    added = TIMERS.keys() - set(own) if has_timers(options, own) else set()
    return {key: value for key, value in options.items() if key not in added}


def get_own_options(layout: Layout, addresses: Mapping[str, str]) -> dict[str, str]:
    """Return the options of the layout's link with these addresses; none if it has no such link."""
    links = layout.links.values()
    return next((link.options for link in links if addresses.items() <= link.addresses.items()), {})
