"""``tests/bench sync``: what Salt's sync costs one node, for another checkout and this one in turn.

Each master serves the files that the setup of its checkout would.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from benchmarks.bench_compare import boot_both, compare_in_turn, print_medians, read_machines_cpu
from lab.cluster import MASTER, Lab, LabError

NODE = "pve1"
CACHE = "/var/cache/salt/minion"
#: between the node and a distant master.
ROUND_TRIP_MS = 30
Rows = Iterator[tuple[str, float]]


def call_node(lab: Lab, *call: str) -> dict:
    return lab.call("--timeout=900", NODE, *call, timeout=900, check=True)[NODE]


def measure_call(lab: Lab, title: str, *call: str) -> Rows:
    cpu = read_machines_cpu(lab, [MASTER])
    typed = time.monotonic()
    answer = call_node(lab, *call)
    yield f"{title}, s", time.monotonic() - typed
    yield f"{title}, master CPU", read_machines_cpu(lab, [MASTER]) - cpu
    if call[0].startswith("state.") and any(state["changes"] for state in answer.values()):
        raise LabError(f"{title} has changed something in {lab.name}: {answer}")


def measure_syncs(lab: Lab, distance: str) -> Rows:
    yield from measure_call(lab, f"{distance}: state.sls", "state.sls", "corosync")
    yield from measure_call(lab, f"{distance}: highstate", "state.highstate")
    call_node(lab, "test.ping")  # a minion answers once it has reloaded its modules
    lab.exec(NODE, ["rm", "-r", f"{CACHE}/extmods", f"{CACHE}/files"], check=True)
    yield from measure_call(lab, f"{distance}: first sync", "saltutil.sync_all")
    call_node(lab, "state.sls", "corosync")  # Python compiles the code


def count_files(lab: Lab) -> Rows:
    found = lab.exec(NODE, ["find", f"{CACHE}/extmods", "-type", "f", "!", "-name", "*.pyc"], check=True)
    yield "synced files", len(found.stdout.splitlines())


def compare_syncs(other: Path, runs: int, suite: str) -> None:
    with boot_both(other, suite, 2) as (old, new):
        compare = partial(compare_in_turn, old=old, new=new, nodes=1)
        for lab in (old, new):
            call_node(lab, "state.highstate")  # it sets the node up, and fills the master's cache of hashes
            lab.wait_minions()
        lines = compare(partial(measure_syncs, distance="near"), runs=runs)
        for lab in (old, new):
            lab.delay("public", 2 * ROUND_TRIP_MS)  # the master gets half of it
        lines += compare(partial(measure_syncs, distance=f"{ROUND_TRIP_MS} ms"), runs=runs)
        lines += compare(count_files, runs=1)
    print_medians(lines, other, runs, suite)
