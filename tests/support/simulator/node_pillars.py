"""The pillar of each simulated node: what the master compiles for it, and what its minion has in memory."""

import copy

from pve_corosync.pillar.digest import compute_digest

from tests.support.simulator.simulated_machine import Clock


class NodePillars:
    """The pillars of a ``Scenario``. Unless a test says otherwise, each edit reaches all minions at once."""

    def __init__(self, world):
        self.world = world
        self.edits = {}  # node -> the function that changes the pillar which the master compiles for it
        self.cached = {}  # node -> the pillar in its minion's memory, until the next refresh
        self.sent = {}  # node -> the time and the digest of the pillar in the master's cache

    def compile(self, name):
        """Return the pillar that the master gives a node now."""
        if name not in self.edits:
            return self.world.pillar
        pillar = copy.deepcopy(self.world.pillar)
        self.edits[name](pillar)
        return pillar

    def get_own(self, name):
        """Return the pillar by which a minion runs a function."""
        return self.cached[name] if name in self.cached else self.compile(name)

    def freeze(self):
        """Have each minion keep its present pillar until it is refreshed, as when a file is only saved."""
        self.cached = {name: copy.deepcopy(self.get_own(name)) for name in self.world.sim.daemons}

    def request(self, name):
        """Return the pillar that a minion asks for, in a refresh or a highstate."""
        pillar = self.compile(name)
        self.sent[name] = int(Clock(self.world.nodes).time()), compute_digest(pillar)
        return pillar

    def read_sent_digest(self, minion, since):
        sent_at, digest = self.sent.get(self.world.node_of.get(minion), (0, None))
        return digest if sent_at > since else None

    def refresh(self, name):
        pillar = self.request(name)
        if name in self.cached:
            self.cached[name] = copy.deepcopy(pillar)
        return True

    def report_digest(self, name):
        """Return the fact ``pillar``; none while all pillars are the same."""
        return {"pillar": compute_digest(self.get_own(name))} if self.edits or self.cached else {}


def override_pillar(world, node, path, value):
    """Give a node of a ``Scenario`` its own value at a path such as ``firewall:ssh``; a refresh keeps it."""
    *parents, key = (int(part) if part.isdigit() else part for part in path.split(":"))

    def set_value(section):
        for parent in parents:
            section = section.setdefault(parent, {})
        section[key] = value

    world.pillars.edits[node] = set_value
