"""A timed write to ``/etc/pve``, with what tells a lossy network from a slow disk if it hangs."""

from __future__ import annotations

import contextlib
import contextvars
import re
import threading
from collections.abc import Iterator
from typing import Any

from pve_corosync.cluster import blame, writes
from pve_corosync.node import daemon, etc_pve_client, files
from pve_corosync.tools import corosync

#: seconds between two samples of Totem's retransmits. A sound write has ended before the first.
SAMPLE_S = 0.6
#: so many count. Over a longer time, harmless losses would add up.
SAMPLES = 7
IO_PRESSURE = "/proc/pressure/io"


def time_write() -> dict[str, Any]:
    """Return ``{"write_hangs"}``; if it does, also ``is_resending`` and ``io_pressure``."""
    with sample_retransmits() as counts:
        hangs = etc_pve_client.is_write_hanging(writes.HANGING_S)
    result: dict[str, Any] = {"write_hangs": hangs}
    if hangs:
        result |= {"is_resending": blame.is_resending(counts), "io_pressure": _read_io_pressure()}
    return result


@contextlib.contextmanager
def sample_retransmits() -> Iterator[list[int]]:
    """Yield a list that gets Totem's count of retransmits again and again, and keeps the latest ones."""
    counts: list[int] = []
    has_ended = threading.Event()
    run = contextvars.copy_context().run  # with the options of Salt, which files.root asks
    threading.Thread(target=run, args=(_keep_sampling, counts, has_ended), daemon=True).start()
    try:
        yield counts
    finally:
        has_ended.set()


def _keep_sampling(counts: list[int], has_ended: threading.Event) -> None:
    while not has_ended.wait(SAMPLE_S):
        stats = daemon.parse_output(corosync.cmap, daemon.query("stats", timeout=SAMPLE_S)["stats"]) or {}
        if (count := stats.get("stats.srp.mcast_retx")) is not None:
            counts[:] = [*counts, count][-SAMPLES:]


def _read_io_pressure() -> float | None:
    """Return the percentage of the last 10 s in which some task waited for a disk; None if not known."""
    with contextlib.suppress(OSError):
        if match := re.match(r"some avg10=(\d+\.\d+)", files.read_text(files.path(IO_PRESSURE))):
            return float(match[1])
    return None
