"""The rule of the guard that each node runs while a change moves Corosync's traffic to another network. Pure.

A write that hangs proves nothing by itself: pve-cluster may be restarting, or the machine may be busy. Nor
does a peer that all links have lost. So the rule also needs Corosync's evidence against the guarded network.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Literal

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster import traffic
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.conf.links import document, signatures
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import rank_links

#: seconds for which a write must hang, or the guarded network must be down.
FAILED_AFTER_S = 5.0
#: seconds for which evidence counts.
WINDOW_S = 15.0
#: so many unanswered samples show that a new membership does not get through.
STUCK_SAMPLES = 3
#: token timeouts for which writes pause when a peer is lost: the token's own, and that of the consensus.
MEMBERSHIP_TOKENS = 2.2
#: seconds that a node leaves the rollback to the run, while another link carries the writes.
RUN_FIRST_S = 60.0
#: the same while none does: the time for a restored backup link to connect.
RESTORE_S = 30.0
#: seconds after which a guard ends although no run has released it, unless it has blocked its network.
LIFETIME_S = 900.0

#: ``stranded``: the network has failed, and no other link can take over. ``left``: Corosync prefers another.
State = Literal["waiting", "watching", "blocking", "stranded", "left"]


@dataclass(frozen=True)
class GuardSample:
    """What a node's daemon reports at one moment."""

    is_preferred: bool  #: the guarded network has the preferred link
    reached: frozenset[str]  #: the peers that it connects
    spare: frozenset[str] | None  #: the peers that other networks connect; None if these have no link
    retransmits: int
    token_s: float  #: a new link connects within Totem's token timeout
    is_stale: bool = False  #: the daemon does not answer, as while it forms a membership
    is_resending: bool = False  #: by its log; only the sender of a lost message counts ``retransmits``


def sample_links(node: Node, address: str, retransmits: int) -> GuardSample:
    """Return the state of a node's links.

    :param address: the node's address on the guarded network.
    """
    guarded = {number for number, ends in node.running.items() if address in ends.values()}
    others = node.running.keys() - guarded

    def find_peers(numbers: set[int]) -> frozenset[str]:
        return frozenset(peer for peer, links in node.links.items() if any(map(links.get, numbers)))

    is_preferred = not guarded.isdisjoint(traffic.choose_links(node, [*node.running]))
    spare = find_peers(others) if others else None
    return GuardSample(
        is_preferred, find_peers(guarded), spare, retransmits, (node.runtime.get("token") or 0) / 1000
    )


