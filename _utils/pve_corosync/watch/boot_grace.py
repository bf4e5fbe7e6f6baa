"""The time after a power cut in which the watch changes nothing: what is down may not be up yet. Pure.

Switches boot more slowly than servers, and servers differ by minutes. A failover without the last node locks
it out. Waiting resets no node: HA opens its watchdog only with a lock in ``/etc/pve``, so after the first
quorum (pve-ha-manager, ``get_protected_ha_agent_lock`` in LRM.pm, ``get_protected_ha_manager_lock`` in
CRM.pm).
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.texts import lasting
from pve_corosync.watch.decisions import DISAGREE_S, LATER_S, UNCLEAR, Decided, Decision
from pve_corosync.watch.state import SeenOutage, State
from pve_corosync.watch.watched_cluster import WatchedCluster

BOOTING = "watch-booting"
#: the answers that lead up to a change, and those that a node causes which is still booting.
PREMATURE = ("watch-second-look", "watch-fresh", "watch-back-off", "watch-silent", "watch-nothing-left")
#: at most so many seconds lie between the last check of an outage and the end of the reset that it causes.
RESET_S = 900


def compute_grace(diagnosis: Diagnosis, config: ClusterConfig, state: State, now: float) -> float:
    """Return the seconds for which the watch must still change nothing; 0 if it may act.

    :param state: the one that the last check has left.
    """
    policy = config.watch
    uptimes = [node.uptime for node in diagnosis.observed.answered.values()]
    if not policy or not policy.failover or not uptimes or None in uptimes:
        return 0
    uptime = max(filter(None, uptimes), default=0)
    has_acted = now - uptime < state.times.get("decided", 0) <= now  # it finishes what it has begun
    if uptime >= policy.boot_grace or has_acted or _have_writes_stopped(diagnosis):
        return 0
    cluster = diagnosis.observed
    are_all_back = all(cluster.node(name).runs for name in cluster.nodelist if name not in config.skip)
    if are_all_back and _has_outlasted_boot(state.outage, diagnosis, now - uptime):
        return 0  # HA has reset the nodes, and each minute keeps guests off
    return policy.boot_grace - uptime


def hold_back(
    decided: Decided, seen: WatchedCluster, config: ClusterConfig, before: State, now: float
) -> Decided:
    """Return a decision unchanged, or the wait that replaces it while the nodes have just booted.

    :param before: the state that the decision was made from.
    """
    decision, state = decided
    code = decision.why["code"]
    left = compute_grace(seen.diagnosis, config, before, now)
    if code not in UNCLEAR:
        networks = _list_quorum_faults(seen.diagnosis)
        first = before.outage.first if before.outage and now - before.outage.seen <= RESET_S else now
        outage = before.outage if left else SeenOutage(networks, first, now)
        state = replace(state, outage=outage if networks else None)
    was_waiting = before.checked is not None and before.checked["code"] == BOOTING
    if not (left and code in PREMATURE) and not (decision.acts and (left or was_waiting)):
        return decision, state
    timers = replace(before.timers, own=state.timers.own, suspect=None, due=None)
    state = replace(state, goal=before.goal, blamed=before.blamed, rejoin=before.rejoin, timers=timers)
    cause = _describe_missing(seen.diagnosis)
    if not left:  # facts that are read while a link comes up can look like those of one that has failed
        why = found("watch-second-look", words={"cause": cause})
        return Decision("wait", why, again_in=DISAGREE_S), state
    why = found(BOOTING, words={"cause": cause, "time": lasting(left)})
    waiting = Decision("wait", why, again_in=round(min(left, LATER_S), 2))
    return waiting, replace(state, suspect=None, lost=None)


def _describe_missing(diagnosis: Diagnosis) -> str:
    """Describe the networks and the nodes that are not up."""
    unreachable = diagnosis.describe_unreachable()
    skipped = [name for name in diagnosis.skip if name not in diagnosis.observed.answered]
    parts = [*diagnosis.describe_down_networks(), unreachable]
    parts += [format_message("cause/not-up", nodes=skipped)] if skipped else []
    return "; ".join(filter(None, parts)) or format_message("cause/change-due")


def _have_writes_stopped(diagnosis: Diagnosis) -> bool:
    """Return whether a node has had quorum since its boot, and cannot write now or in some seconds."""
    stalled = {name for pairs in diagnosis.networks.disturbing.values() for pair in pairs for name in pair}
    return any(
        node.had_quorum and (name in stalled or not node.quorate or _is_losing_member(node))
        for name, node in diagnosis.observed.answered.items()
        if node.runs or node.armed
    )


def _is_losing_member(node: Node) -> bool:
    """Return whether a node has no link to one of its members. It reports quorum for some seconds more."""
    members = [name for name, row in node.nodelist.items() if row.get("nodeid") in node.members]
    return any(not any(node.links[name].values()) for name in members if name in node.links)


def _has_outlasted_boot(outage: SeenOutage | None, diagnosis: Diagnosis, booted: float) -> bool:
    """Return whether a network that failed before the nodes went down is still down."""
    if not outage or outage.first > booted or abs(booted - outage.seen) > RESET_S:
        return False
    return not {*outage.networks}.isdisjoint(_list_quorum_faults(diagnosis))


def _list_quorum_faults(diagnosis: Diagnosis) -> list[str]:
    """Return the networks that keep nodes from writing."""
    apart = diagnosis.separated_pairs
    cut = [name for name, pairs in diagnosis.failed_networks.items() if apart.intersection(pairs)]
    return sorted({*cut, *diagnosis.networks.disturbing})
