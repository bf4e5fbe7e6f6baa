"""``tests/bench compare``: another checkout and this one in turn, with medians and ratios.

Each has a lab of its own, with the same stand-ins. One lab idles while the other is measured. CPU time is
that of all processes of master and nodes, with the daemons and the stand-ins.
"""

import contextlib
import json
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from functools import partial
from pathlib import Path

from pve_corosync.plan.phases import PHASES

from benchmarks.bench_moves import cut_only_link
from benchmarks.bench_recovery import at_packet_loss, seen, watch
from lab.cluster import MASTER, Lab, LabError, wait_for
from lab.host import REPO
from lab.package import copy_as_served
from lab.seed import MORE_PILLAR

ROWS = ("plan", "job", "status", "failover", "failback", "loss", "watch", "highstate")
EMPTY_JOBS = 5
#: whole periods of the beacon, which sends a sign of life each minute.
IDLE_S = 120


def read_machines_cpu(lab, names=None):
    """Return the CPU seconds of all that some machines have started themselves; by default of all."""
    texts = [(lab.machine(name).cgroup / "cpu.stat").read_text() for name in names or lab.record.machines()]
    return sum(int(dict(map(str.split, text.splitlines()))["usage_usec"]) for text in texts) / 1e6


def read_cpu(lab):
    """Return the CPU seconds of a lab. A typed command is a child of this process, outside its cgroups."""
    typed = resource.getrusage(resource.RUSAGE_CHILDREN)
    return read_machines_cpu(lab) + typed.ru_utime + typed.ru_stime


def count_jobs(lab):
    """Return how many jobs the nodes have answered; the master keeps a folder for each answer."""
    found = lab.exec(MASTER, ["find", "/var/cache/salt/master/jobs", "-type", "d", "-name", "pve*"])
    return len(found.stdout.splitlines())


def measure_runner(lab, function, after_enter=lambda typed: ()):
    """Yield the time, the CPU time and the jobs of a command, and how long it took to move the node names.

    :param after_enter: gets the time of Enter when the command has ended, and yields more measurements.
    """
    jobs = count_jobs(lab)
    cpu = read_cpu(lab)
    typed = time.time()
    result = lab.salt_run(f"corosync.{function}", "--out=json", timeout=400)
    seconds = time.time() - typed
    cpu = read_cpu(lab) - cpu
    if result.returncode:
        raise LabError(f"{function} of {lab.checkout} failed: {result.stderr}{result.stdout}")
    yield from after_enter(typed)
    yield f"{function}: Enter to end, s", seconds
    for row in json.loads(result.stdout).get("phases", ()):
        if row["phase"] == PHASES["move_primary"]:
            yield f"{function}: node names, s", row["seconds"]
    yield f"{function}: CPU, s", cpu
    yield f"{function}: jobs", count_jobs(lab) - jobs


def measure_plan(checkout):
    package = "benchmarks" if os.path.isdir(f"{checkout}/benchmarks") else "tests"  # up to 0.10.0
    code = f"import sys; sys.path.insert(0, '_utils'); from {package} import growth; "
    code += "print(growth.milliseconds(32, 8))"
    milliseconds = float(subprocess.check_output([sys.executable, "-c", code], cwd=checkout))
    yield "rules and plan, 8 links: CPU, s", milliseconds / 1000


def measure_empty_job(lab):
    """Salt's own cost of one job on one node, which no code of this project can go below."""
    cpu = read_machines_cpu(lab)
    for _job in range(EMPTY_JOBS):
        lab.salt("pve*", "test.ping", check=True)
    yield "test.ping on a node: CPU, s", (read_machines_cpu(lab) - cpu) / EMPTY_JOBS / len(lab.nodes)


def measure_failover(lab, fails_back):
    def measure_quorum(typed):
        yield "failover: Enter to quorum, s", seen(lab, typed)["quorate"]

    lab.reset()
    cut_only_link(lab, "vrack")
    watch(lab)
    yield from measure_runner(lab, "failover", measure_quorum)
    lab.heal()
    if fails_back:
        wait_for(lambda: all(map(lab.connected, lab.nodes)), 60)
        yield from measure_runner(lab, "failback")


def measure_loss(lab):
    lab.reset()
    yield "30 % loss: Enter to writes, s", at_packet_loss(lab)
    lab.heal()


