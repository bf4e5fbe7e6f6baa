"""The check before every move of the node names, migration or replication to another network. Pure.

A move is refused if a peer answers on the old network, but not on the new network. The check uses only fresh
pings, so that a stale record or wrong advice cannot cut traffic off.

A usable network always answers, because Proxmox VE itself needs SSH there. Behind a router, SSH is the only
test. Proxmox VE's firewall drops SSH there until the failover has admitted the nodes (:class:`Admission`).
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from pve_corosync.messages import format_message
from pve_corosync.tools import datacenter
from pve_corosync.tools.packets import FIRST_ANSWER_S

#: the code in ``force`` that allows a move although peers do not answer on the new network.
OVERRIDE = "primary-dead"
#: seconds until the nodes have loaded new firewall entries. pve-firewall reads its files every 10 s.
ADMISSION_TIMEOUT = 20.0

#: ``{node: address}`` on one network.
Addresses = dict[str, str]


def describe_override(force: Collection[str]) -> dict[str, list[str]]:
    """Return the argument that passes an operator's override of this guard on to a node's function."""
    return {"force": [OVERRIDE]} if OVERRIDE in force else {}


class Admission(enum.Enum):
    """How Proxmox VE's firewall treats SSH between the nodes on the network to which the names move."""

    UNFILTERED = enum.auto()  #: the firewall is off
    FILTERED = enum.auto()  #: the firewall is on, and SSH passes only if its existing rules allow that
    #: the firewall may drop SSH until the failover opens it, so a silent peer behind a router counts as
    #: reachable
    PLANNED = enum.auto()


