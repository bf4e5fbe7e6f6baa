"""Measures networks with UDP packets between the nodes, if pings have not shown them to be stable.

A firewall may drop pings (ICMP echoes) or limit their rate, so lost pings prove nothing. The UDP test is
called an *exchange*. Both ends send from the same port, as knet does, so the packets pass a stateful
firewall. A *burst* is the result of a series of packets or pings from one node to one address.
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

#: the seconds that a node waits by default for its peers' UDP test packets.
WINDOW_S = 2.0
#: the seconds that the master waits for a node's result of the UDP test, beyond the test's own duration.
GRACE_S = 2.0
#: the answers needed to trust a round-trip time. With fewer, the peer may just have been busy.
MIN_ANSWERS = 3


def measure_doubtful(backend: NodeCaller, observed: Cluster, seen: Cluster) -> Cluster:
    """Run a UDP exchange on each network of unclear quality, and return the cluster with the results.

    If there is no such network, ``observed`` itself is returned.

    :param seen: ``observed`` as seen from a layout (``Cluster.toward``), which names the networks.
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
    """Run a longer UDP exchange, to find out whether networks that gave no answer are only very slow.

    :param networks: ``{network: {node: address}}``.
    :returns: The cluster with the new results if any of the networks answers late; otherwise ``observed``.
    """
    measured = measure_networks(backend, observed, networks, packets.WINDOW)
    is_late = any(paths.measure_round_trip(measured, row) >= paths.LATE_MS for row in networks.values())
    return measured if is_late else observed


def measure_networks(
    backend: NodeCaller, observed: Cluster, networks: dict[str, dict[str, str]], seconds: float = WINDOW_S
) -> Cluster:
    """Run a UDP exchange on some networks, and return the cluster with the results.

    :param networks: ``{network: {node: address}}``.
    :param seconds: How long each node waits for its peers.
    """
    nodes = [name for name in observed.answered if any(name in row for row in networks.values())]
    first = zlib.crc32(backend.jid.encode())
    links = {
        name: {"port": PORTS[(first + index) % len(PORTS)], "addresses": addresses}
        for index, (name, addresses) in enumerate(networks.items())
    }
    call = {"txn": backend.jid or "status", "links": links, "seconds": seconds}
    responses = backend.call_nodes(nodes, "pve_probe.links", call, seconds + GRACE_S)
    return record_answers(observed, networks, {name: row.get("return") for name, row in responses.items()})


def record_answers(cluster: Cluster, networks: dict[str, dict[str, str]], answers: dict[str, Any]) -> Cluster:
    """Return the cluster with the valid ones of ``{node: its answer to pve_probe.links}``."""
    for node, value in answers.items():
        answer, _error = response_schemas.checked(value, response_schemas.EXCHANGED)
        for name, result in (answer["links"] if answer else {}).items():
            cluster = record_exchange(cluster, networks.get(name, {}), {node: result})
    return cluster


def trust_echoes(observed: Cluster, earlier: Cluster) -> Cluster:
    """Return the cluster with pings marked as reliable if they show the fault of the last UDP exchange.

    An exchange tests a network with UDP packets, because a firewall may filter pings. The marked pings count
    as an exchange, so it need not be repeated. They must show the same limit on the packet size as the
    exchange or, if that found no limit, losses at random. A filter on pings explains neither: its size limit
    would hardly equal that of the UDP packets, and a rate limit does not drop packets at random.

    :param earlier: The cluster at the previous check, with the results of the exchange.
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
        if trusted:
            nodes.append(node.with_facts(bursts=node.bursts | trusted))
    return observed.with_nodes(*nodes) if nodes else observed


def keep_delays(observed: Cluster, earlier: Cluster) -> Cluster:
    """Return the cluster with the long round-trip times of a recent UDP exchange, to avoid a new exchange.

    An exchange tests a network with UDP packets. A time is carried over only for an address that has answered
    pings at neither check, because a ping that returns in time shows that the delay is over. Nothing is
    carried over for a node that gets no ping reply from any address, because a filter, and not the delay, may
    then explain the missing replies.

    :param earlier: The cluster at the previous check, with the results of the exchange.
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
    """Return the cluster with the results of a UDP exchange on one network added to the nodes' facts.

    :param addresses: ``{node: address}`` on that network.
    :param results: ``{node: its result of pve_probe.links for that network}``.
    """
    nodes = []
    for name in results.keys() & cluster.answered.keys():
        node = cluster.node(name)
        result = results[name] or {}
        peers = result.get("peers") or {}
        interface = {"interface_mtu": result.get("interface_mtu")}
        rows = {addresses[peer]: row | interface for peer, row in peers.items() if peer in addresses}
        bursts = {at: burst for at, row in rows.items() if (burst := read_burst(row))}
        # "out": the peer has answered this node's packets. "in": the peer's packets have arrived here.
        filtered = [at for at, row in rows.items() if row.get("out") is False]
        trips = node.round_trips | {at: _read_round_trip(row) for at, row in rows.items() if row.get("in")}
        filtered += [at for at in node.filtered if not trips.get(at)]
        nodes.append(node.with_facts(bursts=node.bursts | bursts, filtered=filtered, round_trips=trips))
    return cluster.with_nodes(*nodes) if nodes else cluster


def _read_round_trip(row: Mapping[str, Any]) -> float | None:
    """Return the fastest round trip to a peer in ms, or None if there were too few answers."""
    fastest_us = row.get("fastest_us")
    return fastest_us / 1000 if fastest_us and (row.get("answers") or 0) >= MIN_ANSWERS else None


def read_burst(row: Mapping[str, Any]) -> Burst | None:
    """Return the packet loss and size limit from a node's UDP test of one peer.

    The result is None if too few packets were sent.

    :param row: The node's result of ``pve_probe.links`` for that peer.
    """
    if (row.get("sent") or 0) < packets.BURST // 2:
        return None
    burst: Burst = {"sent": row["sent"], "lost": row.get("lost") or 0, "limit": row.get("limit")}
    mtu = row.get("route_mtu") or LOW_MTU
    tried = [size for size in (row.get("interface_mtu"), *packets.SIZES) if size and size <= mtu]
    return burst | {"udp": True, "mtu": max(tried, default=mtu)}
