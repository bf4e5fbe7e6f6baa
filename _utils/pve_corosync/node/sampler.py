"""The samples that this node takes of its daemon while it guards, waits or times a write.

``cluster/networks/samples.py`` judges them.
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

#: seconds between two samples. A sound write has ended before the first.
PAUSE_S = 0.6
#: seconds to wait for the daemon.
TIMEOUT_S = 1.0


def take_sample(timeout: float = TIMEOUT_S) -> Sample:
    """Return the links, counters and pauses of the daemon."""
    results = daemon.query("cmap", "stats", timeout=timeout)
    runtime = daemon.parse_runtime(results)
    stats = daemon.parse_output(corosync.cmap, results["stats"]) or {}
    links = corosync.link_stats(stats, runtime) if runtime else {}
    facts = {"runtime": runtime, "links": links, "pauses": pause_record.parse_stats(stats, time.time())}
    return Sample(time.monotonic(), Node("", facts), stats.get("stats.srp.mcast_retx", 0))


def add_bursts(sample: Sample, name: str, addresses: Mapping[str, str]) -> Sample:
    """Return a sample with the result of a burst of echoes to each peer.

    :param name: this node. :param addresses: ``{node: address}`` of the network.
    """
    bursts = burst.start_bursts(name, [dict(addresses)])()
    return sample._replace(node=Node(name, sample.node.facts | {"bursts": bursts}))


@contextlib.contextmanager
def sampling() -> Iterator[list[Sample]]:
    """Yield a list that grows by a sample again and again, until the block ends."""
    samples: list[Sample] = []
    has_ended = threading.Event()

    def keep_sampling() -> None:
        while not has_ended.wait(PAUSE_S):
            samples.append(take_sample())

    run = contextvars.copy_context().run  # with the options of Salt, which files.root asks
    threading.Thread(target=run, args=(keep_sampling,), daemon=True).start()
    try:
        yield samples
    finally:
        has_ended.set()
