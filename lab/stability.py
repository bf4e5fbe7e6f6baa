"""Whether a cluster is stable, judged by Corosync's memberships and by real writes, never by a report.

.. code-block:: python

    with StabilityMonitor(lab) as monitor:
        lab.lose_packets("vrack", 30)
        lab.salt_run("corosync.failover")
        assert monitor.observe(60) == []
"""

from __future__ import annotations

import itertools
import json
import os
import signal
import subprocess
import threading
import time
from typing import TYPE_CHECKING, NamedTuple

from lab.shell import wait_for

if TYPE_CHECKING:
    from lab.cluster import Lab

#: a node that completes no write for this many seconds is stalled.
STALL_S = 10.0

#: runs on each node. Writes have a thread of their own, because they can hang for minutes. They go
#: into a subfolder: a file in the bare mount point would keep pmxcfs from starting.
SAMPLER = """
import json, os, re, socket, subprocess, threading, time

def report(*row):
    os.write(1, json.dumps([time.time(), *row]).encode() + b"\\n")

def write():
    try:
        with open(f"/etc/pve/priv/.lab-stability-{socket.gethostname()}", "wb") as file:
            file.write(os.urandom(4096).hex().encode())
    except OSError:
        return
    report("write")

def ask_corosync():
    done = subprocess.run(["corosync-quorumtool", "-s"], capture_output=True, text=True)
    ring = re.search(r"Ring ID: *(\\S+)", done.stdout)
    report("quorum", done.returncode == 0, ring and ring[1])

def repeat(task):
    for _ in range(3600):
        begin = time.monotonic()
        task()
        time.sleep(max(0, begin + 1 - time.monotonic()))

threading.Thread(target=repeat, args=[write], daemon=True).start()
repeat(ask_corosync)
"""


class Sample(NamedTuple):
    """One answer of corosync-quorumtool."""

    time: float
    quorate: bool
    ring_id: str | None


class StabilityMonitor:
    """Has each node ask for its quorum and write 8 kB to /etc/pve, once a second.

    All times are those of ``time.time()``.

    :param nodes: by default, all nodes of the lab.
    """

    def __init__(self, lab: Lab, nodes: list[str] | None = None) -> None:
        self.lab = lab
        self.nodes = nodes or lab.nodes
        self.samples: dict[str, list[Sample]] = {node: [] for node in self.nodes}
        self.writes: dict[str, list[float]] = {node: [] for node in self.nodes}
        self._samplers: list[subprocess.Popen] = []

    def __enter__(self) -> StabilityMonitor:
        for node in self.nodes:
            sampler = self.lab.machine(node).popen(["python3", "-c", SAMPLER])
            self._samplers.append(sampler)
            threading.Thread(target=self._collect, args=(node, sampler), daemon=True).start()
        wait_for(lambda: all(self.samples.values()), 20, what="the first sample of every node")
        return self

    def __exit__(self, *_: object) -> None:
        for sampler in self._samplers:
            os.killpg(sampler.pid, signal.SIGKILL)
            sampler.wait()

    def observe(self, seconds: float = 60) -> list[str]:
        """Wait so many seconds, and return what was unstable during them."""
        since = time.time()
        time.sleep(seconds)
        return self.list_problems(since)

    def list_problems(self, since: float) -> list[str]:
        """Return the new memberships, losses of quorum and stalled writes since a time; none if stable."""
        problems = []
        for node in self.nodes:
            samples = [sample for sample in self.samples[node] if sample.time >= since]
            ring_ids = list(dict.fromkeys(sample.ring_id for sample in samples))
            if len(ring_ids) != 1:
                problems.append(f"{node}: memberships {ring_ids}")
            if lost := sum(not sample.quorate for sample in samples):
                problems.append(f"{node}: no quorum in {lost} of {len(samples)} samples")
            longest = self.find_longest_gap(node, since)
            if longest >= STALL_S:
                problems.append(f"{node}: no write for {longest:.0f} s")
        return problems

    def find_longest_gap(self, node: str, since: float) -> float:
        """Return the longest time in which a node completed no write."""
        return max(end - begin for begin, end in self._list_gaps(node, since))

    def find_first_lasting_write(self, since: float, pause_s: float = 3.0) -> float | None:
        """Return since when every node writes without a longer pause; None if one does not write now."""
        firsts = []
        for node in self.nodes:
            gaps = self._list_gaps(node, since)
            last_stall = max(n for n, (begin, end) in enumerate(gaps) if n == 0 or end - begin > pause_s)
            if last_stall == len(gaps) - 1:
                return None
            firsts.append(gaps[last_stall][1])
        return max(firsts)

    def _list_gaps(self, node: str, since: float) -> list[tuple[float, float]]:
        """Return the intervals between a time, each of a node's later writes, and now."""
        writes = [moment for moment in self.writes[node] if moment >= since]
        return list(itertools.pairwise([since, *writes, time.time()]))

    def _collect(self, node: str, sampler: subprocess.Popen) -> None:
        assert sampler.stdout
        with sampler.stdout as lines:
            for moment, kind, *values in map(json.loads, lines):
                if kind == "write":
                    self.writes[node].append(moment)
                else:
                    self.samples[node].append(Sample(moment, *values))
