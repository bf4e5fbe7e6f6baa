"""The last good pillar `corosync`, a fallback if the current one is broken or unavailable. Pure."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Any

from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.pillar.digest import compute_digest
from pve_corosync.texts import lasting


def should_replace(last: Any, compiled: Any) -> bool:
    """Return whether the last good pillar replaces one that did not compile completely.

    A partial pillar may pass validation and still lack the failover layout.
    """
    if not isinstance(last, dict):
        return False
    if parse_pillar(compiled).errors:
        return True
    parts = ((last, compiled), *((last.get(key) or {}, compiled[key]) for key in ("nodes", "layouts")))
    return any(set(map(str, before)) - set(map(str, now)) for before, now in parts)


def is_intact(compiled: Any, copies: Iterable[dict]) -> bool:
    """Return whether a compile error has left the key untouched: it is valid, and equals all good copies.

    :param copies: the nodes' answers, as ``cached_pillar.describe_pillar`` makes them. Up to 0.5.0 they lack
        ``is_good``, and only a pillar with a date is known to have compiled.
    """
    good = [row["pillar"] for row in copies if row["pillar"] and row.get("is_good", row["since"] is not None)]
    digests = {compute_digest(pillar) for pillar in good}
    return digests == {compute_digest(compiled)} and not parse_pillar(compiled).errors


def describe_fallback(since: float | None) -> str:
    """Return the text to append to a compile error when the last good pillar is used.

    :param since: when that pillar was received, in seconds since the epoch; None if unknown.
    """
    return (
        format_message("last-pillar/of", age=_format_age(since)) if since else format_message("last-pillar")
    )


def make_fallback_finding(since: float) -> Finding:
    """Return the finding that a masterless run uses the last good pillar."""
    return found("pillar-last", words={"age": _format_age(since)}, since=since)


def _format_age(since: float) -> str:
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(since))
    return format_message("last-pillar/age", when=when, ago=lasting(time.time() - since))
