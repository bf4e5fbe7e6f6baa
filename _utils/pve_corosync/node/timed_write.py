"""A test write to ``/etc/pve``. If it hangs, evidence is gathered to tell packet loss from a slow disk."""

from __future__ import annotations

import errno
import time
from typing import Any

from pve_corosync.cluster import writes
from pve_corosync.cluster.networks.samples import count_lost_pings, is_resending
from pve_corosync.node import etc_pve_client, files, hung_requests, sampler
from pve_corosync.tools import system

#: the errors with which pmxcfs refuses a write although it has quorum. Without quorum, the error is EACCES
#: (dcdb.c dcdb_send_fuse_message).
REFUSALS = (errno.EBUSY, errno.EIO, errno.EPERM, errno.ENOSPC)
#: seconds between two tries of a write that was refused.
RETRY_S = 0.5
IO_PRESSURE = "/proc/pressure/io"


def time_write() -> dict[str, Any]:
    """Make a test write to ``/etc/pve``, and return ``{"write_hangs": bool}``.

    If the write hangs, the result also has ``is_resending`` (Corosync retransmits), ``write_pings`` (knet's
    lost pings) and ``io_pressure``.

    ``write_refused`` has the error if pmxcfs has quorum, but refuses every attempt for ``HANGING_S`` seconds.
    After a database error, pmxcfs refuses all writes until it is restarted (dcdb.c dcdb_deliver).

    If too many requests hang already, no write is started, and writes count as hanging. Corosync is sampled
    all the same, because a network may begin to lose packets at any time.
    """
    is_stuck = hung_requests.is_at_limit()
    error = None
    with sampler.sampling() as samples:
        if is_stuck:
            time.sleep(writes.HANGING_S)
        else:
            error = _try_writes()
    if is_stuck or (error and error.late):
        evidence = {"is_resending": is_resending(samples), "write_pings": count_lost_pings(samples)}
        return {"write_hangs": True, "io_pressure": _read_io_pressure()} | evidence
    return {"write_hangs": False} | ({"write_refused": str(error)} if error else {})


def _try_writes() -> etc_pve_client.NoAnswer | None:
    """Return the error of a test write that times out or keeps being refused; otherwise None.

    Only the errors in :data:`REFUSALS` count as a refusal. Any other, such as for lack of quorum, gives None.
    """
    end = time.monotonic() + writes.HANGING_S
    refusal = None
    while (remaining := end - time.monotonic()) > 0:
        try:
            etc_pve_client.write_samples(1, remaining)
            return None
        except etc_pve_client.NoAnswer as exc:
            if exc.late:
                return refusal if refusal and remaining < writes.HANGING_S / 2 else exc
            if exc.errno not in REFUSALS:
                return None
            refusal = exc
        time.sleep(RETRY_S)
    return refusal


def _read_io_pressure() -> float | None:
    """Return the percentage of the last 10 s in which some task waited for a disk; None if not known."""
    return system.parse_pressure(files.try_read_text(files.path(IO_PRESSURE)))
