"""Fleet overview: the status of all clusters of a master, one row each."""

from __future__ import annotations

import logging
import os
import time

from pve_corosync import api
from pve_corosync.adapters import cluster_store, lookup, master
from pve_corosync.fleet import fleet as judge_fleet
from pve_corosync.watch import store

log = logging.getLogger(__name__)

#: the number of past runs read per cluster.
PAST_OF_EACH = 3


def fleet(here: master.Master) -> dict:
    settings = api.settings(here.opts.get("pve_corosync"))
    owners = lookup.fleet(here, settings["minions"])
    answers = here.facts(owners, "corosync.fleet_facts", settings["gather_timeout"])
    clusters, moved = judge_fleet.sort(owners, answers)
    if moved:
        clusters, _moved = judge_fleet.sort(lookup.fleet(here, settings["minions"], moved), answers)
    accepted = here.accepted("*", "glob")
    rows = [_row(here, name, group, accepted) for name, group in clusters.items()]
    report = judge_fleet.report(rows, lookup.get(here.state_dir(), lookup.FLEET), time.time())
    lookup.put(here.state_dir(), lookup.FLEET, judge_fleet.memory(report["clusters"]))
    return report


def _row(here: master.Master, name: str, group: dict, accepted: set[str]) -> dict:
    try:
        folder = os.path.join(here.state_dir(), lookup.folder_name(name))
        past = cluster_store.past_runs(folder, PAST_OF_EACH)
        minions = api.members(group["pillar"]) if group["pillar"] else {}
        kept = store.known(here, name, minions)
        return judge_fleet.judge(name, group, accepted, past, kept)
    except Exception as exc:
        log.exception("cluster %s", name)  # an error in one cluster must not hide the others
        return judge_fleet.broken(name, group, repr(exc))
