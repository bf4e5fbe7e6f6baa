"""Backups that run for hours, and what must hold then.

no harm  Nothing restarts pve-cluster under a backup, unless a fault forces the move of the names. One that
         returns them to the pillar's layout is forced only by a network that is in use.
"""

import dataclasses
import itertools
import random
import re

from tests.support.incidents.rules import BrokenRule, find_routes

#: ``{pattern: method of Backups}``
EVENTS = {r"a backup begins on (\w+)": "begin_backup", r"the backups end": "end_backups"}
#: the seeds that draw backups.
BACKUP_SEEDS = range(7_000_000, 8_000_000)
#: the events that a planned move may follow.
BEFORE_MOVE = re.compile(r"\w+ returns.*|the pillar wants.*|work on.*|failover.*|failback.*|move_names.*")


class Backups:
    """The part of the player that plays these events."""

    has_had_fault = False

    def begin_backup(self, node):
        if node in self.world.running:
            self.world.nodes.start_task(node)

    def end_backups(self):
        self.world.nodes.started_tasks.clear()

    def outlast_backups(self):
        """Wait for the backups' end if the last command has stopped for them; return whether it has."""
        codes = [item["code"] for report in self.reports for item in report.get("findings", ())]
        # a highstate and a console pass on only the words of another function
        is_unexplained = any(report.get("result") == "failed" for report in self.reports)
        if not self.world.nodes.started_tasks or not ("tasks-running" in codes or is_unexplained):
            return False
        self.log("  the operator waits for the backups")
        self.end_backups()
        return True

    def check_backups(self):
        """Judge the backups that a restart of pve-cluster has just broken."""
        world, sim = self.world, self.world.sim
        faulty = self._list_faulty_networks()
        self.has_had_fault = self.has_had_fault or bool(faulty)
        for task in [task for task in world.nodes.started_tasks if task.broken_at]:
            world.nodes.started_tasks.remove(task)
            old, new = sim.nets[task.broken_at], sim.daemons[task.node].published
            home = world.pillar["layouts"][world.pillar["layout"]]["primary"]
            if new == self.judge.get_addresses(home)[task.node]:
                is_forced = not faulty.isdisjoint({old, *find_routes(sim, world.running).values()})
            else:  # a failover is finished even after the repair
                is_forced = self.has_had_fault
            if not is_forced:
                raise BrokenRule("no harm", f"pve-cluster restarted under the backup on {task.node}")

    def _list_faulty_networks(self):
        sim = self.world.sim
        pairs = [*itertools.combinations(self.world.running, 2)]
        networks = {*sim.nets.values()} - {self.sequence.uncabled}
        return {net for net in networks if not all(sim.is_steady(net, *pair) for pair in pairs)}


def add_backups(sequence, seed):
    """Return a sequence in which backups begin, mostly just before a planned move or in its course."""
    if seed not in BACKUP_SEEDS:
        return sequence
    rng = random.Random(f"backups {seed}")

    def draw_backup():
        event = f"a backup begins on pve{rng.randint(1, sequence.count)}"
        return f"{event} after change {rng.randint(1, 4)}" if rng.random() < 0.25 else event

    events = []
    for event in sequence.events:
        if rng.random() < (0.7 if BEFORE_MOVE.fullmatch(event) else 0.08):
            events.append(draw_backup())
        elif rng.random() < 0.05:
            events.append("the backups end")
        events.append(event)
        if " returns" in event and rng.random() < 0.5:
            events.append("the watch checks")
    # the failback after the last repair meets one
    events += ["operator", f"a backup begins on pve{rng.randint(1, sequence.count)}"]
    return dataclasses.replace(sequence, events=tuple(events))
