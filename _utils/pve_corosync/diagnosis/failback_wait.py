"""What an automatic failback still waits for. Highstate acts on the result, and status reports it. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import cast

from pve_corosync.cluster.layouts.layout_record import WATCH, LayoutRecord
from pve_corosync.cluster.networks.name_move import leaves_failed_network
from pve_corosync.cluster.networks.reach import NetworkState, NetworkView
from pve_corosync.cluster.networks.stability import StablePeriod, compute_wait, date_boots, extend_period
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.texts import lasting

#: seconds for which a node's layout record with ``finishing`` delays an automatic failback. After that, the
#: failover that has not recorded its end is assumed to have been killed.
FINISH_S = 600


@dataclass(frozen=True)
class FailbackWait:
    """Whether an automatic failback is due, and otherwise why and for how long it must still wait."""

    #: why the failback must wait; "" if it is due. ``until`` and ``announced`` stand for maintenance with and
    #: without an end time, ``given-up`` for a refused login, and ``run`` for a run in progress. ``down``,
    #: ``unstable`` and ``unknown`` are the state of a network. If the networks have not yet been stable for
    #: ``required_s`` seconds, the reason is the same string as :attr:`rule`, such as ``healthy_for``.
    reason: str
    networks: list[str]  #: the networks that the failback waits for
    #: the source of the waiting time: the pillar's ``failback_after`` or ``healthy_for``, or ``relapse`` if
    #: the time is longer because a network has failed again after a failback.
    rule: str
    required_s: float
    remaining_s: float
    #: since when the networks are stable, to be stored for the next check; None if they were not judged.
    period: StablePeriod | None = None
    #: whether the waiting time has not begun, because with ``failback: auto`` no highstate has seen the
    #: repair.
    awaits_highstate: bool = False

    def describe(self) -> str:
        """Return the sentences that say when highstate fails back."""
        if self.reason in ("", "until", "announced", "given-up"):
            key = self.reason or "due"
        elif self.remaining_s < self.required_s:
            key = "counting"
        else:
            key = "after" if self.required_s else "soon"
        return format_message(f"auto-failback/{key}", networks=self.networks, **self.describe_time())

    def describe_time(self) -> dict[str, str]:
        """Return the message fields ``time`` (the remaining wait) and ``rule`` (the source of that wait)."""
        return {"time": lasting(self.remaining_s), "rule": format_message(f"auto-failback/{self.rule}")}


def judge_failback(
    config: ClusterConfig,
    pin: LayoutRecord,
    view: NetworkView,
    now: float,
    watched_since: float | None = None,
) -> FailbackWait:
    """Return whether an automatic failback is due, or else what it waits for and how long.

    :param pin: The layout record of the active failover.
    :param view: The state of the networks, viewed against the pillar's layout.
    :param watched_since: The time from which the watch counts the networks as stable. It is ignored with
        ``failback: auto``, because highstate then keeps its own count on the nodes.
    """
    watched_since = watched_since if config.watch and config.failback != "auto" else None
    layout = view.cluster.layout
    links = [link.network for link in layout.links.values() if not link.optional]
    needed = [*dict.fromkeys([*view.left, *links, layout.primary])]
    times = {"failback_after": config.failback_after or 0}
    # Wait at least as long as the watch would. Otherwise, on a network that keeps failing, highstate would
    # fail back and the watch would fail over in turns.
    if config.watch and (pin.by == WATCH or watched_since):
        times["healthy_for"] = config.watch.healthy_for
    rule = "relapse" if pin.relapses else max(times, key=times.__getitem__)
    required_s = compute_wait(max(times.values()), pin.relapses or 0)
    left = pin.list_left(layout.networks) or needed
    if hold := _find_hold(pin, view, now):
        return FailbackWait(hold, left, rule, required_s, required_s)
    for state in (NetworkState.DOWN, NetworkState.UNSTABLE, NetworkState.UNKNOWN):
        if faulty := [network for network in needed if _judge_network(view, network) is state]:
            fault: StablePeriod = {"since": now, "marks": None, "pings": []}
            return FailbackWait(state.value, faulty, rule, required_s, required_s, fault)
    period = _find_period(config, pin, view, needed, now)
    stable_s = max(0, now - max(period["since"], watched_since or 0))
    remaining_s = compute_wait(max(times.values()), pin.relapses or 0, stable_s)
    reason = rule if remaining_s else ""
    awaits_highstate = config.failback == "auto" and not stable_s
    return FailbackWait(reason, left, rule, required_s, remaining_s, period, awaits_highstate)


def list_uptimes(view: NetworkView, networks: list[str]) -> list[float | None]:
    """Return how many seconds each link on these networks has been up, one value for each node and peer.

    The values come from the nodes' beacons. A value is None if the beacon has not reported it.
    """
    nodes = view.cluster.answered
    return [nodes[one].alive_for.get(two, {}).get(number) for one, two, number in _list_ends(view, networks)]


def _find_hold(pin: LayoutRecord, view: NetworkView, now: float) -> str:
    """Return why no failback may start even if the networks are stable; "" if there is no such reason.

    ``until`` and ``announced`` stand for maintenance with and without an end time, ``given-up`` for a
    failback that SSH has refused, and ``run`` for a run in progress. A refusal holds only while the
    spare network works.
    """
    if pin.is_held(now):
        return "until" if pin.until else "announced"
    if pin.refused == view.cluster.layout.primary and not leaves_failed_network(view.cluster):
        return "given-up"
    for node in view.cluster.members.values():
        record = node.reached
        if node.busy or (record and record.finishing and abs(now - record.time) < FINISH_S):
            return "run"
    return ""


def _judge_network(view: NetworkView, network: str) -> NetworkState:
    """Return a network's state, counting a partly tested network as up if one node reaches all others."""
    state = view.state(network)
    nodes = view.cluster.members
    is_tested = any(all(view.is_up(network, (one, two)) for two in nodes if two != one) for one in nodes)
    return NetworkState.UP if state is NetworkState.UNKNOWN and is_tested and len(nodes) > 1 else state


