"""Random clusters in an outage for a ``Scenario``, and what could be done for them by brute force.

Unlike a sequence, an outage is one moment, and has faults of daemons, keys, disks and files too.

Nothing here asks the planner or the search: :func:`possible` looks at the daemons and networks of the model
themselves. An outage has a number, which is its seed.
"""

import collections
import contextlib
import itertools
import os
import random
import re

from tests.support.simulator import simulated_daemon, simulation
from tests.support.simulator.simulated_cluster import member, pillar

#: the commands that can change a cluster; the others only ask.
CHANGING = re.compile(r"^salt.* (corosync\.(apply|failover|failback|restart)|service\.\w+)\b")


def _comment(text):
    return text.replace("linknumber: 0\n", "linknumber: 0  # VLAN 30\n")


def _name(text):
    return text.replace("cluster_name: prod\n", "cluster_name: production\n")


def _bracket(text):
    return text.rstrip().removesuffix("}")


def _transport(text):
    return text.replace("totem {\n", "totem {\n  transport: udpu\n")


#: what somebody wrote into the files of all nodes, with a higher version: name -> ``(text) -> text``
OF_FILES = {
    "a comment behind a value": _comment,
    "another cluster's name": _name,
    "a missing bracket": _bracket,
    "another transport": _transport,
}


def edit_all(sim, what, reload):
    """Somebody edits the cluster file; the daemons reload it, or go on with what they run."""
    for daemon in sim.daemons.values():
        version = simulation.version_of(daemon.local)
        text = OF_FILES[what](daemon.local)
        text = text.replace(f"config_version: {version}\n", f"config_version: {version + 1}\n")
        daemon.local = daemon.cluster = text
    if reload:
        sim.change(sim.daemons)


# ---- an outage ---------------------------------------------------------------------------------------------


class Outage:
    """A random cluster; what is wrong with it is in ``faults``, what status said of it in ``transcript``."""

    def __init__(self, number):
        self.number, self.faults, self.transcript = number, [], []
        rng = self.rng = random.Random(number)
        count = rng.choice((2, 2, 3, 3, 3, 3, 4, 5))
        self.nodes = [f"pve{n}" for n in range(1, count + 1)]
        both = rng.random() < 0.2
        self.pillar = pillar(self.nodes)
        links = {0: "vrack", 1: "public"} if both else {0: "vrack"}
        self.pillar["layouts"]["nominal"]["links"] = {n: {"network": net} for n, net in links.items()}
        if not both and rng.random() < 0.15:
            links = {0: "public", 1: "vrack"}
        self.sim = simulation.Sim(links, self.nodes, version=rng.randint(1, 9))
        self.sim.dead = self._dead()
        for _ in range(rng.choice((0, 1, 1, 1, 1, 2))):
            self._harm()
        if rng.random() < 0.2:
            self._differ()
        if rng.random() < 0.1:
            self._edit()
        if rng.random() < 0.15:
            self._port()
        if rng.random() < 0.05:
            self._rename()

    def _dead(self):
        rng, dead = self.rng, set()
        for net, chance in (("vrack", 0.85), ("public", 0.15)):
            if rng.random() > chance:
                continue
            if rng.random() < 0.7:
                dead.add(net)
            else:  # the card of one node, or the network between two halves
                half = rng.sample(self.nodes, rng.randint(1, len(self.nodes) - 1))
                dead |= {(net, one, two) for one in half for two in self.nodes if two not in half}
        return dead

    def _harm(self):
        fault, name = self.rng.choice(sorted(simulation.FAULTS)), self.rng.choice(self.nodes)
        self.sim.harm(name, fault)
        self.faults.append(f"{name}: {fault}")

    def _differ(self):
        """Pillar and nodelist differ by a node."""
        rng, count = self.rng, len(self.nodes)
        if rng.random() < 0.5:
            name = f"pve{count + 1}"
            self.pillar["nodes"][name] = member(name, count + 1)
            self.sim.planned = {name: simulation.fresh(name, count + 1) if rng.random() < 0.5 else None}
            self.faults.append(f"{name}: has not joined")
        elif count > 2:
            name = self.nodes[-1]
            del self.pillar["nodes"][name]
            self.sim.unknown = frozenset({name})
            self.sim.silent.add(name)
            if rng.random() < 0.7:
                self.sim.daemons[name].runs = False
            self.faults.append(f"{name}: is not in the pillar")

    def _edit(self):
        what, reload = self.rng.choice(sorted(OF_FILES)), self.rng.random() < 0.5
        edit_all(self.sim, what, reload)
        self.faults.append(f"all files: {what}{', reloaded' if reload else ''}")

    def _port(self):
        """The failover's first link has a port of its own, which is the default of another link."""
        port = self.rng.randint(5407, 5412)
        self.pillar["layouts"]["degraded"]["links"][0]["port"] = port
        self.faults.append(f"degraded: port {port}")

    def _rename(self):
        """One daemon was started with another cluster's name."""
        daemon = self.sim.daemons[self.rng.choice(self.nodes)]
        daemon.text = _name(daemon.text)
        daemon.cluster_name = simulated_daemon.name_of(daemon.text)
        self.faults.append(f"{daemon.name}: runs with another cluster's name")

    def __str__(self):
        dead = ", ".join(sorted("-".join(row) if isinstance(row, tuple) else row for row in self.sim.dead))
        links = {n: self.sim.nets[a["pve1"]] for n, a in self.sim.daemons["pve1"].links.items()}
        return f"{self.number}: {len(self.nodes)} nodes on {links}; dead: {dead}; {'; '.join(self.faults)}"


