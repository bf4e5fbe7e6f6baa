"""Puts an endangered guest disk at the top of the verdict of status. Pure.

A *receive* is the process that imports a disk on the target of a replication or migration. If it is left over
from a broken transfer, it can roll back or destroy the disk. The check amends a finished verdict, and is not
one of the rules that choose it. Only one rule's conclusion becomes the verdict, so as a rule it would hide
the state of the cluster itself from runs and the watch.
"""

from __future__ import annotations

from pve_corosync.commands import Console
from pve_corosync.diagnosis.verdict import DIRE, WELL
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.report import Verdict
from pve_corosync.verification.receives import ORPHANED, RECEIVING


def put_receives_first(verdict: Verdict, receives: list[Finding], console: Console | None = None) -> Verdict:
    """Return the verdict with the command that ends a dangerous disk import in first place.

    The original verdict becomes a note. Only a command that restores quorum keeps the first place, because HA
    resets nodes after a minute.

    :param receives: The findings of ``verification.receives.check_receives``.
    """
    if not receives:
        return verdict
    result = verdict | {"ok": False}
    has_remedy = bool(verdict["command"]) if console else "failover" in verdict
    if has_remedy and verdict["kind"] in (*DIRE, "waiting"):
        result["also"] = [*_format_notes(receives), *verdict["also"]]
        return result
    first, *others = receives
    notes = _format_notes(others)
    if verdict["kind"] != "healthy":
        notes.append(verdict["text"])
    if consoles := result.pop("on", None):
        notes.append(format_message("receiving/consoles", nodes=consoles))
    if verdict["command"] and all(item.get("command") != verdict["command"] for item in receives):
        notes.append(f"  {verdict['command']}")
    result["text"] = _introduce(first, "first")
    result["command"] = first.get("command", "")
    result["also"] = [*notes, *verdict["also"]]
    result.pop("after_repair", None)
    if verdict["kind"] in WELL:
        result["kind"] = "wrong"
    if result["command"] and console and not console.over_ssh:
        result["on"] = [first["data"]["node"]]
    return result


def _format_notes(receives: list[Finding]) -> list[str]:
    notes = []
    for item in receives:
        notes.append(_introduce(item, "next"))
        if "command" in item:
            notes.append(f"  {item['command']}")
    return notes


def _introduce(item: Finding, place: str) -> str:
    """Return a finding's text as it leads to its command, in the ``first`` or a ``next`` place."""
    if item["code"] in (RECEIVING, ORPHANED):
        return format_message(f"receiving/{place}", text=item["text"])
    return f"{item['text']}:" if "command" in item else item["text"]
