"""``tests/bench stall``: one node's lossy cable stalls all writes, until its Corosync is stopped."""

import os
import time

from benchmarks.bench_chase import format_seconds, print_profile
from lab.cluster import wait_for
from lab.host import REPO
from lab.network import PUBLIC
from tests.support import stalling_node
from tests.support.chased_lab import ChasedLab, Fault
from tests.support.stalling_node import NODE, PERCENT

#: a failover or a rejoin connects the node. In the other cases its only link turns lossy, and the public
#: network is worse. In ``dead-spare`` that is silent, so the watch tries it first. ``reboot`` has the time
#: of the second stall, after the stopped node has booted. In ``console`` the public network turns lossy
#: between all nodes, while a member's console fails over to it. In ``fallback`` the public network has a
#: second link, which is down at the node, and the first link turns lossy between all nodes.
CASES = ("failover", "console", "rejoin", "rejoin-ssh", "cable", "dead-spare", "reboot", "fallback")


def play_case(lab, case):
    """Play one case on a healthy cluster, and yield the majority's longest time without a write."""
    if case == "console":
        lab.salt_run("corosync.watch", "pause=600", check=True)
        yield stalling_node.play_console(lab, lambda: lab.inject(PUBLIC, Fault("loss", PERCENT, None)))
        return
    if case.startswith("rejoin"):
        lab.salt_run("corosync.watch", "pause=600", check=True)
        if case == "rejoin-ssh":  # SSH has to cross the lossy cable too
            lab.inject(PUBLIC, Fault("cut", 0, None))
            yield stalling_node.play_rejoin(lab, stalling_node.rejoin_as_cable_turns_lossy)
        else:
            yield stalling_node.play_rejoin(lab)
        return
    if case == "fallback":
        lab.write_pillar({"layouts": {"nominal": {"links": {1: {"network": PUBLIC}}}}})
        lab.salt_run("corosync.apply", timeout=300, check=True)
        lab.await_watch()
        lab.inject(PUBLIC, Fault("cut", 0, NODE))
        wait_for(lambda: lab.read_watch()["said"]["code"] != "watch-healthy", 60, what="the watch's notice")
        yield stalling_node.play_lossy_cable(lab, at=None)
        lab.write_pillar({})
        return
    lab.await_watch()
    if case != "failover":
        lab.inject(PUBLIC, Fault("cut", 0, None) if case == "dead-spare" else Fault("loss", 50, NODE))
    if case == "failover":
        yield stalling_node.play_failover(lab)
        return
    seconds = stalling_node.play_lossy_cable(lab)
    yield stalling_node.play_reboot(lab) if case == "reboot" else seconds
    lab.heal("vrack")
    wait_for(lambda: lab.quorate(NODE), stalling_node.LIMIT_S, every=1, what="the watch's rejoin")


def time_stalls(lab, cases, runs, profile=False):
    """Print a row for each try."""
    print(f"{'case':<14}{'no write':>9}", flush=True)
    for case in [*cases] * runs:
        since = time.time()
        for seconds in play_case(lab, case):
            print(f"{case:<14}{format_seconds(seconds)}", flush=True)
        if profile:
            print_profile(lab, since)
        lab.start_over()


def print_table(suite, cases, runs, profile=False):
    with ChasedLab(f"stall{os.getpid()}", suite, REPO, networks=2) as lab:
        time_stalls(lab, cases, runs, profile)
