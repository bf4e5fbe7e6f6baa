"""Decides which network tests a command still needs after it has gathered the nodes' facts. Pure.

The tests cost time, so the answer depends on the command's :class:`Purpose`. ``run.survey`` runs them.
"""

from __future__ import annotations

import enum
import itertools
from collections.abc import Collection

from pve_corosync.cluster import writes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import list_regained_networks, runs_links_of
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.layouts.position import prefers_other_link
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.conf.links import goal_links
from pve_corosync.corosync_timers import is_slow_to_return
from pve_corosync.findings import Finding
from pve_corosync.plan.broken_pillar import check_skip, is_pillar_broken
from pve_corosync.plan.request import Request
from pve_corosync.rules.entered_networks import find_entered, list_sources
from pve_corosync.rules.forced_quorum import find_forced_quorum
from pve_corosync.tools import pve


class Purpose(enum.Enum):
    """What the facts are needed for."""

    VERDICT = "to judge the cluster: all networks that matter now, and a timed write"
    REBOOT = "to allow a reboot: the same, and the write even while some node has no quorum"
    CHOICE = "to choose a failover: as for a verdict, but no write if the bursts already show the fault"
    NETWORKS = "for a command that tests writes itself: a write only where a burst has failed"
    CHANGE = "to change the links: only what can refuse the run or alter its plan"
    OUTCOME = "to report how a run has ended: only what shows an outage"
    INVENTORY = "to compare with a later state: also the networks that nothing uses"


def can_hurry(request: Request, observed: Cluster, purpose: Purpose, findings: Collection[Finding]) -> bool:
    """Return whether a command may skip two tests: pinging the networks, and measuring packet loss.

    Only a change of links and the report of a run's outcome ever may. The networks of :func:`list_required`
    are pinged in any case. The tests are needed if the facts show packet loss. A change of links also needs
    them:

    - if the facts could hide loss (:func:`may_hide_loss`) or delay (:func:`may_hide_delay`);
    - if it returns to a network that a failover has left;
    - if the pillar is broken or wrong while all nodes have quorum. Such a pillar is used only in an outage,
      so the tests must show whether there is one.

    A masterless change on a node without quorum needs them only if the facts could hide loss.
    """
    if purpose is Purpose.OUTCOME:
        has_lost_quorum = any(node.lost_quorum for node in observed.answered.values())
        return not (quality.has_losses(observed) or has_lost_quorum)
    if purpose is not Purpose.CHANGE or may_hide_loss(request, observed):
        return False
    if _is_lone_console(request, observed):
        return True
    if quality.has_losses(observed) or list_regained_networks(observed.toward(request.layout)):
        return False
    if may_hide_delay(request, observed):
        return False
    is_in_doubt = is_pillar_broken([*findings]) or request.layout.wrong_addresses or check_skip(request)
    return not (is_in_doubt and all(node.quorate for node in observed.answered.values()))


def list_required(request: Request, observed: Cluster, purpose: Purpose) -> list[str]:
    """Return the untested networks that must be pinged even if :func:`can_hurry` is true, or all seems well.

    For an inventory, which is compared with a later state, these are all networks in an unknown state. For a
    change of links, they are the untested networks of the requested layout's links and node names. Any other
    purpose, and a masterless node without quorum, needs none.

    If all nodes have quorum, and it was not restored by hand, the test of the UDP ports (``run.probe``)
    covers the layout's networks. The list then has only those that the layout abandons but still has a link
    on. The pings show whether such a network is down, in which case no step may wait for a temporary link on
    it.
    """
    if purpose is Purpose.INVENTORY:
        view = reach.view_networks(request.view(observed))
        return [name for name in view.pairs if view.state(name) is reach.NetworkState.UNKNOWN]
    if purpose is not Purpose.CHANGE or _is_lone_console(request, observed):
        return []
    untested = list_untested(request, observed)
    cluster = request.view(observed)
    if any(node.lost_quorum for node in cluster.members.values()) or find_forced_quorum(cluster):
        return untested
    abandoned = set(request.layout.abandoned_addresses)
    return [name for name in untested if abandoned & {*request.layout.networks[name].values()}]


