"""One factor for every wait of the lab and of the tests: how slow this machine is.

A wait is how long something may take at most, and costs nothing if it comes earlier. So the factor is
generous on a quiet machine, too: other work may begin at any moment.
"""

from __future__ import annotations

import functools
import os
import subprocess
import sys
import time

#: where the first process that measures leaves the factor for those that it starts.
VARIABLE = "PVE_COROSYNC_PATIENCE"
#: seconds that :data:`PROBE` takes on two quiet cores.
QUIET = 0.15
PROBE = "import asyncio, http.server, unittest.mock, xml.dom.minidom"
#: seconds that ``saltutil.sync_all`` may take on the minions of a lab, while other labs start.
SYNC_S = 40


@functools.cache
def factor() -> float:
    """Return by how much a wait is longer than what it takes on a quiet machine: 3 to 12."""
    if VARIABLE not in os.environ:
        # the first start reads the disk
        slowness = min(_seconds() for _ in range(3)) / QUIET
        os.environ[VARIABLE] = f"{min(12.0, 3 * max(1.0, slowness)):.1f}"
    return float(os.environ[VARIABLE])


def patient(seconds: float) -> float:
    """Return how long a wait may last for what takes so many seconds on a quiet machine."""
    return seconds * factor()


def _seconds() -> float:
    begin = time.monotonic()
    subprocess.run([sys.executable, "-c", PROBE], check=True, timeout=300)
    return time.monotonic() - begin
