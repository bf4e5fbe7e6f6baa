"""How the clusters of a master are: one in full, or all of them in a row each."""

from __future__ import annotations

import logging
import os
import time
from typing import Any

from pve_corosync import api
from pve_corosync.cluster import reach
from pve_corosync.fleet import fleet as judge_fleet
from pve_corosync.judge import status as status_of
from pve_corosync.node import stored
from pve_corosync.ports import cluster_folder, lookup, master
from pve_corosync.rules.stored_files import report_damaged
from pve_corosync.run import checks, ping
from pve_corosync.run.request import Request
from pve_corosync.watch import memory, shown

log = logging.getLogger(__name__)

#: how many past runs a status looks at, and the fleet of each cluster.
PAST = 20
PAST_OF_EACH = 3


def status(managed: master.ManagedCluster) -> dict:
    observed, findings = managed.see()
    about: dict[str, Any] = {
        "skip": managed.skip,
        "past": cluster_folder.past_runs(managed.folder, PAST),
    }
    kept = memory.known(managed.master, managed.name, managed.minions)
    findings += managed.master.served()
    findings += report_damaged(stored.find_damaged(managed.folder))
    report = status_of.judge(managed.name, managed.pillar, observed, findings, **about)
    if report["in_force"]:
        request = Request(managed.pillar, report["in_force"][0], skip=managed.skip).fitted(observed)
        detailed = ping.add_pings(request, managed, observed)
        # over a network that is down, the ssh of the exit facts would only time out
        if not report["retcode"] and not reach.is_any_used_down(
            detailed.toward(request.layout, request.skip)
        ):
            detailed = checks.with_exit_facts(request, managed, detailed)
        if detailed is not observed:
            observed = detailed
            report = status_of.judge(managed.name, managed.pillar, observed, findings, **about)
    return shown.with_watch(report, managed.pillar, kept, observed)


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
        past = cluster_folder.past_runs(folder, PAST_OF_EACH)
        minions = api.members(group["pillar"]) if group["pillar"] else {}
        kept = memory.known(here, name, minions)
        return judge_fleet.judge(name, group, accepted, past, kept)
    except Exception as exc:
        log.exception("cluster %s", name)  # the answers of one cluster must not hide all others
        return judge_fleet.broken(name, group, repr(exc))
