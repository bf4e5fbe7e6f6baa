"""Whatever status names, typed again and again, never makes a cluster worse, and at the end it is whole.

A random cluster has random faults: nodes are off, a network is down, a key is missing, a daemon is stopped.
An operator types what is on the screen, and what was off is booted, in random order. The same happens to a
twin in which nothing is typed. A game has a number, which is its seed: ``PLAN_CASES=100000`` plays more of
them, ``PLAN_FIRST=4711 PLAN_CASES=3`` some.
"""

import random

import pytest

from tests.support.incidents.outages import Outage, boot, majority, possible, seeds, wrong_answers
from tests.support.incidents.world import open_world
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import TwoSides, member, pillar

PARTS = 2  # pytest items, for two processors
#: commands in a row, until something else happens.
MOST = 6
#: faults that stay until somebody repairs them, with the chance of each; a node that is off is booted later.
FAULTS = {
    "it is off": 10,
    "the minion is silent": 2,
    "corosync is stopped": 3,
    "corosync has failed": 1,
    "corosync hangs": 1,
    "the key is missing": 1,
    "the disk is full": 1,
    "/etc/pve is not mounted": 1,
}


class Harm(Exception):
    """A command that the screen named made things worse."""


class Game(Outage):
    """A cluster, its twin in which nothing is typed, and what is still to happen to both."""

    def __init__(self, number):
        self.number, self.faults = number, []
        rng = self.rng = random.Random(number)
        self.nodes = [f"pve{n}" for n in range(1, rng.choice((2, 3, 3, 3, 4, 5)) + 1)]
        self.pillar = pillar(self.nodes)
        links = rng.choice(({0: "vrack"}, {0: "vrack"}, {0: "public", 1: "vrack"}, {0: "vrack", 1: "public"}))
        if len(links) == 2 and links[0] == "vrack":
            self.pillar["layouts"]["nominal"]["links"] = {n: {"network": net} for n, net in links.items()}
        self.sim = simulation.Sim(links, self.nodes, version=5)
        self.sim.dead = self._dead()
        for _ in range(rng.choice((0, 1, 1, 2, 2, 3))):
            name, fault = rng.choice(self.nodes), rng.choices(list(FAULTS), FAULTS.values())[0]
            if name not in self.sim.silent:
                self.sim.harm(name, fault)
                self.faults.append(f"{name}: {fault}")
        if rng.random() < 0.15:
            self._differ()
        if rng.random() < 0.15:
            self._edit()
        self.twin = self.sim.copy()
        self.twin.silent = set(self.sim.silent)
        self.events = [("boot", name) for name in sorted(self.sim.silent - self.sim.unknown)]
        self.events += [("repair", net) for net in ("vrack", "public") if rng.random() < 0.5]
        rng.shuffle(self.events)
        if rng.random() < 0.15:
            self._port()
        self.transcript = []
        self.later = {}  # skipped node -> the command that was named for when it is back

    def _dead(self):
        return super()._dead() if self.rng.random() < 0.6 else set()

    def status(self):
        return self.world.run("corosync.status")

    # ---- what happens

    def happens(self, what, subject):
        """Boot a node, have its minion answer again, or repair a network, in both clusters."""
        self.transcript.append(f"({what} {subject})")
        for sim in (self.sim, self.twin):
            if what == "boot" and sim.daemons[subject].off:
                boot(sim, subject)
            sim.silent.discard(subject)
            sim.dead = {row for row in sim.dead if subject not in (row, row[0])}
            sim.settle()
        if majority(self.twin) and not majority(self.sim):
            if subject not in self.later:
                raise Harm("whoever comes back is kept out")
            self.settle()  # what is to be typed then was on the screen
        if subject in self.later:
            self.types_later(self.later[subject])

    def types_later(self, command):
        """Type what was named for a skipped node, also if it has come back by itself."""
        self.transcript.append(f"$ {command}")
        ran = {name: self.sim.daemons[name].version for name in majority(self.sim)}
        self.world.follow(command)
        self.sim.settle()
        if any(self.sim.daemons[name].version != version for name, version in ran.items()):
            raise Harm("all are changed for the sake of one")

    def types(self):
        """Type a command that is on the screen; whether there is one that was not typed just before."""
        known = [name for name in self.nodes if name not in self.sim.unknown]
        there = [name for name in known if not self.sim.daemons[name].off]
        own = self.rng.choice(there) if there and self.rng.random() < 0.25 else ""
        report = {"verdict": self.world.ask_status(own), "findings": []} if own else self.status()
        verdict = report["verdict"]
        shown = [line.strip() for line in verdict["also"] if line.startswith("  ")]
        command = verdict["command"] or (shown or [""])[0]
        others = shown + [item["command"] for item in report["findings"] if item.get("command")]
        if others and self.rng.random() < 0.2:
            command = self.rng.choice(others)
        self.transcript.append(f"{own}# {verdict['text']} $ {command}")
        for line in shown:
            if "skip=" in command and "corosync.apply" in line:
                self.later |= {name: line for name in self.nodes if name in line}
        if not command or command == self.last:
            return False
        self.last, had = command, majority(self.sim)
        ran = {name: self.sim.daemons[name].version for name in had}
        near = self._near(had)
        try:
            everywhere = "corosync.failover" in command or ("corosync.failback" in command and own not in had)
            self.world.follow(command, verdict.get("on") or ([own] if own and not everywhere else None))
        except TwoSides:
            raise Harm("two sides have quorum") from None
        self.sim.settle()
        if not set(had) <= set(majority(self.sim)) or (had and "corosync.restart" in command):
            raise Harm("a command costs nodes their quorum")
        moved = any(self.sim.daemons[name].version != ran[name] for name in had)
        if moved and near and verdict["kind"] in ("stopped", "cut-off"):
            raise Harm("all are changed for the sake of one")
        return True

    def _near(self, had):
        """Whether each node without quorum could take the file of those with it, and meet them over a link
        of theirs."""
        daemons = [self.sim.daemons[name] for name in had]
        if len({daemon.local for daemon in daemons}) != 1 or not all(d.runs_its_file() for d in daemons):
            return False
        others = [name for name in self.nodes if name not in had and name not in self.sim.silent]
        if any(self.sim.daemons[name].full for name in others):
            return False
        nets = {self.sim.nets[row[had[0]]] for row in self.sim.daemons[had[0]].links.values()}
        return all(
            any(all(self.sim.alive(net, name, member) for member in had) for net in nets) for name in others
        )

    def settle(self):
        self.last = ""
        for _ in range(MOST):
            if not self.types():
                break
        # a node whose disk was full while it was off cannot take the file that the others got meanwhile
        able = [name for name in majority(self.twin) if not self.sim.daemons[name].full]
        if len(majority(self.sim)) < len(able):
            raise Harm("fewer nodes have quorum than without a command")

    def play(self):
        """Play to the end; return what is wrong, "" if nothing is."""
        with open_world(self.sim, self.pillar) as self.world:
            return self._play_events()

    def _play_events(self):
        try:
            for event in self.events:
                if self.rng.random() < 0.6:
                    self.settle()
                elif self.rng.random() < 0.5:
                    self.last = ""
                    self.types()
                self.happens(*event)
            self.settle()
            if self.left_out() and self.corrects_pillar():
                self.settle()
        except Harm as exc:
            return str(exc)
        return "a node that could be a member is none at the end" if self.left_out() else ""

    def left_out(self):
        return len(possible(self, starts=True)) > len(majority(self.sim))

    def corrects_pillar(self):
        """Add a node to the pillar if the first lines say so, for which there is no command."""
        report = self.status()
        for item in report["findings"]:
            if item["code"] == "node-not-in-pillar" and item["remedy"] in report["verdict"]["also"]:
                name = item["data"]["node"]
                self.pillar["nodes"][name] = member(name, self.sim.daemons[name].number)
                self.world.node_of[simulation.minion(name)] = name
                self.sim.unknown = frozenset()
                self.sim.silent.discard(name)
                return True
        return False


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
def test_no_command_on_the_screen_makes_a_cluster_worse(part):
    wrong = wrong_answers(map(Game, seeds(part, PARTS, share=25)), Game.play)
    assert not wrong, wrong


def test_a_console_names_no_node_that_has_not_joined(plain_world):
    game = plain_world(["pve1", "pve2"], dead={"vrack"})
    game.pillar = pillar(["pve1", "pve2", "pve3"])
    game.follow("salt-call --local corosync.apply degraded degraded=True", ["pve1"])
    verdict = game.ask_status("pve1")
    assert (verdict["kind"], verdict["on"]) == ("waiting", ["pve2"]), verdict["text"]
