"""The part of a run's backend that master and masterless runs share: check retries, clock and progress.

``run.backend`` defines the whole interface; ``adapters.managed_cluster`` and
``masterless.backend.LocalBackend`` implement the rest.
"""

from __future__ import annotations

import contextlib
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from types import FrameType
from typing import Any

from pve_corosync.cluster.busy_daemon import presume_busy_daemons
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.render import progress

#: seconds for which the nodes are checked again while a Corosync does not respond. A membership change takes
#: 4 to 10 s if the quorum device's arbiter hangs (measured, 3.1.7), and otherwise less than a second.
SETTLE_S = 10.0
PAUSE_S = 0.5
Handler = Callable[[int, FrameType | None], Any] | int | None


def gather_until_settled(gather: Callable[[], tuple[Cluster, list]]) -> tuple[Cluster, list]:
    """Gather the nodes' facts until every running Corosync has responded or the time is up.

    Return the cluster and the findings of the last check, which is one call of ``gather``.

    A Corosync that does not respond and has a failing link is not waited for: it is presumed to have no
    quorum, and to run its local corosync.conf (``cluster.busy_daemon``).

    For any other Corosync, the check is repeated at least once even if the first check used up the time: on
    an overloaded node, a tool that was too slow once may succeed now.
    """
    deadline = time.monotonic() + SETTLE_S

    def check() -> tuple[Cluster, list]:
        cluster, findings = gather()
        return presume_busy_daemons(cluster), findings

    cluster, findings = check()
    while any(node.is_unresponsive for node in cluster.answered.values()):
        time.sleep(PAUSE_S)
        cluster, findings = check()
        if time.monotonic() >= deadline:
            break
    return cluster, findings


class BaseBackend:
    """The clock and the progress output of a run.

    :param progress: whether to write progress to standard error.
    """

    sleep = staticmethod(time.sleep)

    def __init__(self, progress: bool = False):
        self.progress = progress
        self.begun = time.monotonic()
        self.warn: Callable[[str], None] = self.report_progress

    def elapsed(self) -> float:
        return round(time.monotonic() - self.begun, 2)

    def has_lost_lock(self) -> bool:
        """Return whether another process took the cluster's lock from this run; never true on a master."""
        return False

    def report_progress(self, text: str) -> None:
        """Write a progress line to standard error, if the run shows its progress.

        A closed terminal or pipe turns the progress output off, and does not stop the run.
        """
        if not self.progress:
            return
        try:
            print(progress.format_line(text, self.elapsed()), file=sys.stderr, flush=True)
        except (OSError, ValueError):
            self.progress = False


def set_handler(numbers: Iterable[int], handler: Handler) -> dict[int, Handler]:
    """Give signals a handler, and return their previous handlers.

    Signals that ``nohup`` or a shell has disabled stay ignored.
    """
    if threading.current_thread() is not threading.main_thread():
        return {}  # only the main thread can set a handler or be interrupted
    previous = {number: signal.getsignal(number) for number in numbers}
    for number, old in previous.items():
        if old is not signal.SIG_IGN:
            signal.signal(number, handler)
    return previous


@contextlib.contextmanager
def handling_signals(numbers: Iterable[int], handler: Handler) -> Iterator[None]:
    """Do what :func:`set_handler` does, until the block ends."""
    previous = set_handler(numbers, handler)
    try:
        yield
    finally:
        for number, old in previous.items():
            signal.signal(number, old or signal.SIG_DFL)


def ignore_hangup() -> contextlib.AbstractContextManager[None]:
    """Ignore SIGHUP, so that a run finishes even if its terminal is closed.

    The operator's SSH session may drop during a run, perhaps because of the run. SIGHUP would end the process
    without running any ``finally``, leaving the nodes locked and HA disarmed or stopped. Salt itself handles
    only INT and TERM.
    """
    return handling_signals([signal.SIGHUP], signal.SIG_IGN)
