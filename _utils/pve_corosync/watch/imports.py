"""Protects guests and their disks from imports that have lost their sender.

An *import* is the receiving end of a replication or migration. When it fails, Proxmox VE rolls back or
destroys the disk that it was writing. The receiving QEMU of a live migration is an import too; it keeps its
VM from starting. The nodes decide which imports are orphans (``node.stalled_transfers``), and an armed watch
has them ended without any cleanup. This does not count as a failover.

The watch cannot repair a half-written disk, or one that a failed move has left on the wrong volume. It mails
those. Even if it is not armed, it has the nodes guard the intact copy of a half-written disk
(``node.replica_guard``), because that loss could not be undone.

The imports are ended only after the watch's check of the cluster has released the watch's lock. To tell
whether an import is an orphan, a node may have to wait for a peer that is offline, and that must not delay
the next check's failover.
"""

from __future__ import annotations

import dataclasses
import time
from typing import Any

from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.report import Report
from pve_corosync.run.backend import ask_nodes
from pve_corosync.run.guest_disks import add_moved_disks
from pve_corosync.run.stalled_transfers import WAIT_S
from pve_corosync.verification.receives import HALF_WRITTEN, MOVE_FAILED, check_receives
from pve_corosync.watch import mails
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.store import REPEAT_AFTER_S, WatchStore

_ANSWER_SCHEMA = {"ended! left": [response_schemas.STALL]}


def outranks(decision: Decision, observed: Cluster, store: WatchStore) -> bool:
    """Return whether a check must not report that all is well, because an import endangers a disk."""
    if decision.do != "nothing" or decision.why["severity"] != "info":
        return False
    nodes = list_importing_nodes(observed)
    return any(node.receiving_guests for node in nodes) or bool(nodes and store.read_import_note())


def guard_disks(managed: ManagedCluster, policy: WatchPolicy, store: WatchStore, observed: Cluster) -> Report:
    """End the disk imports that have lost their sender if the watch is armed; else only report them.

    :returns: The keys to overwrite in the report of the check; ``{}`` if there is nothing to report.
    """
    nodes = list_importing_nodes(observed)
    if not nodes:
        store.remove_import_note()
        return {}
    is_armed = policy.failover is not None and time.time() >= store.load().paused_until
    ended, left = _end_imports(managed, [*filter(_has_import, nodes)], is_armed)
    held = [node.name for node in left if any(stall.get("half_written") for stall in node.stalls)]
    if unguarded := [node.name for node in nodes if node.name in held or node.spoiled_replicas]:
        managed.call_nodes(unguarded, "pvesr.guard_replicas", {}, WAIT_S)
    for item in ended:
        store.fire(item["code"], Decision("nothing", item).to_dict())
    # The VM of an ended QEMU may need a start. The import of a disk leaves nothing to do at night.
    qemus = [item for item in ended if not item["data"]["volume"]]
    mails.queue_on_vms(store, "mail-subject/qemu-ended", qemus)
    dangers = check_receives(add_moved_disks(managed, observed.with_nodes(*left)))
    if not dangers:
        store.remove_import_note()
        return _conclude(store, ended[-1], was_fired=True) | {"findings": ended} if ended else {}
    first = dangers[0]
    advice: dict[str, Any] = {"command": first.get("command", ""), "remedy": first["remedy"]}
    item = found("watch-import", words={"what": first["text"]}, **advice, **first["data"])
    was_fired = _report_dangers(store, item, dangers)
    return _conclude(store, item, was_fired) | {"findings": [*ended, *dangers]}


def list_importing_nodes(observed: Cluster) -> list[Node]:
    """Return the nodes that have an import, or a VM whose disks a failed move or migration endangers."""
    return [
        node
        for node in observed.answered.values()
        if _has_import(node) or node.failed_moves or node.abandoned_jobs or node.spoiled_replicas
    ]


def _has_import(node: Node) -> bool:
    return bool(node.receiving_guests) or any(row["kind"] == "receive" for row in node.transfers)


def _end_imports(
    managed: ManagedCluster, nodes: list[Node], is_armed: bool
) -> tuple[list[Finding], list[Node]]:
    """Have the nodes end their orphaned imports if the watch is armed.

    :returns: A finding for each import that was ended, and the nodes with the other orphans in ``stalls``.
    """
    answers = _call_nodes(managed, nodes, {}) if is_armed else {}
    previews = _call_nodes(managed, [node for node in nodes if node.name not in answers], {"test": True})
    ended = []
    left = []
    for node in nodes:
        answer = answers.get(node.name) or previews.get(node.name) or {"ended": []}
        orphans = answer.get("left") or []
        if node.name not in answers:
            left.append(node.with_facts(stalls=answer["ended"] + orphans))
            continue
        for row in answer["ended"]:
            data = {"node": node.name, "guest": row["guest"], "volume": row["volume"]}
            ended.append(found("watch-import-ended", "" if row["volume"] else "vm", **data))
        receiving = [] if answer["ended"] else node.receiving_guests
        left.append(node.with_facts(stalls=orphans, receiving_guests=receiving))
    return ended, left


def _call_nodes(managed: ManagedCluster, nodes: list[Node], call: dict[str, Any]) -> dict[str, Any]:
    """Return the valid answers of ``pvesr.end_orphans`` by node."""
    names = [node.name for node in nodes]
    return ask_nodes(managed, names, "pvesr.end_orphans", call, WAIT_S, _ANSWER_SCHEMA)[0]


def _report_dangers(store: WatchStore, item: Finding, dangers: list[Finding]) -> bool:
    """Fire the event on the endangered disks, and return whether it was fired.

    The same dangers are not sent again within :data:`REPEAT_AFTER_S`. Those that only the operator can avert
    are also mailed, once.
    """
    now = time.time()
    note = store.read_import_note()
    text = "\n".join(danger["text"] for danger in dangers)
    if note and note["text"] == text and 0 <= now - note["time"] < REPEAT_AFTER_S:
        return False
    known = note["text"] if note else ""
    news = [row for row in dangers if row["text"] not in known and "error" not in row["data"]]
    losses = [row for row in news if row["code"] in (HALF_WRITTEN, MOVE_FAILED)]
    mails.queue_on_vms(store, "mail-subject/endangered", losses)
    store.fire(item["code"], Decision("nothing", item).to_dict())
    store.save_import_note(text, now)
    return True


def _conclude(store: WatchStore, item: Finding, was_fired: bool) -> Report:
    """Save a finding on imports as the result of the watch's check, and return it as keys of its report.

    That check has released the watch's lock by now. Nothing is saved if a newer check holds the lock.

    :param was_fired: Whether an event was sent for the finding.
    """
    event = {"code": item["code"], "text": item["text"], "remedy": item["remedy"], "time": time.time()}
    with store.lock() as is_free:
        if is_free:
            state = store.load()
            store.save(dataclasses.replace(state, checked=event, said=event if was_fired else state.said))
    fields = Decision("nothing", item).to_dict()
    return {"result": fields["code"], "summary": fields["text"], "decision": fields}
