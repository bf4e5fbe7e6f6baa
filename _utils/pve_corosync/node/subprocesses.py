"""Run the tools of a node as child processes, several at once, under one deadline.

The one place where children are started. ``cmd.run_all`` waits for a child that it killed; a child that hangs
inside a FUSE file system (``/etc/pve`` during a resync) cannot be killed, so a caller that waits for it hangs
with it. Here such a child is left behind and reported as ``late``. Children are started together, so that a
question that needs six tools costs as much as the slowest one.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from typing import IO, Any, TypeVar

from pve_corosync.node import files
from pve_corosync.texts import split_lines

#: looked up after PATH: a daemon may be started without the sbin directories.
EXTRA_PATH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")

NOT_FOUND = 127

#: for the exit code and the last words of a child that ends at the deadline, in seconds.
LAST_S = 0.05
#: the longest that a child is waited for beyond its time, because it got no processor, in seconds.
STARVED_S = 20.0
#: seconds between two calls of the check of :func:`interruptible`.
CHECK_S = 0.5
PIPE_SIZE = 60000

_check: ContextVar[Callable[[], None]] = ContextVar("check", default=lambda: None)
_T = TypeVar("_T")


@dataclass(frozen=True)
class Result:
    """What became of a child; its output has one character per byte."""

    #: 127 if the program does not exist, negative for a signal, None if the child did not end in time
    rc: int | None
    out: str
    err: str
    seconds: float

    @property
    def late(self) -> bool:
        """Whether the child did not end in time."""
        return self.rc is None

    @property
    def complaint(self) -> str:
        """What the child said on standard error, or else on standard output, as one line."""
        if self.late:
            return "no answer in time"
        words = self.err.strip() or self.out.strip() or f"exit code {self.rc}, no text"
        return "; ".join(line.strip() for line in split_lines(words) if line.strip())


def environment() -> dict[str, str]:
    """Return the environment for a child: plain C locale, and a PATH that ends in the system directories."""
    have = [part for part in os.environ.get("PATH", "").split(os.pathsep) if part]
    return os.environ | {"PATH": os.pathsep.join(dict.fromkeys([*have, *EXTRA_PATH])), "LC_ALL": "C"}


@contextlib.contextmanager
def interruptible(check: Callable[[], None]) -> Iterator[None]:
    """Call a check before and during the commands of a block. If it raises ``files.Failed``, they end."""
    token = _check.set(check)
    try:
        yield
    finally:
        _check.reset(token)


def run(argv: Sequence, timeout: float = 5.0, data: bytes | None = None, kill: bool = True) -> Result:
    """Run one command (a list, no shell) and return its result.

    :param data: what the child reads on its standard input; default nothing.
    :param kill: whether a late child is killed; else it goes on, and nobody hears from it any more.
    """
    _check.get()()
    begun = time.monotonic()
    pipe = subprocess.PIPE
    try:
        child = start(argv, pipe, pipe, pipe if data else subprocess.DEVNULL)
    except OSError as exc:
        return Result(NOT_FOUND, "", f"{argv[0]}: {exc.strerror or exc}", 0.0)
    try:
        out, err = _communicate(child, data, timeout)
    except files.Failed:
        child.kill()  # it must not go on once /etc/pve answers again
        raise
    except subprocess.TimeoutExpired:
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(LAST_S)
        try:
            out, err = child.communicate(timeout=LAST_S)
        except subprocess.TimeoutExpired as exc:  # it is late, or a grandchild has the pipes still
            out = exc.stdout or b""
            err = exc.stderr or b""
    rc = child.returncode
    if rc is None and kill:
        child.kill()
        with contextlib.suppress(subprocess.TimeoutExpired):  # to wait for its end may take for ever
            child.wait(LAST_S)
    for stream in filter(None, (child.stdin, child.stdout, child.stderr)):
        stream.close()
    return Result(rc, out.decode("latin-1"), err.decode("latin-1"), time.monotonic() - begun)


def _communicate(child: subprocess.Popen, data: bytes | None, timeout: float) -> tuple[bytes, bytes]:
    """Return what a child prints. On an overloaded node, the time that it waits for a processor does not
    count: it is slow, and does not hang."""
    end = time.monotonic() + timeout
    while True:
        try:
            # a second call sends no more input, so the first one must last unless all fits into the pipe
            return child.communicate(data, timeout if len(data or b"") > PIPE_SIZE else min(timeout, CHECK_S))
        except subprocess.TimeoutExpired:
            _check.get()()
            timeout = end + min(_starved(child.pid), STARVED_S) - time.monotonic()
            if timeout < LAST_S:
                raise
            data = None  # the child has it, or still gets it


def _starved(pid: int) -> float:
    """Return the seconds that a process has waited for a processor, 0 if the kernel does not count them."""
    try:
        with open(f"/proc/{pid}/schedstat", encoding="ascii") as file:
            return int(file.read().split()[1]) / 1e9
    except (OSError, IndexError):
        return 0.0


def output(argv: Sequence, timeout: float = 15.0, data: bytes | None = None) -> str:
    """Run one command, and return what it printed.

    :raises files.Failed: it fails or is late; the text is what it said.
    """
    result = run(argv, timeout, data)
    if result.rc != 0:
        raise files.Failed(f"{' '.join(argv)}: {result.complaint}")
    return result.out


def run_all(
    commands: Mapping[Any, Sequence], timeout: float = 5.0, data: Mapping[str, bytes] | None = None
) -> dict[Any, Result]:
    """Run commands at the same time and return ``{key: result}``.

    :param commands: ``{key: [program, argument, …]}``. :param timeout: seconds, for each of them.
    :param data: ``{key: bytes}`` for standard input.
    """
    _check.get()()
    with ThreadPoolExecutor(len(commands) or 1) as pool:
        results = pool.map(lambda key: run(commands[key], timeout, (data or {}).get(key)), commands)
        return dict(zip(commands, results))


def map_in_threads(work: Callable[[str], _T], names: Collection[str], workers: int = 0) -> dict[str, _T]:
    """Return ``{name: work(name)}``, computed at the same time. If calls fail, raise the first name's error.

    Each call runs in a copy of the caller's context, where Salt's loader keeps ``__opts__`` and ``__salt__``.

    :param workers: the most calls at a time; default all.
    """
    with ThreadPoolExecutor(workers or len(names) or 1) as pool:
        started = {name: pool.submit(copy_context().run, work, name) for name in names}
    return {name: future.result() for name, future in started.items()}


def start(argv: Sequence, out: IO | int, err: IO | int, stdin: int = subprocess.DEVNULL) -> subprocess.Popen:
    """Start one command in a session of its own, with its output in open files or pipes.

    Nobody waits for it here, and it lives on when this process ends. Raises OSError if it cannot be started.
    """
    return subprocess.Popen(
        argv, stdin=stdin, stdout=out, stderr=err, env=environment(), start_new_session=True
    )
