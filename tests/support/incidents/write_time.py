"""The rules on the time without a write.

time     While a sound network connects a majority whose minions answer, it writes again within 40 s of the
         fault, or of the operator's command. A write that gets through slowly counts. The seconds of a second
         fault are added to those of the first, as HA's watchdog does.
no harm  If the product makes writes stall, it ends that within 40 s, and without a further command.
"""

import contextlib
import itertools
import math
from unittest import mock

from tests.support.incidents.instability import StabilityJudge
from tests.support.incidents.rules import BrokenRule

#: HA can reset a node after 52 s, and Proxmox's programs are up to 13 s slower than their stand-ins.
LIMIT_S = 40


def can_majority_write(sim):
    return any(sim.quorate(group) and sim.network_seconds(group[0]) < math.inf for group in sim.partitions())


class TimeJudge(StabilityJudge):
    """The rules of :class:`StabilityJudge`, and those of this file."""

    def __init__(self, world):
        super().__init__(world)
        self.is_counting = False
        self.stopped_s = 0.0  # for which no majority has written, though one could
        self.stalled = {}  # node whose writes the product has made stall -> the seconds that they took before
        self.stalled_s = 0.0
        self.breaches = {}  # rule -> its first breach in this event
        world.nodes.stopwatches.append(self._count)

    def accept_fault(self):
        """Take the cluster for given after a change of the hardware, which may keep a stall from ending.

        A step's block hides a stall only until that step ends, so that stall is given too.
        """
        self._count(0)
        self.stalled, self.stalled_s = {}, 0.0
        self.accept_state()
        with mock.patch.object(self.sim, "muted", frozenset()):
            self.waits = {name: max(s, self.sim.network_seconds(name)) for name, s in self.waits.items()}

    def judge_stall(self, waits, is_foreseeable):
        self.stalled = waits | self.stalled

    def list_stalled(self):
        """Return the nodes whose writes take longer than before the product acted."""
        before = self.waits | self.stalled
        return [name for name, seconds in before.items() if self.sim.network_seconds(name) > seconds]

    def find_chance(self):
        """Return how a majority could write, as a text; "" if one does write, or none could."""
        if can_majority_write(self.sim):
            return ""
        answering = [name for name in self.world.present if self.world.is_connected(name)]
        for group in itertools.combinations(answering, len(self.sim.daemons) // 2 + 1):
            if networks := self.list_sound(group):
                return f"{networks[0]} is sound between {', '.join(group)}"
        return ""

    def is_pressing(self):
        """Return whether writes must return, and there is still time for it."""
        is_stopped = bool(self.find_chance()) and self.stopped_s <= LIMIT_S
        return is_stopped or (bool(self.list_stalled()) and self.stalled_s <= LIMIT_S)

    @contextlib.contextmanager
    def count(self):
        """Count while a command runs or the watch is on duty. A count that is under way goes on."""
        was_counting, self.is_counting = self.is_counting, True
        try:
            yield
            self._count(0)
        finally:
            self.is_counting = was_counting
            if not was_counting:
                self.stopped_s = 0.0

    def _count(self, seconds):
        if not self.is_counting:
            return
        if self.find_chance():
            self.stopped_s += seconds
        else:
            if self.stopped_s > LIMIT_S and can_majority_write(self.sim):
                self.breaches.setdefault("time", f"writes returned only after {self.stopped_s:.0f} s")
            self.stopped_s = 0.0
        if self.list_stalled():
            self.stalled_s += seconds
        else:
            if self.stalled_s > LIMIT_S:
                self.breaches.setdefault("no harm", f"writes were made to stall for {self.stalled_s:.0f} s")
            self.stalled, self.stalled_s = {}, 0.0

    def require_writes(self, who):
        """Note a breach unless a majority writes now, or none could."""
        if chance := self.find_chance():
            self.breaches.setdefault("time", f"{who} has left writes stopped, though {chance}")

    def check_stalls(self):
        """Judge the stalls when the product has done all that it does by itself."""
        stalled = [name for name in self.list_stalled() if name in self.stalled]
        self.stalled, self.stalled_s = {}, 0.0
        if stalled:
            raise BrokenRule("no harm", f"writes now stall on {', '.join(stalled)}")
        if text := self.breaches.pop("no harm", None):
            raise BrokenRule("no harm", text)

    def check_time(self):
        if text := self.breaches.pop("time", None):
            raise BrokenRule("time", text)
