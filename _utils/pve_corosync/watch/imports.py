"""Protects guests and their disks from imports that have lost their sender.

An *import* is the receiving end of a replication or migration. When it fails, Proxmox VE rolls back or
destroys the disk that it was writing. The receiving QEMU of a live migration is an import too; it keeps its
VM from starting. The nodes decide which imports are orphans (``node.stalled_transfers``), and an armed watch
has them ended without any cleanup. This does not count as a failover.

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
from pve_corosync.plan import phases
from pve_corosync.report import Report
from pve_corosync.run.stalled_transfers import WAIT_S
from pve_corosync.tools import salt_errors
from pve_corosync.verification.receives import check_receives
from pve_corosync.watch import mails
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.store import REPEAT_AFTER_S, WatchStore

_ANSWER_SCHEMA = {"ended!": [response_schemas.TRANSFER]}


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
    if is_armed:
        ended, left = _end_imports(managed, nodes)
    else:
        ended, left = [], _add_orphans(managed, nodes)
    for item in ended:
        store.fire(item["code"], Decision("nothing", item).to_dict())
    mails.queue_ended_vms(store, ended)
    dangers = check_receives(observed.with_nodes(*left).as_seen_by(*(node.name for node in left)))
    if not dangers:
        store.remove_import_note()
        if not ended:
            return {}
        return _conclude(store, ended[-1], was_fired=True) | {"findings": ended}
    first = dangers[0]
    item = found("watch-import", command=first["command"], words={"what": first["text"]}, **first["data"])
    was_fired = _report_danger(store, item)
    return _conclude(store, item, was_fired) | {"findings": [*ended, *dangers]}


def list_importing_nodes(observed: Cluster) -> list[Node]:
    return [
        node
        for node in observed.answered.values()
        if node.receiving_guests or any(row["kind"] == "receive" for row in node.transfers)
    ]


def _end_imports(managed: ManagedCluster, nodes: list[Node]) -> tuple[list[Finding], list[Node]]:
    """Have the nodes end their orphaned imports.

    :returns: A finding for each import that was ended, and the nodes that have ended no import.
    """
    answers, errors = _call_nodes(managed, nodes, "pvesr.end_orphans", {})
    for node in nodes:
        if node.receiving_guests and salt_errors.classify_error(errors.get(node.name, "")) == "unavailable":
            # The node runs an earlier release, which lacks pvesr.end_orphans.
            call = {"guests": node.receiving_guests}
            answers |= _call_nodes(managed, [node], "pvesr.end_receives", call)[0]
    ended = []
    for name, rows in sorted(answers.items()):
        for row in rows:
            case = "" if row["volume"] else "vm"
            ended.append(
                found("watch-import-ended", case, node=name, guest=row["guest"], volume=row["volume"])
            )
    failed = [node for node in nodes if node.name not in answers]
    unchanged = [node for node in nodes if answers.get(node.name) == []]
    return ended, unchanged + (_add_orphans(managed, failed) if failed else [])


def _add_orphans(managed: ManagedCluster, nodes: list[Node]) -> list[Node]:
    """Ask the nodes for their orphaned imports, and return the nodes with the answers in ``Node.stalls``."""
    answers = _call_nodes(managed, nodes, "pvesr.end_orphans", {"test": True})[0]
    schema = [response_schemas.STALL]
    return [
        node.with_facts(stalls=response_schemas.checked(answers.get(node.name), schema)[0]) for node in nodes
    ]


def _call_nodes(
    managed: ManagedCluster, nodes: list[Node], function: str, call: dict[str, Any]
) -> tuple[dict[str, list[dict[str, Any]]], dict[str, str]]:
    """Call a Salt function that ends disk imports (receivers of a replication or migration) on the nodes.

    :returns: ``{node: the imports that it has ended, or would end with test=True}`` and ``{node: error}``.
    """
    names = [node.name for node in nodes]
    answers, errors = phases.values(names, managed.call_nodes(names, function, call, WAIT_S))
    checked = {name: response_schemas.checked(answer, _ANSWER_SCHEMA)[0] for name, answer in answers.items()}
    return {name: answer["ended"] for name, answer in checked.items() if answer}, errors


def _report_danger(store: WatchStore, item: Finding) -> bool:
    """Fire the event on an endangered disk, and return whether it was fired.

    The same text is not sent again within :data:`REPEAT_AFTER_S`.
    """
    now = time.time()
    note = store.read_import_note()
    if note and note["text"] == item["text"] and 0 <= now - note["time"] < REPEAT_AFTER_S:
        return False
    store.fire(item["code"], Decision("nothing", item).to_dict())
    store.save_import_note(item["text"], now)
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
