"""Merging similar warnings about several nodes into one line on the screen. Pure.

The report itself keeps every finding.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from pve_corosync.findings import Finding
from pve_corosync.messages import format_message

#: ``{code of a consequence: code of its cause}``. A consequence is hidden if its node also has the cause,
#: unless the consequence is an error.
CONSEQUENCES = {"runtime-not-file": "runtime-version"}
_ADDRESS = r"\d+(?:\.\d+){3}|[0-9a-f]*(?::[0-9a-f]*){2,7}"


def merge_findings(findings: Sequence[Finding], nodes: Collection[str]) -> list[Finding]:
    """Return the findings, with each group of similar findings merged into its first finding.

    Findings are similar if their texts and remedies differ only in node names and addresses. Errors are never
    merged, and neither are findings with different commands. A finding in :data:`CONSEQUENCES` is dropped if
    it is no error and its node also has the cause.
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
