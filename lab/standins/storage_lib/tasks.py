"""Tasks with a worker, a log and a line in the index (``fork_worker`` in PVE/RESTEnvironment.pm)."""

import contextlib
import os
import signal
import socket
import sys
import time
from collections.abc import Callable
from pathlib import Path

from storage_lib.transfer import Failure, Log

NODE = socket.gethostname().partition(".")[0]
FOLDER = Path("/var/log/pve/tasks")
#: has the UPID in a worker.
VARIABLE = "LAB_TASK"
KILL_AFTER_S = 5


def run_task(kind: str, name: str, work: Callable[[Log], None]) -> None:
    """Do some work in a task, and exit. Python cannot set its title, so the worker starts anew."""
    if VARIABLE in os.environ:
        _work(os.environ.pop(VARIABLE), work)
    if pid := os.fork():
        sys.exit(255 if os.waitpid(pid, 0)[1] else 0)
    os.setsid()
    upid = f"UPID:{NODE}:{os.getpid():08X}:00000000:{int(time.time()):08X}:{kind}:{name}:root@pam:"
    os.execve(sys.executable, [f"task {upid}", *sys.argv], os.environ | {VARIABLE: upid})


def stop_task(upid: str) -> None:
    group = int(upid.split(":")[2], 16)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, signal.SIGTERM)
        for _ in range(KILL_AFTER_S * 10):
            time.sleep(0.1)
            os.kill(group, 0)
        os.killpg(group, signal.SIGKILL)


def _work(upid: str, work: Callable[[Log], None]) -> None:
    def interrupt(*_signal: object) -> None:
        raise Failure("interrupted by signal")

    Path("/proc/self/comm").write_text(f"task {upid}"[:15])
    signal.signal(signal.SIGTERM, interrupt)
    path = FOLDER / upid.split(":")[4][-1] / upid
    path.parent.mkdir(parents=True, exist_ok=True)
    status = "OK"
    with path.open("w", buffering=1) as log:
        try:
            work(lambda line: print(line, file=log))
        except (Failure, OSError) as error:
            status = str(error)
        print("TASK OK" if status == "OK" else f"TASK ERROR: {status}", file=log)
    with (FOLDER / "index").open("a") as index:
        print(upid, f"{int(time.time()):08X}", status, file=index)
    sys.exit(0 if status == "OK" else status)
