"""Simulation of the next outage from the current facts. Pure; no node is queried.

It shows which nodes keep quorum if a network fails, and whether the failover named by status would work.
"""

from __future__ import annotations

import functools
from dataclasses import dataclass, replace
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster, Pair, components, in_order
from pve_corosync.cluster.networks import substitutes
from pve_corosync.cluster.topology import Topology
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis, pick_command, summarize_findings
from pve_corosync.diagnosis.failover_choice import choose_failover, choose_move, has_traffic_on
from pve_corosync.diagnosis.failover_search import Failover
from pve_corosync.diagnosis.outage import list_obstacles
from pve_corosync.findings import Finding
from pve_corosync.history.journal import find_last_test, find_ssh_failure
from pve_corosync.messages import format_message
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.rules.networks import describe_instability
from pve_corosync.rules.totem import CRYPTO_OFF
from pve_corosync.texts import lasting

#: seconds for which a passed probe lets status promise that a failover would work.
PROMISE_S = 7 * 86400


@dataclass(frozen=True)
class NextOutage:
    """The predicted effect of one network failing now."""

    network: str
    inquorate: tuple[str, ...] = ()  #: the nodes that would lose quorum
    failover: Failover | None = None  #: the failover that status would name; None if none is needed
    obstacles: tuple[Finding, ...] = ()  #: errors that block the failover or make it skip nodes
    #: the last probe of the failover's layout, or the last successful change to it; see
    #: ``journal.find_last_test``. A failed test of SSH on the layout's primary network outranks a pass.
    test: dict[str, Any] | None = None
    up: bool = False  #: whether links are already up on the failover's networks

    @property
    def ok(self) -> bool | None:
        """Whether the cluster would cope with the outage, by itself or through a failover.

        False if an error would block the failover or make it skip nodes, or if the failover's last test has
        failed. Otherwise None if a failover is needed, but no layout helps.
        """
        if self.obstacles or (self.test and not self.test["ok"]):
            return False
        if self.failover and not self.failover.layout:
            return None
        return True

    @property
    def is_partial(self) -> bool:
        """Whether the failover would end the outage, and only SSH, its forwarding or port 8006 would fail."""
        return not self.obstacles and bool(self.test and self.test.get("is_partial"))


# The result is cached, because several rules of the verdict and its report need the same prediction.
@functools.lru_cache(maxsize=1)
def predict_outage(diagnosis: Diagnosis) -> NextOutage | None:
    """Return the worst outage that the failure of one network with a connected link could cause now.

    Return None if no link is connected.
    """
    outages = [_simulate_failure(diagnosis, network) for network in diagnosis.topology.alive()]
    return min(outages, key=_rank_outage, default=None)


def _rank_outage(outage: NextOutage) -> tuple[bool, ...]:
    """Put first an outage whose failover would fail, and next one for which no layout helps.

    Then comes one whose failover would fail only in part, and then one that needs a failover at all.
    """
    return (
        outage.ok is not False or outage.is_partial,
        outage.ok is not None,
        bool(outage.ok),
        not outage.failover,
    )


def list_failovers(diagnosis: Diagnosis) -> list[str]:
    """Return the layouts to which status would advise a failover, for each failure that is simulated.

    Each network in use fails alone, and then the networks of all links fail together. Layouts that the pillar
    defines come before derived layouts. If a failover would be refused, all inactive layouts of the pillar
    are included, so that a rehearsal shows the reason.
    """
    with_traffic = [network for network in diagnosis.layout.networks if has_traffic_on(diagnosis, [network])]
    names = []
    for network in {*diagnosis.topology.alive(), *with_traffic}:
        outage = _simulate_failure(diagnosis, network)
        if outage.failover and outage.failover.layout:
            names.append(outage.failover.layout)
        elif outage.obstacles:
            names += diagnosis.layouts
    linked = sorted(diagnosis.topology.alive())
    if len(linked) > 1 and (failover := _simulate_failure(diagnosis, *linked).failover) and failover.layout:
        names.append(failover.layout)
    others = {name for name in names if name not in diagnosis.active_layouts}
    return sorted(others, key=lambda name: (name not in diagnosis.layouts, name))


