"""Measure networks with UDP packets between the nodes, where ICMP echoes have not shown them to be stable.

A firewall may drop echoes or limit their rate, so neither silence nor loss proves anything. In the exchange
both ends send from the same port, as knet does, which passes a stateful firewall.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import paths, reach
from pve_corosync.cluster.networks.quality import LOW_MTU, SLOW_MS, rate_bursts
from pve_corosync.cluster.node import Burst
from pve_corosync.plan.gaps import list_doubtful
from pve_corosync.run.backend import NodeCaller
from pve_corosync.tools import packets
from pve_corosync.tools.packets import PORTS

#: seconds that a node waits for the others, and that the master waits beyond that.
WINDOW_S = 2.0
GRACE_S = 2.0
#: fewer answers give no round trip: the peer may have been busy.
MIN_ANSWERS = 3


def measure_doubtful(backend: NodeCaller, observed: Cluster, seen: Cluster) -> Cluster:
    """Return the cluster with an exchange on each doubtful network; the same object if there is none.

    :param seen: the same cluster, seen from a layout.
    """
    nodes = seen.members
    if not any(node.sends_bursts for node in nodes.values()):
        return observed
    view = reach.view_networks(seen)
    networks = {name: view.get_addresses(name) for name in list_doubtful(view)}
    return measure_networks(backend, observed, networks) if networks else observed


def await_late_answers(
    backend: NodeCaller, observed: Cluster, networks: dict[str, dict[str, str]]
) -> Cluster:
    """Return the cluster with a longer exchange, if that shows delay where the others saw silence."""
    measured = measure_networks(backend, observed, networks, packets.WINDOW)
    is_late = any(paths.measure_round_trip(measured, row) >= paths.LATE_MS for row in networks.values())
    return measured if is_late else observed


def measure_networks(
    backend: NodeCaller, observed: Cluster, networks: dict[str, dict[str, str]], seconds: float = WINDOW_S
) -> Cluster:
    """Return the cluster with an exchange on some networks, given as ``{network: {node: address}}``."""
    nodes = [name for name in observed.answered if any(name in row for row in networks.values())]
    first = zlib.crc32(backend.jid.encode())
    links = {
        name: {"port": PORTS[(first + index) % len(PORTS)], "addresses": addresses}
        for index, (name, addresses) in enumerate(networks.items())
    }
    call = {"txn": backend.jid or "status", "links": links, "seconds": seconds}
    responses = backend.call_nodes(nodes, "pve_probe.links", call, seconds + GRACE_S)
    for node, response in responses.items():
        answer, _error = response_schemas.checked(response.get("return"), response_schemas.EXCHANGED)
        for name, result in (answer["links"] if answer else {}).items():
            observed = record_exchange(observed, networks.get(name, {}), {node: result})
    return observed


def trust_echoes(observed: Cluster, earlier: Cluster) -> Cluster:
    """Return the cluster with those echoes counted as an exchange that show a fault which one has just shown.

    A filter that limits their rate scatters no losses, and one that limits their size has another limit.
    """

    def is_repeated(echoes: Burst, known: Burst | None) -> bool:
        quality = rate_bursts([known]) if known and known.get("udp") else None
        if not quality or not quality.is_unstable:
            return False
        return echoes["limit"] == quality.limit if quality.limit else bool(echoes.get("scattered"))

    nodes = []
    for name, node in observed.answered.items():
        known = earlier.node(name).bursts
        trusted = {
            at: row | {"udp": True} for at, row in node.bursts.items() if is_repeated(row, known.get(at))
        }
        nodes += [node.with_facts(bursts=node.bursts | trusted)] if trusted else []
    return observed.with_nodes(*nodes) if nodes else observed


def keep_delays(observed: Cluster, earlier: Cluster) -> Cluster:
    """Return the cluster with the long round trips that an exchange has just measured, so that none follows.

    An echo in time shows that a delay is over. A node that gets no echo at all may be behind a filter.
    """
    nodes = []
    for name, node in observed.answered.items():
        known = earlier.node(name)
        silent = known.round_trips.keys() - known.bursts.keys() - node.bursts.keys()
        trips = {at: ms for at, ms in known.round_trips.items() if at in silent and (ms or 0) >= SLOW_MS}
        if trips and node.bursts:
            nodes.append(node.with_facts(round_trips=trips))
    return observed.with_nodes(*nodes) if nodes else observed


def record_exchange(cluster: Cluster, addresses: Mapping[str, str], results: Mapping[str, Any]) -> Cluster:
    """Return the cluster with the bursts of an exchange on one network.

    :param results: ``{node: what pve_probe.links returned for that network there}``.
    """
    nodes = []
    for name in results.keys() & cluster.answered.keys():
        node, result = cluster.node(name), results[name] or {}
        peers, interface = result.get("peers") or {}, {"interface_mtu": result.get("interface_mtu")}
        rows = {addresses[peer]: row | interface for peer, row in peers.items() if peer in addresses}
        bursts = {at: burst for at, row in rows.items() if (burst := read_burst(row, node.bursts.get(at)))}
        filtered = [at for at, row in rows.items() if row.get("out") is False]
        trips = node.round_trips | {at: _read_round_trip(row) for at, row in rows.items() if row.get("in")}
        filtered += [at for at in node.filtered if not trips.get(at)]
        nodes.append(node.with_facts(bursts=node.bursts | bursts, filtered=filtered, round_trips=trips))
    return cluster.with_nodes(*nodes) if nodes else cluster


def _read_round_trip(row: Mapping[str, Any]) -> float | None:
    """Return the ms of the fastest answer; releases before 0.13.0 report only the median."""
    fastest_us = row.get("fastest_us") or row.get("latency_us")
    return fastest_us / 1000 if fastest_us and (row.get("answers") or 0) >= MIN_ANSWERS else None


def read_burst(row: Mapping[str, Any], earlier: Burst | None = None) -> Burst | None:
    """Return the burst in a node's result for one peer; None if it is too short, or an older release's.

    :param earlier: the path's last burst. 0.6.0 does not report the route's MTU, but its echoes obey it.
    """
    if (row.get("sent") or 0) < packets.BURST // 2:
        return None
    presumed_mtu = earlier.get("mtu", packets.SIZES[0]) if earlier and earlier["limit"] else LOW_MTU
    burst: Burst = {"sent": row["sent"], "lost": row.get("lost") or 0, "limit": row.get("limit")}
    mtu = row.get("route_mtu") or presumed_mtu
    tried = [size for size in (row.get("interface_mtu"), *packets.SIZES) if size and size <= mtu]
    return burst | {"udp": True, "mtu": max(tried, default=mtu)}
