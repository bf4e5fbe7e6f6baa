"""Fleet overview: the status of all clusters of a master, one row each."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Collection
from typing import cast

from pve_corosync.adapters import cluster_store, lookup, master
from pve_corosync.api.settings import SETTINGS, parse_settings
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.fleet import fleet as fleet_status
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.plan.request import build_request
from pve_corosync.report import ClusterRow, Report
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.checks import add_exit_facts
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.survey import Purpose, complete_facts
from pve_corosync.watch import store

log = logging.getLogger(__name__)

#: the number of past runs read per cluster.
RUNS_PER_CLUSTER = 3
#: seconds that the measurements of all clusters may take together, one after another. Once they are spent,
#: the remaining measurements are omitted.
BUDGET_S = 10.0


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


class FleetSurvey:
    """Measures the networks of clusters as status does, where the first facts are not enough.

    It stops when :data:`BUDGET_S` is used up.
    """

    settings = dict.fromkeys(SETTINGS, BUDGET_S)

    def __init__(self, salt_master: master.Master) -> None:
        self.master = salt_master
        self.jid = salt_master.jid
        self.spent = 0.0
        self.minions: dict[str, str] = {}
        self.is_cut_short = False  #: whether the latest cluster missed a measurement for lack of time

    def measure(self, config: ClusterConfig, observed: Cluster, is_unfinished: bool) -> tuple[Cluster, bool]:
        """Return the cluster with its measurements, and whether any were omitted for lack of time.

        :param is_unfinished: The cluster's last run stopped early. The facts for the exit checklist are then
            gathered too, because only that checklist shows what is left to do.
        """
        request = select_active_layout(build_request(config), observed)
        self.minions, self.is_cut_short = request.minions, False
        observed = complete_facts(request, self, observed, Purpose.CHOICE)
        nodes = observed.answered.values() if self.is_cut_short else ()
        observed = observed.with_nodes(*(node.with_facts(lacks_exchange=True) for node in nodes))
        if is_unfinished and not reach.view_networks(request.view(observed)).failed:
            request = request.with_effective_layout(observed)
            observed = add_exit_facts(request, cast(MasterBackend, self), observed)
        return observed, self.is_cut_short

    def call_nodes(self, names: Collection[str], function: str, kwarg: dict, wait: float) -> dict[str, dict]:
        if self.spent >= BUDGET_S:
            self.is_cut_short = True
            return {}
        node_of = {self.minions[name]: name for name in names}
        begun = time.monotonic()
        events = self.master.publish([*node_of], function, kwarg, wait)
        self.spent += time.monotonic() - begun
        return {node_of[minion]: event for minion, event in events.items()}