def list_late(
    request: Request, observed: Cluster, purpose: Purpose, is_patient: bool
) -> dict[str, dict[str, str]]:
    """Return ``{network: {node: address}}`` of the networks to test again with a longer timeout.

    These networks did not answer in time, and may be very slow instead of down. In an outage, a failover
    waits for such a test only if it has no other network.

    :param is_patient: Whether the caller only examines the cluster, and so also has time to wait for the
        networks that are in use.
    """
    is_patient |= purpose is Purpose.VERDICT
    if not (is_patient or purpose in (Purpose.CHANGE, Purpose.CHOICE)) or _is_lone_console(request, observed):
        return {}
    view = reach.view_networks(request.view(observed))
    silent = {name for name in view.cut if not view.linked[name] and not view.list_unplugged(name)}
    late: set[str] = set()
    if view.is_outage:
        linked = {link.network for link in request.layout.links.values()}
        options = linked if purpose is Purpose.CHANGE else {*view.pairs}
        dead = {name for name, pairs in view.pairs.items() if view.cut.get(name, []) == [*pairs]}
        has_no_other_network = options <= dead.union(view.disturbing)
        if has_no_other_network:
            late = silent & options
    elif is_patient:
        late = {name for name in silent if view.usage[name].has_movable_users}
        if purpose is not Purpose.CHOICE:
            # Also retest the silent networks that a failover has left, with the longer timeout. A caller that
            # only chooses a failover (CHOICE), such as the watch, does not: it would wait for that timeout in
            # every check until the network is repaired.
            late |= silent.intersection(view.left)
        late.update(name for name in view.pairs if _has_only_heard(view, name))
    elif purpose is Purpose.CHANGE:
        late = {name for name in find_entered(view) if name in silent or _has_only_heard(view, name)}
    return {name: view.get_addresses(name) for name in sorted(late)}


def _has_only_heard(view: reach.NetworkView, network: str) -> bool:
    """Return whether two nodes received each other's test packets on a network, but no replies in time.

    On a network that a failover has left, it is enough that one of the two nodes reports this.
    """
    addresses = view.get_addresses(network)
    for pair in itertools.combinations(addresses, 2):
        ways = itertools.permutations(pair)
        trips = [view.cluster.node(name).round_trips.get(addresses[peer], 0) for name, peer in ways]
        # ``trips`` has each node's round-trip time to the other. None means that the node has received the
        # peer's test packets, but no reply to its own.
        if trips == [None, None] or (None in trips and network in view.left):
            return True
    return False


def list_writers(request: Request, observed: Cluster, purpose: Purpose) -> list[str]:
    """Return the nodes that still have to time a test write to ``/etc/pve``.

    These are the nodes with quorum and without such a result, on which ``/etc/pve`` looks writable or hangs.
    ``purpose`` says what the command needs the facts for.

    The list is empty if a node has lost quorum, which must be handled first, unless the purpose is a reboot.
    It is also empty if a node is cut off from a member, or if the purpose needs no test write in the
    cluster's present state.
    """
    members = request.view(observed).members.values()
    nodes = [node for node in members if node.quorate and (node.writable or pve.hangs(node.pmxcfs))]
    is_urgent = purpose is not Purpose.REBOOT and any(node.lost_quorum for node in members)
    if is_urgent or any(map(writes.list_unheard_members, nodes)):
        return []
    untimed = [node.name for node in nodes if node.write_hangs is None and not node.write_error]
    return untimed if _needs_write(request, observed, purpose) else []


def _needs_write(request: Request, observed: Cluster, purpose: Purpose) -> bool:
    if purpose in (Purpose.VERDICT, Purpose.REBOOT):
        return True
    if any(node.guard for node in observed.answered.values()):
        return False  # the write guards of a run are timing writes already
    if disturbing := quality.list_disturbing_paths(observed):
        # Corosync sends on an unstable network, which normally proves a fault without a test write. But if
        # congestion could explain the loss on every such path, a timed write shows whether it does harm.
        measured = [quality.measure_path(observed, ends) for ends in disturbing]
        may_wait = purpose is Purpose.CHOICE or request.layout.name == request.config.default_layout
        return may_wait and all(row and row.may_be_congested for row in measured)
    if purpose is Purpose.CHOICE or any(node.filtered for node in observed.answered.values()):
        return True
    is_failover = purpose is Purpose.CHANGE and request.layout.name != request.config.default_layout
    return is_failover and not runs_links_of(observed, request.layout)


def _is_lone_console(request: Request, observed: Cluster) -> bool:
    """Return whether this is a masterless run on a node without quorum.

    Such a node has already pinged its peers while it gathered its facts.
    """
    return request.console is not None and not observed.node(request.console.node).quorate


