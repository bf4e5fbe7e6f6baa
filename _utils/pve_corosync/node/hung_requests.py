"""The limit on processes that wait for ``/etc/pve``, for callers that come every minute, for days.

No signal ends a process whose request hangs in pmxcfs, so they would fill the memory.
"""

from __future__ import annotations

import os

from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.node import etc_pve
from pve_corosync.node.processes import ProcessTable

#: with so many processes waiting, requests are known to hang.
MAX_HUNG = 12
#: an argument that marks a reader in the process table. Reads often work while writes hang.
READER = "read"


def is_at_limit(only_readers: bool = False) -> bool:
    """Return whether so many processes wait for ``/etc/pve`` that a periodic caller must add none.

    A young process does not count, because the exit checklist makes many sound requests side by side.
    """
    python, *_, program = map(os.path.basename, etc_pve.command())
    count = 0
    for process, argv in ProcessTable().read_commands(python).items():
        is_request = program in map(os.path.basename, argv) and (READER in argv or not only_readers)
        if is_request and process.age >= HANGING_S:
            count += 1
    return count >= MAX_HUNG