def _simulate_failure(diagnosis: Diagnosis, network: str, *others: str) -> NextOutage:
    cluster = diagnosis.topology.cluster
    dependent = [name for name in diagnosis.layout.networks if substitutes.fails_with(cluster, name, network)]
    failed = sorted({network, *others, *dependent})
    layouts = _select_layouts(diagnosis, network)
    after_failure = Diagnosis(
        _forget_answers(_fail_networks(failed, diagnosis.topology), failed),
        layouts,
        diagnosis.wanted,
        skip=diagnosis.skip,
        fast=diagnosis.fast_ping,
        now=diagnosis.now,
        on_node=diagnosis.on_node,
        may_derive=diagnosis.may_derive,
    )
    lost = [name for name in after_failure.list_inquorate() if diagnosis.nodes[name].quorate]
    if lost or len(after_failure.topology.partitions) > 1:
        failover = choose_failover(after_failure, diagnosis.wanted)
    elif has_traffic_on(after_failure, failed):
        failover = choose_move(after_failure, failed)
    else:
        return NextOutage(network)
    if lost and failover.layout and failover.layout not in diagnosis.layouts:
        # The operator relies on the pillar's layouts. If an error blocks them, report that error now, even
        # though a derived layout would work.
        defined_failover = after_failure.search(layouts, diagnosis.wanted)
        if not defined_failover.layout and list_obstacles(after_failure, defined_failover):
            failover = defined_failover
    if not failover.layout:
        return NextOutage(network, tuple(lost), failover, tuple(list_obstacles(after_failure, failover)))
    blockers = [reason.finding for reason in failover.skip_reasons.values() if reason.finding]
    up = set(diagnosis.list_networks(failover.layout)) <= set(diagnosis.list_up_networks())
    layout = diagnosis.layouts[failover.layout]
    test = find_last_test(diagnosis.past_runs, layout)
    if up and test and "port-filtered" in test["codes"]:
        # The journal's last probe of the predicted layout found Corosync's port filtered. Ignore that result
        # as outdated, because links on all of that layout's networks are up now.
        test = None
    if not test or test["ok"]:
        test = find_ssh_failure(diagnosis.past_runs, diagnosis.layouts, layout.primary) or test
    return NextOutage(network, tuple(lost), failover, tuple(blockers), test, up)


def _select_layouts(diagnosis: Diagnosis, failed: str) -> dict[str, Layout]:
    """Return the pillar's layouts, without those whose networks cannot replace the failed network.

    A network is no replacement if, for example, it is on a bridge without a port, or on the failed interface.
    The layout for normal operation is always kept, and so is every layout that matches the running links.
    """
    cluster = diagnosis.topology.cluster
    others = diagnosis.layout.networks.keys() - {failed}
    useless = {network for network in others if not substitutes.can_replace(cluster, network, failed)}
    selected = {}
    for name, layout in diagnosis.layouts.items():
        spares = {link.network for link in layout.links.values()} - {failed}
        is_useless = layout.primary in useless or (spares and spares <= useless)
        if not is_useless or name in (diagnosis.wanted, *diagnosis.active_layouts):
            selected[name] = layout
    return Layouts(selected, diagnosis.wanted).with_base(diagnosis.layouts.base)


def _forget_answers(cluster: Cluster, failed: list[str]) -> Cluster:
    """Return the cluster without the measurements that a simulated failure makes obsolete.

    Successful pings and the history of flapping links are dropped. Packet loss and round trips are kept for
    the surviving networks, because the failover's rules check their loss and packet sizes.
    """
    networks = cluster.layout.networks
    surviving = {address for name in networks if name not in failed for address in networks[name].values()}
    nodes = []
    for node in cluster.answered.values():
        pings = {address: row for address, row in node.pings.items() if not row}
        bursts = {address: row for address, row in node.bursts.items() if address in surviving}
        trips = {address: ms for address, ms in node.round_trips.items() if address in surviving}
        nodes.append(node.with_facts(pings=pings, bursts=bursts or None, flaps=None, round_trips=trips))
    return cluster.with_nodes(*nodes)


def _fail_networks(failed: list[str], view: Topology) -> Cluster:
    """Return the cluster as its nodes will report it after some networks have failed."""
    remaining_links: dict[Pair, set[int]] = {}
    for pair, connected in view.connected.items():
        networks = {number: view.network_of(view.current[pair[0]][number][0]) for number in connected}
        remaining_links[pair] = {number for number in connected if networks[number] not in failed}
    running = sorted([*view.running, *view.unseen_members])
    groups = components(running, lambda one, two: bool(remaining_links.get((one, two))))
    votes = {tuple(group): sum(view.votes[name] for name in group) for group in groups}
    device = max((node.quorum.get("qdevice_votes") or 0 for node in view.members.values()), default=0)
    nodes = []
    for group in sorted(votes, key=lambda group: -votes[group]):
        total = votes[group] + device
        # The quorum device votes for one side only. Give its votes to the first group, which has the most
        # votes.
        device = 0
        ids = [view.layout.nodes[name].nodeid for name in group]
        for name in group:
            if name in view.members:
                links = {peer: remaining_links.get(in_order(name, peer), set()) for peer in view.layout.nodes}
                nodes.append(view.members[name].left_with(links, ids, total))
    return view.cluster.with_nodes(*nodes)


