"""Simulation of the next outage from the current facts. Pure; no node is queried.

It shows which nodes keep quorum if a network fails, and whether the failover named by status would work.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster import reach
from pve_corosync.cluster.cluster import Cluster, Pair, components, in_order
from pve_corosync.cluster.topology import Topology
from pve_corosync.diagnosis.case import Answer, Diagnosis, first_of
from pve_corosync.diagnosis.choice import choose_failover, choose_move, has_traffic_on
from pve_corosync.diagnosis.failover import Failover
from pve_corosync.diagnosis.journal import last_test
from pve_corosync.diagnosis.outage import obstacles
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.texts import lasting


@dataclass(frozen=True)
class NextOutage:
    """The predicted effect of one network failing now."""

    network: str
    lost: tuple[str, ...] = ()  #: the nodes that would lose quorum
    way: Failover | None = None  #: the failover that status would name; None if none is needed
    obstacles: tuple[Finding, ...] = ()  #: errors that block the failover or make it skip nodes
    test: dict[str, Any] | None = None  #: from ``journal.last_test``
    up: bool = False  #: whether links are already up on the failover's networks

    @property
    def ok(self) -> bool | None:
        """Whether all nodes survive the outage; None if there is no layout to fail over to."""
        if self.obstacles or (self.test and not self.test["ok"]):
            return False
        return True if not self.way or self.way.layout else None


def play(case: Diagnosis) -> NextOutage | None:
    """Return the worst outage that one network could cause now; None if no network is in use."""
    outages = [_play(case, network) for network in case.view.alive()]
    # worst first: the failover would fail, no layout exists for it, a failover is needed
    return min(outages, key=lambda row: (row.ok is not False, row.ok is True, not row.way), default=None)


def list_failovers(case: Diagnosis) -> list[str]:
    """Return the layouts that status would name if any one network failed now, the pillar's first.

    If a failover is refused, the pillar's other layouts are included: a rehearsal shows the reason.
    """
    with_traffic = [network for network in case.layout.networks if has_traffic_on(case, [network])]
    names = []
    for network in {*case.view.alive(), *with_traffic}:
        outage = _play(case, network)
        if outage.way and outage.way.layout:
            names.append(outage.way.layout)
        elif outage.obstacles:
            names += case.layouts
    others = {name for name in names if name not in case.in_force}
    return sorted(others, key=lambda name: (name not in case.layouts, name))


def _play(case: Diagnosis, network: str) -> NextOutage:
    how: dict[str, Any] = {"skip": case.skip, "fast": case.fast, "now": case.now, "on_node": case.on_node}
    cluster = case.view.cluster
    twins = [name for name in case.view.alive() if reach.is_same_interface(cluster, name, network)]
    failed = sorted({network, *twins})
    layouts = _select_layouts(case, network)
    later = Diagnosis(_without(failed, case.view), layouts, case.wanted, may_derive=case.may_derive, **how)
    lost = [name for name in later.lost() if case.nodes[name].quorate]
    if lost or len(later.view.partitions) > 1:
        way = choose_failover(later, case.wanted)
    elif has_traffic_on(later, failed):
        way = choose_move(later, failed)
    else:
        return NextOutage(network)
    if lost and way.layout and way.layout not in case.layouts:
        # before an outage, a derived layout must not hide a fault in the layout that the operator relies on
        own = later.search(layouts, case.wanted)
        way = own if not own.layout and obstacles(later, own) else way
    hindering = [reason.finding for reason in way.price.values() if reason.finding]
    if not way.layout:
        hindering = obstacles(later, way)
    up = bool(way.layout) and {*case.networks(way.layout)} <= {*case.up()}
    test = last_test(case.past, case.layouts[way.layout]) if way.layout else None
    if up and test and "port-filtered" in test["codes"]:
        test = None  # the port is open now
    return NextOutage(network, tuple(lost), way, tuple(hindering), test, up)


def _select_layouts(case: Diagnosis, failed: str) -> dict[str, Layout]:
    """Return the pillar's layouts, except those that need a bridge without a port or the failed NIC."""
    others = case.layout.networks.keys() - {failed}
    useless = {network for network in others if not reach.can_replace(case.view.cluster, network, failed)}
    selected = {}
    for name, layout in case.layouts.items():
        spares = {link.network for link in layout.links.values()} - {failed}
        is_useless = layout.primary in useless or (spares and spares <= useless)
        if not is_useless or name in (case.wanted, *case.in_force):
            selected[name] = layout
    return selected


