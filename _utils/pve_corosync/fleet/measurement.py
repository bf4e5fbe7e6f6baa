"""Further network measurements for the fleet overview, where the facts from its first call are not enough."""

from __future__ import annotations

import time
from collections.abc import Collection
from typing import cast

from pve_corosync.adapters.master import Master
from pve_corosync.api.settings import SETTINGS
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.plan.request import build_request
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.checks import add_exit_facts
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.survey import Purpose, complete_facts

#: seconds that the measurements of all clusters may take together, one after another. Once they are spent,
#: the remaining measurements are omitted.
BUDGET_S = 10.0


class FleetSurvey:
    """Measures the networks of clusters as status does, until :data:`BUDGET_S` is used up."""

    settings = dict.fromkeys(SETTINGS, BUDGET_S)

    def __init__(self, master: Master) -> None:
        self.master = master
        self.jid = master.jid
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
