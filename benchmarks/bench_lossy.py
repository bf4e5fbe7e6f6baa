"""``tests/bench lossy``: the longest time without a write while nobody acts, by ``leave_lossy_links``.

Three nodes have two links, and the master is stopped. The files are those of the pillar's layouts, written
and reloaded directly. The two networks take turns as the preferred one: knet is lenient with a link for 9 s
after its failure, and that time passes during the next try.

The case ``last-link`` has an armed watch instead, and short faults a minute after the fallback has failed.
"""

import json
import os
import time
from typing import NamedTuple

from pve_corosync import conf
from pve_corosync.conf.links import document, goal_links
from pve_corosync.pillar.config import load_config

from lab import seed
from lab.cluster import MASTER, Lab, wait_for
from lab.network import address
from lab.stability import StabilityMonitor

NETWORKS = ("vrack", "third")
LOCAL_FILE = "/etc/corosync/corosync.conf"
#: seconds that a cut or a loss lasts, and the short fault of the only link.
FAULT_S, SHORT_FAULT_S = 10, 3
#: seconds until knet's timeout is the configured one again, after a link has failed.
BACKOFF_S = 10
#: timers by which a repaired link is up at once, and from which a reload to any others drops no link.
NEUTRAL = {"knet_ping_interval": "200", "knet_ping_timeout": "2000", "knet_pong_count": "2"}
#: of ``last-link``, in seconds: from the fallback's failure to the first fault, the faults, and their period.
DOWN_S, FAULTS_S, PERIOD_S = 60, (1, 2), 15
#: with the key, they may cost this factor of their cost without it, and the interval of the writer.
ALLOWED_RATIO, WRITER_S = 1.3, 1


class Case(NamedTuple):
    percent: int  #: the loss; 100 is a cut
    node: str | None = None  #: None for all nodes
    is_only_link: bool = False  #: the other network is down, and the cluster has failed over


CUT, ONLY_LINK, LAST_LINK = "cut", "only-link", "last-link"
UNATTENDED = {
    CUT: Case(100),
    **{f"{percent}-all": Case(percent) for percent in (10, 30, 60)},
    **{f"{percent}-one": Case(percent, "pve2") for percent in (10, 30, 60)},
    ONLY_LINK: Case(100, is_only_link=True),
}
CASES = [*UNATTENDED, LAST_LINK]


def build_links(lab, preferred, is_on, avoided=None):
    """Return the links of a pillar that prefers one network, or of its failover from the other one."""
    nodes = {
        node: {"nodeid": lab.naming.nodeid(node), "addresses": {net: address(node, net) for net in NETWORKS}}
        for node in lab.nodes
    }
    links = {
        n: {"network": net, "priority": 20 if net == preferred else 10} for n, net in enumerate(NETWORKS)
    }
    pillar = {
        "cluster_name": seed.CLUSTER_NAME,
        "nodes": nodes,
        "layouts": {"nominal": {"links": links, "primary": preferred}},
        "layout": "nominal",
        "leave_lossy_links": is_on,
    }
    return goal_links(load_config(pillar).get_layout(avoided and f"avoid-{avoided}"))


class Bench:
    """A lab whose links are changed without Salt."""

    def __init__(self, lab, monitor):
        self.lab = lab
        self.monitor = monitor
        self.doc = conf.parse(lab.read(lab.nodes[0], LOCAL_FILE))
        self.repaired_at = dict.fromkeys(NETWORKS, time.time())

    def reload(self, links):
        self.doc = document(self.doc, links, self.doc.version + 1)
        for node in self.lab.nodes:
            self.lab.write(node, LOCAL_FILE, self.doc.text)
        self.lab.exec(self.lab.nodes[0], ["corosync-cfgtool", "-R"], check=True)

    def prepare(self, links):
        """Bring all links up, and give them their options."""
        self.reload({number: (rows, options | NEUTRAL) for number, (rows, options) in links.items()})
        settled_at = time.time() + 1.2  # knet takes a new timeout within a second
        wait_for(lambda: all(map(self.lab.connected, self.lab.nodes)), 30, what="all links to connect")
        time.sleep(max(0, settled_at - time.time()))
        self.reload(links)
        time.sleep(1.2)

    def await_writes(self):
        """Wait until every node has completed a write that it began after now."""
        since = time.time()
        rows = self.monitor.writes.values()
        wait_for(lambda: all(sum(at > since for at in row) > 1 for row in rows), 90, what="writes")

    def try_case(self, case, is_on):
        """Return the longest time for which a node completed no write."""
        preferred, other = sorted(NETWORKS, key=self.repaired_at.get)
        self.prepare(build_links(self.lab, preferred, is_on, other if case.is_only_link else None))
        if case.is_only_link:
            self.lab.cut(other)
            time.sleep(3)
        time.sleep(max(0, self.repaired_at[preferred] + BACKOFF_S - time.time()))
        since = time.time()
        if case.percent == 100:
            self.lab.cut(preferred)
        else:
            self.lab.lose_packets(preferred, case.percent, case.node)
        time.sleep(SHORT_FAULT_S if case.is_only_link else FAULT_S)
        self.lab.heal(preferred)
        self.repaired_at[preferred] = time.time()
        self.await_writes()
        longest = max(self.monitor.find_longest_gap(node, since) for node in self.lab.nodes)
        if case.is_only_link:
            self.lab.heal(other)
            self.repaired_at[other] = time.time()
        return longest


