"""Settings that prevent Corosync from starting although ``corosync -t`` accepts the file.

``corosync -t`` exits before it checks votequorum, knet's timers and the process priority. A running daemon
accepts such a file on reload, so the cluster works until a daemon restarts. Sources: corosync 3.1.7
``exec/main.c``, ``exec/votequorum.c`` (votequorum_readconfig).
"""

from __future__ import annotations

import functools
import re
from typing import Any, NamedTuple

from pve_corosync import timers
from pve_corosync.conf import grammar
from pve_corosync.conf.document import parse
from pve_corosync.pillar.link_options import whole

VOTEQUORUM = "corosync_votequorum"
#: the quorum providers that Corosync knows; ykd counts no votes.
PROVIDERS = (VOTEQUORUM, "corosync_ykd")
#: votequorum options that are incompatible with a quorum device.
NOT_BESIDE_A_DEVICE = ("two_node", "last_man_standing", "auto_tie_breaker", "allow_downscale")


class Obstacle(NamedTuple):
    """One obstacle to starting: the key to change, the code of the reason, and its values."""

    path: str
    reason: str
    values: dict[str, Any] = {}


@functools.lru_cache(maxsize=32)  # a cluster's copies are nearly always identical
def obstacles(text: str, encrypts: bool = False) -> tuple[Obstacle, ...]:
    """Return the obstacles to starting Corosync with a file that ``corosync -t`` accepts.

    :param encrypts: the installed Corosync requires encryption, as versions after 3.1.10 do.
    :raises ConfError: the file does not parse.
    """
    document = parse(text)
    totem, quorum, device = map(document.values, ("totem", "quorum", "quorum.device"))
    votes = [row["votes"] for row in document.rows()]
    found = []
    if encrypts and "none" in crypto(totem, True):
        found.append(Obstacle("totem.secauth", "encryption"))
    found += _votequorum(quorum, votes, device)
    if not re.fullmatch(r"max|min|\s*[+-]?\d*", priority := document.get("system.priority") or ""):
        found.append(Obstacle("system.priority", "priority", {"value": priority}))
    token = timers.token_timeout(totem, len(votes))
    if len(votes) > 1:
        found += _ping_timeouts({number: link["options"] for number, link in document.links().items()}, token)
    return tuple(found)


def _votequorum(quorum: dict[str, str], votes: list[int], device: dict[str, str]) -> list[Obstacle]:
    provider = quorum.get("provider", VOTEQUORUM)
    on = switched_on(quorum)
    odd = sum(votes) % 2
    if provider not in PROVIDERS:
        return [Obstacle("quorum.provider", "provider", {"value": provider})]
    if odd and "auto_tie_breaker" in on and not waits_for_all(quorum):
        if "last_man_standing" in on:
            return [Obstacle("quorum.auto_tie_breaker", "odd")]
        on -= {"auto_tie_breaker"}  # Corosync disables it
    if not device.get("model"):
        return []
    found = [Obstacle(f"quorum.{key}", "beside-device") for key in NOT_BESIDE_A_DEVICE if key in on]
    expected = whole(quorum.get("expected_votes"))
    own = whole(device.get("votes"))
    if expected and (own is None or own and expected - own < 2):
        found.append(Obstacle("quorum.expected_votes", "expected-votes", {"value": expected}))
    elif own is None and set(votes) != {1}:
        found.append(Obstacle("quorum.device.votes", "device-votes"))
    return found


def _ping_timeouts(links: dict[int, dict[str, str]], token: int) -> list[Obstacle]:
    """Return the ping timeouts that knet rejects as too short, whether set or derived from the token."""
    found = []
    for number, options in links.items():
        if (timeout := timers.ping_timeout(options, token)) < timers.LEAST_PING_TIMEOUT:
            given = [key for key in ("knet_ping_timeout", "knet_pong_count") if whole(options.get(key))]
            if not given:
                return [Obstacle("totem.token", "token", {"timeout": timeout})]
            values = {"link": number, "timeout": timeout}
            found.append(Obstacle(f"totem.interface.{given[0]}", "ping-timeout", values))
    return found


def crypto(totem: dict[str, str], encrypts: bool = False) -> tuple[str, str]:
    """Return (cipher, hash) as corosync derives them from the totem section (totem_get_crypto).

    :param encrypts: whether encryption is the default, as it is after corosync 3.1.10.
    """
    on = totem["secauth"] == "on" if "secauth" in totem else encrypts
    cipher, digest = ("aes256", "sha256") if on else ("none", "none")
    return totem.get("crypto_cipher", cipher), totem.get("crypto_hash", digest)


def switched_on(quorum: dict[str, str]) -> set[str]:
    """Return the enabled votequorum options: any value but 0 (votequorum.c checks nothing else)."""
    return {key for key in grammar.SWITCHES if grammar.integer(quorum.get(key, "0"), grammar.U8)}


def waits_for_all(quorum: dict[str, str]) -> bool:
    """Return whether wait_for_all is enabled; two_node enables it unless it is set explicitly."""
    on = switched_on(quorum)
    return "wait_for_all" in on or ("two_node" in on and "wait_for_all" not in quorum)