def may_hide_loss(request: Request, observed: Cluster) -> bool:
    """Return whether a link change needs a test for packet loss, because ICMP echoes cannot show the loss.

    That happens if a firewall drops the echoes. No test is needed in two cases:

    - The facts show loss already.
    - The layout's links run already, there is no backup link, and the change cannot return Corosync to a
      lossy link, by preferring another link or by lowering the pong count of a link that is down.

    If the links are down and quorum is lost, the network is taken to be dead and not lossy. It needs no test
    either, so that the usual failover is not delayed. If it is in fact lossy, the first step may hang; see
    ``LayoutRun.has_lost_network``.
    """
    is_reached = runs_links_of(observed, request.layout) and not find_backup_links(observed, request.layout)
    if quality.has_losses(observed) or (is_reached and not _may_readmit_link(request, observed)):
        return False
    view = reach.view_networks(request.view(observed))
    has_doubtful_link = any(view.linked[name] for name in list_doubtful(view))
    return has_doubtful_link or bool(view.unheard and observed.with_quorum)


def may_hide_delay(request: Request, observed: Cluster) -> bool:
    """Return whether a planned change moves the node names to a network whose latency nothing would measure.

    That is the case if the network has returned no ICMP echoes, and gets no link that the run would test.
    """
    primary = request.layout.primary
    if any(link.network == primary for link in request.layout.links.values()):
        return False
    view = reach.view_networks(request.view(observed))
    measured = {name for name, pairs in view.pairs.items() if all(view.measure(name, pair) for pair in pairs)}
    sources = list_sources(view)
    is_planned = bool(request.purpose) or all(name in measured or view.is_up(name) for name in sources)
    return is_planned and not (primary in measured or view.needs_failover or view.usage[primary].names)


def _may_readmit_link(request: Request, observed: Cluster) -> bool:
    """Return whether the requested layout could bring Corosync back to a link that may be lossy.

    It could if it prefers another link than the daemons do now, or if it removes the high ``knet_pong_count``
    from a link that is down. That count, one of the strict ping settings, may be all that keeps a lossy link
    from reconnecting.
    """
    quick = {n for n, (_, options) in goal_links(request.layout).items() if not is_slow_to_return(options)}
    if prefers_other_link(observed, request.layout):
        return True
    for node in observed.answered.values():
        for number in quick.intersection(node.slow_links):
            if not all(node.seen(peer, number) for peer in node.links):
                return True
    return False


def list_untested(request: Request, observed: Cluster, with_used: bool = False) -> list[str]:
    """Return the networks of the request's layout that neither links nor pings have tested.

    :param with_used: Whether to include the networks that node names, migration or replication use now.
    """
    view = reach.view_networks(observed.toward(request.layout, request.skip))
    pinged = set[str]().union(*(node.pings for node in view.cluster.members.values()))
    return [
        name
        for name, usage in view.usage.items()
        if (name in request.layout.used_networks or (with_used and usage.has_movable_users))
        and view.state(name) is reach.NetworkState.UNKNOWN
        and pinged.isdisjoint(usage.addresses.values())
    ]


def list_doubtful(view: reach.NetworkView) -> list[str]:
    """Return the networks that pass packets, but need a UDP exchange to show whether they are stable.

    The bursts of ICMP echoes in the nodes' facts have not settled that for some pair of nodes.
    """
    cluster = view.cluster

    def is_doubtful(ends: dict[str, str]) -> bool:
        if not any(cluster.node(name).sends_bursts for name in ends):
            return False
        if quality.is_loss_evident(cluster, ends) and not view.topology.list_absent_members():
            # The ICMP echoes prove that this path loses packets, so no UDP exchange is needed. If a member is
            # absent, the exchange is needed anyway: that member cannot take part in one, so the exchange
            # between the other nodes decides whether lost echoes to the member count
            # (``absent_members.find_unstable``).
            return False
        measured = quality.measure_path(cluster, ends)
        is_final = any(cluster.node(name).has_exchanged(at) for name in ends for at in ends.values())
        is_final |= quality.is_slow(cluster, ends) and not quality.list_bursts(cluster, ends)
        return not is_final and (measured is None or measured.is_unstable or may_spare_echoes(ends))

    def may_spare_echoes(ends: dict[str, str]) -> bool:
        """Return whether a path may lose Corosync's packets although it has returned all ICMP echoes.

        It may if knet has recently lost pings on it, or if the membership of one of its nodes is stalled and
        no unstable path explains that.
        """
        is_stalled = any(writes.is_membership_stalled(cluster, cluster.node(name)) for name in ends)
        is_unexplained = is_stalled and not quality.list_disturbing_paths(cluster)
        return is_unexplained or any(row["lost"] for row in quality.list_ping_counts(cluster, ends))

    return [
        name
        for name, pairs in view.pairs.items()
        if any(view.has_sign_of_life(name, pair) and is_doubtful(view.get_ends(name, pair)) for pair in pairs)
    ]
