"""A stand-in for the command ``ceph`` that lags and hangs, and the contract that holds it to the real one.

Each node has a monitor, a manager and an OSD; the pool has a copy on each and needs two. ``check_contract``
runs on the stand-in in CI, and on real Ceph at night (tests/lab/members/test_ceph.py). A test may start
metadata servers, which the contract does not cover: their answers follow Ceph's MDSMonitor.cc.
"""

import json
from datetime import datetime, timezone

from pve_corosync.node import ceph as node_ceph
from pve_corosync.node import files, subprocesses
from pve_corosync.node.subprocesses import Result
from pve_corosync.tools import ceph
from pve_corosync.tools.corosync import OutputError

#: seconds until the answers follow a daemon that stopped or started: the slowest that were measured.
LAG_S = {("osd", False): 20, ("osd", True): 10, ("mon", False): 15, ("mon", True): 5}
HANGS = Result(None, "", "", 12.0)


def answer(value):
    return Result(0, json.dumps(value), "", 0.2)


class CephStandIn:
    def __init__(self, nodes, now, sleep):
        self.nodes, self.now, self.sleep = list(nodes), now, sleep
        self.changes = {(kind, node): [(-1000.0, True)] for kind in ("osd", "mon", "mgr") for node in nodes}
        self.changes |= {("mds", node): [(-1000.0, False)] for node in nodes}
        self.noout = set()

    def switch(self, kind, node, on, at=None):
        self.changes[kind, node].append((self.now() if at is None else at, on))

    def running(self, kind, lagging=False):
        """The nodes on which a daemon runs, or on which Ceph believes so."""

        def runs(node):
            rows = self.changes[kind, node]
            return [on for at, on in rows if at + (LAG_S[kind, on] if lagging else 0) <= self.now()][-1]

        return [node for node in self.nodes if runs(node)]

    def run_all(self, commands):
        return {key: self.run(words) for key, words in commands.items()}

    def run(self, words):
        osds = {f"osd.{number}": node for number, node in enumerate(self.nodes)}
        if 2 * len(self.running("mon")) <= len(self.nodes):
            return HANGS
        match words:
            case ["node", "ls"]:
                ids = {node: [number] for number, node in enumerate(self.nodes)}
                servers = {node: [node] for node in self.running("mds")}
                return answer({"mon": {node: [node] for node in self.nodes}, "osd": ids, "mds": servers})
            case ["osd", "dump"]:
                return answer(self.dump())
            case ["mon", "stat"]:
                return answer({"quorum": [{"name": node} for node in self.running("mon", lagging=True)]})
            case ["tell", name, "version"]:
                return answer({}) if name.removeprefix("mon.") in self.running("mon") else HANGS
            case ["osd", "ok-to-stop", name]:
                return self.ok_to_stop("osd", osds[name]) if self.running("mgr") else HANGS
            case ["mon", "ok-to-stop", name]:
                return self.ok_to_stop("mon", name)
            case ["mds", "ok-to-stop", name] if self.running("mds") == [name]:
                return Result(
                    16, "", "Error EBUSY: insufficent standby MDS daemons to stop active gids 4", 0.2
                )
            case ["mds", "ok-to-stop", _]:
                pass
            case ["osd", "set-group", "noout", *names]:
                self.noout |= set(names)
            case ["osd", "unset-group", "noout", *names]:
                self.noout -= set(names)
            case _:
                raise AssertionError(words)
        return answer({})

    def ok_to_stop(self, kind, node):
        if len(set(self.running(kind, lagging=True)) - {node}) >= 2:
            return answer({})
        return Result(16, "", f"Error EBUSY: unsafe to stop {kind}", 0.2)

    def dump(self):
        times = [at for node in self.nodes for at, _on in self.changes["osd", node] if at <= self.now()]
        changed = datetime.fromtimestamp(max(times), timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%f%z")
        rows = [
            {
                "osd": n,
                "up": int(node in self.running("osd")),
                "state": ["noout"] * (f"osd.{n}" in self.noout),
            }
            for n, node in enumerate(self.nodes)
        ]
        return {"last_up_change": changed, "osds": rows}


def add_ceph(backend, nodes, folder, monkeypatch):
    """Give a simulated cluster ``ceph``, which the node's own code asks.

    ``backend.stops`` has (node, OSDs that served, flags) for each reboot.
    """
    backend.ceph = site = CephStandIn(nodes, backend.elapsed, backend.sleep)
    backend.stops = []
    ready_facts, reboot_node = backend.corosync_ready_facts, backend.corosync_reboot_node
    monkeypatch.setattr(subprocesses, "run", lambda argv, *_: site.run(argv[3:-2]))

    def enter(name):
        monkeypatch.setattr(files, "root", lambda: str(folder / name))

    def with_ceph(name, brief=False):
        enter(name)
        facts = ready_facts(name, brief)
        if brief:
            return facts | {"noout": node_ceph.read_undo_record()}
        try:
            return facts | {
                "ceph": {"configured": True} | ceph.survey_daemons(name, site.run_all, site.now())
            }
        except OutputError as error:
            return facts | {"ceph": None, "problems": {"ceph": str(error)}}

    def noout(name, osds=None):
        enter(name)
        try:
            node_ceph.set_noout(osds) if osds else node_ceph.unset_noout()
        except files.Failed as error:
            return str(error)
        return {}

    def reboot_with_ceph(name, boot):
        if ("systemctl reboot", name) in backend.returns:
            return reboot_node(name, boot)
        backend.stops.append((name, len(site.running("osd", lagging=True)), sorted(site.noout)))
        for kind in ("osd", "mon", "mgr", *["mds"] * (name in site.running("mds"))):
            site.switch(kind, name, False)
            site.switch(kind, name, True, at=backend.clock + backend.boots_for + 40)
        return reboot_node(name, boot)

    backend.corosync_ready_facts, backend.corosync_reboot_node = with_ceph, reboot_with_ceph
    backend.corosync_ceph_noout = noout


def check_contract(site):
    """What a reboot relies on. ``site`` is a healthy Ceph on pve1 to pve3, with the stand-in's methods."""

    def survey():
        return ceph.survey_daemons("pve2", site.run_all, site.now())

    def wait_until(condition):
        for _ in range(30):
            if condition(survey()):
                return
            site.sleep(3)
        raise AssertionError(survey())

    def is_yes(seen):
        return not (seen["refusals"] or seen["unanswered"] or seen["lagging"])

    wait_until(is_yes)
    assert survey()["up"] == ["osd.1", "mon.pve2"]
    for command, flagged in (("set-group", ["osd.1"]), ("unset-group", [])):
        assert site.run_all({"": ["osd", command, "noout", "osd.1"]})[""].rc == 0
        assert survey()["noout"] == flagged
    for kind in ("osd", "mon"):
        site.switch(kind, "pve3", False)
        seen = survey()  # ok-to-stop may still say yes, but never without a sign that it lags
        assert seen["refusals"] or (seen["steady_s"] < 30 if kind == "osd" else seen["lagging"]), seen
        wait_until(lambda seen: any("EBUSY" in text for text in seen["refusals"]))
        site.switch(kind, "pve3", True)
        wait_until(is_yes)
    for node in ("pve1", "pve2", "pve3"):
        site.switch("mgr", node, False)
    seen = survey()
    assert (seen["unanswered"], seen["refusals"]) == (["osd ok-to-stop: no answer in time"], [])
    for node in ("pve1", "pve2", "pve3"):
        site.switch("mgr", node, True)
