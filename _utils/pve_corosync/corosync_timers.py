"""Corosync's timers in ms, as it computes them from corosync.conf.

Source: corosync 3.1.7 ``exec/totemconfig.c`` (totem_volatile_config_read) and corosync.conf(5).
"""

from __future__ import annotations

from typing import Any

from pve_corosync.texts import parse_integer

DEFAULT_TOKEN = 3000  # corosync >= 3.1.0
DEFAULT_COEFFICIENT = 650  # for each node above two
DEFAULT_PONG_COUNT = 2
#: knet refuses a shorter ping timeout, since 1.27 (``libknet/links.c``, knet_link_set_ping_timers).
MIN_PING_TIMEOUT = 200
#: knet sends pings and checks timeouts only at these ticks (``libknet/threads_common.h``).
KNET_TICK = 200


def token_timeout(totem: dict[str, Any], nodes: int) -> int:
    """Return the token timeout: the configured one plus the coefficient for each node above two."""
    configured = parse_integer(totem.get("token"))
    coefficient = parse_integer(totem.get("token_coefficient"))
    base = configured or DEFAULT_TOKEN  # 0 stands for the default
    return base + (DEFAULT_COEFFICIENT if coefficient is None else coefficient) * max(0, nodes - 2)


def consensus_timeout(totem: dict[str, Any], token: int) -> int:
    """Return the consensus timeout: the configured one, else 1.2 times the token timeout."""
    return parse_integer(totem.get("consensus")) or token * 6 // 5


def ping_timeout(options: dict[str, Any], token: int) -> int:
    """Return a link's ping timeout: the configured one, else the token timeout divided by the pong count.

    :param options: the link's options, with the keys of corosync.conf.
    """
    pongs = parse_integer(options.get("knet_pong_count")) or DEFAULT_PONG_COUNT
    return parse_integer(options.get("knet_ping_timeout")) or token // pongs


def compute_ping_interval(options: dict[str, Any], token: int) -> int:
    """Return a link's ping interval: the configured one, else half of the default ping timeout."""
    pongs = parse_integer(options.get("knet_pong_count")) or DEFAULT_PONG_COUNT
    return parse_integer(options.get("knet_ping_interval")) or token // (2 * pongs)


def is_link_dropped(before: dict[str, Any], after: dict[str, Any], token: int) -> bool:
    """Return whether a reload that changes a link's options can take the link down for three pings.

    knet uses a new interval at once, but a new timeout only up to a second later (kronosnet 1.25 and 1.31,
    ``libknet/threads_heartbeat.c``, _adjust_pong_timeouts; tests/contract/test_ping_timers.py).
    """
    return compute_ping_interval(after, token) + KNET_TICK > ping_timeout(before, token)
