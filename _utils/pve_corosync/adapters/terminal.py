"""The operator's terminal: handling Ctrl-C, and hiding Salt's own noise.

SIGTERM (a shutdown) and SIGHUP (a closed terminal) are handled like Ctrl-C.

Salt's own handler exits wherever the program is (``salt/scripts.py``), and Salt shows that as a traceback
(``salt/client/mixins.py``). This module prints one line instead: what happens to the work, and how to resume.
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
from collections.abc import Callable, Mapping
from types import TracebackType

from pve_corosync.adapters import base, cluster_store
from pve_corosync.api import exit_codes
from pve_corosync.render import progress
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import Report
from pve_corosync.run.run import Interrupted

#: the signals that end a command; ``adapters.base.ignore_hangup`` lets a run outlive its terminal.
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
#: the report's summary if the operator interrupts a command while no node is changing anything.
IDLE = "interrupted; no node is changing anything"


def handle_interrupt(function: Callable[[], Report], command: str) -> Callable[[], Report]:
    """Wrap a function so that it returns a report even if the operator interrupts it.

    :param command: The typed command line. With "", the function is returned unwrapped, and the caller
        handles interrupts.
    """

    def interruptible() -> Report:
        hide_unclosed_warnings()
        try:
            with raise_on_interrupt():
                return function()
        except Interrupted as exc:
            summary = f"interrupted: {exc}; the nodes finish it" if str(exc) else IDLE
            report: Report = {"findings": [], "result": "interrupted", "retcode": exit_codes.FAILED}
            return report | {"summary": summary, "again": command}

    return interruptible if command else function


def hide_unclosed_warnings() -> None:
    """Hide Salt 3008's exit warnings about its unclosed objects (``salt/utils/resource_warnings.py``)."""
    for handler in filter(None, (logging.lastResort, *logging.getLogger().handlers)):
        handler.addFilter(_is_useful)


def _is_useful(record: logging.LogRecord) -> bool:
    return not str(record.msg).startswith("unclosed ")


def get_command_line(opts: Mapping) -> str:
    """Return the command line of ``salt-run``; "" in any other process, whose options have no ``fun``."""
    return shlex.join(["salt-run", opts["fun"], *map(str, opts.get("arg") or ())]) if opts.get("fun") else ""


def get_startup_seconds(opts: Mapping) -> float:
    """Return the seconds since ``salt-run`` was started, which it spent loading Salt.

    Return 0 in the master's own processes, which started long ago; their options have no ``fun``.
    """
    started = cluster_store.get_process_start(os.getpid()) if "fun" in opts else None
    return max(0.0, time.time() - started) if started else 0.0


def open_screen(opts: Mapping, is_shown: bool = True) -> ProgressScreen:
    """Return the progress display of a command. Its clock counts from the start of ``salt-run``."""
    entered = time.monotonic() - get_startup_seconds(opts)
    output = write if is_shown else lambda text: None
    return ProgressScreen(output, lambda: time.monotonic() - entered, is_terminal=os.isatty(2))


def has_one_screen(opts: Mapping) -> bool:
    """Return whether Salt's output is for people, and goes to the same place as standard error."""
    if opts.get("output") in (None, "highstate") and not opts.get("output_file"):
        with contextlib.suppress(OSError, ValueError):
            return os.path.sameopenfile(sys.stdout.fileno(), sys.stderr.fileno())
    return False


def write_line(text: str) -> None:
    write(f"{text}\n")


def write(text: str) -> None:
    """Write to standard error. A closed terminal does not stop the run."""
    with contextlib.suppress(OSError, ValueError):
        sys.stderr.write(text)
        sys.stderr.flush()


def exit_on_interrupt(command: str) -> None:
    """Make Ctrl-C end this process from now on, with one line that names the command to resume.

    Otherwise Salt would catch the interrupt, and either continue the running orchestration or print the
    results of all the orchestration's states.
    """
    if threading.current_thread() is not threading.main_thread():
        return
    base.set_handler(STOP_SIGNALS, _raise_interrupted)
    previous_hook = sys.excepthook

    def hook(kind: type[BaseException], exc: BaseException, trace: TracebackType | None) -> None:
        if isinstance(exc, Interrupted):
            print(str(exc) or "\n".join(progress.format_interruption(IDLE, command)), file=sys.stderr)
            # Turn logging off, or Salt's loader would log complaints while the process ends.
            logging.disable()
        else:
            previous_hook(kind, exc, trace)

    sys.excepthook = hook


def _raise_interrupted(*_: object) -> None:
    # Silence Tornado's log. After the interrupt, Salt's event loop would log a traceback for each socket that
    # is closed.
    logging.getLogger("tornado.application").disabled = True
    raise Interrupted


def raise_on_interrupt() -> contextlib.AbstractContextManager[None]:
    """Make Ctrl-C raise :class:`Interrupted` in this block."""
    return base.handling_signals(STOP_SIGNALS, _raise_interrupted)
