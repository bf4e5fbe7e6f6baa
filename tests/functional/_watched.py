"""A master that watches a cluster, for tests: its nodes are a model, its clock is moved by waiting only."""

import json
import pathlib
import types

from pve_corosync.adapters import managed_cluster, master, salt_master
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.tools import datacenter
from pve_corosync.watch import check, store

from _runners import corosync_watch
from tests.support import simulation
from tests.support.simulated_cluster import SimulatedCluster
from tests.support.simulated_cluster import pillar as plain_pillar

NODES = ("pve1", "pve2")
POLICY = {"failover": "degraded", "hold": 2, "home": "auto"}


class World(master.Master):
    """A master, its minions, and the cluster behind them; the clock is moved by waiting only."""

    def __init__(self, tmp_path, monkeypatch, policy=POLICY, nodes=NODES):
        self.sim = simulation.Sim({0: "vrack"}, nodes)
        self.given = plain_pillar(nodes) | ({} if policy is None else {"watch": policy})
        self.clock, self.fired, self.asked = 1_800_000_000.0, [], 0
        self.quick, self.kept = [], None
        self.age, self.waits = 500.0, []
        self.older = set()  # nodes with the first release
        self.calls = []  # (function, the nodes that are waited for, the names of its arguments)
        self.while_staged, self.pongs, self.state = lambda: None, 40, "running"
        self.nodes = SimulatedCluster(build_request(load_config(plain_pillar(nodes))), self.sim)
        self.node_of = minions = {simulation.minion(name): name for name in nodes}
        super().__init__(
            {"cachedir": str(tmp_path), "pve_corosync": {}, "conf_file": "/etc/salt/master"},
            client=None,
            bus=None,
            accepted=lambda target, kind: set(minions) & set(target) if kind == "list" else set(minions),
            pillar=lambda minion: {"corosync": self.given} if minion in minions else {},
            fire=lambda data, tag: self.fired.append((tag, json.loads(json.dumps(data)))),
            jid="20261126000000000000",
        )
        monkeypatch.setattr(corosync_watch, "__context__", {}, raising=False)
        monkeypatch.setattr(salt_master, "of", lambda _globals: self)
        clock = types.SimpleNamespace(time=lambda: self.clock, monotonic=lambda: self.clock, sleep=self.sleep)
        for module in (corosync_watch, check, store):
            monkeypatch.setattr(module, "time", clock)

    def sleep(self, seconds):
        self.waits.append(seconds)
        self.clock += seconds

    def publish(self, ids, fun, kwarg, wait, optional=(), on_response=None, **_more):
        """Salt's bus, which knows only minion ids."""
        nodes, optional = ([self.node_of[minion] for minion in given] for given in (ids, optional))
        heard = on_response and (lambda name, event: on_response(simulation.minion(name), event))
        answers = self.call_nodes(nodes, fun, kwarg, wait, optional, heard)
        return {simulation.minion(name): event for name, event in answers.items()}

    def call_nodes(self, ids, fun, kwarg, wait, optional, on_response):
        self.calls.append((fun, sorted({*ids} - {*optional}), sorted(kwarg)))
        facts = self.sim.observed()["nodes"]
        for name, row in facts.items():
            row |= {} if name in self.older else {"code": {}, "reached": self.nodes.reached.get(name)}
            row |= {} if name in self.older else {"guards_moves": True}
            row["datacenter"] = datacenter.settings(self.nodes.datacenter_cfg)
        if fun == "corosync.facts":
            return {name: {"return": facts[name]} for name in ids if name in facts}
        if fun == "corosync.fleet_facts" and kwarg.get("brief"):
            return {name: {"return": self.last(name)} for name in ids if name in facts}
        if fun == "corosync.fleet_facts":
            return {
                name: {"return": {"facts": facts[name], "pillar": self.given}}
                for name in ids
                if name in facts
            }
        if fun not in ("corosync.watch_facts", "corosync_look.look"):
            got = self.nodes.call_nodes(ids, fun, kwarg, wait, on_response=on_response)
            if fun == "corosync.stage":
                self.while_staged()
            return got
        self.asked += 1
        self.quick.append(fun == "corosync_look.look")
        return {name: {"return": self.answer(facts[name], self.quick[-1])} for name in ids if name in facts}

    def last(self, name):
        """What a node has kept of its pillar."""
        return {"node": name, "cluster": "prod", "pillar": self.kept, "since": 1_790_000_000.0}

    def answer(self, facts, quick):
        links = {
            peer: {str(n): row["connected"] for n, row in rows.items()}
            for peer, rows in facts["links"].items()
        }
        if not facts["runtime"]:
            look = {"state": "stopped"}
            return look if quick else {"facts": facts, "look": look, "ago": 0.0}
        look = {
            "state": self.state,
            "age": self.age,
            "quorate": facts["quorum"]["quorate"],
            "version": facts["runtime"]["version"],
            "local": facts["local"]["version"],
            "links": links,
            "downs": {peer: dict.fromkeys(rows, 1) for peer, rows in links.items()},
            "pongs": {peer: dict.fromkeys(rows, self.pongs) for peer, rows in links.items()},
        }
        return look if quick else {"facts": facts, "look": look, "ago": 0.0}

    @property
    def runs(self):
        """The failovers and failbacks of the watch: ``(layout, skipped nodes)``."""
        lines = [data for tag, data in self.fired if "/run/" in tag and data["event"] == "begun"]
        return [(row["layout"], row["skip"]) for row in lines if "strategy" in row and row["by"] == "watch"]

    def refuse_certificates(self, why="disk full"):
        """Have the second part of a failover fail from now on; with "" it works again."""
        says = {("pve_certs.update", name): why for name in self.sim.daemons}
        self.nodes.returns = says if why else {}

    def tags(self):
        return [tag.rpartition("/")[2] for tag, _ in self.fired if "/watch/" in tag]

    def ran(self):
        """What nodes were asked to do by a run of the links."""
        return [function for function, _nodes, _kwarg in self.nodes.calls]

    def site(self):
        return managed_cluster.ManagedCluster(self, "prod", None)

    def due(self, node="pve2"):
        """When the reactor starts a look without anything new, as it is told."""
        note = pathlib.Path(self.state_dir(), f"watch/{simulation.minion(node)}.json")
        return json.loads(note.read_text())["due"]
