"""Options of a link: their keys in the pillar and in corosync.conf, and the values that they take.

Sources: pcs O1 to O10, coroparse.c, libknet.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, TypedDict

from pve_corosync.findings import Finding, found
from pve_corosync.texts import parse_integer

U32 = 4294967295


@dataclass(frozen=True)
class Option:
    """One option of a link."""

    pillar: str
    conf: str
    low: int = 0
    high: int = 0
    unit: str = ""
    #: of an option that is not a number.
    values: tuple[str, ...] = ()


class FastPing(TypedDict, total=False):
    """The options of a temporary link, in ms: both, or none to keep those of the layout."""

    ping_interval: int
    ping_timeout: int


#: ``{pillar key: option}``
OPTIONS = {
    option.pillar: option
    for option in (
        Option("priority", "knet_link_priority", 0, 255, "higher wins"),
        Option("ping_interval", "knet_ping_interval", 200, U32, "ms"),  # knet's timer ticks every 200 ms
        Option("ping_timeout", "knet_ping_timeout", 200, U32, "ms"),
        Option("ping_precision", "knet_ping_precision", 0, U32, "samples"),
        Option("pong_count", "knet_pong_count", 0, 255, "pongs"),  # libknet keeps it in 8 bits
        Option("transport", "knet_transport", values=("udp", "sctp")),
        Option("port", "mcastport", 1, 65535, "UDP port"),
    )
}
#: ``{corosync.conf key: pillar key}``
PILLAR_NAMES = {option.conf: name for name, option in OPTIONS.items()}

#: ports below are those of other services: none is tested before a link has it.
TESTED_FROM = 1024
DEFAULT_PORT = 5405
MAX_LINK = 7
#: The fast-ping options of a link that is added in an emergency: link up after 0.5 s instead of 2.2 s.
FAST_PING: FastPing = {"ping_interval": 200, "ping_timeout": 400}


def link_number(value: Any) -> int | None:
    """Return the number of a link given as int or as digits, or None if it is not 0 to 7."""
    number = parse_integer(value)
    return number if number is not None and 0 <= number <= MAX_LINK else None


def numbers(low: int, high: int, unit: str = "") -> str:
    """Return a range as the allowed values of a message."""
    return f"a whole number from {low} to {high}" + (f" ({unit})" if unit else "")


def allowed(name: str) -> str:
    """Return the allowed values of a pillar option as text.

    :raises KeyError: unknown option.
    """
    option = OPTIONS[name]
    return " or ".join(option.values) or numbers(option.low, option.high, option.unit)


def in_range(name: str, value: Any) -> bool:
    option = OPTIONS[name]
    number = parse_integer(value)
    if option.values:
        return value in option.values
    return number is not None and option.low <= number <= option.high


def check(options: dict, place: str) -> list[Finding]:
    """Return the findings of one link's options.

    :param options: pillar names to values; names that do not exist must have been sorted out before.
    :param place: their place, e.g. ``corosync:layouts:nominal:links:0``.
    """
    findings = []
    for name, value in options.items():
        if not in_range(name, value):
            data: dict[str, Any] = {"place": f"{place}:{name}", "value": value, "allowed": allowed(name)}
            findings.append(found("option-range", words={"given": value}, **data))
    interval, timeout = (parse_integer(options.get(name)) for name in FAST_PING)
    pair = [name for name in FAST_PING if name in options]
    if len(pair) == 1:
        (missing,) = FAST_PING.keys() - {*pair}
        words = {"option": pair[0], "given": options[pair[0]]}
        findings.append(found("option-pair", words=words, place=place, missing=missing))
    elif interval is not None and timeout is not None and timeout < interval:
        data = {"ping_interval": interval, "ping_timeout": timeout}
        words = {"least": 2 * interval}
        findings.append(found("option-timeout-short", place=place, words=words, **data))
    if options.get("transport") == "sctp":
        findings.append(found("option-deprecated", place=f"{place}:transport"))
    if 0 < (parse_integer(options.get("port")) or 0) < TESTED_FROM:
        data = {"place": f"{place}:port", "value": options["port"]}
        findings.append(
            found("option-range", "port", severity="warning", words={"least": TESTED_FROM}, **data)
        )
    if parse_integer(options.get("priority")) == 0:
        findings.append(found("option-priority-zero", place=f"{place}:priority"))
    return findings


def to_conf(options: Mapping[str, Any]) -> dict[str, str]:
    """Return the options under their corosync.conf keys, values as text.

    :returns: e.g. ``{"knet_link_priority": "10"}``.
    """
    return {
        OPTIONS[name].conf: str(value if OPTIONS[name].values else parse_integer(value))
        for name, value in options.items()
    }


def from_conf(options: dict) -> dict:
    """Return the options of an interface block under their pillar names, numbers as int.

    :param options: corosync.conf keys to text; others are left out.
    """
    named = {PILLAR_NAMES[key]: value for key, value in options.items() if key in PILLAR_NAMES}
    return {
        name: value if parse_integer(value) is None else parse_integer(value) for name, value in named.items()
    }


def port(number: int, options: dict) -> int:
    """Return the UDP port of a link."""
    given = parse_integer(options.get("mcastport"))
    return DEFAULT_PORT + number if given is None else given


def get_priority(options: Mapping[str, Any]) -> int:
    """Return the priority of a link; Corosync turns 0, and none, into 1."""
    return parse_integer(options.get(OPTIONS["priority"].conf)) or 1


def rank_links(options: Mapping[int, Mapping[str, Any]]) -> list[int]:
    """Return link numbers, the preferred one first: the highest priority, then the lowest number.

    :param options: ``{link: {corosync.conf key: value}}``.
    """
    return sorted(options, key=lambda number: (-get_priority(options[number]), number))
