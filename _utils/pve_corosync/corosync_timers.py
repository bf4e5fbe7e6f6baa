"""Corosync's timers in ms, as it computes them from corosync.conf.

Source: corosync 3.1.7 ``exec/totemconfig.c`` (totem_volatile_config_read) and corosync.conf(5).
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from pve_corosync.texts import parse_integer

#: the default of ``totem.token`` in ms, since corosync 3.1.0.
DEFAULT_TOKEN = 3000
#: the default of ``totem.token_coefficient``: the ms added to the token timeout for each node above two.
DEFAULT_COEFFICIENT = 650
PVE_COEFFICIENT = 125  # the token_coefficient that pve-cluster 9.1 gives a new cluster
DEFAULT_PONG_COUNT = 2
#: knet refuses a shorter ping timeout, since 1.27 (``libknet/links.c``, knet_link_set_ping_timers).
MIN_PING_TIMEOUT = 200
#: knet sends pings and checks timeouts only once in this many ms (``libknet/threads_common.h``).
KNET_TICK = 200
#: a link that needs more than this many seconds to reconnect is "slow to return". After a failure, knet
#: extends the link's ping timeout for less than this time (``libknet/threads_heartbeat.c``,
#: _adjust_pong_timeouts). A lossy link that is still counting pongs then times out again, which resets its
#: count and keeps it down.
SLOW_RETURN_S = 10


def token_timeout(totem: dict[str, Any], nodes: int) -> int:
    """Return the token timeout: the configured one plus the coefficient for each node above two."""
    configured = parse_integer(totem.get("token"))
    coefficient = parse_integer(totem.get("token_coefficient"))
    base = configured or DEFAULT_TOKEN  # Corosync takes ``token: 0`` for the default
    return base + (DEFAULT_COEFFICIENT if coefficient is None else coefficient) * max(0, nodes - 2)


def consensus_timeout(totem: dict[str, Any], token: int) -> int:
    """Return the consensus timeout: the configured one, else 1.2 times the token timeout."""
    return parse_integer(totem.get("consensus")) or token * 6 // 5


def find_slowest_setting(totem: dict[str, Any], nodes: int) -> str:
    """Return the totem setting that delays a new membership most, compared with its usual value."""

    def compute_membership(settings: dict[str, Any]) -> int:
        token = token_timeout(settings, nodes)
        return token + consensus_timeout(settings, token)

    usual = {"token": None, "token_coefficient": str(PVE_COEFFICIENT), "consensus": None}
    return min(usual, key=lambda key: compute_membership(totem | {key: usual[key]}))


def _get_pong_count(options: dict[str, Any]) -> int:
    return parse_integer(options.get("knet_pong_count")) or DEFAULT_PONG_COUNT


def ping_timeout(options: dict[str, Any], token: int) -> int:
    """Return a link's ping timeout: the configured one, else the token timeout divided by the pong count.

    :param options: the link's options, with the keys of corosync.conf.
    """
    return parse_integer(options.get("knet_ping_timeout")) or token // _get_pong_count(options)


class PingTimers(NamedTuple):
    """The ping timers of a link."""

    interval: int
    timeout: int

    def can_change_to(self, other: PingTimers) -> bool:
        """Return whether a reload can give a link the timers ``other`` without taking it down briefly.

        knet uses a new interval at once, but a new timeout only up to a second later (kronosnet 1.25 and
        1.31, ``libknet/threads_heartbeat.c``, _adjust_pong_timeouts; tests/contract/test_ping_timers.py).
        The new timeout may also take effect at once, when the last pong can be as old as the old interval.
        So each interval must be at least one tick shorter than the timeout of the other timers.
        """
        return other.interval + KNET_TICK <= self.timeout and self.interval + KNET_TICK <= other.timeout


def compute_ping_timers(options: dict[str, Any], token: int) -> PingTimers:
    """Return a link's ping timers; the default interval is half of the default timeout."""
    interval = parse_integer(options.get("knet_ping_interval")) or token // (2 * _get_pong_count(options))
    return PingTimers(interval, ping_timeout(options, token))


def compute_return_s(options: dict[str, Any], token: int = DEFAULT_TOKEN) -> float:
    """Return the seconds that a link needs to reconnect once its network works again.

    knet waits for one pong more than ``knet_pong_count``.
    """
    ticks = max(1, math.ceil(compute_ping_timers(options, token).interval / KNET_TICK))
    return (_get_pong_count(options) + 1) * ticks * KNET_TICK / 1000


def is_slow_to_return(options: dict[str, Any]) -> bool:
    """Return whether a link's high pong count keeps it down for more than ``SLOW_RETURN_S`` after a failure.

    That needs an explicit ``knet_ping_interval``. Without it, a higher count shortens the default interval.
    """
    has_count = _get_pong_count(options) > DEFAULT_PONG_COUNT
    return has_count and "knet_ping_interval" in options and compute_return_s(options) > SLOW_RETURN_S


def is_answering(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> bool:
    """Return whether the pings that knet sent on a link between two readings of its counters were answered.

    One ping may lack its pong, because the pong may still be in flight. Without any new pong, the result is
    False.
    """
    sent, answered = ((later.get(key) or 0) - (earlier.get(key) or 0) for key in ("pings", "pongs"))
    return answered >= max(1, sent - 1)
