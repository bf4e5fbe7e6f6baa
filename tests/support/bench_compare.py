"""``tests/bench compare``: another checkout and this one in turn, with medians and ratios.

Each has a lab of its own, with the same stand-ins. One lab idles while the other is measured.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from functools import partial

from lab.cluster import Lab, LabError, wait_for
from lab.host import REPO
from tests.support.bench_moves import cut_only_link
from tests.support.bench_recovery import at_packet_loss, seen, watch

ROWS = ("plan", "status", "failover", "failback", "loss", "highstate")


def time_runner(lab, function):
    typed = time.monotonic()
    result = lab.salt_run(function, timeout=400)
    if result.returncode:
        raise LabError(f"{function} of {lab.checkout} failed: {result.stderr}{result.stdout}")
    return time.monotonic() - typed


def measure_plan(checkout):
    code = "from tests import growth; print(growth.milliseconds(32, 8))"
    milliseconds = float(subprocess.check_output([sys.executable, "-c", code], cwd=checkout))
    yield "rules and plan, 8 links, CPU", milliseconds / 1000


def measure_status(lab):
    yield "status", time_runner(lab, "corosync.status")


def measure_failover(lab, fails_back):
    lab.reset()
    cut_only_link(lab, "vrack")
    watch(lab)
    typed = time.time()
    yield "whole failover", time_runner(lab, "corosync.failover")
    yield "Enter to quorum", seen(lab, typed)["quorate"]
    lab.heal()
    if fails_back:
        wait_for(lambda: all(map(lab.connected, lab.nodes)), 60)
        yield "whole failback", time_runner(lab, "corosync.failback")


def measure_loss(lab):
    lab.reset()
    yield "Enter to writes, 30 % loss", at_packet_loss(lab)
    lab.heal()


def apply_highstate(lab):
    """Return whether highstate has changed something."""
    result = lab.salt("--out=json", "--static", "--timeout=120", "pve*", "state.apply", check=True)
    return any(state["changes"] for states in json.loads(result.stdout).values() for state in states.values())


def measure_highstate(lab):
    for _attempt in range(3):  # the first one sets the nodes up
        lab.wait_minions()
        typed = time.monotonic()
        if not apply_highstate(lab):
            yield "highstate without changes", time.monotonic() - typed
            return
    raise LabError(f"every highstate of {lab.checkout} changes something")


def compare_in_turn(measure, old, new, nodes, runs):
    """Print each measurement and then the medians; return the lines of the medians.

    :param measure: gets ``old`` or ``new``, and yields titles with their seconds.
    """
    times = defaultdict(lambda: {"old": [], "new": []})
    for _run in range(runs):
        for side, subject in (("old", old), ("new", new)):
            for title, seconds in measure(subject):
                times[title][side].append(seconds)
                print(f"  {side}, {nodes} nodes, {title}: {seconds:.2f} s", flush=True)
    lines = []
    for title, sides in times.items():
        before, after = map(statistics.median, sides.values())
        lines.append(f"{title:<30} {nodes:>5} {before:>7.2f} s {after:>7.2f} s {after / before:>6.2f}")
    print(*lines, sep="\n", flush=True)
    return lines


def compare_labs(other, rows, nodes, runs, suite):
    """Boot a lab for each checkout, and return the lines of their medians."""
    lines = []
    with (
        Lab(f"old{os.getpid()}", suite, nodes, checkout=other) as old,
        Lab(f"new{os.getpid()}", suite, nodes) as new,
    ):
        compare = partial(compare_in_turn, old=old, new=new, nodes=nodes, runs=runs)
        for lab in (old, new):
            lab.salt_run("corosync.verify")  # Python compiles the code, and the master indexes the cluster
        if "status" in rows:
            lines += compare(measure_status)
        if "failover" in rows or "failback" in rows:
            lines += compare(partial(measure_failover, fails_back="failback" in rows))
        if "loss" in rows:
            lines += compare(measure_loss)
        if "highstate" in rows:  # last, because a reset does not undo all that it sets up
            for lab in (old, new):
                lab.reset()
            lines += compare(measure_highstate)
    return lines


def compare_checkouts(other, rows, sizes, runs, suite):
    """Print the table of some of :data:`ROWS`, for each of some numbers of nodes."""
    lines = compare_in_turn(measure_plan, other, REPO, 32, runs) if "plan" in rows else []
    if set(rows) - {"plan"}:
        for nodes in sizes:
            lines += compare_labs(other, rows, nodes, runs, suite)
    print(f"\n{suite}, medians of {runs}; old is {other}\n")
    print(f"{'what':<30} {'nodes':>5} {'old':>9} {'new':>9} {'ratio':>6}", *lines, sep="\n")
