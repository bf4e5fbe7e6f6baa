"""The decisions of the write guard, which a node runs while a change moves Corosync to another network. Pure.

If the new network, the *guarded* network, loses packets, Corosync keeps sending on it and writes hang. If
another link can take over, the guard then blocks that network, so that Corosync switches. The guard also
starts a rollback if the run does not. Once no other network has a link, there is nothing to switch to, and
the guard ends.

A failed write alone does not prove a fault of the network, so ``samples.py`` and ``blame.py`` decide whether
the guarded network is at fault. ``node/write_guard.py`` is the service that makes the test writes and acts on
these decisions.
"""

from __future__ import annotations

import math
from typing import Any, Literal

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import blame, samples, traffic
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import rank_links

#: seconds for which a node waits for the run to roll back, before it rolls back by itself. This applies while
#: writes work over another link.
RUN_FIRST_S = 60.0
#: seconds for which a node waits for the run to roll back, before it rolls back by itself. This applies if no
#: other link can take over from the failed network.
STRANDED_S = 30.0
#: seconds that Salt may need to start up for a node's own rollback. They only lengthen the countdown of
#: :func:`count_down_to_rollback`, and are no timeout.
START_S = 15.0
#: seconds after which a guard ends although no run has released it, unless it has blocked its network.
LIFETIME_S = 900.0
#: the number of readings of the links that a guard keeps. They cover two token timeouts of the largest
#: cluster, because a link may have to stay down that long before it counts as failed.
KEPT_SAMPLES = 60

#: the state of a write guard.
#: ``waiting``: Corosync does not prefer the guarded network yet.
#: ``watching``: Corosync prefers the guarded network, which has not been found to have failed.
#: ``blocking``: the guarded network has failed, and the guard blocks it so that another link takes over.
#: ``stranded``: the guarded network has failed, and the links on other networks reach too few peers.
#: ``ended``: the guard exits, because Corosync has moved on to another network, or because no other network
#: has a link.
State = Literal["waiting", "watching", "blocking", "stranded", "ended"]


class GuardRule:
    """The state of one node's write guard. Once the guarded network has failed, no good sample clears that.

    :param address: The node's address on the guarded network.
    """

    def __init__(self, address: str) -> None:
        self.address = address
        self.state: State = "waiting"
        self.has_blocked = False
        self.peers: set[str] = set()  #: the peers that have a connected link now
        #: the peers that have had a connected link at any time since the guard began
        self.known_peers: set[str] = set()
        #: the latest samples, from the time when Corosync began to prefer the guarded network.
        self.samples: list[samples.Sample] = []

    @property
    def has_failed(self) -> bool:
        return self.state in ("blocking", "stranded")

    def find_addresses(self, node: Node) -> dict[str, str]:
        """Return ``{node: address}`` of the guarded network; nothing if the daemon runs no link there."""
        return next((ends for ends in node.running.values() if self.address in ends.values()), {})

    def update(self, sample: samples.Sample, hangs: bool) -> None:
        """Update the guard's state from a new sample. If the daemon has not answered, the state stays.

        :param hangs: Whether writes have been hanging or refused for ``samples.FAILED_AFTER_S``.
        """
        node = sample.node
        self.samples = [*self.samples[-KEPT_SAMPLES:], sample] if self.state == "watching" else [sample]
        if not node.links:
            return
        self.peers = samples.list_peers(node)
        self.known_peers |= self.peers
        others = {number for number, ends in node.running.items() if self.address not in ends.values()}
        if not others:
            self.state = "ended"
        elif others.issuperset(traffic.choose_links(node, [*node.running])):
            self.state = "waiting" if self.state == "waiting" else "ended"
        elif self.has_failed or self._is_network_at_fault(sample, hangs):
            spare = {peer for peer, links in node.links.items() if any(map(links.get, others))}
            self.state = "blocking" if self._can_take_over(spare) else "stranded"
            self.has_blocked |= self.state == "blocking"
        else:
            self.state = "watching"

    def is_over(self, age_s: float) -> bool:
        """Return whether the guard should exit.

        A guard that has blocked its network never expires, because knet would return to the failed network.
        """
        return self.state == "ended" or (age_s >= LIFETIME_S and not self.has_blocked)

    def _is_network_at_fault(self, sample: samples.Sample, hangs: bool) -> bool:
        evidence = samples.collect_evidence(self.samples, self.find_addresses(sample.node), hangs)
        return bool(self.peers) and blame.find_culprit(evidence) is blame.Culprit.NETWORK

    def _can_take_over(self, spare: set[str]) -> bool:
        """Return whether the links off the guarded network reach all connected peers, and a majority.

        The majority is of this node and ``known_peers``, which have been connected at any time since the
        guard began. Once the guarded network is blocked, a peer that the other links lose is no longer
        connected at all, and looks like a node that is off. Only that majority then shows such a loss.

        :param spare: The peers that are connected over the links on other networks.
        """
        return spare == self.peers and 2 * (len(spare) + 1) > len(self.known_peers) + 1


