"""The terminal of an operator who typed a command: what Ctrl-C shows there, and what Salt does not.

The signals of a shutdown and of a closed terminal are answered as Ctrl-C is.

Salt's own handler leaves the program wherever it is (``salt/scripts.py``), and Salt shows that as a traceback
(``salt/client/mixins.py``). One line says what becomes of the work instead, and how to go on.
"""

from __future__ import annotations

import contextlib
import logging
import os
import shlex
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from types import FrameType, TracebackType
from typing import Any

from pve_corosync import api
from pve_corosync.adapters import cluster_store
from pve_corosync.render import progress
from pve_corosync.run.run import Interrupted

Handler = Callable[[int, FrameType | None], Any] | int | None

#: what ends a command; ``adapters.base.hangup_ignored`` lets a run go on without its terminal.
ENDS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
#: of an interrupt that found no node at work.
IDLE = "interrupted; no node is changing anything"


def handle_interrupt(work: Callable[[], dict], command: str) -> Callable[[], dict]:
    """Return the same work, with a report also for the case that the operator interrupts it.

    :param command: what was typed, or "" if nobody did: then an interrupt is the caller's affair.
    """

    def interruptible() -> dict:
        hide_unclosed()
        try:
            with raised():
                return work()
        except Interrupted as exc:
            summary = f"interrupted: {exc}; the nodes finish it" if str(exc) else IDLE
            report = {"findings": [], "result": "interrupted", "retcode": api.FAILED}
            return report | {"summary": summary, "again": command}

    return interruptible if command else work


def hide_unclosed() -> None:
    """Keep from the terminal what Salt 3008 says of its own objects when its process ends: it did not close
    them (``salt/utils/resource_warnings.py``)."""
    for handler in filter(None, (logging.lastResort, *logging.getLogger().handlers)):
        handler.addFilter(_of_use)


def _of_use(record: logging.LogRecord) -> bool:
    return not str(record.msg).startswith("unclosed ")


def typed(opts: Mapping) -> str:
    """Return the command line of ``salt-run``; "" in any other process, whose options have no ``fun``."""
    return shlex.join(["salt-run", opts["fun"], *map(str, opts.get("arg") or ())]) if opts.get("fun") else ""


def loading(opts: Mapping) -> float:
    """Return how many seconds ago Enter was pressed: ``salt-run`` has loaded Salt since.

    A process of the master's own was started long ago; its options have no ``fun``.
    """
    begun = cluster_store.process_begun(os.getpid()) if "fun" in opts else None
    return max(0.0, time.time() - begun) if begun else 0.0


def say(text: str) -> None:
    write(f"{text}\n")


def write(text: str) -> None:
    """Write to standard error; a run goes on where its terminal is gone."""
    with contextlib.suppress(OSError, ValueError):
        sys.stderr.write(text)
        sys.stderr.flush()


def ends_process(command: str) -> None:
    """Have Ctrl-C end this process with one line from now on, which names the command that goes on: Salt
    would go on with an orchestration, or show all of its states."""
    if threading.current_thread() is not threading.main_thread():
        return
    _interrupt_at_signals()
    others = sys.excepthook

    def hook(kind: type[BaseException], exc: BaseException, trace: TracebackType | None) -> None:
        if isinstance(exc, Interrupted):
            print(str(exc) or "\n".join(progress.interrupted(IDLE, command)), file=sys.stderr)
            logging.disable()  # Salt's loader complains while the process ends
        else:
            others(kind, exc, trace)

    sys.excepthook = hook


def _interrupt(*_: object) -> None:
    # Salt's event loop, left in the middle, logs a traceback for each socket that is closed from now on
    logging.getLogger("tornado.application").disabled = True
    raise Interrupted


def _interrupt_at_signals() -> dict[signal.Signals, Handler]:
    """Have :data:`ENDS` raise :class:`Interrupted`, but for those that ``nohup`` or a shell has switched off;
    return what they did before."""
    before = {number: signal.getsignal(number) for number in ENDS}
    for number, handler in before.items():
        if handler is not signal.SIG_IGN:
            signal.signal(number, _interrupt)
    return before


@contextlib.contextmanager
def raised() -> Iterator[None]:
    """Have Ctrl-C raise :class:`Interrupted` in this block."""
    if threading.current_thread() is not threading.main_thread():
        yield  # no other thread can set a handler, or is interrupted
        return
    before = _interrupt_at_signals()
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler or signal.SIG_DFL)
