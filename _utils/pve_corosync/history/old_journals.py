"""Converts the journals of the first releases as they are read. Pure."""

from __future__ import annotations

from typing import Any

from pve_corosync.findings import CODES

#: the keys that every line of a run's journal has. A line with no other key is an action of a rebuild, as
#: releases up to 4a41133 record it.
JOURNAL_KEYS = {"event", "time", "at", "jid", "cluster"}


def convert_journal(lines: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the lines of a journal in the current form.

    In releases up to commit 4a41133, a rebuild records only the text of each action, and a successful run
    only the codes of its findings. Each action then counts as successful, and each code gets its title as
    text. The release f11903f records no findings, and no state before the first step. That state is derived
    from the recorded partitions.
    """
    converted = []
    regained = any("quorate" in (line.get("seconds") or ()) for line in lines if line["event"] == "ended")
    for previous, line in zip([lines[0], *lines], lines):
        derived: dict[str, Any] = {}
        if not set(line) - JOURNAL_KEYS:
            derived = {"text": line["event"], "ok": True, "seconds": line["at"] - previous["at"]}
        elif "partitions" in line and "state" not in line:
            derived = {"state": _derive_state(line["partitions"], regained)}
        elif line["event"] == "ended" and not line.get("findings"):
            rows = [CODES[code] for code in dict.fromkeys(line.get("codes") or ()) if code in CODES]
            derived = {"findings": [{"severity": row["severity"], "text": row["title"]} for row in rows]}
        converted.append(line | derived)
    return converted


def _derive_state(partitions: list[list[str]], regained: bool) -> list[dict[str, Any]]:
    """Return a row for each node with its state before the first step, for a journal that lacks these.

    If the run restored quorum (``regained``), the nodes of each partition without a majority get ``quorate``
    and ``writable`` as False. Every other row has only the key ``node``.
    """
    count = sum(map(len, partitions))
    state = []
    for partition in partitions:
        known = {"quorate": False, "writable": False} if regained and 2 * len(partition) <= count else {}
        state += [{"node": node, **known} for node in partition]
    return state