def set_watch(lab, watch):
    """Give the nodes a value of the pillar's key ``watch``, and start or stop their beacons."""
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"watch": watch}} if watch else {}))
    lab.wait_minions()
    lab.salt("--timeout=120", "pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    lab.salt("--timeout=120", "pve*", "state.apply", "corosync.watch", check=True)


def read_minion_cpu(lab, node):
    """Return the CPU seconds of a node's minion, in which the beacon runs."""
    shown = lab.exec(node, ["systemctl", "show", "--value", "-p", "CPUUsageNSec", "salt-minion"], check=True)
    return int(shown.stdout) / 1e9


def measure_idle_watch(lab):
    """The stand-ins and Corosync would hide a dearer beacon, so only the minion counts on a node."""
    lab.salt_run("corosync.watch_look")
    master = read_machines_cpu(lab, [MASTER])
    minions = sum(read_minion_cpu(lab, node) for node in lab.nodes)
    time.sleep(IDLE_S)
    minutes = IDLE_S / 60
    yield "idle watch, master: CPU s/min", (read_machines_cpu(lab, [MASTER]) - master) / minutes
    minions = sum(read_minion_cpu(lab, node) for node in lab.nodes) - minions
    yield "idle watch, a node: CPU s/min", minions / minutes / len(lab.nodes)


def apply_highstate(lab):
    """Return whether highstate has changed something."""
    result = lab.salt("--out=json", "--static", "--timeout=120", "pve*", "state.apply", check=True)
    return any(state["changes"] for states in json.loads(result.stdout).values() for state in states.values())


def measure_highstate(lab):
    for _attempt in range(3):  # the first one sets the nodes up
        lab.wait_minions()
        typed = time.monotonic()
        if not apply_highstate(lab):
            yield "highstate without changes, s", time.monotonic() - typed
            return
    raise LabError(f"every highstate of {lab.checkout} changes something")


def compare_in_turn(measure, old, new, nodes, runs):
    """Print each measurement and then the medians; return the lines of the medians.

    :param measure: gets ``old`` or ``new``, and yields titles with their values.
    """
    times = defaultdict(lambda: {"old": [], "new": []})
    for _run in range(runs):
        for side, subject in (("old", old), ("new", new)):
            for title, value in measure(subject):
                times[title][side].append(value)
                print(f"  {side}, {nodes} nodes, {title}: {value:.2f}", flush=True)
    lines = []
    for title, sides in times.items():
        before, after = map(statistics.median, sides.values())
        lines.append(f"{title:<32} {nodes:>5} {before:>9.2f} {after:>9.2f} {after / before:>6.2f}")
    print(*lines, sep="\n", flush=True)
    return lines


@contextlib.contextmanager
def boot_both(other, suite, nodes):
    """Yield a lab of another checkout and one of this one, each with the code as its setup serves it."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        labs = []
        for side, checkout in (("old", other), ("new", REPO)):
            served = copy_as_served(Path(folder, side), checkout)
            labs.append(stack.enter_context(Lab(f"{side}{os.getpid()}", suite, nodes, checkout=served)))
        yield labs


def compare_labs(other, rows, nodes, runs, suite):
    """Boot a lab for each checkout, and return the lines of their medians."""
    lines = []
    with boot_both(other, suite, nodes) as (old, new):
        compare = partial(compare_in_turn, old=old, new=new, nodes=nodes, runs=runs)
        for lab in (old, new):
            lab.salt_run("corosync.verify")  # Python compiles the code, and the master indexes the cluster
        if "job" in rows:
            lines += compare(measure_empty_job)
        if "status" in rows:
            lines += compare(partial(measure_runner, function="status"))
        if "failover" in rows or "failback" in rows:
            lines += compare(partial(measure_failover, fails_back="failback" in rows))
        if "loss" in rows:
            lines += compare(measure_loss)
        if "watch" in rows:
            for lab in (old, new):
                lab.reset()
                set_watch(lab, {"failover": "degraded"})
            time.sleep(IDLE_S / 2)  # the beacons' first events start checks
            lines += compare(measure_idle_watch)
            for lab in (old, new):
                set_watch(lab, None)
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
    print_medians(lines, other, runs, suite)


def print_medians(lines, other, runs, suite):
    print(f"\n{suite}, medians of {runs}; old is {other}\n")
    print(f"{'what':<32} {'nodes':>5} {'old':>9} {'new':>9} {'ratio':>6}", *lines, sep="\n")