def _without(failed: list[str], view: Topology) -> Cluster:
    """Return the cluster as its nodes will report it after some networks have failed."""
    left: dict[Pair, set[int]] = {}
    for pair, connected in view.connected.items():
        addresses = {number: view.current[pair[0]][number][0] for number in connected}
        left[pair] = {number for number in connected if view.network_of(addresses[number]) not in failed}
    running = sorted([*view.running, *view.unseen_members])
    groups = components(running, lambda one, two: bool(left.get((one, two))))
    votes = {tuple(group): sum(view.votes[name] for name in group) for group in groups}
    device = max((node.quorum.get("qdevice_votes") or 0 for node in view.members.values()), default=0)
    nodes = []
    for group in sorted(votes, key=lambda group: -votes[group]):
        total = votes[group] + device
        device = 0  # the quorum device votes for one side only
        ids = [view.layout.nodes[name].nodeid for name in group]
        for name in group:
            if name in view.members:
                links = {peer: left.get(in_order(name, peer), set()) for peer in view.layout.nodes}
                nodes.append(view.members[name].left_with(links, ids, total))
    return view.cluster.with_nodes(*nodes)


def in_words(case: Diagnosis, outage: NextOutage) -> str:
    """Return the description of a predicted outage, as part of a sentence."""
    network = outage.network
    way = outage.way or Failover()
    test = outage.test
    if outage.obstacles:
        why = first_of([*outage.obstacles])
        if way.price:
            return format_message("network-fails/without", network=network, nodes=list(way.price), why=why)
        return format_message("network-fails/refused", network=network, why=why)
    if not way.layout:
        return format_message("network-fails/none" if outage.way else "network-fails/kept", network=network)
    networks = [name for name in case.networks(way.layout) if name != network]
    if outage.up and outage.ok:
        return format_message("network-fails/up", network=network, networks=networks)
    if not test:  # without a history, as at the end of a run, do not claim that it is untested
        key = "network-fails/untested" if case.past else "network-fails"
        return format_message(key, network=network, networks=networks)
    about = {"networks": networks, "ago": lasting(case.now - test["at"]), "why": test["summary"]}
    return format_message(
        "network-fails/tested" if test["ok"] else "network-fails/failed", network=network, **about
    )


def report(case: Diagnosis) -> dict[str, Any]:
    """Return ``{"ok", "network", "lost", "layout", "skip", "up", "tested", "text"}`` of the next outage."""
    outage = case.next_outage or play(case)
    if not outage:
        return {}
    way = outage.way or Failover()
    about = {"ok": outage.ok, "network": outage.network, "lost": [*outage.lost], "layout": way.layout}
    about |= {"skip": [*way.price], "up": outage.up, "tested": outage.test and outage.test["at"]}
    return about | {"text": in_words(case, outage)}


def no_failover(case: Diagnosis) -> Answer:
    """Diagnose a healthy cluster whose failover would not work if a network failed."""
    outage = play(case)
    case.next_outage = outage
    if not outage or outage.ok is not False:
        return None
    about = {"place": case.place(), "why": in_words(case, outage)}
    if outage.obstacles or not outage.way:
        return "no-failover", case.says("no-failover", **about), case.act_on([*outage.obstacles])
    again = commands.command("probe", outage.way.layout)
    return "no-failover", case.says("no-failover/test", **about), again
