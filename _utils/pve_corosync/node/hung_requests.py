"""Limiting the number of processes that hang on ``/etc/pve``.

No signal can end a process whose request hangs in pmxcfs. Without a limit, a caller that starts a request
every minute for days would fill the memory.
"""

from __future__ import annotations

import os

from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.node import etc_pve
from pve_corosync.node.processes import ProcessTable

#: if this many of our processes hang on ``/etc/pve``, the periodic test writes and reads of facts start no
#: further one.
MAX_HUNG = 12
#: the command-line argument that marks a process which only reads ``/etc/pve``. Such processes can be counted
#: separately, because reads often work while writes hang.
READER = "read"


def is_at_limit(only_readers: bool = False) -> bool:
    """Return whether so many processes hang on ``/etc/pve`` that a periodic caller must not start another.

    A process counts only once it is ``HANGING_S`` old, because the exit checklist makes many healthy requests
    in parallel.

    :param only_readers: Whether to count only the processes that read.
    """
    python, *_, program = map(os.path.basename, etc_pve.command())
    count = 0
    for process, argv in ProcessTable().read_commands(python).items():
        is_request = program in map(os.path.basename, argv) and (READER in argv or not only_readers)
        if is_request and process.age >= HANGING_S:
            count += 1
    return count >= MAX_HUNG
