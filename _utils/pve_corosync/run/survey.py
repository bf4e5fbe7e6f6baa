"""Network measurements for all commands: pings, UDP tests and test writes to ``/etc/pve``.

``plan/gaps.py`` decides which measurements are missing, and this file asks the nodes for them.
"""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.cluster import writes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.cluster.response_schemas import TIMED_WRITE
from pve_corosync.findings import Finding
from pve_corosync.plan import gaps
from pve_corosync.plan.gaps import Purpose
from pve_corosync.plan.request import Request
from pve_corosync.run import exchange
from pve_corosync.run.backend import NodeCaller, ask_nodes

#: seconds to wait for the nodes' ping results; a node's pings time out much sooner. The wait for a test write
#: is this plus ``writes.HANGING_S``.
WAIT_S = 3.0


def complete_facts(
    request: Request,
    backend: NodeCaller,
    observed: Cluster,
    purpose: Purpose = Purpose.NETWORKS,
    findings: Collection[Finding] = (),
    is_patient: bool = False,
) -> Cluster:
    """Run the measurements that the facts lack for a purpose, and return the cluster with the results.

    If nothing is missing, ``observed`` itself is returned.

    :param findings: The findings that were gathered with the facts.
    :param is_patient: Whether to wait for late answers on the networks in use, too. This suits a caller that
        only examines the cluster; see ``gaps.list_late``.
    """
    if not gaps.can_hurry(request, observed, purpose, findings):
        observed = _add_exchange(request, backend, add_pings(request, backend, observed))
    observed = time_writes(request, backend, observed, purpose)
    required = gaps.list_required(request, observed, purpose)
    if required:
        observed = add_pings(request, backend, observed, required)
    late = gaps.list_late(request, observed, purpose, is_patient)
    return exchange.await_late_answers(backend, observed, late) if late else observed


def _add_exchange(request: Request, backend: NodeCaller, observed: Cluster) -> Cluster:
    """Test the networks of doubtful quality with UDP packets, and return the cluster with the results.

    If this test is the first to show packet loss, the unused networks are pinged too, because a failover may
    need them.
    """
    measured = exchange.measure_doubtful(backend, observed, observed.toward(request.layout, request.skip))
    is_news = quality.has_lost_test_packets(measured) and not quality.has_lost_test_packets(observed)
    return add_pings(request, backend, measured) if is_news else measured


def add_pings(
    request: Request, backend: NodeCaller, observed: Cluster, networks: Collection[str] | None = None
) -> Cluster:
    """Ping the networks whose state no link shows, and return the cluster with the results.

    A network that is up answers at once. A network that is down takes 0.6 s.

    :param networks: The networks of interest. By default, ``reach.choose_ping_targets`` selects them.
    """
    cluster = observed.toward(request.layout, request.skip)
    targets = reach.choose_ping_targets(cluster, networks)
    if all(_is_pinged(cluster, addresses) for addresses in targets):
        return observed
    responses = backend.call_nodes([*cluster.members], "corosync.ping", {"networks": targets}, WAIT_S)
    return reach.record_pings(observed, {name: row.get("return") for name, row in responses.items()})


def _is_pinged(cluster: Cluster, addresses: dict[str, str]) -> bool:
    """Return whether each member on a network has pinged all other nodes on that network.

    :param addresses: ``{node: address}`` of the network.
    """
    for node in cluster.members.values():
        targets = [address for peer, address in addresses.items() if peer != node.name]
        if node.name in addresses and any(address not in node.pings for address in targets):
            return False
    return True


def time_writes(request: Request, backend: NodeCaller, observed: Cluster, purpose: Purpose) -> Cluster:
    """Have the nodes time a test write if the purpose needs that, and return the cluster with the results.

    Failed writes are followed up with :func:`examine_writes`.
    """
    nodes = gaps.list_writers(request, observed, purpose)
    if not nodes:
        return observed
    timed = _ask_for_writes(request, backend, observed, nodes)
    return examine_writes(request, backend, timed)


def examine_writes(request: Request, backend: NodeCaller, observed: Cluster) -> Cluster:
    """Investigate the test writes that have just failed, and return the cluster with the results.

    A refused write is repeated, because pmxcfs refuses writes for up to 7 s after a short loss of quorum. If
    the writes of all members hang, the networks are tested with UDP, because a network may lose UDP packets
    and still pass ICMP echoes.
    """
    if refusing := [name for name, node in observed.answered.items() if node.write_refused]:
        observed = _ask_for_writes(request, backend, observed, refusing)
    is_stalled = any(writes.is_membership_stalled(observed, node) for node in observed.answered.values())
    return _add_exchange(request, backend, observed) if is_stalled else observed


def _ask_for_writes(request: Request, backend: NodeCaller, observed: Cluster, nodes: list[str]) -> Cluster:
    """Have these nodes time a test write, and return the cluster with their results or errors."""
    wait = writes.HANGING_S + WAIT_S
    values, errors = ask_nodes(backend, nodes, "corosync.time_write", {}, wait, TIMED_WRITE)
    for node in map(observed.node, nodes):
        if answer := values.get(node.name):
            observed = observed.with_nodes(node.with_timed_write(answer))
        # A masterless run asks only some of the nodes, so a missing answer is no error there.
        elif not request.console:
            observed = observed.with_nodes(node.with_facts(write_error=errors.get(node.name, "")))
    return observed
