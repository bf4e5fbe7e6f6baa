"""Each yes and each no of ``corosync.ready`` against brute force: the simulated node is rebooted.

A yes is right if nobody loses quorum that had it, and the node comes back as it was; a no, if something of
that goes wrong, if the node is no whole member afterwards, or if nobody can know (:func:`unknowable`). A
cluster has a number, which is its seed: ``READY_CASES=100000`` looks at more of them, ``READY_FIRST=4711
READY_CASES=1`` at one.
"""

import collections
import os
import random

import pytest
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.response_schemas import checked
from pve_corosync.members import ready
from pve_corosync.pillar.config import load_config

from tests.support.builders.clusters import as_cluster
from tests.support.repeats import repeat_nightly
from tests.support.simulator import simulated_daemon, simulation
from tests.support.simulator.simulated_cluster import pillar
from tests.support.simulator.simulation import Sim

FIRST = int(os.environ.get("READY_FIRST", 0))
CASES = int(os.environ.get("READY_CASES", 400))
PARTS = 2  # pytest items, for two processors
QUIET = {"boot": "a", "guests": {}, "jobs": {}, "ha": None, "tasks": [], "packages": [], "problems": {}}
QUIET["ceph"] = {"configured": False}
QUIET["ha"] = {"policy": "conditional", "maintenance": False, "services": {}, "states": {}}
#: what can be wrong with the next boot: name -> (what a node reports, what the boot then lacks).
NEXT_BOOTS = {
    "networking is disabled": ({"units": {"networking": "disabled"}}, ("vrack", "public", "third")),
    "corosync is masked": ({"units": {"corosync": "masked"}}, ("corosync",)),
    "pve-cluster is disabled": ({"units": {"pve-cluster": "disabled"}}, ("pmxcfs",)),
    "another host name": ({"name": "debian"}, ("pmxcfs",)),
    "the vrack is not in interfaces.new": ({"lacks": "vrack"}, ("vrack",)),
}


class Site:
    """One cluster: ``sim``, its ``pillar``, and what is wrong in ``faults``."""

    def __init__(self, number):
        rng = self.rng = random.Random(number)
        self.nodes = [f"pve{n}" for n in range(1, rng.choice((2, 3, 3, 4, 5)) + 1)]
        links = rng.choice(({0: "vrack"}, {0: "vrack", 1: "public"}))
        votes = {"pve1": 2} if rng.random() < 0.15 else None
        self.pillar = pillar(self.nodes)
        self.pillar["layouts"]["nominal"]["links"] = {n: {"network": net} for n, net in links.items()}
        self.sim, self.faults, self.lacks = Sim(links, self.nodes, votes=votes), [], {}
        for _ in range(rng.choice((0, 1, 1, 2))):
            rng.choice((self._harm, self._cut, self._next_boot, self._edit))()

    def _harm(self):
        fault, name = self.rng.choice(sorted(simulation.FAULTS)), self.rng.choice(self.nodes)
        self.sim.harm(name, fault)
        self.faults.append(f"{name}: {fault}")

    def _cut(self):
        """One node loses a network, or all do."""
        net, name = self.rng.choice(("vrack", "public")), self.rng.choice([*self.nodes, None])
        self.sim.dead |= {(net, name, other) for other in self.nodes} if name else {net}
        self.faults.append(f"{name or 'all'}: no {net}")

    def _next_boot(self):
        fault, name = self.rng.choice(sorted(NEXT_BOOTS)), self.rng.choice(self.nodes)
        reported, self.lacks[name] = NEXT_BOOTS[fault]
        own = {net: simulation.address(net, self.sim.daemons[name].number) for net in simulation.NETS}
        boot = simulation.next_boot(
            name, own.values(), [own[reported["lacks"]]] if "lacks" in reported else []
        )
        boot["units"] |= reported.get("units", {})
        self.sim.daemons[name].next_boot = boot | {key: reported[key] for key in ("name",) if key in reported}
        self.faults.append(f"{name}: {fault}")

    def _edit(self):
        """Somebody has left another file on one node, which its daemon does not run."""
        daemon = self.sim.daemons[self.rng.choice(self.nodes)]
        what = self.rng.choice(("older", "newer", "other addresses", "a comment"))
        version = daemon.version + {"older": -1}.get(what, 1)
        text = daemon.local.replace(f"config_version: {daemon.version}\n", f"config_version: {version}\n")
        if what == "other addresses":
            text = text.replace("10.66.0.", "192.0.2.")
        elif what == "a comment":
            text = text.replace("linknumber: 0\n", "linknumber: 0  # VLAN 30\n")
        daemon.local = text
        self.faults.append(f"{daemon.name}: its file is {what}")

    def answer(self, name):
        """What ``corosync.ready`` says of a node: the reasons for a no, nothing for a yes."""
        config, seen = load_config(self.pillar), self.sim.observed()
        for node, facts in seen["nodes"].items():
            facts["refused"] = refused(self.sim.daemons[node].local)
        observed = as_cluster(seen)
        layout = locate(observed, config.layouts).layout
        own = (
            ready.RebootFacts.from_dict(checked(QUIET, ready.FACTS_SCHEMA)[0])
            if name in observed.answered
            else None
        )
        return ready.assess_readiness(observed.toward(layout), name, own).find_blockers()

    def harm(self, name):
        """What really becomes worse if a node is rebooted, "" for nothing; and whether it is whole then."""
        sim = self.sim.copy()
        had = {node for group in sim.partitions() if sim.quorate(group) for node in group}
        links = {peer: sim.up(name, peer) for peer in self.nodes if peer != name}
        daemon = sim.daemons[name]
        daemon.runs = False
        left = {node for group in sim.partitions() if sim.quorate(group) for node in group}
        if had - left - {name}:
            return "others lose quorum", False
        if any(sim.daemons[node].hung or not sim.daemons[node].mounted for node in left):
            return "a node that stays cannot write, so it takes over no guest", False
        lacks = self.lacks.get(name, ())
        sim.gone |= {(net, name) for net in lacks}
        others = [other.version for other in sim.daemons.values() if other.runs]
        if refused(daemon.local):
            return "its file is refused", False
        daemon.start(daemon.local)
        daemon.runs = "corosync" not in lacks and daemon.key is not None
        if daemon.version < max(others, default=0) and any(sim.up(name, peer) for peer in links):
            return "it leaves, as its file is older", False
        now = {node for group in sim.partitions() if sim.quorate(group) for node in group}
        whole = name in now and "pmxcfs" not in lacks
        if name in had and not whole:
            return "it is no member any more", False
        nets = {sim.nets[addresses[name]] for addresses in daemon.links.values()}
        fewer = any(links[peer] - sim.up(name, peer) for peer in links) or nets.intersection(lacks)
        return "it lacks a link" if fewer else "", whole

    def __str__(self):
        return f"{len(self.nodes)} nodes; {'; '.join(self.faults) or 'healthy'}"


