"""The guards of simulated nodes. The rule is the product's; writes, counters and the block are simulated."""

import dataclasses
import json
import math

from pve_corosync.cluster import write_guard
from pve_corosync.cluster.node import Node

from tests.support.simulation import NOW

#: seconds after which the guards have reacted to a fault, and to each other.
REACTION_S = 30
#: seconds until a node that blocks its only link takes a reload.
MEMBERSHIP_S = 8


@dataclasses.dataclass
class Guard:
    record: dict
    address: str
    began: float
    rule: write_guard.GuardRule = dataclasses.field(default_factory=write_guard.GuardRule)
    hanging_s: int = 0
    retransmits: int = 0
    is_rolling_back: bool = False
    with_spare: str = ""
    reloads_at: float = math.inf
    restored_at: float = -math.inf
    is_stuck: bool = False


class GuardFunctions:
    """The part of ``SimulatedCluster`` that runs ``self.guards``, ``{node: Guard}``."""

    def corosync_guard_writes(self, name, request):
        record = json.loads(bytes.fromhex(request))["guard"]
        has_fired = name in self.guards and self.guards[name].rule.has_failed
        if not record and (has_fired or self.sim.is_disturbed(name)):
            self.sleep(1)  # the call and its test write; a guard whose network was left ends meanwhile
            return {"armed": True}
        self.guards.pop(name, None)
        if record:
            record["address"] = record["sockets"][name][0][0]
            self.guards[name] = Guard(record, record["address"], self.clock)
        self._apply_guards()
        return {"armed": bool(record)}

    def sleep(self, seconds):
        """Move the clock; the guards take a sample at each full second."""
        end = self.clock + seconds
        for second in range(int(self.clock) + 1, int(end) + 1)[:REACTION_S] if self.guards else ():
            self.clock = second
            for name, guard in self.guards.items():
                self._check_guard(name, guard)
                self._keep_spare_link(name, guard)
            self._apply_guards()
        self.clock = end
        self._apply_guards()

    def wait_in_step(self, name, seconds):
        end = self.clock + seconds
        while self.clock < end and not self.is_interrupted(name):
            self.sleep(min(1, end - self.clock))

    def list_due_guards(self):
        """The nodes whose guard starts their rollback now."""
        return [
            name
            for name, guard in self.guards.items()
            if guard.rule.has_failed
            and not guard.is_rolling_back
            and write_guard.is_rollback_due(
                guard.record, guard.rule.state, self._get_lock(name), NOW + self.clock
            )
        ]

    def _get_lock(self, name):
        return (
            {"leads_to": write_guard.list_preferred_addresses(self.goals[name])}
            if name in self.locks and self.goals[name]
            else None
        )

    def is_interrupted(self, name):
        """Whether a node's guard ends the steps of the run that holds it."""
        guard = self.guards.get(name)
        return (
            bool(guard)
            and bool(self._get_lock(name))
            and write_guard.is_interrupted(guard.record, self._get_lock(name))
        )

    def _check_guard(self, name, guard):
        sim = self.sim
        if not sim.daemons[name].runs:
            return
        group = sim.find_partition(name)
        hangs = sim.is_disturbed(name)
        guard.hanging_s = guard.hanging_s + 1 if hangs else 0
        guard.retransmits += hangs and name == group[0]  # the others wait behind the first lost message
        sample = write_guard.sample_links(
            Node(name, sim.facts(name, group)), guard.address, guard.retransmits
        )
        guard.rule.update(self.clock, sample, guard.hanging_s)
        if guard.rule.has_failed:
            guard.is_stuck = guard.is_stuck or guard.rule.is_stuck(sample, guard.hanging_s)
            guard.record.setdefault("failed", NOW + self.clock)
            guard.record["blocked"] = guard.address if guard.rule.state == "blocking" else None

    def _keep_spare_link(self, name, guard):
        daemon = self.sim.daemons[name]
        if write_guard.has_spare_link(daemon.local, guard.address):
            guard.with_spare = daemon.local
        elif (
            guard.rule.has_failed
            and guard.with_spare
            and guard.rule.may_restore(guard.record)
            and (name not in self.locks or self.is_interrupted(name))
        ):
            if restored := write_guard.restore_links(guard.with_spare, daemon.local):
                daemon.local, guard.reloads_at = restored, self.clock + MEMBERSHIP_S
                guard.restored_at = self.clock
        if self.clock >= guard.reloads_at and not self.sim.is_disturbed(name):
            self.sim.change([name])
            guard.reloads_at = math.inf
        guard.record["restoring"] = self.clock - guard.restored_at < write_guard.RESTORE_S

    def _apply_guards(self):
        for name, guard in self.guards.items():
            if guard.rule.state == "left" and self.is_interrupted(name):
                self.locks.discard(name)
                self.busy.pop(name, None)
        self.guards = {
            name: guard
            for name, guard in self.guards.items()
            if not guard.rule.is_over(self.clock - guard.began) and not self.sim.daemons[name].off
        }
        self.sim.shunned = frozenset(
            (self.sim.nets[guard.address], name)
            for name, guard in self.guards.items()
            if guard.rule.state == "blocking" or (guard.record.get("restoring") and guard.is_stuck)
        )
