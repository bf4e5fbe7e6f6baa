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
) -> Cluster:
    """Return the cluster with the measurements that its facts lack; the same object if they lack none.

    :param findings: those that came with the facts.
    """
    if not gaps.can_hurry(request, observed, purpose, findings):
        observed = _add_pings(request, backend, observed)
        measured = exchange.measure_doubtful(backend, observed, observed.toward(request.layout, request.skip))
        # a fault that only the exchange shows makes the unused networks matter
        is_news = quality.has_losses(measured) and not quality.has_losses(observed)
        observed = _add_pings(request, backend, measured) if is_news else measured
    observed = time_writes(request, backend, observed, purpose)
    required = gaps.list_required(request, observed, purpose)
    return _add_pings(request, backend, observed, required) if required else observed


def _add_pings(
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
    """Have nodes time a write. An earlier release lacks the function, which is no error."""
    nodes = gaps.list_writers(request, observed, purpose)
    if not nodes:
        return observed
    responses = backend.call_nodes(nodes, "corosync.time_write", {}, writes.HANGING_S + WAIT_S)
    values, errors = phases.values(nodes, responses)
    for node in map(observed.node, nodes):
        answer, unfit = response_schemas.checked(values.get(node.name), response_schemas.TIMED_WRITE)
        error = errors.get(node.name, unfit)
        if answer:
            observed = observed.with_nodes(node.with_facts(**answer))
        elif salt_errors.classify_error(error) != "unavailable" and not request.console:  # it asks only some
            observed = observed.with_nodes(node.with_facts(write_error=error))
    return observed
