"""Syncs nodes that have missed an upgrade while nothing is urgent, so that no failover has to."""

from __future__ import annotations

from collections.abc import Sequence

from pve_corosync.cluster.sync_state import list_outdated
from pve_corosync.findings import found
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.code_sync import sync_nodes
from pve_corosync.watch import traits
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.state import State
from pve_corosync.watch.store import WatchStore
from pve_corosync.watch.watched_cluster import Answers

#: seconds until a sync that has not helped is tried again.
RETRY_S = 3600


def list_due(state: State, decision: Decision, policy: WatchPolicy, seen: Answers, now: float) -> list[str]:
    """Return the nodes to sync after a check. A watch that only reports changes nothing.

    If no node has the master's code, an upgrade is under way, which syncs the nodes itself.
    """
    outdated = list_outdated(seen.findings)
    is_upgrade_over = len(outdated) < len(seen.observed.answered)
    may_act = policy.failover and decision.has(traits.AT_REST) and not seen.facts.locked
    return outdated if may_act and is_upgrade_over and abs(now - state.synced) >= RETRY_S else []


def sync(backend: MasterBackend, kept: WatchStore, nodes: Sequence[str]) -> None:
    """Sync nodes, and send an event on those that have the master's code afterwards.

    Call it without the watch's lock, so that a slow sync delays no failover.
    """
    if nodes and sync_nodes(backend, nodes):
        observed, findings = backend.gather()
        if synced := sorted({*nodes}.intersection(observed.answered).difference(list_outdated(findings))):
            item = found("watch-synced", nodes=synced)
            kept.fire(item["code"], Decision("nothing", item).to_dict())
