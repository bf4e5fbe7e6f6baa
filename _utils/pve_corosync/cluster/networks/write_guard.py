"""The rule of the guard that each node runs while a change moves Corosync's traffic to another network. Pure.

A guard only chooses between links. With one link left it has nothing to choose, and ends. A write that fails
proves nothing by itself, so ``cluster.networks.blame`` decides whether the guarded network is at fault.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any, Literal

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import blame, traffic
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import rank_links

#: seconds for which writes must fail, or the guarded network must be down.
FAILED_AFTER_S = 5.0
#: seconds that a node leaves the rollback to the run, while another link carries the writes.
RUN_FIRST_S = 60.0
#: the same while none does.
STRANDED_S = 30.0
#: seconds that a node's rollback may take to start Salt.
START_S = 15.0
#: seconds after which a guard ends although no run has released it, unless it has blocked its network.
LIFETIME_S = 900.0

#: ``stranded``: the network has failed, and no other link can take over.
#: ``ended``: Corosync prefers another network, or has no other.
State = Literal["waiting", "watching", "blocking", "stranded", "ended"]


@dataclass(frozen=True)
class GuardSample:
    """What a node's daemon reports at one moment."""

    is_preferred: bool  #: the guarded network has the preferred link
    reached: frozenset[str]  #: the peers that it connects
    spare: frozenset[str] | None  #: the peers that other networks connect; None if these have no link
    retransmits: int
    token_s: float  #: a new link connects within Totem's token timeout
    has_paused: bool = False  #: the daemon has just stood still
    loses_packets: bool | None = None  #: by test packets, which are sent only while writes fail

    @property
    def peers(self) -> frozenset[str]:
        """The peers that any link connects. The others are off or stand still, and are not counted."""
        return self.reached.union(self.spare or ())


def sample_links(node: Node, address: str, retransmits: int) -> GuardSample:
    """Return the state of a node's links.

    :param address: the node's address on the guarded network.
    """
    guarded = {number for number, ends in node.running.items() if address in ends.values()}
    others = node.running.keys() - guarded

    def find_peers(numbers: set[int]) -> frozenset[str]:
        return frozenset(peer for peer, links in node.links.items() if any(map(links.get, numbers)))

    return GuardSample(
        is_preferred=not guarded.isdisjoint(traffic.choose_links(node, [*node.running])),
        reached=find_peers(guarded),
        spare=find_peers(others) if others else None,
        retransmits=retransmits,
        token_s=(node.runtime.get("token") or 0) / 1000,
        has_paused=pauses.has_just_paused(node),
    )


class GuardRule:
    """The judgement of one node on the guarded network. Once it has failed, no good sample clears it."""

    def __init__(self) -> None:
        self.state: State = "waiting"
        self.has_blocked = False
        #: the peers that any link connects now, and those that any has connected so far.
        self.peers: frozenset[str] = frozenset()
        self.known_peers: frozenset[str] = frozenset()
        #: until when a peer that has left or returned explains what Corosync does.
        self.regroups_until = 0.0
        #: since when only the guarded network lacks a peer.
        self.lost_since: dict[str, float] = {}
        #: the latest samples, as far as they were taken while writes failed.
        self.samples: dict[float, GuardSample] = {}

    @property
    def has_failed(self) -> bool:
        return self.state in ("blocking", "stranded")

    def update(self, now: float, sample: GuardSample | None, unwritten_s: float) -> None:
        """Take a sample into account.

        :param sample: None if the daemon has not answered. That is no evidence: it may be standing still.
        :param unwritten_s: for how long writes have been hanging or refused.
        """
        if not sample:
            self.lost_since = {}
            return
        self._track_peers(now, sample)
        oldest = now - min(unwritten_s, FAILED_AFTER_S)
        self.samples = {at: row for at, row in self.samples.items() if at >= oldest} | {now: sample}
        if sample.spare is None:
            self.state = "ended"
        elif not sample.is_preferred:
            self.state = "waiting" if self.state == "waiting" else "ended"
        elif self.has_failed or self._is_network_at_fault(now, unwritten_s):
            self.state = "blocking" if self._can_take_over(sample.spare) else "stranded"
            self.has_blocked |= self.state == "blocking"
        else:
            self.state = "watching"

    def is_over(self, age_s: float) -> bool:
        """Return whether the guard ends. Time ends no block: knet would return to the failed network."""
        return self.state == "ended" or (age_s >= LIFETIME_S and not self.has_blocked)

    def _track_peers(self, now: float, sample: GuardSample) -> None:
        if self.known_peers and sample.peers != self.peers:
            self.regroups_until = now + pauses.RECOVERY_TOKENS * sample.token_s
        # the links of a peer that returns connect one by one, and the one that becomes preferred may be new
        connecting = sample.peers if self.state == "waiting" else sample.peers - self.peers
        since = self.lost_since | dict.fromkeys(connecting, now + sample.token_s)
        self.lost_since = {peer: since.get(peer, now) for peer in sample.peers - sample.reached}
        self.peers = sample.peers
        self.known_peers |= sample.peers

    def _is_network_at_fault(self, now: float, unwritten_s: float) -> bool:
        latest = self.samples[now]
        # the links to a peer that dies go down one by one, too
        down_s = max(FAILED_AFTER_S, latest.token_s)
        is_down = any(now - since >= down_s for since in self.lost_since.values())
        if not self.peers or not (is_down or unwritten_s >= FAILED_AFTER_S):
            return False
        samples = [row for at, row in self.samples.items() if at >= self.regroups_until]
        # a slight loss takes a link down for a moment, too, so test packets that pass overrule that
        has_blipped = latest.loses_packets is None and any(row.reached < latest.reached for row in samples)
        evidence = blame.Evidence(
            loses_packets=latest.loses_packets,
            has_link_failed=is_down or has_blipped,
            is_resending=blame.is_resending(row.retransmits for row in samples),
            has_paused=latest.has_paused,
        )
        return blame.find_culprit(evidence) is blame.Culprit.NETWORK

    def _can_take_over(self, spare: frozenset[str]) -> bool:
        """Return whether the other links connect all peers that count, and a majority of the nodes.

        Behind the block, a peer that they have lost looks like one that is off.
        """
        return spare == self.peers and 2 * (len(spare) + 1) > len(self.known_peers) + 1