def describe_outage(diagnosis: Diagnosis, outage: NextOutage) -> str:
    """Return the description of a predicted outage, as part of a sentence."""
    network = outage.network
    failover = outage.failover or Failover()
    test = outage.test
    if outage.obstacles:
        key = "network-fails/without" if failover.skip_reasons else "network-fails/refused"
        cause = summarize_findings([*outage.obstacles])
        return format_message(key, network=network, nodes=list(failover.skip_reasons), why=cause)
    if outage.ok is None and (down := sorted(diagnosis.networks.down.keys() - {network})):
        return format_message("network-fails/no-spare", network=network, down=down)
    if not failover.layout:
        key = "network-fails/none" if outage.failover else "network-fails/kept"
        return format_message(key, network=network)
    avoided = {network, *diagnosis.layouts[failover.layout].avoids}
    networks = [name for name in diagnosis.list_networks(failover.layout) if name not in avoided]
    shared = [substitutes.find_shared_cards(diagnosis.topology.cluster, name, network) for name in networks]
    if outage.ok and shared and all(shared):
        return format_message("network-fails/cards", network=network, networks=networks, cards=shared[0])
    if outage.ok and networks and diagnosis.networks.unstable.keys() >= {*networks}:
        fault = describe_instability(diagnosis.networks, networks[0])
        return format_message("network-fails/unstable", network=network, networks=networks, fault=fault)
    if not test or (test["ok"] and diagnosis.now - test["at"] > PROMISE_S):
        # Call the failover untested only if the diagnosis has the past runs, which it lacks on a console, and
        # at the end of most runs.
        key = "network-fails/untested" if diagnosis.past_runs else "network-fails"
        return format_message(key, network=network, networks=networks)
    if test["ok"] and not test["is_complete"]:
        return format_message("network-fails", network=network, networks=networks)
    key = "network-fails/tested" if test["ok"] else "network-fails/failed"
    ago = lasting(diagnosis.now - test["at"])
    return format_message(key, network=network, networks=networks, ago=ago, why=test["summary"])


def build_report(diagnosis: Diagnosis) -> dict[str, Any]:
    """Return the prediction of the worst next outage, for the verdict's key ``next``; {} if there is none.

    ``ok`` says whether the cluster would cope (:attr:`NextOutage.ok`), and ``text`` describes the prediction.
    The other keys are the failing ``network``, the nodes that would lose quorum (``lost``), the failover's
    ``layout`` and ``skip``, whether its links are ``up`` already, whether it would be ``partial``, and when
    that layout was last ``tested`` by a probe or a successful change to it.
    """
    outage = predict_outage(diagnosis)
    if not outage:
        return {}
    failover = outage.failover or Failover()
    return {
        "ok": outage.ok,
        "network": outage.network,
        "lost": [*outage.inquorate],
        "layout": failover.layout,
        "skip": [*failover.skip_reasons],
        "up": outage.up,
        "partial": outage.is_partial,
        "tested": outage.test and outage.test["at"],
        "text": describe_outage(diagnosis, outage),
    }


def note_failed_ports(diagnosis: Diagnosis, conclusion: Conclusion) -> Conclusion:
    """Put a repair before the advised failover, if that needs a link whose port has failed its last test.

    The command stays, because the network may work again by now.
    """
    failover = conclusion.command.failover
    name = "" if failover is None else failover.get("layout", commands.FAILOVER)
    if not diagnosis.layouts.has(name) or not (ages := diagnosis.find_failed_ports(diagnosis.layouts[name])):
        return conclusion
    note = format_message("failed-ports", networks=[*ages], ago=lasting(min(ages.values())))
    command = replace(conclusion.command, notes=[note, *conclusion.command.notes])
    return replace(conclusion, command=command, after_repair=[*ages])


def diagnose_blocked_failover(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a healthy cluster whose failover would not work if a network failed."""
    outage = predict_outage(diagnosis)
    if not outage or outage.ok is not False:
        return None
    fields = {"place": diagnosis.describe_active_layout(), "why": describe_outage(diagnosis, outage)}
    if outage.obstacles or not outage.failover:
        command = pick_command([*outage.obstacles])
        blocked = diagnosis.conclude("no-failover", "no-failover", command, **fields)
        # Missing encryption fails status: the refusal costs quorum on purpose, so nobody may miss it.
        return replace(blocked, has_fault=any(item["code"] == CRYPTO_OFF for item in outage.obstacles))
    command = Command(commands.command("probe", outage.failover.layout))
    return diagnosis.conclude("no-failover", "no-failover/test", command, **fields)
