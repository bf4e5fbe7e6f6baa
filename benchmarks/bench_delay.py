"""``tests/bench delay``: the time without a write under the watch, if a link's network turns slow.

Further networks are sound. A try ends as soon as the writes are steady, without the rest of its failover.
"""

import os
import time
from typing import NamedTuple

from benchmarks.bench_chase import STEADY_S, format_seconds, print_profile
from lab.cluster import wait_for
from lab.host import REPO
from lab.network import THIRD, VRACK
from lab.stability import StabilityMonitor
from tests.support.chased_lab import WATCH, ChasedLab, Fault

#: the only link gets a round trip of 1.4 s at once.
SUDDEN = "sudden"
#: Corosync has left link 0 for a round trip of 800 ms, and then link 1 is cut.
SLOW_THEN_CUT = "slow-then-cut"
CASES = (SUDDEN, SLOW_THEN_CUT)
TWO_LINKS = {"layouts": {"nominal": {"links": {1: {"network": THIRD}}}}, "leave_lossy_links": True}
#: a try ends after so many seconds, and is then reported as it stands.
LIMIT_S = 120


class Outcome(NamedTuple):
    fault_at: float
    gap_s: float  #: the longest time without a write
    runs: int  #: that the watch has begun since the fault
    network: str  #: the one that Corosync prefers at the end
    decisions: dict[float, str]  #: the codes of the watch, by their time


def prepare_case(lab, case):
    """Bring a lab from its first state to the moment before the fault that stops the writes."""
    links = TWO_LINKS if case == SLOW_THEN_CUT else {}
    lab.write_pillar(links | {"watch": WATCH | {"boot_grace": 0}})
    if case == SLOW_THEN_CUT:
        lab.salt_run("corosync.apply", timeout=300, check=True)
    lab.await_watch()
    if case == SLOW_THEN_CUT:
        lab.inject(VRACK, Fault("delay", 800, None))
        wait_for(lambda: lab.read_watch()["checked"]["code"] == "watch-backup-dead", 90, what="a check")


def play_case(lab, case):
    """Stop the writes of a prepared lab, and wait until they are steady again."""
    earlier_runs = len(lab.read_runs())
    decisions = {}
    with StabilityMonitor(lab) as monitor:
        fault_at = time.time()
        if case == SUDDEN:
            lab.inject(VRACK, Fault("delay", 1400, None))
        else:
            lab.inject(THIRD, Fault("cut", 0, None))

        def measure_gap(since):
            return max(monitor.find_longest_gap(node, since) for node in lab.nodes)

        def is_over():
            checked = lab.read_watch()["checked"]
            decisions[checked["time"]] = checked["code"]
            has_left = lab.list_networks_by_rank()[0] not in lab.faulty
            return (has_left and measure_gap(time.time() - STEADY_S) < 2) or time.time() > fault_at + LIMIT_S

        wait_for(is_over, 2 * LIMIT_S, every=0.5, what="steady writes")
        runs = len(lab.read_runs()) - earlier_runs
        return Outcome(fault_at, measure_gap(fault_at), runs, lab.list_networks_by_rank()[0], decisions)


def time_delays(checkout, runs, suite, profile=False):
    """Print a row for each try. The cases take turns in one lab.

    :param checkout: the code to measure; None for this one.
    """
    with ChasedLab(f"delay{os.getpid()}", suite, checkout or REPO) as lab:
        print(f"{'case':<14}{'no write':>9}{'runs':>6}  ends on", flush=True)
        for number, case in enumerate(CASES * runs):
            if number:
                lab.start_over()
            prepare_case(lab, case)
            outcome = play_case(lab, case)
            print(
                f"{case:<14}{format_seconds(outcome.gap_s)}{outcome.runs:>6}  {outcome.network}", flush=True
            )
            if profile:
                print_profile(lab, outcome.fault_at, outcome.decisions.items())
