"""The one place where commands have the networks measured. ``plan/gaps.py`` says what is missing."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.cluster import reach
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding
from pve_corosync.plan import gaps
from pve_corosync.plan.gaps import Purpose
from pve_corosync.plan.request import Request
from pve_corosync.run import exchange
from pve_corosync.run.backend import RunBackend

#: seconds to wait for the nodes; each gives up its pings long before.
WAIT_S = 3.0


def complete_facts(
    request: Request,
    backend: RunBackend,
    observed: Cluster,
    purpose: Purpose = Purpose.VERDICT,
    findings: Collection[Finding] = (),
) -> Cluster:
    """Return the cluster with the measurements that its facts lack; the same object if they lack none.

    :param findings: those that came with the facts.
    """
    if not gaps.can_hurry(request, observed, purpose, findings):
        observed = _add_pings(request, backend, observed)
        observed = exchange.measure_doubtful(backend, observed, observed.toward(request.layout, request.skip))
    required = gaps.list_required(request, observed, purpose)
    return _add_pings(request, backend, observed, required) if required else observed


def _add_pings(
    request: Request, backend: RunBackend, observed: Cluster, networks: Collection[str] | None = None
) -> Cluster:
    """Ping networks without a link. One that is up answers at once, one that is down takes 0.6 s."""
    cluster = observed.toward(request.layout, request.skip)
    targets = reach.choose_ping_targets(cluster, networks)
    if not targets:
        return observed
    responses = backend.call_nodes([*cluster.members], "corosync.ping", {"networks": targets}, WAIT_S)
    return reach.record_pings(observed, {name: row.get("return") for name, row in responses.items()})
