"""Whether the nodes have the master's code and pillar. Pure.

A minion keeps its pillar until the next refresh. It uses that copy for highstate, for the beacon and for a
change without a master. The master compiles the pillar of only one node, because each takes up to a second.
So every node reports a digest of its copy for comparison.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.quality import list_disturbing_paths
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.digest import compute_digest

CODE = "code-differs"


def check_code(
    minions: dict[str, str],
    nodes: dict[str, Node],
    code: dict[str, str | None],
    skip: Collection[str] = (),
    is_admitted: bool = False,
) -> list[Finding]:
    """Return the findings on nodes whose copy of this project's code differs from the master's.

    Such a finding is an error that keeps a run from starting. It is only a warning in a run that has already
    started, and in an outage, which cannot wait for a sync. A failover syncs such nodes itself
    (``run.code_sync``).

    ``cluster.responses.decode_cluster`` explains the arguments.
    """
    digests = {name: node.code for name, node in nodes.items() if name not in skip}
    differing = [
        name for name, digest in digests.items() if any(digest.get(k) != v for k, v in code.items() if v)
    ]
    master_digest = _format_digest(code)
    formatted = {name: _format_digest(digests[name]) for name in differing}
    severity = "warning" if is_admitted or _has_outage(nodes) else None
    do_all_differ = len(digests) > 1 and len(differing) == len(digests)
    do_nodes_agree = len(set(formatted.values())) == 1
    # If all nodes have the same code and only the master differs, report one finding on the master.
    if do_all_differ and do_nodes_agree and digests[differing[0]]:
        ids = [minions[name] for name in differing]
        words = {"master": master_digest, "theirs": formatted[differing[0]], "minions": ids}
        variant = "master-package" if commands.IS_PACKAGE else "master"
        return [found("code-differs", variant, severity=severity, words=words, nodes=differing)]
    findings = []
    for name in differing:
        words = {"master": master_digest, "theirs": formatted[name], "minion": minions[name]}
        data: dict[str, Any] = {"node": name, "code": digests[name], "here": code}
        findings.append(found("code-differs", severity=severity, words=words, **data))
    return findings


def list_outdated(findings: Iterable[Finding]) -> list[str]:
    """Return the nodes that the findings of :func:`check_code` name."""
    rows = [item["data"] for item in findings if item["code"] == CODE]
    return sorted({name for data in rows for name in data.get("nodes") or [data["node"]]})


def drop_outdated(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings without those of :func:`check_code`."""
    return [item for item in findings if item["code"] != CODE]


def admit_outdated(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings, with those of :func:`check_code` as warnings."""
    return [
        item | {"severity": "warning", "forceable": False} if item["code"] == CODE else item
        for item in findings
    ]


def _has_outage(nodes: dict[str, Node]) -> bool:
    """Return whether all nodes have lost quorum, or a link is down or stalls writes.

    A link counts as down only between two nodes on which Corosync runs.
    """
    if list_disturbing_paths(Cluster(nodes)):
        return True
    running = [node for node in nodes.values() if node.runs]
    links = [up for node in running for peer in running for up in node.links.get(peer.name, {}).values()]
    return not all(links) or all(node.lost_quorum for node in nodes.values())


def _format_digest(code: dict) -> str:
    return "/".join(str(value) for value in code.values() if value) or format_message("answer/old-code")


def check_pillar(
    minions: dict[str, str], nodes: dict[str, Node], pillar: object, skip: Collection[str] = ()
) -> list[Finding]:
    """Return a finding on the nodes whose pillar differs from the master's.

    The finding is only a warning, because a run uses the master's pillar alone. A node that reports no digest
    of its pillar is not compared.

    :param nodes: ``{name: node}`` of the nodes that have answered.
    :param pillar: The value of the pillar key ``corosync`` that the master uses.
    """
    master_digest = compute_digest(pillar)
    digests = {name: node.pillar for name, node in nodes.items() if name not in skip}
    differing = [name for name, digest in digests.items() if digest not in (None, master_digest)]
    if not differing:
        return []
    target = f"{'-L ' if len(differing) > 1 else ''}{','.join(minions[name] for name in differing)}"
    words = {"target": target, "minion": minions[differing[0]]}
    variant = "" if any(digests[name] for name in differing) else "none"
    return [found("pillar-differs", variant, words=words, nodes=differing)]
