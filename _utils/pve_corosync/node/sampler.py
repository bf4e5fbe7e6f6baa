"""Sampling Corosync's link statistics, for the write guard, for steps and for test writes.

``cluster/networks/samples.py`` evaluates the samples.
"""

from __future__ import annotations

import contextlib
import contextvars
import threading
import time
from collections.abc import Iterator, Mapping

from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node
from pve_corosync.node import burst, daemon
from pve_corosync.tools import corosync, pause_record

#: seconds before each sample of the link statistics that :func:`sampling` takes during a test write. A
#: healthy write to ``/etc/pve`` ends sooner, and so costs no sample.
PAUSE_S = 0.6
#: the default number of seconds that a sample waits for Corosync to answer.
TIMEOUT_S = 1.0


def take_sample(timeout: float = TIMEOUT_S) -> Sample:
    """Return a sample of Corosync's link states, packet counters and scheduling pauses."""
    results = daemon.query("cmap", "stats", timeout=timeout)
    runtime = daemon.parse_runtime(results)
    stats = daemon.parse_output(corosync.cmap, results["stats"]) or {}
    links = corosync.link_stats(stats, runtime) if runtime else {}
    facts = {"runtime": runtime, "links": links, "pauses": pause_record.parse_stats(stats, time.time())}
    return Sample(time.monotonic(), Node("", facts), stats.get("stats.srp.mcast_retx", 0))


def add_bursts(sample: Sample, name: str, addresses: Mapping[str, str]) -> Sample:
    """Send a burst of ICMP echoes to each peer, and return the sample with the results added.

    :param name: This node's name.
    :param addresses: ``{node: address}`` of the network to measure.
    """
    bursts = burst.start_bursts(name, [dict(addresses)])()
    return sample._replace(node=Node(name, sample.node.facts | {"bursts": bursts}))


@contextlib.contextmanager
def sampling() -> Iterator[list[Sample]]:
    """Yield a list to which a thread keeps appending samples, until the ``with`` block ends."""
    samples: list[Sample] = []
    has_ended = threading.Event()

    def keep_sampling() -> None:
        while not has_ended.wait(PAUSE_S):
            samples.append(take_sample())

    # Run the thread in a copy of this context, because ``files.root`` reads Salt's options from the context.
    run = contextvars.copy_context().run
    threading.Thread(target=run, args=(keep_sampling,), daemon=True).start()
    try:
        yield samples
    finally:
        has_ended.set()
