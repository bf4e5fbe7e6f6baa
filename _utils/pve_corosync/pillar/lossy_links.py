"""The pillar's ``leave_lossy_links``: which links get the strict ping settings (:data:`TIMERS`). Pure.

With these settings, knet marks a link as down after two lost pings in a row, and as up again only after 20 s
without such a gap. So they suit only a link that has a *fallback*: a less preferred link that can take the
traffic meanwhile. The settings are not part of ``Link.options``, so no layout record, derived layout or
rollback inherits them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from pve_corosync.corosync_timers import DEFAULT_TOKEN, compute_return_s, is_slow_to_return, ping_timeout
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import OPTIONS, to_conf

KEY = "leave_lossy_links"
PONG_COUNT = OPTIONS["pong_count"].conf
#: The strict ping settings. With a timeout of 300 ms, one lost ping would take a link down, and 400 ms is
#: borderline. For 9 s after each failure, knet uses a longer timeout, so a lossy link collects pongs without
#: failing again. Reaching the pong count must therefore take much longer than that
#: (``libknet/threads_heartbeat.c``).
TIMERS = to_conf({"ping_interval": 200, "ping_timeout": 500, "pong_count": 100})
#: the longest ping timeout in ms with which packet loss still takes a link down. With a ping every 200 ms,
#: it expires after five lost pings in a row.
MAX_TIMEOUT = 1100


def list_fallbacks(layout: Layout, number: int) -> list[int]:
    """Return the links that Corosync can switch to from this link: less preferred, and expected to be up.

    A backup link is never a fallback, and has none itself.
    """
    order = [n for n in layout.ranked if not layout.links[n].is_backup]
    if number not in order:
        return []
    return [other for other in order[order.index(number) + 1 :] if layout.relies_on(layout.links[other])]


def list_yielding(layout: Layout, failed: Collection[int] = ()) -> list[int]:
    """Return the numbers of the links that get the strict ping settings.

    :param failed: The links that do not work, and so cannot serve as a fallback.
    """
    return [n for n in _list_with_fallback(layout, failed) if _can_take_timers(layout.links[n].options)]


def list_unprotected(layout: Layout) -> list[int]:
    """Return the links that have a fallback, but whose ping options in the pillar defeat the protection.

    With such options, Corosync leaves a lossy link too late, or returns to it too soon. Without
    ``leave_lossy_links`` in the pillar, the list is empty.
    """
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
    """Return whether the strict ping settings can be added to a link's options from the pillar.

    If the pillar sets slower pings, the high pong count would only delay the link's return.
    """
    if PONG_COUNT in own:
        return True
    merged = add_timers(own)
    is_left_soon = ping_timeout(merged, DEFAULT_TOKEN) <= MAX_TIMEOUT
    return is_left_soon and compute_return_s(merged) <= compute_return_s(TIMERS)


def select_timers(options: Mapping[str, str]) -> dict[str, str]:
    """Return the options of a link whose keys are among the strict ping settings, whatever their values."""
    return {key: value for key, value in options.items() if key in TIMERS}


def add_timers(options: Mapping[str, str]) -> dict[str, str]:
    """Return a link's options with the strict ping settings added. The link's own options take precedence."""
    return TIMERS | dict(options)


def has_timers(options: Mapping[str, str], own: Collection[str] = ()) -> bool:
    """Return whether a running link has the strict ping settings that :func:`add_timers` adds.

    :param own: The option keys that the pillar sets for this link; these are not compared.
    """
    added = {key: value for key, value in TIMERS.items() if key not in own}
    return bool(added) and added.items() <= options.items()


def has_count(options: Mapping[str, str], own: Collection[str] = ()) -> bool:
    """Return whether a running link's pong count comes from ``leave_lossy_links``, so a run may remove it.

    It does if the link's options have the values of the strict ping settings, and the pillar sets no count.

    :param own: The option keys that the pillar sets for this link; these are not compared.
    """
    return has_timers(options, own) and PONG_COUNT not in own


def remove_timers(options: Mapping[str, str], own: Collection[str] = ()) -> dict[str, str]:
    """Return the options of a running link without the strict ping settings of ``leave_lossy_links``.

    :param own: The option keys that the pillar sets for this link; these options stay.
    """
    added = TIMERS.keys() - set(own) if has_timers(options, own) else set()
    return {key: value for key, value in options.items() if key not in added}


def get_own_options(layout: Layout, addresses: Mapping[str, str]) -> dict[str, str]:
    """Return the options of the layout's link with these addresses; ``{}`` if it has no such link."""
    links = layout.links.values()
    return next((link.options for link in links if addresses.items() <= link.addresses.items()), {})
