"""The one place where commands have the networks measured. ``plan/gaps.py`` says what is missing."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.cluster import response_schemas, writes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.findings import Finding
from pve_corosync.plan import gaps, phases
from pve_corosync.plan.gaps import Purpose
from pve_corosync.plan.request import Request
from pve_corosync.run import exchange
from pve_corosync.run.backend import NodeCaller
from pve_corosync.tools import salt_errors

#: seconds to wait for the nodes; each gives up its pings long before.
WAIT_S = 3.0


def complete_facts(
    request: Request,
    backend: NodeCaller,
    observed: Cluster,
    purpose: Purpose = Purpose.NETWORKS,
    findings: Collection[Finding] = (),
    is_patient: bool = False,
) -> Cluster:
    """Return the cluster with the measurements that its facts lack; the same object if they lack none.

    :param findings: those that came with the facts. :param is_patient: as for ``gaps.list_late``.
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
    """Measure the doubtful networks with UDP. A fault that only this shows makes the unused ones matter."""
    measured = exchange.measure_doubtful(backend, observed, observed.toward(request.layout, request.skip))
    is_news = quality.has_lost_test_packets(measured) and not quality.has_lost_test_packets(observed)
    return add_pings(request, backend, measured) if is_news else measured


def add_pings(
    request: Request, backend: NodeCaller, observed: Cluster, networks: Collection[str] | None = None
) -> Cluster:
    """Ping networks without a link. One that is up answers at once, one that is down takes 0.6 s."""
    cluster = observed.toward(request.layout, request.skip)
    targets = reach.choose_ping_targets(cluster, networks)
    if all(
        address in node.pings
        for addresses in targets
        for node in cluster.members.values()
        for peer, address in addresses.items()
        if node.name in addresses and peer != node.name
    ):
        return observed
    responses = backend.call_nodes([*cluster.members], "corosync.ping", {"networks": targets}, WAIT_S)
    return reach.record_pings(observed, {name: row.get("return") for name, row in responses.items()})


def time_writes(request: Request, backend: NodeCaller, observed: Cluster, purpose: Purpose) -> Cluster:
    """Have nodes time a write, and examine those that fail."""
    nodes = gaps.list_writers(request, observed, purpose)
    return (
        examine_writes(request, backend, _ask_for_writes(request, backend, observed, nodes))
        if nodes
        else observed
    )


def examine_writes(request: Request, backend: NodeCaller, observed: Cluster) -> Cluster:
    """Return the cluster with what explains the writes that have just failed.

    After a short loss of quorum, pmxcfs refuses writes for up to 7 s, so only a second refusal counts.
    A network on which all writes hang may lose UDP packets and spare the echoes.
    """
    if refusing := [name for name, node in observed.answered.items() if node.write_refused]:
        observed = _ask_for_writes(request, backend, observed, refusing)
    is_stalled = any(writes.is_membership_stalled(observed, node) for node in observed.answered.values())
    return _add_exchange(request, backend, observed) if is_stalled else observed


def _ask_for_writes(request: Request, backend: NodeCaller, observed: Cluster, nodes: list[str]) -> Cluster:
    """An earlier release lacks the function, which is no error."""
    responses = backend.call_nodes(nodes, "corosync.time_write", {}, writes.HANGING_S + WAIT_S)
    values, errors = phases.values(nodes, responses)
    for node in map(observed.node, nodes):
        answer, unfit = response_schemas.checked(values.get(node.name), response_schemas.TIMED_WRITE)
        error = errors.get(node.name, unfit)
        if answer:
            observed = observed.with_nodes(node.with_timed_write(answer))
        elif salt_errors.classify_error(error) != "unavailable" and not request.console:  # it asks only some
            observed = observed.with_nodes(node.with_facts(write_error=error))
    return observed
