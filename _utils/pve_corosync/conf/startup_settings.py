"""Settings that prevent Corosync from starting although ``corosync -t`` accepts the file.

``corosync -t`` exits before it checks votequorum, knet's timers and the process priority. A running daemon
accepts such a file on reload, so the cluster works until a daemon restarts. Sources: corosync 3.1.7
``exec/main.c``, ``exec/votequorum.c`` (votequorum_readconfig).
"""

from __future__ import annotations

import functools
import re
from typing import Any, NamedTuple

from pve_corosync import corosync_timers
from pve_corosync.conf import grammar
from pve_corosync.conf.document import parse
from pve_corosync.texts import parse_integer

VOTEQUORUM = "corosync_votequorum"
#: the quorum providers that Corosync knows; ykd counts no votes.
PROVIDERS = (VOTEQUORUM, "corosync_ykd")
#: votequorum options that are incompatible with a quorum device.
INCOMPATIBLE_WITH_DEVICE = ("two_node", "last_man_standing", "auto_tie_breaker", "allow_downscale")


class Obstacle(NamedTuple):
    """A setting that keeps Corosync from starting: its key, a reason code, and the message's values."""

    path: str
    reason: str
    values: dict[str, Any] = {}


# The result is cached, because the copies of corosync.conf in a cluster are nearly always identical.
@functools.lru_cache(maxsize=32)
def find_obstacles(text: str, encrypts: bool = False) -> tuple[Obstacle, ...]:
    """Return the obstacles to starting Corosync with a file that ``corosync -t`` accepts.

    :param encrypts: the installed Corosync requires encryption, as versions after 3.1.10 do.
    :raises ConfError: the file does not parse.
    """
    document = parse(text)
    totem, quorum, device = map(document.values, ("totem", "quorum", "quorum.device"))
    votes = [row["votes"] for row in document.rows()]
    problems = []
    if encrypts and "none" in derive_crypto(totem, True):
        problems.append(Obstacle("totem.secauth", "encryption"))
    problems += _check_votequorum(quorum, votes, device)
    if not re.fullmatch(r"max|min|\s*[+-]?\d*", priority := document.get("system.priority") or ""):
        problems.append(Obstacle("system.priority", "priority", {"value": priority}))
    token = corosync_timers.token_timeout(totem, len(votes))
    if len(votes) > 1:
        problems += _check_ping_timeouts(document.link_options(), token)
    return tuple(problems)


def _check_votequorum(quorum: dict[str, str], votes: list[int], device: dict[str, str]) -> list[Obstacle]:
    provider = quorum.get("provider", VOTEQUORUM)
    enabled = list_enabled_options(quorum)
    has_odd_votes = sum(votes) % 2
    if provider not in PROVIDERS:
        return [Obstacle("quorum.provider", "provider", {"value": provider})]
    if has_odd_votes and "auto_tie_breaker" in enabled and not waits_for_all(quorum):
        if "last_man_standing" in enabled:
            return [Obstacle("quorum.auto_tie_breaker", "odd")]
        # With an odd number of votes and no wait_for_all, Corosync turns auto_tie_breaker off and starts.
        enabled -= {"auto_tie_breaker"}
    if not device.get("model"):
        return []
    problems = [
        Obstacle(f"quorum.{key}", "beside-device") for key in INCOMPATIBLE_WITH_DEVICE if key in enabled
    ]
    expected = parse_integer(quorum.get("expected_votes"))
    device_votes = parse_integer(device.get("votes"))
    if expected and (device_votes is None or device_votes and expected - device_votes < 2):
        problems.append(Obstacle("quorum.expected_votes", "expected-votes", {"value": expected}))
    elif device_votes is None and set(votes) != {1}:
        problems.append(Obstacle("quorum.device.votes", "device-votes"))
    return problems


def _check_ping_timeouts(links: dict[int, dict[str, str]], token: int) -> list[Obstacle]:
    """Return the ping timeouts that knet rejects as too short, whether set or derived from the token."""
    problems = []
    for number, options in links.items():
        if (timeout := corosync_timers.ping_timeout(options, token)) < corosync_timers.MIN_PING_TIMEOUT:
            explicit = [
                key for key in ("knet_ping_timeout", "knet_pong_count") if parse_integer(options.get(key))
            ]
            if not explicit:
                return [Obstacle("totem.token", "token", {"timeout": timeout})]
            values = {"link": number, "timeout": timeout}
            problems.append(Obstacle(f"totem.interface.{explicit[0]}", "ping-timeout", values))
    return problems


def derive_crypto(totem: dict[str, str], encrypts: bool = False) -> tuple[str, str]:
    """Return (cipher, hash) as corosync derives them from the totem section (totem_get_crypto).

    :param encrypts: whether encryption is the default, as it is after corosync 3.1.10.
    """
    enabled = totem["secauth"] == "on" if "secauth" in totem else encrypts
    cipher, digest = ("aes256", "sha256") if enabled else ("none", "none")
    return totem.get("crypto_cipher", cipher), totem.get("crypto_hash", digest)


def list_enabled_options(quorum: dict[str, str]) -> set[str]:
    """Return the enabled votequorum options: any value but 0 (votequorum.c checks nothing else)."""
    return {key for key in grammar.SWITCHES if grammar.integer(quorum.get(key, "0"), grammar.U8)}


def waits_for_all(quorum: dict[str, str]) -> bool:
    """Return whether wait_for_all is enabled; two_node enables it unless it is set explicitly."""
    enabled = list_enabled_options(quorum)
    return "wait_for_all" in enabled or ("two_node" in enabled and "wait_for_all" not in quorum)
