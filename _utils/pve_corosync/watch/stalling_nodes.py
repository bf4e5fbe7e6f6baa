"""The watch stops Corosync on a node whose last path stalls all writes, if no failover helps.

HA then resets that node instead of all nodes. The stop is that of :mod:`pve_corosync.run.step_back`, and
``watch.rejoin`` brings the node back once its path is measured as sound.
"""

from __future__ import annotations

import time
from typing import Any

from pve_corosync.cluster import majority
from pve_corosync.cluster.networks.quality import UNSTABLE_LOSS
from pve_corosync.cluster.pauses import list_just_paused
from pve_corosync.diagnosis.advice import advise_failover, find_stalling_minority, needs_failover
from pve_corosync.diagnosis.failover_choice import ends_outage
from pve_corosync.findings import found
from pve_corosync.history.journal import STOP_PHASE
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.pillar.keys import ANY_LAYOUT
from pve_corosync.report import Report, normalize_report
from pve_corosync.run import step_back
from pve_corosync.run.run import Run
from pve_corosync.watch import suspicion, traits
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.state import State
from pve_corosync.watch.watched_cluster import Answers, WatchedCluster

#: seconds for which the watch leaves a node alone after its stop has not helped.
RETRY_S = 600


def list_spared(state: State, now: float) -> list[str]:
    """Return the nodes that were just stopped in vain. The other end of their path may be the faulty one."""
    return state.spared if 0 < state.stop_after - now <= RETRY_S else []


def list_suspects(
    decision: Decision, seen: WatchedCluster, policy: WatchPolicy, state: State, now: float
) -> list[str]:
    """Return the minority whose measured loss stalls the others, if the watch has no other remedy. Pure."""
    view = seen.view
    is_held = now < state.paused_until or seen.locked or seen.held
    if not policy.failover or is_held or not view.disturbing or list_just_paused(view.cluster):
        return []
    # HA leaves no time for a second try of a link change that has failed.
    is_stuck = decision.has(traits.STUCK) or (state.goal and state.goal.tries and not state.goal.links)
    if not is_stuck and (decision.acts or advise_failover(seen.diagnosis).failover.layout):
        return []
    nodes = find_stalling_minority(seen.diagnosis)
    needs_pillars_layout = nodes and policy.failover != ANY_LAYOUT and needs_failover(seen.diagnosis, nodes)
    if needs_pillars_layout and not ends_outage(seen.diagnosis.without(nodes), policy.failover):
        return []
    measured = ((pair, view.measure(name, pair)) for name, pairs in view.disturbing.items() for pair in pairs)
    lossy_pairs = [pair for pair, row in measured if row and (row.limit or row.loss >= UNSTABLE_LOSS)]
    lossy = {name for pair in lossy_pairs for name in pair}
    return nodes if lossy.difference(list_spared(state, now)).issuperset(nodes) else []


def confirm_stall(run: Run, seen: Answers, nodes: list[str], policy: WatchPolicy) -> Decision | None:
    """Return the decision to stop these nodes if a test write fails everywhere, and the others have quorum.

    The write gets what is left of the time for a stall, or of ``hold``. A node whose card is busy is left
    alone: its network may only be full, because a faulty one passes hardly any traffic. If just one path
    is lossy, that holds for the cards at both of its ends, and also for each lossy path between other nodes.
    """
    view = seen.facts.view
    cluster = view.cluster
    lasted_s = suspicion.measure_disturbance(seen.facts) + time.time() - seen.asked
    left_s = max(step_back.compute_stall_s(cluster), policy.hold) - lasted_s
    tests = step_back.try_writes(run, [*cluster.members], left_s, stops=nodes)
    if not tests.keys() >= {*nodes} or any(test["can_write"] for test in tests.values()):
        return None
    if tests[min(tests)].get("is_contested"):  # the first node decides between two masters
        return None
    paths = [{*pair} for pairs in view.disturbing.values() for pair in pairs]
    ends = set.intersection(*paths).union(nodes, *(path for path in paths if path.isdisjoint(nodes)))
    for name in ends & tests.keys():
        node, busy = cluster.node(name), tests[name].get("busy_cards") or ()
        addresses = [view.get_addresses(network)[name] for network in view.disturbing]
        if any(node.list_cards(address).intersection(busy) for address in addresses):
            return None
    if not majority.has_quorum_alone(cluster, {name: tests[name] for name in tests if name not in nodes}):
        return None
    why = found("watch-stop", nodes=nodes, words={"cause": seen.facts.describe(view.disturbing)})
    return Decision("stop", why, stops=tuple(nodes))


class StopRun(Run):
    """The stop of Corosync on some nodes, with its journal."""

    does = "apply"

    def execute(self, seen: WatchedCluster, nodes: list[str], **about: Any) -> Report:
        """Stop the nodes, and return the report. Its only finding says whether that has helped."""
        back = step_back.StepBack()
        back.before, back.joiners = seen.view.cluster, nodes
        back.members = [name for name in seen.view.cluster.members if name not in nodes]
        with self.recorded(phase=STOP_PHASE, **about):
            back.stop_joiners(self, back.before)
            words = {"cause": seen.describe(seen.view.disturbing)}
            item = found("watch-stop", back.outcome, nodes=nodes, outcome=back.outcome, words=words)
            self.result = self.ends("done" if back.stopped else "failed", item["text"], item)
        return normalize_report(self.report)
