"""The work of ``corosync.status`` on the master, for one cluster, with its warnings about that master."""

from __future__ import annotations

import os
import time
from typing import Any

from pve_corosync.adapters import lookup
from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import number, text
from pve_corosync.diagnosis.master_host import check_master_host, locate_master
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.node import free_space, stored_records
from pve_corosync.report import Report
from pve_corosync.rules.stored_files import report_damaged
from pve_corosync.run.backend import ask_nodes
from pve_corosync.run.status import examine_cluster

PLACE = "master-place.json"
#: seconds for which status caches whether the master runs inside the cluster. A master rarely moves
#: without a reboot, and a node needs a second to list its guests.
PLACE_KEPT_S = 86400
_PLACE_SCHEMA = {"boot!": text, "nodes!": [text], "time!": number, "place!": {text: text}}


def query_status(managed: ManagedCluster, watched_since: float | None) -> tuple[Report, Cluster]:
    """Query the nodes; return the report of ``corosync.status``, and the cluster that it describes."""
    observed, findings = managed.gather_unlocked()
    history = {"past": managed.read_past_runs(), "watched_since": watched_since}
    findings += managed.master.served()
    findings += report_damaged(stored_records.find_damaged(managed.folder))
    findings += _check_disk(managed)
    report, observed = examine_cluster(
        managed.name, managed.parsed_pillar, managed, observed, findings, skip=managed.skip, **history
    )
    # Check whether the master runs inside the cluster only if the cluster is healthy. The check may call the
    # nodes, which would delay the report of a fault.
    if report["verdict"]["ok"]:
        report["findings"] = ordered([*report["findings"], *_check_place(managed, observed)])
    return report, observed


def _check_disk(managed: ManagedCluster) -> list[Finding]:
    """Return a warning if the disk of ``cachedir`` is almost full. A full disk stops all jobs and runners."""
    rows = free_space.list_low_disks([managed.master.opts["cachedir"]])
    return [found("master-disk-low", row["lacks"], **row) for row in rows]


def _check_place(managed: ManagedCluster, observed: Cluster) -> list[Finding]:
    """Return a warning if the master is a node or a guest of the cluster."""
    nodes = sorted(observed.answered)
    path = os.path.join(managed.folder, PLACE)
    kept = stored_records.read(path, _PLACE_SCHEMA) if os.access(path, os.R_OK) else None
    is_recent = kept and 0 <= time.time() - kept["time"] < PLACE_KEPT_S
    if kept and is_recent and (kept["boot"], kept["nodes"]) == (managed.boot, nodes):
        return check_master_host(kept["place"])
    failures: dict[str, str] = {}

    def query(function: str, call: dict[str, Any]) -> dict[str, Any]:
        answers, errors = ask_nodes(managed, nodes, function, call, managed.settings["gather_timeout"])
        failures.update(errors)
        return answers

    place = locate_master(managed.boot, managed.machine_ids, query)
    if place or not failures:
        lookup.write(path, {"boot": managed.boot, "nodes": nodes, "time": time.time(), "place": place})
    return check_master_host(place)
