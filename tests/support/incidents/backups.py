"""Backups that run for hours. They excuse nothing: the other judges hold as without them."""

import dataclasses
import random
import re

from tests.support.incidents.sequence import DESIGNS

#: ``{pattern: method of Backups}``
EVENTS = {r"a backup begins on (\w+)": "begin_backup", r"the backups end": "end_backups"}
#: the seeds that draw backups.
BACKUP_SEEDS = range(7_000_000, 8_000_000)
#: the share of the sequences that begin with a failback by the watch.
WATCHED_SHARE = 0.4
#: the events that a planned move may follow.
BEFORE_MOVE = re.compile(r"\w+ returns.*|the pillar wants.*|work on.*|failover.*|failback.*|move_names.*")


class Backups:
    """The part of the player that plays these events."""

    def begin_backup(self, node):
        if node in self.world.running:
            self.world.nodes.start_task(node)

    def end_backups(self):
        self.world.nodes.started_tasks.clear()


def add_backups(sequence, seed):
    """Return a sequence in which backups begin, mostly just before a planned move or in its course."""
    if seed not in BACKUP_SEEDS:
        return sequence
    rng = random.Random(f"backups {seed}")

    def draw_backup():
        event = f"a backup begins on pve{rng.randint(1, sequence.count)}"
        return f"{event} after change {rng.randint(1, 4)}" if rng.random() < 0.25 else event

    events = []
    design = DESIGNS[sequence.design]
    if rng.random() < WATCHED_SHARE:
        events += [f"{design.names} fails", "the watch checks", f"{design.names} returns", draw_backup()]
        events += ["the watch checks", "the backups end", "the watch checks"]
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
