"""How much time rules and plan take as clusters grow: a line for each size, on simulated clusters, no lab."""

import tempfile
import time
from pathlib import Path
from unittest import mock

from pve_corosync.cluster import ha_rules
from pve_corosync.node import files, stalled_transfers, subprocesses
from pve_corosync.plan import planner

from tests.support.builders.clusters import as_cluster
from tests.support.fakes.fake_proc import add_process
from tests.support.simulator import simulation

NODES = (2, 4, 8, 16, 32)
LINKS = (1, 2, 4, 8)
GUESTS = (1000, 3000, 9000)
PROCESSES = (1000, 3000, 9000)
PROCESSES_PER_TRANSFER = 100


def milliseconds(count, links, runs=3):
    """
    Return the CPU time of one plan, with the rules, in ms: the least of some runs.

    count
        Nodes.
    links
        Links; the goal moves the last one to another network on the planned path. With all eight numbers in
        use it is taken away instead.
    """
    names = [*simulation.NETS, *(f"net{number}" for number in range(6))]
    for number, name in enumerate(names[3:]):
        simulation.NETS.setdefault(name, f"10.{number}.0.{{}}")
    nodes = [f"pve{number}" for number in range(1, count + 1)]
    now = {number: names[number] for number in range(links)}
    wanted = now | {links - 1: names[links]}
    if links == LINKS[-1]:
        wanted.pop(links - 1)
    goal = simulation.layout(wanted, nodes)
    times = []
    for number in range(runs):
        observed = simulation.Sim(now, nodes, version=5 + number).observed()  # no text that was read before
        start = time.process_time()
        made = planner.plan(as_cluster(observed, goal))
        times.append(1000 * (time.process_time() - start))
        assert made.complete and made.path == "planned", made
    return min(times)


def measure_ha_rules(count):
    """Return the CPU time in ms for reading HA's files, if each guest has a rule of its own."""
    ids = range(100, 100 + count)
    texts = {
        ha_rules.RESOURCES: "".join(f"vm: {vmid}\n\n" for vmid in ids),
        ha_rules.RULES: "".join(f"node-affinity: r{n}\n\tresources vm:{n}\n\tnodes pve1\n\n" for n in ids),
    }
    start = time.process_time()
    affinities = ha_rules.parse_affinities(texts)
    seconds = time.process_time() - start
    assert len({row.rule for row in affinities.values()}) == count
    return 1000 * seconds


def measure_transfers(count):
    """Return the CPU time in ms for checking the transfers of a node with so many processes."""
    with tempfile.TemporaryDirectory() as root:
        for pid in range(count):
            task = f"task UPID:pve1:{pid:08X}:0A:0B:qmigrate:{100 + pid}:root@pam:"
            add_process(Path(root), pid, ["kvm" if pid % PROCESSES_PER_TRANSFER else task], parent=count)
        with (
            mock.patch.object(files, "root", lambda: root),
            mock.patch.object(subprocesses, "output", return_value="") as listing,
        ):
            start = time.process_time()
            stalled_transfers.list_stalls()
            seconds = time.process_time() - start
    assert listing.called
    return 1000 * seconds


def table():
    """Print a line for each number of links and nodes."""
    for links in LINKS:
        for count in NODES:
            print(f"{count} nodes, {links} links: {milliseconds(count, links):.0f} ms", flush=True)
    for count in GUESTS:
        print(f"{count} guests with an HA rule each: {measure_ha_rules(count):.0f} ms", flush=True)
    for count in PROCESSES:
        transfers = count // PROCESSES_PER_TRANSFER
        print(f"{count} processes, {transfers} transfers: {measure_transfers(count):.0f} ms", flush=True)
