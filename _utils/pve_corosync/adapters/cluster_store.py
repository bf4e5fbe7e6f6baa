"""A cluster's folder on the Salt master: the lock of the current run, and the journals of all runs."""

from __future__ import annotations

import contextlib
import fcntl
import json
import logging
import os
import time
from collections.abc import Callable, Iterator
from typing import IO

from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.run_locks import describe_held_lock
from pve_corosync.history import journal
from pve_corosync.node import etc_pve_lock, files, stored_records
from pve_corosync.node.etc_pve_lock import flock
from pve_corosync.report import PastRun
from pve_corosync.texts import MAX_FILE

log = logging.getLogger(__name__)

LOCK = "lock"
#: a second lock file. A command locks it to ask the current run to give up the cluster's lock.
PREEMPTION_LOCK = "lock.wanted"
#: seconds to wait for a lock that seems held, because a process that tests a lock briefly holds it.
TEST_S = 0.3
#: seconds that a command waits for the current run to give up the cluster's lock. A run of an earlier release
#: first finishes its step, which can take 20 s.
PREEMPTION_S = 40
#: how many of a cluster's latest run journals are always kept.
MAX_JOURNALS = 500
#: a journal beyond MAX_JOURNALS is deleted only this many seconds after its last write, because it may still
#: be in use.
RECENT_S = 86400
#: how many extra journals are read so that rehearsals do not hide other runs.
MAX_REHEARSALS = 31
#: the schema of a line in a run's journal. Only ``event``, ``time`` and ``at`` are validated: journals are
#: long, and a fleet has many.
_LINE_FORM = response_schemas.fits(
    "a mapping with an event and its time",
    lambda line: (
        isinstance(line, dict)
        and isinstance(line.get("event"), str)
        and all(isinstance(line.get(key, 0), (int, float)) for key in ("time", "at"))
    ),
)


def is_idle(folder: str) -> bool:
    """Return whether the cluster's lock on this master is free, or held only by the watch's daily probe."""
    return not files.is_locked(os.path.join(folder, LOCK)) or "is_background" in _read_owner(folder)


def read_lock_holder(folder: str) -> dict:
    """Return the identity that the current run has written into the lock file; ``{}`` if the lock is free."""
    return {} if is_idle(folder) else _read_owner(folder)


def _read_owner(folder: str) -> dict:
    owner = files.read_json(os.path.join(folder, LOCK))
    return owner if isinstance(owner, dict) else {}


def yields_to_outage(holder: dict) -> bool:
    """Return whether the run that holds the lock must give it up to a run that deals with an outage.

    :param holder: The content of the lock file. Earlier releases write only the key ``gives_way``.
    """
    return bool(holder.get("gives_way") or holder.get("yields_to_outage"))


@contextlib.contextmanager
def locked(folder: str, owner: dict, displaces: Callable[[dict], bool]) -> Iterator[Callable[[], bool]]:
    """Hold the cluster's lock, and yield a function with which the run can hand it over.

    The function releases the lock if this run may be displaced and another command waits for the lock. It
    returns whether it did so. The lock is a ``flock``, so it ends with its process.

    :param owner: The run's identity, which is written into the lock file.
    :param displaces: Gets the identity of the current holder, and returns whether this run may displace it.
    :raises RunError: Another run holds the lock.
    """
    os.makedirs(folder, mode=0o700, exist_ok=True)
    preemption_path = os.path.join(folder, PREEMPTION_LOCK)
    with open(os.path.join(folder, LOCK), "a+", encoding="utf-8") as file:

        def give_way() -> bool:
            if is_wanted := yields_to_outage(owner) and files.is_locked(preemption_path):
                fcntl.flock(file, fcntl.LOCK_UN)
            return is_wanted

        if not flock(file.fileno(), TEST_S):
            is_first = is_idle(folder) or displaces(read_lock_holder(folder))
            if not (is_first and _preempt_holder(file, preemption_path)):
                file.seek(0)
                raise RunError(describe_held_lock(file.read()), exit_codes.FAILED)
        file.truncate(0)
        json.dump(owner | {"pid": os.getpid(), "start": time.time()}, file)
        file.flush()
        yield give_way


