"""Fleet overview: the status of all clusters of a master, one row each."""

from __future__ import annotations

import logging
import os
import time

from pve_corosync.adapters import cluster_store, lookup, master
from pve_corosync.api.settings import parse_settings
from pve_corosync.fleet import fleet as fleet_status
from pve_corosync.fleet.measurement import FleetSurvey
from pve_corosync.pillar import reader
from pve_corosync.report import ClusterRow, Report
from pve_corosync.watch import store

log = logging.getLogger(__name__)

#: the number of past runs read per cluster.
RUNS_PER_CLUSTER = 3


def build_overview(salt_master: master.Master) -> Report:
    settings = parse_settings(salt_master.opts.get("pve_corosync"))
    owners = lookup.fleet(salt_master, settings["minions"])
    answers = salt_master.facts(owners, "corosync.fleet_facts", settings["gather_timeout"])
    clusters, moved = fleet_status.sort(owners, answers)
    if moved:
        clusters, _moved = fleet_status.sort(lookup.fleet(salt_master, settings["minions"], moved), answers)
    accepted = salt_master.accepted("*", "glob")
    survey = FleetSurvey(salt_master)
    rows = [_build_row(salt_master, survey, name, group, accepted) for name, group in clusters.items()]
    report = fleet_status.report(rows, lookup.get(salt_master.state_dir(), lookup.FLEET), time.time())
    lookup.put(salt_master.state_dir(), lookup.FLEET, fleet_status.memory(report["clusters"]))
    return report


def _build_row(
    salt_master: master.Master, survey: FleetSurvey, name: str, group: dict, accepted: set[str]
) -> ClusterRow:
    try:
        folder = os.path.join(salt_master.state_dir(), lookup.folder_name(name))
        past_runs = cluster_store.read_past_runs(folder, RUNS_PER_CLUSTER)
        minions = reader.map_minions(group["pillar"]) if group["pillar"] else {}
        watch_status = store.read_watch_data(salt_master, name, minions)
        return fleet_status.judge(name, group, accepted, past_runs, watch_status, survey.measure)
    except Exception as exc:
        log.exception("cluster %s", name)  # an error in one cluster must not hide the others
        return fleet_status.broken(name, group, repr(exc))
