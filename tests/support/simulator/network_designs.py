"""Simulated clusters with the networks that real ones have, and their pillars."""

import contextlib
import copy
import dataclasses
import functools
import ipaddress
import json
import pathlib
import re
import sys
from unittest import mock

import pytest
from pve_corosync import pillar_generator
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import SimulatedCluster
from tests.support.simulator.simulated_firewall import FIREWALL_ON

#: the networks are named like their interfaces, as ``corosync.pillar`` names them.
ADDRESSES = {
    "private": "10.66.0.{}",
    "public": "198.51.100.{}",
    "lan": "192.168.7.{}",
    "cable": "10.2.0.{}",
    "ring0": "10.10.0.{}",
    "ring1": "10.11.0.{}",
    "bulk": "10.20.0.{}",
}


@dataclasses.dataclass(frozen=True)
class Design:
    """The networks of a cluster, and what uses them."""

    links: tuple[str, ...]
    names: str
    migration: str = ""
    replication: str = ""
    unused: tuple[str, ...] = ()

    @property
    def networks(self):
        every = (*self.links, self.names, self.migration, self.replication, *self.unused)
        return [name for name in dict.fromkeys(every) if name]

    @property
    def dedicated(self):
        """The networks that only Corosync uses."""
        return set(self.links) - {self.names, self.migration, self.replication}

    @property
    def failures(self):
        """Each network in turn, and those of all links together if another one is left."""
        single = [(name,) for name in self.networks]
        return single + [self.links] * (1 < len(self.links) < len(self.networks))

    @property
    def datacenter_cfg(self):
        lines = ["keyboard: en-us\n"]
        for user in ("migration", "replication"):
            if network := getattr(self, user):
                lines.append(f"{user}: network={ADDRESSES[network].format(1)}/24,type=secure\n")
        return "".join(lines)


#: "The guide", in all tests, is a hosting company's article "Change or Add a Corosync Ring on a Proxmox
#: Cluster", whose manual procedure this project automates. Its two rented servers have their only link, their
#: names and their replication on a private network (OVH's vRack), and fail over to the public one.
DESIGNS = {
    "guide": Design(("private",), "private", unused=("public",)),
    "rented": Design(("private",), "public"),
    "rented, private migration": Design(("private",), "public", "private"),
    "home lab": Design(("lan",), "lan", "cable"),
    "home lab, cable as link 1": Design(("lan", "cable"), "lan", "cable"),
    "home lab, cable as link 0": Design(("cable", "lan"), "lan", "cable"),
    "minimum": Design(("ring0", "lan"), "lan"),
    "minimum, migration network": Design(("ring0", "lan"), "lan", "bulk"),
    "recommended": Design(("ring0", "ring1"), "lan", "bulk"),
    "recommended, replication apart": Design(("ring0", "ring1"), "lan", "bulk", "cable"),
}
#: ``generated`` by ``corosync.pillar``, ``old`` by that of release 05c8d87c, ``bare`` with one layout.
PILLARS = ("generated", "old", "bare")


def list_failover_rules(cluster_fw):
    """Return the entries of cluster.fw without those of the firewall state, which any highstate adds."""
    entries = [line for line in (cluster_fw or "").splitlines() if line and line[0] not in "#["]
    return [line for line in entries if not re.search(r"# pve-corosync(: (?!local network).*)?$", line)]


@contextlib.contextmanager
def build_site(design, count=3, pillar="generated"):
    """Yield a :class:`Site`; the simulation has the design's networks meanwhile."""
    networks = {name: ADDRESSES[name] for name in design.networks}
    with mock.patch.dict(simulation.NETS, networks, clear=True), Site(design, count, pillar) as site:
        yield site


_generated_pillars = {}


def generate_pillar(answers):
    """Return the pillar that ``corosync.pillar`` makes of some facts. Most tests begin with the same."""
    key = repr(answers)
    if key not in _generated_pillars:
        _generated_pillars[key] = pillar_generator.adopt(answers, "pve*")[0]
    return copy.deepcopy(_generated_pillars[key])