def _preempt_holder(file: IO, preemption_path: str) -> bool:
    """Ask the run that holds the lock to release it, wait for that, and return whether the lock was taken."""
    with open(preemption_path, "a", encoding="ascii") as preemption_file:
        flock(preemption_file.fileno(), TEST_S)
        return flock(file.fileno(), PREEMPTION_S)


def list_journals(folder: str) -> list[str]:
    """Return the paths of a cluster's journals, newest first."""
    if not os.path.isdir(folder):
        return []
    names = sorted(os.listdir(folder), reverse=True)
    return [os.path.join(folder, name) for name in names if name.endswith(".jsonl")]


def locate_daily_probe(folder: str) -> str:
    """Return the path of the journal of the watch's last probe; :func:`list_journals` leaves it out."""
    return os.path.join(folder, "watch-probe.journal")


def read_journal(path: str) -> list[dict]:
    """Return the lines of a journal. A damaged line, as from a full disk, is logged and skipped."""
    rows = []
    for number, line in enumerate((files.read(path, MAX_FILE) or b"").splitlines(), 1):
        try:
            rows.append(stored_records.parse(line, _LINE_FORM))
        except stored_records.DamagedRecord as error:
            log.warning("%s, line %d is damaged (%s) and is left out", path, number, error)
    return rows


def prune_journals(folder: str) -> None:
    """Remove all but the latest :data:`MAX_JOURNALS` journals.

    A journal that was written recently stays, because it may be in use.
    """
    # If a journal cannot be removed, stop without an error: the next run prunes the folder again.
    with contextlib.suppress(OSError):
        for path in list_journals(folder)[MAX_JOURNALS:]:
            if os.stat(path).st_mtime < time.time() - RECENT_S:
                files.remove(path)


def read_past_runs(folder: str, limit: int) -> list[PastRun]:
    """Return summaries of a cluster's latest runs, newest first.

    If the same layouts were rehearsed several times, only the newest rehearsal is listed. Rehearsals do not
    count toward ``limit``. The watch's last probe is listed too.
    """
    paths = list_journals(folder)[: limit + MAX_REHEARSALS]
    runs: list[PastRun] = []
    rehearsed = set[tuple[str, ...]]()
    for path in paths:
        if not (lines := read_journal(path)):
            continue
        run = summarize_run(path, lines, path == paths[0])
        layouts = tuple(phase["layout"] for phase in run["phases"])
        if run["phases"][0]["phase"] != "probe":
            runs.append(run)
        elif layouts not in rehearsed:
            rehearsed.add(layouts)
            runs.append(run)
        if len(runs) - len(rehearsed) == limit:
            break
    if lines := read_journal(locate_daily_probe(folder)):
        daily = journal.summarize_run(lines, has_ended=True)
        runs.insert(sum(run["begun_at"] >= daily["begun_at"] for run in runs), daily)
    return runs


def summarize_run(path: str, lines: list[dict], is_latest: bool) -> PastRun:
    """Return the summary of a run from its journal lines; see ``history.journal.summarize_run``.

    :param is_latest: whether it is the cluster's latest run, the only one that can hold the lock.
    """
    folder = os.path.dirname(path)
    run = journal.summarize_run(lines, has_ended=not is_latest or is_idle(folder))
    if is_latest and yields_to_outage(read_lock_holder(folder)):
        run["yields_to_outage"] = True
    return run


def get_process_start(pid: int) -> float | None:
    """Return the start time of a process in seconds since the epoch, or None if it is gone."""
    ticks = etc_pve_lock.started(pid)
    if ticks is None:
        return None
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")
