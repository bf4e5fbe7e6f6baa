"""Sampling Corosync's link statistics, for the write guard, steps, test writes and the facts.

``cluster/networks/samples.py`` evaluates the samples.
"""

from __future__ import annotations

import contextlib
import contextvars
import threading
import time
from collections.abc import Iterator, Mapping
from typing import Any

from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node
from pve_corosync.corosync_timers import is_answering
from pve_corosync.node import burst, daemon
from pve_corosync.tools import corosync, pause_record

#: seconds before each sample of the link statistics that :func:`sampling` takes during a test write. A
#: healthy write to ``/etc/pve`` ends sooner, and so costs no sample.
PAUSE_S = 0.6
#: the default number of seconds that a sample waits for Corosync to answer.
TIMEOUT_S = 1.0
#: seconds between the two readings of a link's ping and pong totals: three ticks of the timer that sends
#: knet's pings (200 ms each), and a margin.
PONG_SAMPLE_S = 0.7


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


def mark_counting(node: Node, read_at: float) -> None:
    """Set ``counting`` in the facts of each disconnected link that has a high pong count.

    A high ``knet_pong_count`` keeps a repaired link disconnected until that many pings were answered, so the
    link still looks dead. ``counting`` is True if the link answers its pings, and so is collecting these
    pongs. If no link with a high pong count is disconnected, the function returns at once.

    knet does not report its progress towards that count, so two readings of its ping and pong totals are
    compared.

    :param read_at: When the node's links were read, on the monotonic clock.
    """
    waiting: list[tuple[str, int, dict[str, Any]]] = [
        (peer, number, row)
        for peer, rows in node.measured.items()
        for number, row in rows.items()
        if number in node.slow_links and not row["connected"]
    ]
    if not waiting:
        return
    time.sleep(max(0.0, read_at + PONG_SAMPLE_S - time.monotonic()))
    later = take_sample().node.measured
    for peer, number, row in waiting:
        if number in later.get(peer, {}):
            row["counting"] = is_answering(row, later[peer][number])
