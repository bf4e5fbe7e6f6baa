"""``tests/bench substitute``: the vRack is cut under the watch, and the network that it chooses is bad.

Two other networks are sound. A try ends as soon as the writes are steady, without the rest of its failover.
"""

import os
import time

from benchmarks.bench_chase import STEADY_S, format_seconds, print_profile
from lab.cluster import LabError, wait_for
from lab.host import REPO
from lab.network import PUBLIC
from lab.stability import StabilityMonitor
from tests.support.chased_lab import ChasedLab, Fault

#: the fault of the public network, and whether it begins only when the first corosync.conf changes.
CASES = {
    "lossy-udp": (Fault("udp", 30, None), False),
    "turns-lossy": (Fault("loss", 30, None), True),
    "is-cut": (Fault("cut", 0, None), True),
    "sound": (None, False),
}
#: a try ends after so many seconds, and is then reported as it stands.
LIMIT_S = 90


def play_case(lab, monitor, case):
    """Return when the vRack was cut, and the longest time without a write since."""
    fault, is_late = CASES[case]
    files = [lab.locate(node, "/etc/corosync/corosync.conf") for node in lab.nodes]
    before = [path.read_bytes() for path in files]
    if fault and not is_late:
        lab.inject(PUBLIC, fault)
    cut_at = time.time()
    lab.inject("vrack", Fault("cut", 0, None))
    while [path.read_bytes() for path in files] == before:
        if time.time() > cut_at + LIMIT_S:
            raise LabError(f"the watch has changed no corosync.conf within {LIMIT_S} s")
        time.sleep(0.02)
    if is_late:
        lab.inject(PUBLIC, fault)

    def is_over():
        has_left = lab.list_networks_by_rank()[0] not in lab.faulty
        is_steady = all(monitor.find_longest_gap(node, time.time() - STEADY_S) < 2 for node in lab.nodes)
        return (has_left and is_steady) or time.time() > cut_at + LIMIT_S

    wait_for(is_over, LIMIT_S, what="steady writes")
    return cut_at, max(monitor.find_longest_gap(node, cut_at) for node in lab.nodes)


def time_substitutes(checkout, cases, runs, suite, profile=False):
    """Print a row for each try. The cases take turns in one lab.

    :param checkout: the code to measure; None for this one.
    """
    with ChasedLab(f"sub{os.getpid()}", suite, checkout or REPO) as lab:
        print(f"{'public':<14}{'no write':>9}{'runs':>6}  ends on", flush=True)
        for number, case in enumerate([*cases] * runs):
            if number:
                lab.start_over()
            lab.await_watch()
            with StabilityMonitor(lab) as monitor:
                cut_at, gap_s = play_case(lab, monitor, case)
            network = lab.list_networks_by_rank()[0]
            print(f"{case:<14}{format_seconds(gap_s)}{len(lab.read_runs()):>6}  {network}", flush=True)
            if profile:
                print_profile(lab, cut_at)
