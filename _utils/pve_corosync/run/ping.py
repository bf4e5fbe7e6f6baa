"""Have the nodes ping each other on the networks that have no link."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.cluster import quality, reach
from pve_corosync.cluster.active_layout import list_regained_networks, runs_links_of
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding
from pve_corosync.plan.broken_pillar import is_pillar_broken
from pve_corosync.plan.request import Request
from pve_corosync.run import exchange
from pve_corosync.run.backend import RunBackend

#: seconds to wait for the nodes; each gives up its pings long before.
WAIT_S = 3.0


def ping_networks(backend: RunBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with the results of the pings, which ``cluster.reach`` reads.

    :param cluster: seen from the active layout.
    """
    pinged = reach.record_pings(cluster, _collect_answers(backend, cluster, None))
    return exchange.measure_doubtful(backend, pinged, pinged)


def add_pings(
    request: Request, backend: RunBackend, observed: Cluster, networks: Collection[str] | None = None
) -> Cluster:
    """Return what :func:`ping_networks` does for a request; the same object if nothing was pinged.

    :param networks: ping only these, and measure no loss. A network that is up answers at once, one that is
        down takes 0.6 s.
    """
    cluster = observed.toward(request.layout, request.skip)
    observed = reach.record_pings(observed, _collect_answers(backend, cluster, networks))
    if networks is not None:
        return observed
    return exchange.measure_doubtful(backend, observed, observed.toward(request.layout, request.skip))


def add_pings_for_rules(
    request: Request, backend: RunBackend, observed: Cluster, findings: list[Finding]
) -> Cluster:
    """Add the pings that decide whether a run is refused.

    A failback needs the networks that were left. A pillar that does not compile is used only in an outage.
    An exchange confirms lost echoes, except toward a member that does not answer.
    """
    may_lose_packets = quality.has_losses(observed) or may_hide_loss(request, observed)
    if list_regained_networks(observed.toward(request.layout)) or may_lose_packets:
        return add_pings(request, backend, observed)
    if is_pillar_broken(findings) and all(node.quorate for node in observed.answered.values()):
        return add_pings(request, backend, observed)
    return observed


def may_hide_loss(request: Request, observed: Cluster) -> bool:
    """Return whether links are to change, and no echo shows if they lose packets, as behind a firewall.

    Without links and quorum it counts as a cut, so that the usual failover is not delayed. If that is wrong,
    the first step may hang; see ``LayoutRun.has_lost_network``.
    """
    if quality.has_losses(observed) or runs_links_of(observed, request.layout):
        return False
    view = reach.view_networks(request.view(observed))
    has_doubtful_link = any(view.linked[name] for name in exchange.list_doubtful(view))
    return has_doubtful_link or bool(view.unheard and observed.with_quorum)


def list_untested(request: Request, observed: Cluster, with_used: bool = False) -> list[str]:
    """Return the networks of the request's layout that neither links nor pings have tested.

    :param with_used: also those that names, migration or replication use now.
    """
    view = reach.view_networks(observed.toward(request.layout, request.skip))
    needed = {request.layout.primary, *(link.network for link in request.layout.links.values())}
    pinged = set[str]().union(*(node.pings for node in view.cluster.members.values()))
    return [
        name
        for name, usage in view.usage.items()
        if (name in needed or (with_used and usage.has_movable_users))
        and view.state(name) is reach.NetworkState.UNKNOWN
        and pinged.isdisjoint(usage.addresses.values())
    ]


def check_substitutes(request: Request, backend: RunBackend, observed: Cluster) -> Cluster:
    """Return the cluster with pings on the layout's untested networks, if a node lacks quorum.

    With quorum, the test of the ports (``run.probe``) covers them, and :func:`check_abandoned` is enough.
    """
    if not any(node.lost_quorum for node in request.view(observed).members.values()):
        return check_abandoned(request, backend, observed)
    untested = list_untested(request, observed)
    return add_pings(request, backend, observed, untested) if untested else observed


def check_abandoned(request: Request, backend: RunBackend, observed: Cluster) -> Cluster:
    """Return the cluster with pings on the untested networks that the layout leaves.

    No step may wait for a temporary link on one that is down.
    """
    abandoned = set(request.layout.abandoned_addresses)
    networks = request.layout.networks
    untested = [name for name in list_untested(request, observed) if abandoned & {*networks[name].values()}]
    return add_pings(request, backend, observed, untested) if untested else observed


def add_outage_pings(request: Request, backend: RunBackend, observed: Cluster) -> Cluster:
    """Return :func:`add_pings` if a node lacks quorum or echoes were lost, for the verdict on a run."""
    is_outage = any(node.lost_quorum for node in observed.answered.values())
    return add_pings(request, backend, observed) if is_outage or quality.has_losses(observed) else observed


def _collect_answers(backend: RunBackend, cluster: Cluster, networks: Collection[str] | None) -> dict:
    targets = reach.choose_ping_targets(cluster, networks)
    if not targets:
        return {}
    responses = backend.call_nodes([*cluster.members], "corosync.ping", {"networks": targets}, WAIT_S)
    return {name: response.get("return") for name, response in responses.items()}
