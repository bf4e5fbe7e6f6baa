"""A simulated cluster that a reinstalled node joins again."""

import itertools

from pve_corosync import conf
from pve_corosync.members import rebuild as rebuilds
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.plan import Step
from pve_corosync.plan.request import build_request

from tests.support.builders import pve_form
from tests.support.simulator.simulated_cluster import SimulatedCluster, member, pillar
from tests.support.simulator.simulation import Sim, address, version_of

KEY = "0" * 64
#: of the node to rebuild
VOTES = 2
#: (numbers of the nodes, votes other than 1, fresh nodes with the one to rebuild first); the names say
#: whether the others have quorum
CLUSTERS = {
    "no quorum": ({"pve1": 1, "pve3": 3}, {"pve3": VOTES}, ["pve3"]),
    "quorum": ({"pve1": 1, "pve2": 4, "pve5": 5}, {"pve1": 2, "pve2": VOTES}, ["pve2"]),
    "no quorum, two fresh": ({"pve1": 1, "pve2": 2, "pve3": 3}, {"pve2": VOTES}, ["pve2", "pve3"]),
    "quorum, two fresh": ({"pve1": 1, "pve2": 2, "pve3": 3}, {"pve1": 4, "pve2": VOTES}, ["pve2", "pve3"]),
}
#: functions that change a node, each at once
EFFECTS = {
    *("pve_node.names", "pvecm.admit", "pvecm.know", "pve_certs.update"),
    *("corosync.stage", "corosync.step", "corosync.finish"),
}


class Cut(BaseException):
    """The master, and with it everything, stopped here."""


class Joining(SimulatedCluster):
    """A cluster with a node that was installed anew; the master is cut off before effect number ``cut``."""

    def __init__(self, kind):
        self.numbers, votes, fresh = CLUSTERS[kind]
        self.node, *self.fresh = fresh
        sim = Sim({0: "vrack"}, self.numbers, votes=votes)
        for name in fresh:
            sim.daemons[name].wipe()
        super().__init__(build_request(load_config(pillar(self.numbers))), sim)
        self.jid, self.cut, self.effects = "0", None, 0
        self.called_at = 1e9  # the number of effects after which an operator's command waits
        self.databases = set(self.numbers)  # nodes whose pmxcfs has one
        self.complains = ""  # what pvecm add ends with, once, after the join itself

    def is_displaced(self):
        return self.effects >= self.called_at

    def effect(self):
        """One thing is about to be changed."""
        if self.cut == self.effects:
            raise Cut
        self.effects += 1

    def call(self, name, function, kwarg, args=()):
        if function in EFFECTS:
            self.effect()
        return super().call(name, function, kwarg, args)

    def writable(self, name):
        return self.sim.observed()["nodes"][name]["pmxcfs"]["writable"]

    def file(self):
        """The newest cluster file."""
        return max((d.cluster for d in self.sim.daemons.values() if d.cluster), key=version_of)

    def whole(self):
        there = [daemon for name, daemon in self.sim.daemons.items() if name not in self.fresh]
        texts = {text for daemon in there for text in (daemon.cluster, daemon.local, daemon.text)}
        hosts = all(daemon.hosts == self.sim.names() for daemon in there)
        writable = all(self.writable(daemon.name) for daemon in there)
        return len(texts) == 1 and hosts and writable and not self.busy and not self.locks

    # ---- functions of the nodes

    def pvecm_joinable(self, name):
        daemon = self.sim.daemons[name]
        files = {"local": daemon.local, "key": daemon.key, "joined": daemon.cluster, "runs": daemon.runs}
        reasons = [key for key, there in files.items() if there]
        return {"name": name, "reasons": reasons, "half": bool(daemon.key)}

    def pvecm_identity(self, name):
        keys = {"keys": ["SHA256:new"], "host_keys": ["SHA256:host"]}
        return {"public": "ssh-rsa A", "host_key": "ssh-rsa B"} | keys

    def pvecm_old_keys(self, name, names, keys, host_keys):
        assert names == [self.node, *member(self.node, self.numbers[self.node])["addresses"].values()]
        assert (keys, host_keys) == (["SHA256:new"], ["SHA256:host"])
        return super().pvecm_old_keys(name, names, keys, host_keys)

    def pve_firewall_state(self, name):
        return {"backend": "nftables", "cluster_fw": None}

    def pvecm_admit(self, name, public):
        return True

    def pvecm_know(self, name, host, key):
        return True

    def pvecm_delnode(self, member, /, name):
        raise AssertionError("addnode overwrites the entry")

    def pvecm_add(self, name, host, links, nodeid=None, votes=None):
        if reasons := self.pvecm_joinable(name)["reasons"]:
            return f"this node cannot join: {reasons}"
        peer = next(other for other, n in self.numbers.items() if address(self.sim.nets[host], n) == host)
        if not self.writable(peer):
            return "cluster not ready - no quorum?"
        doc, own = conf.parse(self.sim.daemons[peer].cluster), self.sim.daemons[name]
        had = doc.nodes().get(name)
        if had:
            if (nodeid or had["nodeid"], votes or had["votes"]) != (had["nodeid"], had["votes"]):
                return "can't add existing node"
            nodeid, votes = had["nodeid"], had["votes"]
            doc.remove_node(name)
        free = next(n for n in itertools.count(1) if n not in [r["nodeid"] for r in doc.nodes().values()])
        doc = pve_form.add_node(doc, name, nodeid or free, {int(n): a for n, a in links.items()}, votes or 1)
        doc.set_version(doc.version + 1)
        self.effect()
        self.sim.take(Step("cluster", doc.version, doc.text, ""))
        self.effect()
        own.key = KEY
        self.effect()
        own.local = doc.text
        self.effect()
        own.mounted = False
        self.effect()
        self.databases.discard(name)
        self.effect()
        own.start(own.local)
        self.effect()
        self.start_pmxcfs(name)
        return self.complains or {"version": doc.version, "seconds": 1}

    def start_pmxcfs(self, name):
        own = self.sim.daemons[name]
        if own.cluster or (name not in self.databases and own.local):
            own.cluster = self.file()
        own.mounted = True
        self.databases.add(name)

    def pvecm_resume(self, name, key):
        assert key == KEY
        own, empty = self.sim.daemons[name], name not in self.databases
        self.effect()
        if not empty:
            self.start_pmxcfs(name)
        if own.local and (empty or own.cluster):
            own.start(own.local)
            self.start_pmxcfs(name)
            return {"joined": True} if self.writable(name) else "no quorum"
        own.runs = False
        self.effect()
        own.local = None
        self.effect()
        own.key = None
        self.start_pmxcfs(name)
        return {"joined": False}


def rebuild(backend, test=False, **more):
    """Type the command, once more if a run was killed: its locks are still there."""
    backend.finished_runs |= {backend.jid}
    backend.busy |= dict.fromkeys(backend.locks, backend.jid)
    backend.jid = str(int(backend.jid) + 1)
    return rebuilds.rebuild(
        build_request(load_config(pillar(backend.numbers) | more)), backend, backend.node, test=test
    )
