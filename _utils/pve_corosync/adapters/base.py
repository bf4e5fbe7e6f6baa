"""What a run has from outside on a master as on a node alone: a look at all nodes, a clock, progress.

``run.backend`` lists all that it needs; ``adapters.master.ManagedCluster`` and
``masterless.backend.LocalBackend`` have the rest.
"""

from __future__ import annotations

import contextlib
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.render import progress

#: how long a look is taken again, in seconds: beside a quorum device whose arbiter hangs, a change of
#: membership takes 4 to 10 s (measured, 3.1.7), else less than one.
CHANGE_S = 10.0
PAUSE_S = 0.5


def settled(look: Callable[[], tuple[Cluster, list]]) -> tuple[Cluster, list]:
    """Return what a look brings, once every Corosync that runs has answered, or after a time.

    There is a second look also where the first one took all that time: on an overloaded node, a tool that
    was too slow once may be in time now.
    """
    end = time.monotonic() + CHANGE_S
    cluster, findings = look()
    while any(map(_puts_off, cluster.answered.values())):
        time.sleep(PAUSE_S)
        cluster, findings = look()
        if time.monotonic() >= end:
            break
    return cluster, findings


def _puts_off(node: Node) -> bool:
    """Tell whether a node's daemon is active, and did not say what it runs, or whether it has quorum."""
    return node.state == "active" and not (node.runs and node.tells_quorum)


class BaseBackend:
    """The clock of a run, and its progress.

    :param progress: whether what happens is written to standard error.
    """

    sleep = staticmethod(time.sleep)

    def __init__(self, progress: bool = False):
        self.progress = progress
        self.begun = time.monotonic()
        self.warn: Callable[[str], None] = self.say

    def passed(self) -> float:
        return round(time.monotonic() - self.begun, 2)

    def lost(self) -> bool:
        """Tell whether someone else took the cluster's lock from this run; nobody can on a master."""
        return False

    def say(self, text: str) -> None:
        """Write one line of progress to standard error; where that is gone (the terminal was closed, a pipe
        has no reader), the run goes on without."""
        if not self.progress:
            return
        try:
            print(progress.line(text, self.passed()), file=sys.stderr, flush=True)
        except (OSError, ValueError):
            self.progress = False


@contextlib.contextmanager
def hangup_ignored() -> Iterator[None]:
    """Let a run go on to its end when its terminal is closed.

    The operator's ssh may die in the middle of a run, perhaps because of what the run does. SIGHUP would end
    the process at once, without a ``finally``: locks kept on the nodes, HA released. Salt itself handles INT
    and TERM only.
    """
    # no other thread can set a handler
    main = threading.current_thread() is threading.main_thread()
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN) if main else None
    try:
        yield
    finally:
        if main:
            signal.signal(signal.SIGHUP, before or signal.SIG_DFL)
