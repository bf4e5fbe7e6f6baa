"""A world in which switches, nodes and the master come up at set seconds, also in the middle of a check."""

import contextlib
import math
import os
import pathlib

import yaml
from pve_corosync.messages import format_message

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

NEVER = math.inf
MASTER = "master"
#: the seconds without power.
DARK_S = 600
#: while something is wrong, the beacons send an event so often; the reactor lets one pass each minute.
EVENT_S = 10
STILL_S = 60
#: what changes a node without a trace in its files.
UNTRACED = ("pve_node.publish_address", "pve_certs.update")


class Timeline:
    """The clock of a world from the last :meth:`begin` on, and the reactor of its master.

    :param settle: called after each change of the hardware.
    :param check: has the watch check once, and returns its report.
    """

    def __init__(self, world, settle=None, check=None):
        self.world, self.sim = world, world.sim
        self.settle = settle or world.settle
        self.check = check or (lambda: world.run("corosync.watch_look"))
        self.begin()

    def begin(self):
        self.start, self.before = self.world.nodes.clock, self.describe()
        self.pending = []  # (second, name) of what is still to come up
        self.reports = []  # of the checks
        self.checked_at, self.checked_links = -math.inf, None

    @property
    def now(self):
        return self.world.nodes.clock - self.start

    @property
    def outsiders(self):
        """The nodes with power and without quorum."""
        return [name for name in self.world.running if not self.sim.has_quorum(name)]

    @property
    def is_unchanged(self):
        return self.describe() == self.before

    def describe(self):
        """Return all that the watch can move."""
        rows = self.sim.daemons.values()
        files = [(row.local, row.cluster, row.published, dict(row.hosts), dict(row.etc_pve)) for row in rows]
        return files, [function for function in self.world.called if function in UNTRACED]

    def cut_power(self, dark_s=DARK_S, **delays):
        """Switch all off, and begin when the power returns.

        :param delays: the seconds after which a node, a network or the master is up; the others are at once.
        """
        for name in self.sim.daemons:
            self.world.power_off(name)
        self.world.has_master = MASTER not in delays
        self.sim.dead |= delays.keys() - {MASTER, *self.sim.daemons}
        self.settle()
        self.world.nodes.sleep(dark_s)
        self.begin()
        self.pending = sorted(
            (at, name) for name, at in (dict.fromkeys(self.sim.daemons, 0) | delays).items()
        )
        self._sleep(0)

    def cut_network(self, *networks):
        self.begin()
        self.sim.dead |= {*networks}
        self.settle()

    def bring_up(self, name):
        if name == MASTER:
            self.world.has_master = True
        elif name in self.sim.daemons:
            self.world.boot(name)
        else:
            self.sim.dead.discard(name)
        self.settle()

    def watch(self, until, is_done=lambda: False):
        """Let the reactor start checks up to a second, or until a condition holds."""
        nodes = self.world.nodes
        nodes.sleep = self._sleep
        try:
            while self.now < until and not is_done():
                if not self._check_if_due():
                    self._sleep(EVENT_S)
        finally:
            del nodes.sleep

    def _check_if_due(self):
        """Return whether a check has made a run; another check follows that at once."""
        links = self.world.running, self.sim.list_links(self.sim.up)
        if not (self.world.has_master and self.world.running):
            return False
        is_news = links != self.checked_links or self.now >= self.checked_at + STILL_S
        if not is_news and self.world.now < self.world.next_check:
            return False
        self.checked_at, self.checked_links = self.now, links
        self._note_beacons()
        self.reports.append(self.check())
        if has_run := bool(self.reports[-1].get("steps")):
            self.checked_links = None
        return has_run

    def _note_beacons(self):
        """Leave the reactor's marks, without which status calls the watch silent."""
        folder = pathlib.Path(self.world.cache, "pve-corosync", "watch")
        folder.mkdir(parents=True, exist_ok=True)
        for mark in (folder / f"{minion}.seen" for minion in self.world.node_of):
            mark.touch()
            os.utime(mark, (self.world.now, self.world.now))

    def _sleep(self, seconds):
        nodes, end = self.world.nodes, self.now + seconds
        while self.pending and self.pending[0][0] <= end:
            at, name = self.pending.pop(0)
            type(nodes).sleep(nodes, max(0, at - self.now))
            self.bring_up(name)
        type(nodes).sleep(nodes, max(0, end - self.now))


def begins_like(headline, key):
    """Return whether a headline begins as a message of the watch does, up to its first value."""
    return headline.startswith(format_message(key, time="VALUE", verdict="VALUE").partition("VALUE")[0])


@contextlib.contextmanager
def open_watched_cluster(setup, protect=False, **policy):
    """Yield the :class:`Timeline` of a sound cluster whose watch is armed, and has checked it.

    :param setup: ``DESIGN/NODES``. :param protect: the pillar is that of ``protect=True``.
    """
    with build_world(Sequence.parse(f"{setup}/generated")) as world:
        if protect:
            text = world.run("corosync.pillar", "pve*", protect=True)["data"]
            world.pillar.update(yaml.safe_load(text)["corosync"])
            assert world.run("corosync.apply")["retcode"] == 0
        world.pillar["watch"] = {"failover": "auto"} | policy
        line = Timeline(world)
        line.watch(1)
        assert line.reports[-1]["result"] == "watch-healthy"
        yield line