@dataclass(frozen=True)
class MoveGuard:
    """One node's checks that its peers answer where node names, migration or replication are to move.

    Each ``check_`` method returns the refusal, or "" if the move may go ahead.
    """

    node: str
    names: Addresses  #: the addresses of the node names in this node's hosts file
    published: Addresses  #: the addresses in this node's ``/etc/pve/.members``
    offline: Collection[str]  #: the nodes outside this node's quorum, which get no traffic and no ping
    #: pings the peers from this node with ``node.ping.ping_all``; the arguments are the networks, and seconds
    #: to add to the timeout. It returns ``{address: whether it answers}``; None is silence behind a router.
    ping: Callable[[list[Addresses], float], Mapping[str, bool | None]]
    force: Collection[str] = ()
    admission: Admission = Admission.UNFILTERED

    def check_names(self, wanted: Addresses) -> str:
        """Return a refusal if a peer answers at its address in the hosts file, but not at the wanted one.

        The result is "" if the file may be changed. If the file has the wanted addresses already, the result
        is that of :meth:`check_publication`.
        """
        if self.names == wanted:
            return self.check_publication()
        return self._check(format_message("user/names"), self.names, wanted)

    def list_unanswered(self, addresses: Addresses) -> list[str]:
        """Return the peers behind a router whose SSH port is silent, although their network may be up."""
        peers = [peer for peer in addresses if peer != self.node and peer not in self.offline]
        return [peer for peer, answer in self._ping(addresses, peers).items() if answer is None]

    def misses_peer(self, addresses: Addresses) -> bool:
        """Return whether a peer in this node's quorum does not answer on a network, even after a wait."""
        peers = [peer for peer in addresses if peer != self.node and peer not in self.offline]
        silent = [peer for peer, answer in self._ping(addresses, peers).items() if not answer]
        return not all(self._ping(addresses, silent, FIRST_ANSWER_S).values())

    def check_publication(self) -> str:
        """Return a refusal if the address in the hosts file would move the names to a dead network.

        That is so if a peer answers at its published address, but not at its new one. A peer that has moved
        already no longer publishes its old address, so the old network cannot be tested. The move is
        therefore also refused if no peer answers on the new network. Otherwise the result is "".
        """
        address = self.names.get(self.node)
        if OVERRIDE in self.force or not address or self.published.get(self.node, address) == address:
            return ""
        users = format_message("user/names")
        peers = [peer for peer in self.names if peer != self.node and peer not in self.offline]
        answers = self._ping_target(self.names, peers)
        if not any(answers.values()):
            answers = self._ping(self.names, peers, FIRST_ANSWER_S)
        if answers and not any(answers.values()):
            silent = [self.names[peer] for peer in answers]
            key = self._choose_message("move-refused/silent", answers.values())
            return format_message(key, users=users, node=self.node, new=silent)
        return "" if all(map(answers.get, peers)) else self._check(users, self.published, self.names)

    def check_data(
        self, old: str, new: str, replaced: dict[str, dict], networks: Iterable[Addresses], names: Addresses
    ) -> str:
        """Return a refusal if a change of ``datacenter.cfg`` would cut migration or replication off; else "".

        That is so if a peer answers on their old network, and the new one is unknown or does not reach it.

        :param old: The file's current text.
        :param new: The file's text after the change.
        :param replaced: The lines that earlier failovers have replaced, as ``datacenter.follow`` records
            them. They still have the addresses of a network that was deleted from the pillar.
        :param networks: The addresses of each network in the pillar.
        :param names: The addresses that the node names have once the file has changed.
        """
        known = [*networks, *(row.get("addresses") or {} for row in replaced.values())]
        before, after = (datacenter.find_subnets(datacenter.settings(text)) for text in (old, new))
        moves: dict[tuple[str, str], list[str]] = {}
        for user in before:
            if before[user] != after[user]:
                moves.setdefault((before[user], after[user]), []).append(user)
        for subnets, users in moves.items():
            source, target = (datacenter.find_addresses(cidr, known) if cidr else names for cidr in subnets)
            if refusal := self._check(" and ".join(users), source, target, subnets[1]):
                return refusal
        return ""

    def _check(self, users: str, source: Addresses, target: Addresses, subnet: str = "") -> str:
        """Return the refusal if this node reaches a peer on the source network, but not on the target.

        A move from a working network to a ``subnet`` with unknown addresses is refused too. The result is ""
        if the move may go ahead, or if ``force`` overrides the check.

        :param users: The words for the traffic that moves, such as "the node names".
        :param subnet: The target's subnet in ``datacenter.cfg``; "" if the target is the names' network.
        """
        if OVERRIDE in self.force:
            return ""
        peers = [peer for peer in source if peer != self.node and peer not in self.offline]
        if self.node not in target or len(target) < 2:
            if subnet and self._list_reachable(source, peers):
                return format_message("move-refused/unknown", users=users, subnet=subnet, node=self.node)
            return ""
        moving = [
            peer
            for peer in peers
            if peer in target and any(source.get(end) != target[end] for end in (self.node, peer))
        ]
        # A failover opens the firewall only on the network of the node names, so only there can a firewall
        # excuse an unanswered ping. On a subnet that datacenter.cfg sets for migration or replication, a peer
        # that does not answer always counts as unreachable.
        answers = self._ping(target, moving) if subnet else self._ping_target(target, moving)
        lost = self._list_reachable(source, [peer for peer in moving if not answers.get(peer)])
        # Before refusing the move, ping the missing peers again, and wait longer for their answers.
        late = self._ping(target, lost, FIRST_ANSWER_S)
        lost = [peer for peer in lost if not late.get(peer)]
        if not lost:
            return ""
        old, new = ([addresses[peer] for peer in lost] for addresses in (source, target))
        key = "move-refused/subnet" if subnet else "move-refused"
        key = self._choose_message(key, [answers.get(peer, False) for peer in lost])
        return format_message(key, users=users, node=self.node, peers=lost, old=old, new=new, subnet=subnet)

    def _choose_message(self, key: str, answers: Iterable[bool | None]) -> str:
        """Return ``key`` if the new network is known to be down, else a message key that also suspects SSH.

        Behind a router only the SSH port is tested, and a firewall may explain its silence. The key
        ``move-refused/subnet`` is replaced only if Proxmox VE's firewall is on.

        :param key: The refusal's message key for a network that is known to be down.
        :param answers: The ping results of the missing peers. None is silence behind a router.
        """
        if False in answers:
            return key
        if self.admission is not Admission.UNFILTERED:
            return "move-refused/firewall"
        return key if key == "move-refused/subnet" else "move-refused/ssh"

    def _ping_target(self, addresses: Addresses, peers: list[str]) -> dict[str, bool | None]:
        """Return ``{peer: whether it answers}`` on the network to which the node names move.

        Silence behind a router counts as an answer if the failover has yet to open the firewall there.
        """
        silence = True if self.admission is Admission.PLANNED else None
        answers = self._ping(addresses, peers)
        return {peer: silence if answer is None else answer for peer, answer in answers.items()}

    def _list_reachable(self, addresses: Addresses, peers: list[str]) -> list[str]:
        return [peer for peer, answered in self._ping(addresses, peers).items() if answered]

    def _ping(self, addresses: Addresses, peers: list[str], extra_s: float = 0) -> dict[str, bool | None]:
        """Return ``{peer: whether it answers}`` on a network.

        None means that a peer behind a router is silent. Only its SSH port is tested there, which a firewall
        may block although the network is up. A peer is left out if its ping could not be sent.
        """
        if not peers or self.node not in addresses:
            return {}
        answers = self.ping([{name: addresses[name] for name in (self.node, *peers)}], extra_s)
        return {peer: answers[addresses[peer]] for peer in peers if addresses[peer] in answers}