def _find_period(
    config: ClusterConfig, pin: LayoutRecord, view: NetworkView, networks: list[str], now: float
) -> StablePeriod:
    """Return since when these networks have been stable, given that they are stable now.

    With ``failback: auto``, highstate stores such a period on each node. The period that began last counts,
    so a fault that a highstate has found on any node restarts the wait. The time before the failover, or
    before its planned end, never counts.
    """
    nodes = view.cluster.members
    ends = {
        (node, peer, link): nodes[node].measured.get(peer, {}).get(link, {})
        for node, peer, link in _list_ends(view, networks)
    }
    counts = [(row.get("pings") or 0, row.get("pongs") or 0) for row in ends.values()]
    fresh: StablePeriod = {
        "since": now,
        "marks": [[*end, row.get("down_count")] for end, row in ends.items()],
        "pings": [[sent, sent - answered] for sent, answered in counts],
        "booted": date_boots(nodes.values(), now),
    }
    start: StablePeriod = {"since": min(now, max(pin.since, pin.until or 0)), "marks": None, "pings": []}
    notes = [cast(StablePeriod, node.stable) for node in nodes.values() if node.stable]
    kept = max([start, *notes], key=lambda note: (note["since"], note["marks"] is not None))
    uptimes = [seconds for seconds in list_uptimes(view, networks) if seconds is not None]
    has_beacon = uptimes and all(view.linked.get(name) for name in pin.list_left(config.networks))
    # Take the time of the repair from the links' uptimes, which the beacons report, in two cases. The first
    # is a pillar without ``failback: auto``, where no highstate stores a stable period. The second is a
    # pillar without ``failback_after`` while no stable period is stored (``marks`` is None), so that the
    # first highstate after the repair may already fail back.
    are_uptimes_enough = has_beacon and not config.failback_after and kept["marks"] is None
    if config.failback != "auto" or are_uptimes_enough:
        up_since = [now - seconds for seconds in uptimes]
        return fresh | {"since": min(now, max([kept["since"], *up_since]))}
    return extend_period(kept, fresh)


def _list_ends(view: NetworkView, networks: list[str]) -> list[tuple[str, str, int]]:
    """Return ``(node, peer, link)`` for both ends of each link on some networks."""
    return sorted(
        (one, two, number)
        for network, pair, number in view.topology.networks()
        for one, two in (pair, pair[::-1])
        if network in networks
    )