class GuardRule:
    """The judgement of one node on the guarded network. Once it has failed, no good sample clears it."""

    def __init__(self) -> None:
        self.state: State = "waiting"
        self.has_blocked = False
        self.samples: dict[float, GuardSample] = {}
        #: the peers that any link has connected, and since when the guarded network has lost some.
        self.peers: frozenset[str] = frozenset()
        self.lost_since: dict[str, float] = {}

    @property
    def has_failed(self) -> bool:
        return self.state in ("blocking", "stranded")

    def update(self, now: float, sample: GuardSample, hanging_s: float) -> None:
        """Take a sample into account.

        :param hanging_s: the age of the write that is under way.
        """
        self.samples = {at: row for at, row in self.samples.items() if now - at <= WINDOW_S} | {now: sample}
        self.peers = self.peers.union(sample.reached, sample.spare or ())
        if self.state == "waiting":  # the link that becomes the preferred one may be new
            self.samples = {now: sample}
            self.lost_since = dict.fromkeys(self.peers, now + sample.token_s)
        self.lost_since = {peer: self.lost_since.get(peer, now) for peer in self._find_lost(sample)}
        is_down = any(now - since >= FAILED_AFTER_S for since in self.lost_since.values())
        if not sample.is_preferred:
            self.state = "waiting" if self.state == "waiting" else "left"
        elif self.has_failed or is_down or (hanging_s >= FAILED_AFTER_S and self._has_evidence(sample)):
            self.state = "blocking" if sample.spare and sample.spare >= self.peers else "stranded"
            self.has_blocked |= self.state == "blocking"
        else:
            self.state = "watching"

    def is_over(self, age_s: float) -> bool:
        """Return whether the guard ends. Time ends no block: knet would return to the failed network."""
        return self.state == "left" or (age_s >= LIFETIME_S and not self.has_blocked)

    def may_restore(self, guard: dict[str, Any]) -> bool:
        """Return whether all peers restore a backup link too. One without a guard would be cut off."""
        return self.peers.isdisjoint(guard.get("unguarded", ()))

    def is_stuck(self, sample: GuardSample, unwritten_s: float) -> bool:
        """Return whether writes fail for longer than a lost peer explains, so that no reload would pass."""
        is_regrouping = bool(sample.reached) and sample.reached < self.peers and not sample.is_resending
        pause_s = MEMBERSHIP_TOKENS * sample.token_s if is_regrouping else 0.0
        return unwritten_s >= FAILED_AFTER_S + pause_s

    def _find_lost(self, sample: GuardSample) -> frozenset[str]:
        """Return the peers that only the guarded network has lost."""
        lost = self.peers - sample.reached
        return lost if sample.spare is None else lost & sample.spare

    def _has_evidence(self, latest: GuardSample) -> bool:
        """Return whether Totem resends or is stuck, or a link has failed, unless a peer is absent."""
        if latest.spare is not None and not self.peers <= latest.reached | latest.spare:
            return False
        if latest.is_resending or sum(row.is_stale for row in self.samples.values()) >= STUCK_SAMPLES:
            return True
        return any(
            row.retransmits < latest.retransmits or row.reached - latest.reached
            for row in self.samples.values()
        )


def list_preferred_addresses(text: str) -> list[str]:
    """Return the addresses of the preferred link in a corosync.conf."""
    links = conf.parse(text).links()
    ranked = rank_links({number: link["options"] for number, link in links.items()})
    return [canonical(address) for number in ranked[:1] for address in links[number]["addresses"].values()]


def has_spare_link(text: str, address: str) -> bool:
    """Return whether a corosync.conf has a link beside those of a node's guarded address."""
    links = conf.parse(text).links().values()
    return any(address not in map(canonical, link["addresses"].values()) for link in links)


def restore_links(earlier: str, current: str) -> str | None:
    """Return the next corosync.conf with the links of an earlier one, if some have only been removed since.

    All nodes arrive at the same file without talking to each other.
    """
    restored, running = conf.parse(earlier), conf.parse(current)
    if not signatures(running).items() < signatures(restored).items():
        return None
    links = {number: (link["addresses"], link["options"]) for number, link in restored.links().items()}
    return document(running, links, running.version + 1).text


def has_guard_fired(observed: Cluster) -> bool:
    """Return whether any node reports that its guarded network has failed."""
    return any(node.guard.get("failed") for node in observed.answered.values())


def has_change_failed(observed: Cluster, layout: Layout) -> bool:
    """Return whether a guard over the change to a layout has fired. An edit's rollback has the same name."""
    networks = {link.network for link in layout.links.values()}
    fired = (node.guard for node in observed.answered.values() if node.guard.get("failed"))
    return any(guard["layout"] == layout.name and guard["network"] in networks for guard in fired)


def is_interrupted(guard: dict[str, Any], lock: dict[str, Any]) -> bool:
    """Return whether the network has failed to which the run with a node's lock leads.

    :param guard: the guard's record. :param lock: of ``node.runs.holder``.
    """
    return bool(guard.get("failed")) and guard["address"] in lock.get("leads_to", ())


def is_rollback_due(guard: dict[str, Any], state: State, lock: dict[str, Any] | None, now: float) -> bool:
    """Return whether a node whose guarded network has failed must roll back, because no run does."""
    if not guard.get("back") or (lock and not is_interrupted(guard, lock)):
        return False
    return now - guard["failed"] >= (RUN_FIRST_S if state == "blocking" else RESTORE_S)