def list_preferred_addresses(text: str) -> list[str]:
    """Return the addresses of the preferred link in a corosync.conf."""
    links = conf.parse(text).links()
    ranked = rank_links({number: link["options"] for number, link in links.items()})
    return [canonical(address) for number in ranked[:1] for address in links[number]["addresses"].values()]


def has_spare_link(text: str, address: str) -> bool:
    """Return whether a corosync.conf has a link beside those of a node's guarded address."""
    links = conf.parse(text).links().values()
    return any(address not in map(canonical, link["addresses"].values()) for link in links)


def has_guard_fired(observed: Cluster) -> bool:
    """Return whether any node reports that its guarded network has failed."""
    return any(node.guard.get("failed") for node in observed.answered.values())


def has_change_failed(observed: Cluster, layout: Layout) -> bool:
    """Return whether a guard over the change to a layout has fired. An edit's rollback has the same name."""
    networks = {link.network for link in layout.links.values()}
    fired = (node.guard for node in observed.answered.values() if node.guard.get("failed"))
    return any(guard["layout"] == layout.name and guard["network"] in networks for guard in fired)


def find_opposing_guard(observed: Cluster, text: str) -> dict[str, Any]:
    """Return the record of a guard that has given up the preferred network of a corosync.conf; else {}."""
    fired = (node.guard for node in observed.answered.values() if node.guard.get("failed"))
    return next((guard for guard in fired if guard.get("address") in list_preferred_addresses(text)), {})


def make_failure_finding(guard: dict[str, Any]) -> Finding:
    return found("network-relapsed", network=guard["network"], layout=guard["layout"])


def is_interrupted(guard: dict[str, Any], lock: dict[str, Any]) -> bool:
    """Return whether the network has failed to which the run with a node's lock leads.

    :param guard: the guard's record. :param lock: of ``node.runs.holder``.
    """
    return bool(guard.get("failed")) and guard["address"] in lock.get("leads_to", ())


def is_rollback_due(guard: dict[str, Any], state: State, lock: dict[str, Any] | None, now: float) -> bool:
    """Return whether a node whose guarded network has failed must roll back, because no run does."""
    if not guard.get("back") or (lock and not is_interrupted(guard, lock)):
        return False
    return now - guard["failed"] >= (RUN_FIRST_S if state == "blocking" else STRANDED_S)


def count_down_to_rollback(guard: dict[str, Any], now: float) -> int:
    """Return the seconds within which a guard that blocks starts its rollback; 0 if none is to come."""
    if not (guard.get("blocked") and guard.get("back")):
        return 0
    return max(0, math.ceil(guard["failed"] + RUN_FIRST_S + START_S - now))
