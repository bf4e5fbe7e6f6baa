"""Whether the nodes have the master's code and pillar. Pure.

A minion keeps its pillar until it is refreshed, and goes by it in all that it does by itself: highstate,
beacon, a change without a master. The master compiles the pillar of one node only, since that costs it up to
a second each; so every node reports the digest of what it has.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.digest import compute_digest


def check_code(
    minions: dict[str, str], nodes: dict[str, Node], code: dict[str, str | None], skip: Collection[str] = ()
) -> list[Finding]:
    """Return the findings on code that differs from the master's; :func:`decode_cluster` explains the
    arguments."""
    theirs = {name: node.code for name, node in nodes.items() if name not in skip}
    other = [name for name, digest in theirs.items() if any(digest.get(k) != v for k, v in code.items() if v)]
    here = _format_digest(code)
    there = {name: _format_digest(theirs[name]) for name in other}
    # without quorum a failover cannot wait for a sync; each release works with the others (tests/compat)
    severity = "warning" if all(node.lost_quorum for node in nodes.values()) else None
    if len(other) == len(theirs) > 1 and len(set(there.values())) == 1 and theirs[other[0]]:
        ids = ",".join(minions[name] for name in other)
        words = {"master": here, "theirs": there[other[0]], "minions": ids}
        return [found("code-differs", "master", severity=severity, words=words, nodes=other)]
    findings = []
    for name in other:
        words = {"master": here, "theirs": there[name], "minion": minions[name]}
        data: dict[str, Any] = {"node": name, "code": theirs[name], "here": code}
        findings.append(found("code-differs", severity=severity, words=words, **data))
    return findings


def _format_digest(code: dict) -> str:
    return "/".join(str(value) for value in code.values() if value) or format_message("answer/old-code")


def check_pillar(
    minions: dict[str, str], nodes: dict[str, Node], pillar: object, skip: Collection[str] = ()
) -> list[Finding]:
    """Return the finding on nodes that have another pillar; a node that does not tell it is not compared.

    A warning: a run goes by the master's pillar alone.

    :param pillar: the key `corosync` that the master works with. :param nodes: as for :func:`check_code`.
    """
    here = compute_digest(pillar)
    theirs = {name: node.pillar for name, node in nodes.items() if name not in skip}
    other = [name for name, have in theirs.items() if have not in (None, here)]
    if not other:
        return []
    target = f"{'-L ' if len(other) > 1 else ''}{','.join(minions[name] for name in other)}"
    words = {"target": target, "minion": minions[other[0]]}
    case = "" if any(theirs[name] for name in other) else "none"
    return [found("pillar-differs", case, words=words, nodes=other)]
