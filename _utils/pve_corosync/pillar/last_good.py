"""The last good pillar `corosync`, a fallback if the current one is broken, invalid or missing. Pure."""

from __future__ import annotations

import difflib
import time
from collections.abc import Iterable
from typing import Any

from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.pillar.digest import compute_digest
from pve_corosync.texts import lasting

#: the code of the warning that the current pillar is invalid, and the last good pillar is used instead.
INVALID = "pillar-invalid"
#: the entry in a pillar's ``_errors`` which means that the master is still compiling that pillar.
LATE = "late"
UNKNOWN_KEY = ("pillar-unknown-key", "option-unknown")
#: lower-case values that people write to turn off the watch or its failover. Most of them are invalid.
OFF = frozenset({"false", "off", "no", "0", "never", "disabled", "manual", "ask"})


def should_replace(last: Any, compiled: Any) -> bool:
    """Return whether the last good pillar replaces one that did not compile completely.

    It does if ``compiled`` is invalid, or lacks a top-level key, a node or a layout that ``last`` has. A
    partial pillar may pass validation and still lack the failover layout.
    """
    if not isinstance(last, dict):
        return False
    if parse_pillar(compiled).errors:
        return True
    parts = ((last, compiled), *((last.get(key) or {}, compiled[key]) for key in ("nodes", "layouts")))
    return any(set(map(str, before)) - set(map(str, now)) for before, now in parts)


def check_invalid(current: Any, last: Any, since: float | None = None) -> list[Finding]:
    """Return a warning if the current pillar is invalid and the last good pillar can be used instead.

    :param since: When the last good pillar was received, in seconds since the epoch; None if unknown.
    """
    problems = [] if current is None else parse_pillar(current).errors
    if not problems or not (config := parse_pillar(last).config):
        return []
    name = current.get("cluster_name") if isinstance(current, dict) else None
    if name != config.cluster_name and parse_pillar(config.raw_pillar | {"cluster_name": name}).config:
        # The current pillar names another cluster, so the node is being moved there. The last good pillar
        # belongs to the old cluster, and must not be used.
        return []
    error = problems[0]["text"]
    if problems[1:]:
        error = format_message("more", text=error, count=len(problems) - 1)
    words = {"error": error, "used": describe_fallback(since)}
    return [found(INVALID, words=words, remedy=problems[0]["remedy"], errors=problems)]


def build_stand_in(current: Any, last: dict, is_complete: bool = True) -> dict:
    """Return the last good pillar, with the watch or its failover off if the current pillar turns that off.

    The watch acts by itself, so the operator's wish to stop it counts even in a pillar with errors.

    :param is_complete: All files of the current pillar have compiled, so a missing key was really removed.
    """
    if not isinstance(current, dict) or not isinstance(last.get("watch"), dict):
        return last
    counts_absence = is_complete and not _has_stray_watch_key(current)

    def is_off(value: Any) -> bool:
        if value in (None, ""):
            return counts_absence
        return str(value).lower() in OFF and str(value) not in map(str, last["layouts"])

    watch = current.get("watch")
    if is_off(watch.get("enabled", True) if isinstance(watch, dict) else watch):
        return last | {"watch": False}
    if isinstance(watch, dict) and "failover" in last["watch"] and is_off(watch.get("failover")):
        return last | {"watch": {}}
    return last


def _has_stray_watch_key(pillar: dict) -> bool:
    """Return whether an unknown key may be ``watch`` or its ``failover``, misspelled or wrongly indented."""
    problems = [item for item in parse_pillar(pillar).errors if item["code"] in UNKNOWN_KEY]
    unknown = [item["data"]["place"].rpartition(":")[2] for item in problems]
    return any(difflib.get_close_matches(key.lower(), ("corosync", "watch", "failover")) for key in unknown)


def list_validation_errors(findings: Iterable[Finding]) -> list[Finding]:
    """Return the validation errors that are stored in the warning ``pillar-invalid``; [] without it.

    :func:`check_invalid` gives that warning if the last good pillar replaces an invalid one.
    """
    return [error for item in findings if item["code"] == INVALID for error in item["data"]["errors"]]


def restore_validation_errors(findings: list[Finding]) -> list[Finding]:
    """Return the findings with the warning ``pillar-invalid`` replaced by the pillar's validation errors.

    Use this unless there is an outage. In an outage the warning stays, so that a failover can proceed.
    """
    return [*list_validation_errors(findings), *(item for item in findings if item["code"] != INVALID)]


def is_intact(compiled: Any, copies: Iterable[dict]) -> bool:
    """Return whether the key ``corosync`` is unaffected by a compile error elsewhere in the pillar.

    It is unaffected if it is valid, and equals all good copies on the nodes. A copy is good if it comes from
    a pillar that compiled without errors. Without any good copy, the result is False.

    :param copies: The nodes' answers from ``cached_pillar.describe_pillar``.
    """
    good = [row["pillar"] for row in copies if row["pillar"] and row["is_good"]]
    digests = {compute_digest(pillar) for pillar in good}
    return digests == {compute_digest(compiled)} and not parse_pillar(compiled).errors


def describe_fallback(since: float | None) -> str:
    """Return the text to append to an error when the last good pillar is used.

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