def try_last_link(lab, is_on, runs):
    """Return ``{seconds of a fault: the longest time without a write}``, after the fallback has failed."""
    preferred, fallback = NETWORKS
    pillar = {
        "layouts": {"nominal": {"links": {1: {"network": fallback}}}},
        "leave_lossy_links": is_on,
        # armed, but a failover from the flapping link would end the faults
        "watch": {"failover": "nominal", "boot_grace": 0},
    }
    lab.write(MASTER, seed.MORE_PILLAR, json.dumps({"corosync": pillar}))
    lab.salt_run("corosync.apply", timeout=300, check=True)
    lab.salt("-t", "200", "pve*", "state.apply", "corosync.watch", timeout=300, check=True)
    assert ("knet_pong_count" in lab.read(lab.nodes[0], LOCAL_FILE)) == is_on
    lab.cut(fallback)
    time.sleep(DOWN_S)
    longest = {}
    with StabilityMonitor(lab) as monitor:
        bench = Bench(lab, monitor)
        bench.await_writes()
        for seconds in FAULTS_S:
            since = time.time()
            for _ in range(runs):
                lab.cut(preferred)
                time.sleep(seconds)
                lab.heal(preferred)
                time.sleep(PERIOD_S - seconds)
            bench.await_writes()
            longest[seconds] = max(monitor.find_longest_gap(node, since) for node in lab.nodes)
            print(f"{seconds} s, {'on' if is_on else 'off'}: {longest[seconds]:.1f} s", flush=True)
    print(lab.salt_run("corosync.journal").stdout, flush=True)
    lab.heal(fallback)
    wait_for(lambda: all(map(lab.connected, lab.nodes)), 60, what="all links to connect")
    return longest


def print_last_link(suite, runs):
    with Lab(f"lossy{os.getpid()}", suite=suite, nodes=3, networks=3) as lab:
        lab.wait_minions()
        times = {is_on: try_last_link(lab, is_on, runs) for is_on in (True, False)}
    print(f"\n{suite}, three nodes, {LAST_LINK}; the longest time without a write in {runs} faults")
    print(f"\n{'fault':<6} {'off':>8} {'on':>8} {'allowed':>8}")
    for seconds in FAULTS_S:
        off, on = times[False][seconds], times[True][seconds]
        print(f"{seconds} s    {off:>6.1f} s {on:>6.1f} s {ALLOWED_RATIO * off + WRITER_S:>6.1f} s")


def print_table(suite, names, runs, floors):
    if unattended := [name for name in names if name in UNATTENDED]:
        print_unattended(suite, unattended, runs, floors)
    if LAST_LINK in names:
        print_last_link(suite, runs)


def print_unattended(suite, names, runs, floors):
    """Try each case ``runs`` times with the key, and ``floors`` times without it.

    The case that is compared with its own time without the key has ``runs`` tries of both.
    """
    names = [ONLY_LINK] if {*names} == {ONLY_LINK} else [*dict.fromkeys([CUT, *names])]
    times = {(name, is_on): [] for name in names for is_on in (False, True)}
    with Lab(f"lossy{os.getpid()}", suite=suite, nodes=3, networks=3) as lab:
        lab.exec(MASTER, ["systemctl", "stop", "salt-master"], timeout=120, check=True)
        with StabilityMonitor(lab) as monitor:
            bench = Bench(lab, monitor)
            for run in range(max(runs, floors)):
                for (name, is_on), seconds in times.items():
                    if run < (runs if is_on or name == ONLY_LINK else floors):
                        seconds.append(bench.try_case(UNATTENDED[name], is_on))
                        print(f"{name}, {'on' if is_on else 'off'}: {seconds[-1]:.1f} s", flush=True)
    worst = {key: max(seconds, default=float("nan")) for key, seconds in times.items()}
    print(f"\n{suite}, three nodes; the longest time without a write in {runs} tries, {floors} if off")
    print(f"\n{'case':<10} {'off':>8} {'on':>8}  ratio")
    for name in names:
        base, label = (worst[name, False], "off") if name == ONLY_LINK else (worst[CUT, True], "a cut")
        ratio = worst[name, True] / base
        print(f"{name:<10} {worst[name, False]:>6.1f} s {worst[name, True]:>6.1f} s {ratio:>6.2f} of {label}")
