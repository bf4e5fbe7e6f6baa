"""What a Salt master keeps of a cluster in its folder: the lock of the run under way, the journals of all."""

from __future__ import annotations

import contextlib
import fcntl
import json
import logging
import os
import time
from collections.abc import Callable, Iterator
from typing import IO

from pve_corosync import api
from pve_corosync.cluster import answers
from pve_corosync.diagnosis import journal, situation
from pve_corosync.node import etc_pve_lock, files, stored

log = logging.getLogger(__name__)

LOCK = "lock"
#: is locked while an operator's command waits for work that gives way.
WANTED = "lock.wanted"
TRIES = 4
PAUSE_S = 0.1
#: how long that work may take to its end, in seconds: a step may be under way, which has 20 s.
GIVE_WAY_S = 40
#: how many journals of a cluster are kept, and the seconds after which nobody writes to one any more.
KEPT = 500
LATELY_S = 86400
#: how many rehearsals are passed over in search of other runs: those of a month, if there is one each night.
REHEARSALS = 31
#: only the head of a line is validated: journals are long, and a fleet has many.
_LINE_FORM = answers.fits(
    "a mapping with an event and its time",
    lambda line: (
        isinstance(line, dict)
        and isinstance(line.get("event"), str)
        and all(isinstance(line.get(key, 0), (int, float)) for key in ("time", "at"))
    ),
)


def idle(folder: str) -> bool:
    """Tell whether no run of this master holds the lock of a cluster."""
    return not files.is_locked(os.path.join(folder, LOCK))


def holder(folder: str) -> str | None:
    """Return the run that holds the lock of a cluster, None without one."""
    held = None if idle(folder) else files.read_json(os.path.join(folder, LOCK))
    return str(held["jid"]) if isinstance(held, dict) and held.get("jid") is not None else None


@contextlib.contextmanager
def locked(folder: str, jid: str, gives_way: bool = False) -> Iterator[Callable[[], bool]]:
    """Hold the lock of a cluster, and give who holds it a function that tells whether to end: an operator's
    command waits for the lock.

    The kernel holds it (``flock``), so it goes with its process. Who holds it signs the file.

    :param gives_way: whether it is to end then; other work does not.
    :raises api.RunError: another run holds it.
    """
    os.makedirs(folder, mode=0o700, exist_ok=True)
    wanted = os.path.join(folder, WANTED)
    with open(os.path.join(folder, LOCK), "a+", encoding="utf-8") as file:
        if not _taken(file) and (gives_way or not _taken_from_who_gives_way(file, wanted)):
            file.seek(0)
            raise api.RunError(situation.under_way(file.read()), api.FAILED)
        file.truncate(0)
        held = {"jid": jid, "pid": os.getpid(), "start": time.time()}
        json.dump(held | {"gives_way": gives_way}, file)
        file.flush()
        yield lambda: gives_way and files.is_locked(wanted)


def _taken(file: IO) -> bool:
    """Take a lock and tell whether that went; more than once, as who looks at it holds it for a moment."""
    for left in range(TRIES, 0, -1):
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        except BlockingIOError:
            if left > 1:
                time.sleep(PAUSE_S)
    return False


def _taken_from_who_gives_way(file: IO, wanted: str) -> bool:
    """Ask the holder to end, if it gives way, and take the lock from it; tell whether that went."""
    held = files.read_json(file.name)
    if not isinstance(held, dict) or not held.get("gives_way"):
        return False
    end = time.monotonic() + GIVE_WAY_S
    with open(wanted, "a", encoding="ascii") as call:
        _taken(call)
        while time.monotonic() < end:
            if _taken(file):
                return True
    return False


def journals(folder: str) -> list[str]:
    """Return the journals of a cluster, the newest first."""
    if not os.path.isdir(folder):
        return []
    names = sorted(os.listdir(folder), reverse=True)
    return [os.path.join(folder, name) for name in names if name.endswith(".jsonl")]


def read_journal(path: str) -> list[dict]:
    """Return the lines of a journal. A damaged one, as from a full disk, is left out and logged."""
    rows = []
    with open(path, "rb") as file:
        for number, line in enumerate(file, 1):
            try:
                rows.append(stored.parse(line, _LINE_FORM))
            except stored.DamagedRecord as error:
                log.warning("%s, line %d is damaged (%s) and is left out", path, number, error)
    return rows


def drop_oldest(folder: str) -> None:
    """Remove the journals of a cluster beyond the last :data:`KEPT`, but none in which a run may be at work:
    one that was written to lately."""
    with contextlib.suppress(OSError):  # the next run does it
        for path in journals(folder)[KEPT:]:
            if os.stat(path).st_mtime < time.time() - LATELY_S:
                files.remove(path)


def past_runs(folder: str, most: int) -> list[dict]:
    """Return the last runs of a cluster in short, the newest first.

    Of the rehearsals of the same layouts, one a night, the newest is there, and does not count.
    """
    paths = journals(folder)[: most + REHEARSALS]
    runs = list[dict]()
    rehearsed = set[tuple[str, ...]]()
    for path in paths:
        if not (lines := read_journal(path)):
            continue
        run = past_run(path, lines, path == paths[0])
        layouts = tuple(phase["layout"] for phase in run["phases"])
        if run["phases"][0]["phase"] != "probe":
            runs.append(run)
        elif layouts not in rehearsed:
            rehearsed.add(layouts)
            runs.append(run)
        if len(runs) - len(rehearsed) == most:
            break
    return runs


def past_run(path: str, lines: list[dict], last: bool) -> dict:
    """Return the run with these lines in its journal in short, as ``diagnosis.journal.past_run`` has it.

    :param last: whether it is the last run of its cluster: only that one can hold the lock.
    """
    return journal.past_run(lines, over=not last or idle(os.path.dirname(path)))


def process_begun(pid: int) -> float | None:
    """Return when a process was started, in seconds of the epoch; None if it is gone."""
    ticks = etc_pve_lock.started(pid)
    if ticks is None:
        return None
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")
