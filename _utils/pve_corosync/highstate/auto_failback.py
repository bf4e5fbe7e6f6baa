"""The pillar's ``failback: auto``: whether this highstate ends a failover."""

from __future__ import annotations

import time
from collections.abc import Collection
from typing import TypedDict

from pve_corosync import texts
from pve_corosync.api.errors import RunError
from pve_corosync.cluster import pinned_layout
from pve_corosync.cluster.reach import NetworkState, NetworkView, view_networks
from pve_corosync.masterless.backend import LocalBackend
from pve_corosync.masterless.minion import LocalMinion
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.rules.networks import describe_instability
from pve_corosync.run.survey import complete_facts


class FailbackDecision(TypedDict):
    """Whether highstate fails back now."""

    due: bool
    waits_for: str  #: ``until``, ``healthy_for`` or a network's state; "" if it does not wait
    text: str  #: why it waits


NO_FAILBACK: FailbackDecision = {"due": False, "waits_for": "", "text": ""}


def decide_failback(
    minion: LocalMinion, skip: Collection[str], failures: tuple[type[Exception], ...]
) -> FailbackDecision:
    """Test the networks of the pillar's layout if a failover is pinned and the pillar asks for its end.

    :param failures: what the minion's functions raise on purpose.
    """
    try:
        host = minion.functions["corosync.node_name"]()
        request = minion.build_request(minion.load_pillar()[0], host, skip=skip)
    except (RunError, reader.LayoutError):  # ``corosync.apply`` reports it
        return NO_FAILBACK
    if request.config.failback != "auto":
        return NO_FAILBACK
    backend = LocalBackend(request, minion.functions, failures, jid=f"failback-{request.node_name}")
    observed = backend.gather()[0]
    pin = pinned_layout.find_pin(request.config, observed)
    if not pin or not request.get_local_node(observed).quorate:
        return NO_FAILBACK
    if pin.is_planned(time.time()):
        return _wait("until")
    request = request.with_effective_layout(observed)
    view = view_networks(complete_facts(request, backend, observed).toward(request.layout, request.skip))
    networks = _list_needed_networks(request, view)
    for network in networks:
        state = _judge_network(view, network, request.node_name)
        if state is NetworkState.UNSTABLE:
            return _wait(state.value, fault=describe_instability(view, network))
        if state is not NetworkState.UP:
            return _wait(state.value, network=network)
    # otherwise highstate and the watch would take turns on a network that keeps failing
    required_s = request.config.watch.healthy_for if request.config.watch and pin.by == "watch" else 0
    uptime_s = min(_list_uptimes(view, networks), default=required_s)
    if uptime_s < required_s:
        return _wait("healthy_for", time=texts.lasting(required_s - uptime_s))
    return NO_FAILBACK | {"due": True}


def _wait(reason: str, **words: str) -> FailbackDecision:
    return {"due": False, "waits_for": reason, "text": format_message(f"auto-failback/{reason}", **words)}


def _list_needed_networks(request: NodeRequest, view: NetworkView) -> list[str]:
    """Return the networks that links, names or migration use after the failback."""
    links = [link.network for link in request.layout.links.values() if not link.optional]
    return [*dict.fromkeys([*view.left, *links, request.layout.primary])]


def _judge_network(view: NetworkView, network: str, node: str) -> NetworkState:
    """Return a network's state. Where it has no link, a node can test only its own path to each peer."""
    state = view.state(network)
    own_paths = {state for pair, state in view.pairs.get(network, {}).items() if node in pair}
    return NetworkState.UP if state is NetworkState.UNKNOWN and own_paths == {NetworkState.UP} else state


def _list_uptimes(view: NetworkView, networks: list[str]) -> list[float]:
    """Return the seconds for which the links on these networks have been up, as far as beacons report it."""
    nodes = view.cluster.members
    uptimes = [
        nodes[one].alive_for.get(two, {}).get(number)
        for network, pair, number in view.topology.networks()
        for one, two in (pair, pair[::-1])
        if network in networks
    ]
    return [seconds for seconds in uptimes if seconds is not None]
