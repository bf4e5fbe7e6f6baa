"""Choosing which minion's copy of the last good pillar may replace a broken pillar. Pure.

Any accepted minion can report any pillar, so a copy counts only if its sender is a member of that cluster.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from pve_corosync.pillar import reader
from pve_corosync.pillar.config import parse_pillar


@dataclass(frozen=True)
class ReportedCopies:
    """The copies of the pillar that minions have sent, and the master's own records of cluster members."""

    answers: Mapping[str, dict]  #: ``{minion: its answer to corosync.fleet_facts}``
    members: Mapping[str, Collection[str]]  #: ``{cluster: its minions}``, by the master's records

    def find_newest(self, minion: str, among: Collection[str]) -> str | None:
        """Return the sender of the newest valid and trusted pillar copy that lists ``minion`` as a node.

        :param among: The senders to choose from. The result is None if none of them qualifies.
        """
        senders = [sender for sender in self.answers if minion in self._list_minions(sender)]
        senders = [sender for sender in senders if self._is_member(sender)]
        clusters = self._find_recorded(minion) or ({self._get_cluster(minion)} if minion in senders else None)
        senders = [sender for sender in senders if not clusters or self._get_cluster(sender) in clusters]
        senders = [sender for sender in senders if sender in among]
        return max(senders, key=lambda sender: self.answers[sender]["since"] or 0, default=None)

    def is_confirmed(self, sender: str) -> bool:
        """Return whether a minion's claim to belong to the cluster in its pillar copy is confirmed.

        It is if the master's stored list of that cluster's minions has ``sender``, or if the pillar copy of
        another node of that cluster lists it.
        """
        is_recorded = sender in self.members.get(self._get_cluster(sender), ())
        return is_recorded or any(sender in self._list_minions(peer) for peer in self._list_peers(sender))

    def may_belong(self, minion: str, cluster: str) -> bool:
        """Return whether the master's records allow that a minion belongs to a cluster.

        They do if they list the minion in that cluster, or if they know neither the minion nor the cluster.
        """
        if self.members.get(cluster):
            return minion in self.members[cluster]
        return not self._find_recorded(minion)

    def _is_member(self, sender: str) -> bool:
        minions = self._list_minions(sender)
        if sender not in minions or not self.may_belong(sender, self._get_cluster(sender)):
            return False
        if any(sender not in self._list_minions(peer) for peer in self._list_peers(sender)):
            return False
        is_last_online = not any(other in self.answers for other in minions - {sender})
        return (is_last_online or self.is_confirmed(sender)) and self._is_valid(sender)

    def _list_peers(self, sender: str) -> list[str]:
        """Return the other minions in a sender's pillar copy that have sent a copy for the same cluster."""
        others = [other for other in self._list_minions(sender) - {sender} if other in self.answers]
        return [other for other in others if self._get_cluster(other) == self._get_cluster(sender)]

    def _find_recorded(self, minion: str) -> set[str]:
        return {cluster for cluster, minions in self.members.items() if minion in minions}

    def _list_minions(self, sender: str) -> set[str]:
        return set(reader.map_minions(self.answers[sender]["pillar"]).values())

    def _get_cluster(self, sender: str) -> str:
        pillar = self.answers[sender]["pillar"]
        return str(pillar.get("cluster_name")) if isinstance(pillar, dict) else ""

    def _is_valid(self, sender: str) -> bool:
        return parse_pillar(self.answers[sender]["pillar"]).config is not None