def seeds(part, parts, share):
    """The seeds of one pytest item; an oracle takes one in ``share`` of ``PLAN_CASES``."""
    first = int(os.environ.get("PLAN_FIRST", 0))
    return range(first + part, first + max(1, int(os.environ.get("PLAN_CASES", 1000)) // share), parts)


def wrong_answers(outages, fault):
    """What ``fault`` finds wrong, with the seeds, and the first outage of each kind in words."""
    numbers, first = collections.defaultdict(list), {}
    for outage in outages:
        about = str(outage)
        if wrong := fault(outage):
            numbers[wrong].append(outage.number)
            first.setdefault(wrong, "\n    ".join([about, *outage.transcript]))
    return "\n".join(
        f"{len(rows)} x {wrong}: {rows[:12]}\n  {first[wrong]}" for wrong, rows in numbers.items()
    )


# ---- what could be done ------------------------------------------------------------------------------------


def majority(sim):
    """The nodes that have quorum now."""
    return next((group for group in sim.partitions() if sim.quorate(group)), [])


def possible(outage, starts=False):
    """The largest group of nodes that reloads could give quorum, without it [].

    Each node of it answers, takes a file and a reload, and has the key of the others; every two are connected
    by a network that a layout adds, or that they run.

    :param outage: or a ``Scenario``.
    :param starts: stopped daemons may be started, too.
    """
    sim, best = outage.sim, []
    able = [name for name in sim.daemons if _able(sim, name, starts)]
    for layout in outage.pillar["layouts"].values():
        nets = {link["network"] for link in layout["links"].values()}
        for size in range(1, len(able) + 1):
            for group in itertools.combinations(able, size):
                whole = sim.quorate(group) and _meet(sim, group, nets) and not _between(sim, group)
                if size > len(best) and whole:
                    best = list(group)
    return best


def _able(sim, name, starts):
    daemon = sim.daemons[name]
    takes = name not in sim.silent and not daemon.full and daemon.key is not None
    if daemon.runs and (daemon.cluster_name != "prod" or "transport: udpu" in daemon.text):
        return False  # it was started with that, and no reload changes it
    # a stopped node whose file is of another cluster may belong to that
    startable = starts and daemon.unit != "active" and "cluster_name: prod\n" in daemon.local
    if startable and not any(other.runs and not other.full for other in sim.daemons.values()):
        startable = simulation.file_facts(daemon.local)["version"] is not None  # no good file is left
    return takes and (daemon.runs or startable)


def _meet(sim, group, nets):
    return len({sim.daemons[name].key for name in group}) == 1 and all(
        any(sim.alive(net, *pair) for net in nets | _common(sim, pair))
        for pair in itertools.combinations(group, 2)
    )


def _between(sim, group):
    """Whether a running node outside sees some of a group and not all: they cannot form a membership then."""
    others = [name for name, daemon in sim.daemons.items() if daemon.runs and name not in group]
    return any(0 < sum(bool(sim.up(name, member)) for member in group) < len(group) for name in others)


def _common(sim, pair):
    """The networks that two daemons run."""
    one, two = ({sim.nets[a[name]] for a in sim.daemons[name].links.values()} for name in pair)
    return one & two


def boot(sim, name):
    """Switch a node on, or start its services anew: Corosync has the file that is there."""
    daemon = sim.daemons[name]
    daemon.off, daemon.runs, daemon.unit = False, False, "failed"
    if daemon.key is not None:
        with contextlib.suppress(simulated_daemon.Unreadable):
            daemon.start(daemon.local)
