"""Simulated clusters with the networks that real ones have, and an operator who types commands on them."""

import contextlib
import dataclasses
import ipaddress
import shlex
from unittest import mock

import pytest
from pve_corosync import pillar_generator
from pve_corosync.cluster.active_layout import rebase_config
from pve_corosync.diagnosis import status, verdict
from pve_corosync.masterless import local_step, node_request
from pve_corosync.masterless.node_run import NameScope
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.plan.request import BEST_FAILOVER, build_request
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import failover, ping

from tests.support import simulation
from tests.support.simulated_cluster import SimulatedCluster, run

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
CLUSTER_FW = "[OPTIONS]\nenable: 1\n"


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


@contextlib.contextmanager
def build_site(design, count=3, pillar="generated"):
    """Yield a :class:`Site`; the simulation has the design's networks meanwhile."""
    with mock.patch.dict(simulation.NETS, {name: ADDRESSES[name] for name in design.networks}, clear=True):
        yield Site(design, count, pillar)


class Site:
    """A cluster of a design: ``sim`` has its daemons and networks, ``backend`` what its nodes keep."""

    def __init__(self, design, count, pillar):
        self.design = design
        self.progress = []  # what the last command of the master wrote while it ran
        self.nodes = [f"pve{number}" for number in range(1, count + 1)]
        self.sim = simulation.Sim(dict(enumerate(design.links)), self.nodes)
        self.sim.interfaces = {name: name for name in design.networks}
        hosts = {name: simulation.address(design.names, n) for n, name in enumerate(self.nodes, 1)}
        for name, daemon in self.sim.daemons.items():
            daemon.hosts, daemon.published = dict(hosts), hosts[name]
        self.pillar = pillar_generator.adopt(self.sim.observed()["nodes"], "pve*")[0]
        self.backend = SimulatedCluster(build_request(load_config(self.pillar)), self.sim)
        self.backend.datacenter_cfg = design.datacenter_cfg
        self.backend.cluster_fw = CLUSTER_FW
        self.adopt()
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

    def _backend_for(self, request):
        self.backend.request, self.backend.own = request, getattr(request, "node_name", None)
        self.backend.jid = str(int(self.backend.jid) + 1)  # nodes keep the outcomes of a run by its id
        self.sim.skipped = set()
        return self.backend

    def _node_request(self, name, layout=None, **lists):
        lists["read_facts"] = lambda: self.backend.report_facts(name)
        return node_request.build_node_request(self.pillar, simulation.minion(name), name, layout, **lists)

    # ---- what an operator types

    def adopt(self):
        """Replace the pillar by that of ``corosync.pillar``; return the comment above it, as one line."""
        answers = {simulation.minion(name): self.backend.report_facts(name) for name in self.nodes}
        self.pillar, head = pillar_generator.adopt(answers, "pve*")
        self.backend.request = build_request(load_config(self.pillar))
        return " ".join(line.removeprefix("# ") for line in head)

    def status(self):
        """Return the report of ``corosync.status``."""
        request = build_request(load_config(self.pillar))
        backend = self._backend_for(request)
        return status.build_status(
            "prod", parse_pillar(self.pillar), ping.add_pings(request, backend, backend.gather()[0]), []
        )

    def verdict_on(self, name):
        """Return the verdict of ``corosync.status`` on a node's console."""
        request = self._node_request(name)
        observed = self._backend_for(request).gather()[0]
        findings = status.compare_layouts(
            request.config.layouts, request.layout.name, observed, request.skip
        )[1]
        turn = local_step.diagnose_pending_nodes(request, observed)
        return turn or verdict.of_request(request, observed, findings, on_node=request.console)

    def type(self, command):
        """Run a command line of the master that fails over or back, and return its report."""
        program, function, *words = shlex.split(command)
        assert (program, function) in {("salt-run", f"corosync.fail{way}") for way in ("over", "back")}, (
            command
        )
        lists = {key: value.split(",") for key, value in (word.split("=") for word in words if "=" in word)}
        default = BEST_FAILOVER if function == "corosync.failover" else None
        layout = next((word for word in words if "=" not in word), default)
        config = load_config(self.pillar)
        if config.layouts.may_derive_later(layout):
            config = rebase_config(config, self.backend.gather()[0])
        request = build_request(config, layout, **lists)
        backend = self._backend_for(request)
        self.progress = []
        return failover.run_failover(
            request, backend, ProgressScreen(self.progress.append, backend.elapsed), command, by="root"
        )

    def type_on(self, name, command):
        """Run a command line with ``corosync.apply`` on a node, and return its report."""
        words = shlex.split(command.partition("corosync.apply")[2])
        layout = next((word for word in words if "=" not in word), None)
        given = dict(word.split("=") for word in words if "=" in word)
        lists = {key: given.pop(key).split(",") for key in ("skip", "force") if key in given}
        flags = {key: value == "True" for key, value in given.items()}
        flags["names"] = NameScope.ALL if flags.get("names", flags.get("degraded")) else NameScope.NONE
        return run(self._backend_for(self._node_request(name, layout, **lists)), **flags)

    def highstate(self):
        """Apply the product's states on each node in turn. It needs Salt."""
        minions = pytest.importorskip("tests.support.simulated_minion")
        for name in self.nodes:
            self.backend.sleep(1)  # a run on a node is named by its second
            minions.Minion(self.backend, name, self.pillar).highstate()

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
        lines = dict(line.split(": ") for line in self.backend.datacenter_cfg.splitlines())
        used = {"names": names}
        for user in ("migration", "replication"):
            parts = lines.get(user, lines.get("migration", "")).split(",")
            subnets = [part.removeprefix("network=") for part in parts if part.startswith("network=")]
            used[user] = self.sim.nets[str(ipaddress.ip_interface(subnets[0]).ip)] if subnets else names
        return used

    def state(self):
        """Return all that a failover can move."""
        links = {name: dict(daemon.links) for name, daemon in self.sim.daemons.items()}
        return links, self.links(), self.traffic(), self.backend.datacenter_cfg, self.backend.cluster_fw

    def count_restarts(self):
        return sum(call[0] == "pve_node.restart_pve_cluster" for call in self.backend.calls)
