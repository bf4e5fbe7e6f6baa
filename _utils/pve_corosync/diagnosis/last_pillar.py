"""The last good pillar `corosync`, if today's does not compile or cannot be had: when it counts, its age in
words. Pure.
"""

from __future__ import annotations

import time
from typing import Any

from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import schema
from pve_corosync.texts import lasting


def counts(last: Any, compiled: Any) -> bool:
    """Return whether the last good pillar replaces one that did not compile completely.

    What is left may pass its own checks, and lack the layout to fail over to.
    """
    if not isinstance(last, dict):
        return False
    try:
        schema.load(compiled)
    except schema.LayoutError:
        return True
    parts = ((last, compiled), *((last.get(key) or {}, compiled[key]) for key in ("nodes", "layouts")))
    return any(set(map(str, before)) - set(map(str, now)) for before, now in parts)


def used(since: float | None) -> str:
    """Return the end of a sentence on a pillar that does not compile.

    :param since: when the last good one came, in seconds of the epoch; None if that is not known.
    """
    return format_message("last-pillar/of", age=_age(since)) if since else format_message("last-pillar")


def alone(since: float) -> Finding:
    """Return the finding on a node that has no master to ask."""
    return found("pillar-last", words={"age": _age(since)}, since=since)


def _age(since: float) -> str:
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(since))
    return format_message("last-pillar/age", when=when, ago=lasting(time.time() - since))
