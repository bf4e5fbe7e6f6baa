"""For ``tests/bench chase``: a lab under an armed watch, the faults between its nodes, and its records."""

import json
import time
from pathlib import Path
from typing import NamedTuple

from pve_corosync import conf
from pve_corosync.pillar.link_options import rank_links

from lab import seed, shell
from lab.cluster import MASTER, Lab, wait_for
from lab.network import MASTER_ADDRESS, PUBLIC, address

CACHE = "/var/cache/salt/master"
KEPT = f"{CACHE}/pve-corosync/{seed.CLUSTER_NAME}"
WATCH = {"failover": "auto", "home": "auto", "healthy_for": 10}
#: the age in seconds from which the watch believes a daemon.
FRESH_S = 16
ROUTER_TABLE = "inet chase"


class Fault(NamedTuple):
    #: ``cut``, ``loss`` or ``size``. On the public network also ``udp``, a loss that spares ping; on the
    #: others also ``delay``.
    kind: str
    value: int  #: the percentage, the largest size in bytes, or the round trip in ms
    node: str | None  #: None for all nodes

    def describe(self):
        text = {"cut": "cut", "loss": f"{self.value} % loss", "size": f"limit {self.value}"}[self.kind]
        return f"{text}, {self.node or 'all'}"


class ChasedLab(Lab):
    """Three nodes and by default four networks, without a layout for the failover."""

    def __init__(self, name, suite, checkout, networks=4):
        super().__init__(name, suite, nodes=3, networks=networks, checkout=checkout)
        self.faulty = set()
        self.ready_at = 0

    def up(self, stay=False):
        super().up(stay)
        self.ready_at = time.time() + FRESH_S
        try:
            self._arm_watch()
        except BaseException:
            self.down()
            raise

    def _arm_watch(self):
        (self.record.folder / "pillar/corosync/degraded.sls").write_text("corosync: {}\n")
        self.write_pillar({})
        self.salt("-t", "60", "pve*", "saltutil.refresh_pillar", "wait=True", check=True)
        self.salt("-t", "200", "pve*", "state.apply", "corosync.watch", timeout=300, check=True)
        self.salt_run("corosync.verify")  # Python compiles the code, and the master indexes the cluster

    def write_pillar(self, keys):
        """Give the pillar the watch and some further keys, in place of the earlier ones."""
        self.write(MASTER, seed.MORE_PILLAR, json.dumps({"corosync": {"watch": WATCH} | keys}))

    def start_over(self):
        """End what the watch is doing, and bring cluster and watch back to their first state."""
        self.salt_run("corosync.watch", "pause=600", check=True)
        self.exec(MASTER, ["systemctl", "stop", "run-*.service"])
        self.exec(MASTER, ["flock", f"{KEPT}/watch.lock", "true"], timeout=300, check=True)
        for network in list(self.faulty):
            self.repair(network)
        self.reset(force=True)
        self.ready_at = time.time() + FRESH_S

    def await_watch(self):
        """Wait until the watch, without any memory, has found the cluster healthy."""
        time.sleep(max(0, self.ready_at - time.time() - 2))
        files = [f"{KEPT}/watch.json", f"{KEPT}/watch-pause.json"]
        self.exec(MASTER, ["flock", f"{KEPT}/watch.lock", "rm", "-f", *files], timeout=120, check=True)

        def is_healthy():
            self.salt_run("corosync.watch_look")
            return (self.read_watch().get("said") or {}).get("code") == "watch-healthy"

        wait_for(is_healthy, 30, what="the watch to find the cluster healthy")
        time.sleep(max(0, self.ready_at - time.time()))

    # -- faults

    def inject(self, network, fault):
        self.faulty.add(network)
        if network == PUBLIC:
            self._inject_on_router(fault)
        elif fault.kind == "cut":
            self.cut(network, fault.node)
        elif fault.kind == "loss":
            self.lose_packets(network, fault.value, fault.node)
        elif fault.kind == "delay":
            self.delay(network, fault.value)
        else:
            self.drop_large_packets(network, fault.value, fault.node)

    def repair(self, network):
        self.faulty.discard(network)
        if network == PUBLIC:
            self._load_on_router(f"add table {ROUTER_TABLE}\ndelete table {ROUTER_TABLE}\n")
        else:
            self.heal(network)

    def _inject_on_router(self, fault):
        """Hit only the paths between the nodes: a master that reaches no node can do nothing."""
        matches = {"loss": f"numgen random mod 100 < {fault.value}", "size": f"meta length gt {fault.value}"}
        matches["udp"] = f"meta l4proto udp {matches['loss']}"
        hit = ", ".join(address(node, PUBLIC) for node in ([fault.node] if fault.node else self.nodes))
        rules = [f"ip {end} {MASTER_ADDRESS} accept" for end in ("saddr", "daddr")]
        for end in ("saddr", "daddr") if fault.node else ("saddr",):
            rules.append(f"ip {end} {{ {hit} }} {matches.get(fault.kind, '')} drop")
        chain = "; ".join(["type filter hook forward priority 0", *rules])
        self._load_on_router(f"table {ROUTER_TABLE} {{ chain paths {{ {chain}; }}; }}\n")

    def _load_on_router(self, rules):
        shell.run(["ip", "netns", "exec", self.network.hub, "nft", "-f", "-"], stdin=rules)

    # -- records; reading them from outside starts no process beside those that are timed

    def locate(self, machine, path):
        return Path(f"/proc/{self.machine(machine).leader()}/root{path}")

    def list_networks_by_rank(self):
        """Return the networks of the first node's links, the preferred one first."""
        node = self.nodes[0]
        links = conf.parse(self.locate(node, "/etc/corosync/corosync.conf").read_bytes()).links()
        names = {address(node, network): network for network in self.networks}
        ranked = rank_links({number: link["options"] for number, link in links.items()})
        return [names[links[number]["addresses"][node]] for number in ranked]

    def read_watch(self):
        try:
            return json.loads(self.locate(MASTER, f"{KEPT}/watch.json").read_text())
        except FileNotFoundError:
            return {}

    def read_runs(self):
        """Return the journal of each run since the last reset, the oldest first."""
        texts = [path.read_text() for path in self.locate(MASTER, KEPT).glob("*.jsonl")]
        journals = [[json.loads(line) for line in text.split("\n")[:-1]] for text in texts]
        return sorted(filter(None, journals), key=lambda rows: rows[0]["time"])

    def list_whole_memberships(self, since):
        """Return, for each node, the times at which its Corosync has logged a membership of all nodes."""
        words = ["journalctl", "--quiet", "--unit=corosync", "--output=short-unix", f"--since=@{since:.3f}"]
        whole = f"[QUORUM] Members[{len(self.nodes)}]"
        logs = [self.exec(node, words, check=True).stdout.splitlines() for node in self.nodes]
        return [[float(line.split()[0]) for line in lines if whole in line] for lines in logs]

    def list_jobs(self, since):
        """Return ``(published, last return, function)`` of the master's jobs since a time."""
        import msgpack  # it comes with Salt, which only a profile needs here

        jobs = []
        for load in self.locate(MASTER, f"{CACHE}/jobs").glob("*/*/.load.p"):
            returns = [path.stat().st_mtime for path in load.parent.glob("*/return.p")]
            call = msgpack.unpackb(load.read_bytes(), raw=True, strict_map_key=False) if returns else {}
            if b"tgt_type" in call and (published := load.stat().st_mtime) >= since:
                jobs.append((published, max(returns), call.get(b"fun", b"").decode()))
        return sorted(jobs)
