"""The master's check of a hanging step: give it up if a network has failed and another plan helps.

A node cannot decide that for a new link, because its peers may not have loaded the link yet. Elapsed time
proves nothing either: with a long token timeout, even a healthy link needs half a minute to form a
membership. So the master judges by the pings and measurements of the nodes that answer, and never by time
alone.
"""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync import conf
from pve_corosync.api.settings import build_facts_call
from pve_corosync.cluster.busy_daemon import presume_busy_daemons
from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.networks import new_links, reach
from pve_corosync.cluster.node import Burst
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.diagnosis.advice import find_stalling_minority
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.messages import format_message
from pve_corosync.pillar.link_options import rank_links
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.plan.request import Request
from pve_corosync.run import exchange
from pve_corosync.run.backend import MasterBackend, Observation
from pve_corosync.run.layout_choice import choose_next_layout
from pve_corosync.run.outage_monitor import find_outage
from pve_corosync.run.planning import plan_request
from pve_corosync.run.run import Outage
from pve_corosync.run.survey import complete_facts

#: the time limit in seconds for the programs that a node runs to gather its facts. It is short because
#: Corosync does not answer at all while it forms a membership over a lossy link.
FACTS_S = 1.5


class StepMonitor:
    """Checks whether a step of one plan hangs because its network has failed.

    :param txn: The ID under which the nodes know the run.
    :param planned_from: The facts that the plan was made from.
    """

    def __init__(self, request: Request, backend: MasterBackend, txn: str, plan: Plan, planned_from: Cluster):
        self.request = request
        self.backend = backend
        self.txn = txn
        self.plan = plan
        self.planned_from = planned_from

    def check_step(self, step: Step, unreachable: Collection[str] = ()) -> Outage | None:
        """Return the outage if a step hangs because a network has failed, and another plan helps.

        That network is the one that the step relies on, or any other on which Corosync sends and that has
        turned unstable since the plan was made. The reload itself hangs then.

        The next plan starts from the outage's facts. They omit this run's own locks on the nodes, because the
        planner refuses to change a locked node.

        :param unreachable: The nodes that are not asked.
        """
        number = self._find_link(step)
        if number is None:
            return None
        observed, findings = self._gather(self.planned_from.answered.keys() - {*unreachable})
        if not self._has_begun(step, observed):
            return None
        network = step.links[number]
        nodes = [name for name in self.request.nodes if name in observed.answered]
        links = {
            link: {name: address for name, address in row["addresses"].items() if name in nodes}
            for link, row in conf.parse(step.conf).links().items()
        }
        addresses = links[number]
        is_new = number in step.add
        lost = self._find_lost_pings(observed, number, addresses) if is_new else {}
        if lost:
            suspected = lost
            needs_second_reading = not all(map(new_links.is_silent, suspected.values()))
            if needs_second_reading:
                first = observed
                self.backend.sleep(new_links.CONFIRM_S)
                observed, findings = self._gather(first.answered)
                lost = new_links.confirm_lost_pings(first, observed, number, addresses, suspected)
            self._journal_pings(step, number, observed, suspected, lost)
            if not self._has_begun(step, observed):
                return None
        observed = presume_busy_daemons(new_links.record_lost_pings(observed, addresses, lost))
        is_busy = any(observed.node(name).is_unresponsive for name in nodes)
        tested = {}
        if any(observed.node(name).version != step.version for name in nodes):  # the reload hangs
            tested = {
                step.links[link]: row for link, row in links.items() if link not in (*step.add, *step.blocked)
            }
        if is_busy or (not lost and self._carries_packets(observed, network)):
            tested[network] = addresses
        if tested:
            observed = presume_busy_daemons(exchange.measure_networks(self.backend, observed, tested))
        has_failed = self._has_failed(observed, network, may_still_connect=is_new and not lost)
        if not has_failed and not self._is_newly_disturbed(step, observed):
            return None
        # Lost echoes may be due to a filter, so a disturbance must still show after the test with UDP.
        observed = complete_facts(self.request, self.backend, observed)
        if not has_failed and not self._is_newly_disturbed(step, observed):
            return None
        spares_layout = not has_failed and not self._has_failed(observed, network, may_still_connect=False)
        if not self._can_other_plan_help(observed, spares_layout):
            return None
        if outage := find_outage(self.request, (observed, findings)):
            outage.spares_layout = spares_layout
        return outage

    def _is_newly_disturbed(self, step: Step, observed: Cluster) -> bool:
        """Return whether Corosync sends on a network that has become clearly worse, and is not blocked."""
        blocked = {step.links.get(number) for number in step.blocked}
        return any(
            self._is_worse(observed, name) for name in self._view(observed).disturbing.keys() - blocked
        )

    def _can_other_plan_help(self, observed: Cluster, spares_layout: bool) -> bool:
        """Return whether something else helps the nodes that answer.

        That is another layout, a plan that blocks a further link, or the stop of a minority with a bad path.
        """
        request = self.request.with_skipped(sorted({*self.request.nodes} - observed.answered.keys()))
        if spares_layout and plan_request(request, observed).blocked_links - self.plan.blocked_links:
            return True
        if choose_next_layout(request, observed, has_failed=True):
            return True
        return bool(find_stalling_minority(diagnose_request(request, observed)))

    def _view(self, observed: Cluster) -> reach.NetworkView:
        return reach.view_networks(self.request.view(observed))

    def _find_link(self, step: Step) -> int | None:
        """Return the number of the link that a step relies on; None if the master does not monitor the step.

        That link is the most preferred one whose network was not down when the plan was made. If its network
        fails, the master may give up the step. It leaves that decision to the nodes for a restart, a step
        with test writes, and a planned change's step that travels through /etc/pve over a healthy network.
        """
        is_planned_on_healthy_network = step.carrier and self.plan.path == "planned"
        if step.act == "restart" or step.trial or is_planned_on_healthy_network:
            return None
        options = conf.parse(step.conf).link_options()
        known = self._view(self.planned_from)
        usable = known.pairs.keys() - known.cut.keys()
        return next((number for number in rank_links(options) if step.links[number] in usable), None)

    def _gather(self, nodes: Collection[str]) -> Observation:
        """Gather the nodes' facts in one call with a short time limit, and leave out this run's locks.

        ``backend.gather`` is not used, because it would wait for Corosync daemons that do not answer.
        """
        settings = self.backend.settings
        call = build_facts_call(settings) | {"timeout": FACTS_S}
        answers = self.backend.call_nodes(sorted(nodes), "corosync.facts", call, settings["gather_timeout"])
        observed, findings = self.backend.observe(answers)
        return drop_dead_locks(observed, {self.txn})[0], findings

    def _has_begun(self, step: Step, observed: Cluster) -> bool:
        """Return whether the step has got far enough to be judged, on those of its nodes that answer.

        A step that changes each node's local corosync.conf must have written that file on all of them.
        """
        nodes = observed.answered.keys() & (step.nodes or self.request.nodes)
        versions = {observed.node(name).copies["local"].version for name in nodes}
        return versions == {step.version} if step.act == "local" else bool(nodes)

    def _find_lost_pings(
        self, observed: Cluster, number: int, addresses: dict[str, str]
    ) -> dict[Pair, Burst]:
        """Return knet's ping counts for each pair of nodes between which a new link loses pings.

        Pairs that had the link before the run are left out, because their counters include earlier faults.
        """
        lost = new_links.find_lost_pings(observed, number, addresses)
        old = {name for name in addresses if number in self.planned_from.node(name).running}
        return {pair: pings for pair, pings in lost.items() if not old.issuperset(pair)}

    def _journal_pings(
        self, step: Step, number: int, observed: Cluster, suspected: dict[Pair, Burst], lost: Collection[Pair]
    ) -> None:
        """Write the ping counts by which a new link was judged to the journal.

        :param number: The number of the link.
        :param suspected: The counts of the first reading, for each pair of nodes that lost pings.
        :param lost: The pairs whose loss has been confirmed.
        """
        rows = []
        texts = []
        for pair, before in suspected.items():
            now = new_links.count_shared_loss(observed, number, pair)
            counts = {"sent": now["sent"], "lost": now["lost"]}
            counts |= {"sent_before": before["sent"], "lost_before": before["lost"]}
            rows.append({"nodes": [*pair], "is_failing": pair in lost} | counts)
            key = "lost-pings" if pair in lost else "lost-pings/unconfirmed"
            texts.append(format_message(key, link=number, nodes=pair, **counts))
        details = {"link": number, "pings": rows, "text": "; ".join(texts)}
        self.backend.write_journal(f"step {step.number} lost pings", tag=step.number, **details)

    def _carries_packets(self, observed: Cluster, network: str) -> bool:
        view = self._view(observed)
        pairs = view.pairs[network]
        return any(view.has_sign_of_life(network, pair) or view.measure(network, pair) for pair in pairs)

    def _has_failed(self, observed: Cluster, network: str, may_still_connect: bool) -> bool:
        """Return whether a network is down, or clearly worse than when the plan was made.

        :param may_still_connect: Whether the link is new and has lost no pings. It is then no failure that
            the link is not connected yet.
        """
        is_down = network in self._view(observed).cut and not may_still_connect
        return is_down or self._is_worse(observed, network)

    def _is_worse(self, observed: Cluster, network: str) -> bool:
        before = self._view(self.planned_from).quality(network)
        return self._view(observed).quality(network).is_worth_leaving_for(before)