class Site(contextlib.ExitStack):
    """A cluster of a design: ``sim`` has its daemons and networks, ``backend`` what its nodes keep."""

    def __init__(self, design, count, pillar):
        super().__init__()
        self.design = design
        self._calls = []
        self.nodes = [f"pve{number}" for number in range(1, count + 1)]
        self.sim = simulation.Sim(dict(enumerate(design.links)), self.nodes)
        self.sim.interfaces = {name: name for name in design.networks}
        hosts = {name: simulation.address(design.names, n) for n, name in enumerate(self.nodes, 1)}
        for name, daemon in self.sim.daemons.items():
            daemon.hosts, daemon.published = dict(hosts), hosts[name]
        self.pillar = generate_pillar(self.sim.observed()["nodes"])
        self._reader = SimulatedCluster(build_request(load_config(self.pillar)), self.sim)
        self._reader.datacenter_cfg = design.datacenter_cfg
        self._reader.cluster_fw = FIREWALL_ON
        self.sim.is_firewall_lenient = True
        self.pillar = generate_pillar(self._gather_facts())
        if pillar != "generated":
            self.pillar["layouts"].pop("degraded", None)
        if pillar == "old":
            self.pillar["layouts"]["degraded"] = self._old_degraded()

    def _old_degraded(self):
        design = self.design
        first, *others = design.links
        spare = [name for name in (*others, design.names, *design.networks) if name != first]
        links = [{"network": spare[0]}, {"network": first, "priority": 10}]
        return {"links": dict(enumerate(links)), "primary": spare[0]}

    def _gather_facts(self):
        return {simulation.minion(name): self._reader.report_facts(name) for name in self.nodes}

    def adopt(self, protect=False):
        """Replace the pillar by that of ``corosync.pillar``; return the comment above it, as one line."""
        pillar, head, *_ = pillar_generator.adopt(self._gather_facts(), "pve*", protect=protect)
        self.pillar.clear()  # the world has the same dict
        self.pillar.update(pillar)
        return " ".join(line.removeprefix("# ") for line in head)

    # ---- commands run in a Scenario

    @functools.cached_property
    def world(self):
        """The ``Scenario`` of this cluster, opened at its first use. It needs Salt."""
        worlds = pytest.importorskip("tests.support.incidents.world")
        stderr = sys.stderr
        world = self.enter_context(worlds.open_world(self.sim, self.pillar, self.design))
        self.enter_context(contextlib.redirect_stderr(stderr))  # for capsys
        self._reader = world.nodes
        call = world.nodes.call

        def record_call(name, function, kwarg, args=()):
            self._calls.append((function, name, kwarg))
            return call(name, function, kwarg, args)

        world.nodes.call = record_call
        return world

    @property
    def backend(self):
        return self.world.nodes

    def status(self):
        return self.world.run("corosync.status")

    def type(self, command, console=None):
        """Return the report of a command line, typed on the master or on the console of a node."""
        (report,) = self.world.type(command, [console])
        return report

    def highstate(self):
        for name in self.nodes:
            self.world.highstate(name)

    def reboot(self):
        """Start every daemon anew, from its file."""
        for daemon in self.sim.daemons.values():
            daemon.start(daemon.local)

    # ---- what is true of the cluster

    def has_quorum(self):
        return self.sim.partitions() == [self.nodes]

    def links(self):
        """Return the networks of the links that run, the one that Corosync prefers first."""
        daemon = self.sim.daemons[self.nodes[0]]
        priorities = {n: int(daemon.options.get(n, {}).get("knet_link_priority", 1)) for n in daemon.links}
        order = sorted(daemon.links, key=lambda number: (-priorities[number], number))
        return [self.sim.nets[daemon.links[number][daemon.name]] for number in order]

    def traffic(self):
        """Return the network of the names, of migration and of replication, as Proxmox VE chooses them."""
        daemons = self.sim.daemons.values()
        (names,) = {self.sim.nets[a] for row in daemons for a in (row.published, *row.hosts.values())}
        lines = dict(line.split(": ") for line in self._reader.datacenter_cfg.splitlines())
        used = {"names": names}
        for user in ("migration", "replication"):
            parts = lines.get(user, lines.get("migration", "")).split(",")
            subnets = [part.removeprefix("network=") for part in parts if part.startswith("network=")]
            used[user] = self.sim.nets[str(ipaddress.ip_interface(subnets[0]).ip)] if subnets else names
        return used

    def state(self):
        """Return all that a failover can move."""
        links = {name: dict(daemon.links) for name, daemon in self.sim.daemons.items()}
        rules = list_failover_rules(self._reader.cluster_fw)
        return links, self.links(), self.traffic(), self._reader.datacenter_cfg, rules

    def list_calls(self, function):
        """Return ``(node, arguments)`` of each call of a function that ``SimulatedCluster`` simulates."""
        return [(name, kwarg) for called, name, kwarg in self._calls if called == function]

    def count_publications(self):
        return len(self.list_calls("pve_node.publish_address"))

    def read_journal(self):
        """Return the lines of the master's journal of its only run."""
        (path,) = pathlib.Path(self.world.cache).rglob("*.jsonl")
        return [json.loads(line) for line in path.read_text().splitlines()]
