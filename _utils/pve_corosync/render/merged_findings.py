"""Warnings that say the same of several nodes, as one line of a screen. The report keeps each. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from pve_corosync.findings import Finding
from pve_corosync.messages import format_message

#: ``{code: code of the finding on the same node that has the cause}``.
CONSEQUENCES = {"runtime-not-file": "runtime-version"}
_ADDRESS = r"\d+(?:\.\d+){3}|[0-9a-f]*(?::[0-9a-f]*){2,7}"


def merge_findings(findings: Sequence[Finding], nodes: Collection[str]) -> list[Finding]:
    """Return the findings, with the first of each kind standing for the others.

    Two are of a kind if they differ only in nodes and addresses. Errors stay, and so does each command.
    """
    name = rf"(?<![\w.])(?:{'|'.join(map(re.escape, sorted(nodes, key=len, reverse=True))) or '(?!)'})(?!\w)"
    present = {(item["code"], str(item["data"].get("node"))) for item in findings}
    kinds: dict[object, list[Finding]] = {}
    for number, item in enumerate(findings):
        if item["severity"] == "error":
            kinds[number] = [item]
        elif (CONSEQUENCES.get(item["code"]), str(item["data"].get("node"))) not in present:
            shape = re.sub(f"{name}|{_ADDRESS}", "", f"{item['text']} {item['remedy']}")
            kinds.setdefault((item["code"], shape, item.get("command")), []).append(item)
    merged = []
    for first, *others in kinds.values():
        about = sorted({node for item in others for node in re.findall(name, item["text"])})
        if about:
            words = {"text": first["text"], "count": len(others), "nodes": about}
            merged.append(first | {"text": format_message("likewise", **words)})
        else:
            merged += [first, *others]
    return merged