def list_goal_addresses(steps: list[dict[str, Any]]) -> list[str]:
    """Return the addresses that a run's steps test with writes, and those that Corosync prefers last."""
    tested = [rows[0][0] for step in steps if step.get("trial") for rows in step["trial"]["sockets"].values()]
    links = conf.parse(steps[-1]["conf"]).links() if steps else {}
    ranked = rank_links({number: link["options"] for number, link in links.items()})
    final = [address for number in ranked[:1] for address in links[number]["addresses"].values()]
    return [*map(canonical, tested + final)]


def has_spare_link(text: str, address: str) -> bool:
    """Return whether a corosync.conf has a link that does not use ``address``, a node's guarded address."""
    links = conf.parse(text).links().values()
    return any(address not in map(canonical, link["addresses"].values()) for link in links)


def has_guard_fired(observed: Cluster) -> bool:
    """Return whether any node reports that its guarded network has failed."""
    return any(node.guard.get("failed") for node in observed.answered.values())


def has_change_failed(observed: Cluster, layout: Layout) -> bool:
    """Return whether a write guard reports that the new network of the change to ``layout`` has failed.

    The guard's network must be one of the layout's, too. The layout's name is not enough, because the
    rollback of a link edit leads to a layout of the same name.
    """
    networks = {link.network for link in layout.links.values()}
    fired = (node.guard for node in observed.answered.values() if node.guard.get("failed"))
    return any(guard["layout"] == layout.name and guard["network"] in networks for guard in fired)


def find_opposing_guard(observed: Cluster, steps: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the record of a guard to whose failed network these steps move the traffic; otherwise ``{}``."""
    fired = (node.guard for node in observed.answered.values() if node.guard.get("failed"))
    return next((guard for guard in fired if guard.get("address") in list_goal_addresses(steps)), {})


def make_failure_finding(guard: dict[str, Any]) -> Finding:
    return found("network-relapsed", network=guard["network"], layout=guard["layout"])


def is_interrupted(guard: dict[str, Any], lock: dict[str, Any]) -> bool:
    """Return whether a guard interrupts the run that has locked its node.

    That is so if the guarded network has failed, and the run is moving Corosync to that network. The run's
    work on the node then fails with ``NetworkFailed``.

    :param guard: The guard's record.
    :param lock: The node's lock, as ``node.runs.holder`` returns it.
    """
    return bool(guard.get("failed")) and guard["address"] in lock.get("leads_to", ())


def is_rollback_due(guard: dict[str, Any], state: State, lock: dict[str, Any] | None, now: float) -> bool:
    """Return whether a node must roll back by itself: its guarded network failed, and no run rolled back.

    The node first waits for :data:`RUN_FIRST_S` if its guard blocks the network, and otherwise for
    :data:`STRANDED_S`. It does not roll back if the guard's record has no rollback (``back``), or while a run
    has locked the node. The lock of a run that moves to the failed network does not count, because the guard
    interrupts that run.
    """
    if not guard.get("back") or (lock and not is_interrupted(guard, lock)):
        return False
    return now - guard["failed"] >= (RUN_FIRST_S if state == "blocking" else STRANDED_S)


def count_down_to_rollback(guard: dict[str, Any], now: float) -> int:
    """Return the seconds until a blocking guard has started its rollback at the latest.

    The result is 0 if that time has passed, or if the guard does not block or has no rollback to start.
    """
    if not (guard.get("blocked") and guard.get("back")):
        return 0
    return max(0, math.ceil(guard["failed"] + RUN_FIRST_S + START_S - now))
