"""The guard below every move of the node names, migration and replication. Pure.

Nothing moves from a network that works to one that was not seen working just now. The guard relies on pings
alone, so no stale record and no wrong advice can cut traffic off. Proof can always be had, because Proxmox VE
itself needs ssh on the new network. Behind a router that is the only proof, and Proxmox VE's firewall drops
it until the failover has admitted the nodes (:class:`Admission`).
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from pve_corosync.messages import format_message
from pve_corosync.tools import datacenter
from pve_corosync.tools.packets import FIRST_ANSWER_S

#: the code in ``force`` that overrides the guard.
OVERRIDE = "primary-dead"
#: seconds until the nodes have loaded new entries; pve-firewall reads its files every 10 s.
ADMISSION_TIMEOUT = 20.0

#: ``{node: address}`` on one network.
Addresses = dict[str, str]


class Admission(enum.Enum):
    """What Proxmox VE's firewall does with ssh between the nodes on the network to which the names move."""

    UNFILTERED = enum.auto()
    FILTERED = enum.auto()  #: its rules decide
    PLANNED = enum.auto()  #: the failover will add entries, and until then silence means nothing


@dataclass(frozen=True)
class MoveGuard:
    """The guard of one node. Each check returns why a move is refused, or "" if it may go ahead."""

    node: str
    names: Addresses  #: what the node names resolve to in its hosts file
    published: Addresses  #: the addresses in its ``/etc/pve/.members``
    offline: Collection[str]  #: the nodes outside its quorum, to which no traffic goes
    ping: Callable[[list[Addresses], float], Mapping[str, bool | None]]  #: ``ping_all`` on this node
    force: Collection[str] = ()
    admission: Admission = Admission.UNFILTERED

    def check_names(self, wanted: Addresses) -> str:
        """Check a change of the hosts file; if it has these addresses already, the restart that follows."""
        if self.names == wanted:
            return self.check_restart()
        return self._check(format_message("move-refused/names"), self.names, wanted)

    def list_unanswered(self, addresses: Addresses) -> list[str]:
        """Return the peers whose ssh port is silent on a network that nothing else shows to be down."""
        peers = [peer for peer in addresses if peer != self.node and peer not in self.offline]
        return [peer for peer, answer in self._ping(addresses, peers).items() if answer is None]

    def reaches_all(self, addresses: Addresses) -> bool:
        """Return whether every peer in this node's quorum answers on a network."""
        peers = [peer for peer in addresses if peer != self.node and peer not in self.offline]
        return all(self._ping(addresses, peers).values())

    def misses_peer(self, addresses: Addresses) -> bool:
        """Return whether a peer in this node's quorum does not answer on a network, even if it gets time."""
        peers = [peer for peer in addresses if peer != self.node and peer not in self.offline]
        silent = [peer for peer, answer in self._ping(addresses, peers).items() if not answer]
        return not all(self._ping(addresses, silent, FIRST_ANSWER_S).values())

    def check_restart(self) -> str:
        """Check a restart of pve-cluster, which publishes the address in the hosts file.

        Nodes that have restarted already hide their old addresses. So it is also refused if nobody answers.
        """
        address = self.names.get(self.node)
        if OVERRIDE in self.force or not address or self.published.get(self.node, address) == address:
            return ""
        users = format_message("move-refused/names")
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
        """Check a change of ``datacenter.cfg``.

        :param old, new: the file's text. :param networks: those of the pillar.
        :param replaced: the record of ``datacenter.follow``, which outlasts a network's entry in the pillar.
        :param names: the addresses that the node names have once the file has changed.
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
        # the failover admits the nodes only on the network of their names
        answers = self._ping(target, moving) if subnet else self._ping_target(target, moving)
        lost = self._list_reachable(source, [peer for peer in moving if not answers.get(peer)])
        late = self._ping(target, lost, FIRST_ANSWER_S)  # only a refusal is worth this wait
        lost = [peer for peer in lost if not late.get(peer)]
        if not lost:
            return ""
        old, new = ([addresses[peer] for peer in lost] for addresses in (source, target))
        key = "move-refused/subnet" if subnet else "move-refused"
        key = self._choose_message(key, [answers.get(peer, False) for peer in lost])
        return format_message(key, users=users, node=self.node, peers=lost, old=old, new=new, subnet=subnet)

    def _choose_message(self, key: str, answers: Iterable[bool | None]) -> str:
        """Return the refusal's message key. Silence behind a router does not show that a network is down.

        :param key: The key for a network that is known to be down.
        """
        if False in answers:
            return key
        if self.admission is not Admission.UNFILTERED:
            return "move-refused/firewall"
        return key if key == "move-refused/subnet" else "move-refused/ssh"

    def _ping_target(self, addresses: Addresses, peers: list[str]) -> dict[str, bool | None]:
        silence = True if self.admission is Admission.PLANNED else None
        answers = self._ping(addresses, peers)
        return {peer: silence if answer is None else answer for peer, answer in answers.items()}

    def _list_reachable(self, addresses: Addresses, peers: list[str]) -> list[str]:
        return [peer for peer, answered in self._ping(addresses, peers).items() if answered]

    def _ping(self, addresses: Addresses, peers: list[str], extra_s: float = 0) -> dict[str, bool | None]:
        """Return the answer of each peer on a network, None for silence; one that was not tried is absent."""
        if not peers or self.node not in addresses:
            return {}
        answers = self.ping([{name: addresses[name] for name in (self.node, *peers)}], extra_s)
        return {peer: answers[addresses[peer]] for peer in peers if addresses[peer] in answers}