def refused(text):
    """What ``corosync -t`` has against a file."""
    try:
        simulated_daemon.read(text)
    except simulated_daemon.Unreadable as exc:
        return str(exc)
    return ""


def unknowable(reasons, sim):
    """Whether nobody can know that a no is too careful: which key the daemons have in memory, how a silent
    member is, whether there is quorum when the guests are to start, and whether nodes that are apart now form
    a membership without this one."""
    codes, groups = {item["code"] for item in reasons}, sim.partitions()
    apart = len(groups) > 1 or not any(map(sim.quorate, groups))
    keys = len({daemon.key for daemon in sim.daemons.values()}) > 1
    return "reboot-unread" in codes or "reboot-quorum" in codes and apart or "reboot-start" in codes and keys


def run(numbers):
    """``{what is wrong: [where]}``, and the number of answers of each kind."""
    wrong, count = collections.defaultdict(list), collections.Counter()
    for number in numbers:
        site = Site(number)
        for name in sorted({*site.nodes} - site.sim.silent):
            reasons, (harm, whole) = site.answer(name), site.harm(name)
            count["no" if reasons else "yes"] += 1
            if harm and not reasons:
                wrong[f"yes, but {harm}"].append(f"{number}: {name}; {site}")
            elif reasons and not harm and whole and not unknowable(reasons, site.sim):
                text = f"{number}: {name}; {site}: {reasons[0]['text']}"
                wrong[f"no, for no reason: {reasons[0]['code']}"].append(text)
    return wrong, count


def report(wrong, count):
    rows = [f"{len(cases)} x {what}\n    " + "\n    ".join(cases[:3]) for what, cases in wrong.items()]
    return "\n".join([f"answers: {dict(count)}, wrong: {sum(map(len, wrong.values()))}", *rows])


@pytest.mark.slow
@pytest.mark.parametrize("part", repeat_nightly(*range(PARTS)))
def test_a_reboot_does_what_ready_says(part):
    wrong, count = run(range(FIRST + part, FIRST + CASES, PARTS))
    assert not wrong, report(wrong, count)
    assert CASES < 100 or min(count["yes"], count["no"]) > CASES // 10


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_reboot_does_what_ready_says_in_many_clusters():
    wrong, count = run(range(100_000, 110_000))
    assert not wrong, report(wrong, count)
