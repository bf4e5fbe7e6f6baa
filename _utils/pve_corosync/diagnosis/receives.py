"""The place of an impending rollback of a guest's disks in the verdict of status. Pure.

It is no rule of the verdict: runs and the watch must still see what is wrong with the cluster.
"""

from __future__ import annotations

from pve_corosync.commands import Console
from pve_corosync.diagnosis.verdict import DIRE, WELL
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.report import Verdict


def put_receives_first(verdict: Verdict, receives: list[Finding], console: Console | None = None) -> Verdict:
    """Return a verdict that begins with the command to end a receive.

    Only a command that restores quorum stays ahead of it, because HA resets nodes after a minute.

    :param receives: from ``verification.receives.check_receives``.
    """
    if not receives:
        return verdict
    result = verdict.copy()
    result["ok"] = False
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
    if verdict["command"] and all(item["command"] != verdict["command"] for item in receives):
        notes.append(f"  {verdict['command']}")
    result["text"] = format_message("receiving/first", text=first["text"])
    result["command"] = first["command"]
    result["also"] = [*notes, *verdict["also"]]
    result.pop("after_repair", None)
    if verdict["kind"] in WELL:
        result["kind"] = "wrong"
    if console and not console.over_ssh:
        result["on"] = [first["data"]["node"]]
    return result


def _format_notes(receives: list[Finding]) -> list[str]:
    notes = []
    for item in receives:
        notes += [format_message("receiving/next", text=item["text"]), f"  {item['command']}"]
    return notes
