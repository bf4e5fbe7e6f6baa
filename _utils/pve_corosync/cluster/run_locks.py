"""The locks that other runs hold, whether these runs are still active or have died. Pure."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Collection

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found


def drop_dead_locks(
    cluster: Cluster, finished_runs: Collection[str]
) -> tuple[Cluster, dict[str, str], list[Finding]]:
    """Remove the locks of dead runs from the nodes' facts.

    :param finished_runs: The IDs of the runs that are no longer active.
    :returns: The cluster without these locks, ``{node: run ID}`` of the locks, and a finding on each dead
        run.
    """
    nodes = cluster.answered
    findings = []
    locks = {name: str(node.busy.get("txn")) for name, node in nodes.items() if node.busy}
    held = {name: txn for name, txn in locks.items() if txn in finished_runs or is_stranded(nodes[name])}
    for txn in sorted(set(held.values())):
        holders = sorted(name for name in held if held[name] == txn)
        variant = "" if txn in finished_runs else "stranded"
        findings.append(found("run-dead", variant, txn=txn, words={"nodes": holders}))
    return cluster.with_nodes(*(nodes[name].with_facts(busy=None) for name in held)), held, findings


def is_stranded(node: Node) -> bool:
    """Return whether a node without quorum is locked by a run that was started on that very node.

    Such a run needs quorum, so it counts as dead. The result is False for the lock of a local step or a
    rollback, because these need no quorum. Their run IDs have a suffix after the node's name.
    """
    own_run = rf"\d{{8}}T\d{{6}}-{re.escape(node.called)}"
    return node.lost_quorum and bool(re.fullmatch(own_run, node.busy.get("txn") or ""))


def describe_held_lock(text: str) -> Finding:
    """Return the finding on a lock that another run holds.

    :param text: what that run wrote into the lock file: ``{"jid", "pid", "start"}`` as JSON.
    """
    try:
        held = json.loads(text)
        data = {"jid": str(held["jid"]), "pid": held["pid"], "start": held["start"]}
        since = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(held["start"]))
    except (ValueError, KeyError, TypeError):
        return found("run-under-way", "just-begun")
    return found("run-under-way", words={"since": since}, **data)
