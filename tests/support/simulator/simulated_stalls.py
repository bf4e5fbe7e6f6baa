"""Faults in the nodes of ``simulation.py`` that look like those of a network: slow disks and pauses.

A Corosync that keeps pausing stands still, runs again with its links still down, and is a member for some
seconds. Only the facts follow that cycle. For the judges it stays a member. The writes of the others stall
while it joins them again.
"""

import dataclasses
import math
from collections.abc import Callable

#: the seconds into a cycle at which the daemon runs again, at which its links are back, and the next begins.
PAUSE_S, RECONNECTED_S, CYCLE_S = 6, 9, 12
#: measured on 3.1.9: 7 to 22 s.
PAUSED_WRITE_S = 7
#: the seconds for which a node reports pauses and link failures, and the pauses that Corosync keeps.
WINDOW_S, KEPT = 120, 10


@dataclasses.dataclass(frozen=True)
class Pausing:
    """The cycles of one daemon."""

    get_time: Callable[[], float]
    began: float
    cycles: float = math.inf

    @property
    def age(self):
        return self.get_time() - self.began

    @property
    def phase_s(self):
        """The seconds into the present cycle; infinite after the last."""
        return self.age % CYCLE_S if self.age < self.cycles * CYCLE_S else math.inf

    def list_ages(self):
        """The seconds since the end of each recent pause, the newest first."""
        last = int(min(self.cycles - 1, (self.age - PAUSE_S) // CYCLE_S))
        ages = (self.age - PAUSE_S - number * CYCLE_S for number in range(last, max(-1, last - KEPT), -1))
        return [age for age in ages if age <= WINDOW_S]


class Stalls:
    """A part of ``Sim``. Copies of a cluster share these attributes, so each is replaced as a whole."""

    #: ``{node: the seconds that its writes take}``
    slow_disks: dict = {}
    #: ``{node: Pausing}``
    pausing: dict = {}

    def slow_down(self, *nodes, seconds=8):
        """Give these nodes a slow disk, and no other."""
        self.slow_disks = dict.fromkeys(nodes, seconds)

    def keep_pausing(self, node, get_time):
        self.pausing = self.pausing | {node: Pausing(get_time, get_time())}

    def end_pauses(self):
        """Let each daemon finish the cycle that it is in."""
        self.pausing = {
            node: dataclasses.replace(row, cycles=min(row.cycles, row.age // CYCLE_S + 1))
            for node, row in self.pausing.items()
        }

    def list_pausing(self, before_s=CYCLE_S):
        """The running daemons that are in a cycle, and less than so far into it."""
        rows = self.pausing.items()
        return [node for node, row in rows if row.phase_s < before_s and self.daemons[node].runs]

    def node_seconds(self, name):
        """How long a write of a node takes for faults in the nodes."""
        running = {*self.list_pausing()} - {*self.list_pausing(PAUSE_S)}
        is_paused = name in self.list_pausing() or any(name in self.find_partition(node) for node in running)
        return max(self.slow_disks.get(name, 0), PAUSED_WRITE_S * is_paused)

    def show_group(self, name, group):
        """The members that a node reports at this moment."""
        apart = self.list_pausing(RECONNECTED_S)
        return [node for node in group if node == name or not {name, node}.intersection(apart)]

    def show_pauses(self, name, facts):
        """Add what the pauses do to the facts of a node."""
        ages = {node: row.list_ages() for node, row in self.pausing.items()}
        facts["pauses"] = [{"ago": age, "seconds": PAUSE_S} for age in ages.get(name, ())]
        if name in self.list_pausing(PAUSE_S):
            facts.update(runtime=None, quorum=None, links={}, flaps={})
        apart = self.list_pausing(RECONNECTED_S)
        for peer, links in facts["links"].items():
            failures = len(ages.get(name, ())) + len(ages.get(peer, ()))
            for row in links.values():
                row["connected"] &= name not in apart and peer not in apart
                row["down_count"] += failures
            if failures >= 3 and facts["quorum"]["quorate"]:
                facts["flaps"][peer] = {number: row["down_count"] for number, row in links.items()}
