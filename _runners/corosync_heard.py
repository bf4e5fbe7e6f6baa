"""
What the reactor does with an event of the beacon ``corosync``: drop it, or start a look of its own process.
It also posts notifications to the webhook.

The reactor calls this in a thread of the master's own process, which keeps what it has imported until the
master is restarted, and takes everything that runs in it along when it ends. So it only filters and starts,
has a name of its own, and imports nothing of ``pve_corosync``. ``corosync.watch_look`` is what works.

.. versionadded:: 0.2.0
"""

import contextlib
import fcntl
import json
import logging
import os
import pathlib
import re
import shutil
import subprocess
import sys
import threading
import time
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import salt.utils.minions

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__

log = logging.getLogger(__name__)


#: two starts for one cluster are at least so far apart, in seconds.
PAUSE_S = 2.0
#: the same where the first process has asked no node yet: a master that is busy loads it slowly.
LOAD_S = 10.0
#: what is wrong still, as the last look has seen, is looked at again after this.
STILL_S = 60
#: a node whose events have stopped for so long gets a check: its minion may be dead.
UNHEARD_S = 300
#: the hourly check is overdue after this, whatever the note says: those of 0.11.0 allow a day.
OVERDUE_S = 3900
START_S = 10
#: seconds for a post to the webhook. It holds one of the ten threads that also start the checks.
WEBHOOK_S = 10
#: looks that work side by side, four for each GiB of memory: one has some 70 MB. Half of
#: all clusters may lose one network at one moment.
AT_ONCE = max(8, 4 * os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 2**30)
#: what may bring the quorum back goes before the master's other work.
NICE = -10
FOLDER = os.path.join("pve-corosync", "watch")
#: ``salt-run corosync.watch_look MINION`` in a fifth of its time: it loads the runner and nothing else.
#: Nobody has watched during a run, so another look follows each.
PROGRAM = """
import signal, sys
import salt.config, salt.loader
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
opts = salt.config.client_config(sys.argv[1])
retcode = 0
while True:
    report = salt.loader.runner(opts, context={})["corosync.watch_look"](minion=sys.argv[2])
    print(report.get("summary", report["result"]), flush=True)
    retcode = retcode or report["retcode"]
    if not report.get("steps"):
        sys.exit(retcode)
"""
#: as ``pve_corosync.pillar.validation`` has it.
MINION = re.compile(r"(?!-)[^\s\x00-\x1f\x7f/\\,*?\[\]'\"`$;&|<>]{1,250}")

#: when a look was started for a cluster; Salt reloads this file each minute, and it is empty then.
_STARTED: dict[str, float] = {}


def event(minion: Any, kind: Any = "", wrong: Any = False) -> str:
    """
    Internal: this project's own commands call it.

    Start a look at the cluster of a minion, unless one is under way or nothing calls for it.

    minion
        The minion that the event names. It proves nothing, and need not: the look asks the nodes.

    kind
        What the beacon called it: ``begin``, ``change``, ``still`` or ``alive``.

    wrong
        Whether something is wrong there, as the event says.

    Returns ``started``, or why not: ``no minion``, ``too soon``, ``under way``, ``nothing to do``, ``too
    many``: then the cluster's next event starts it, which comes within 10 s while something is wrong.

    CLI Example:

    .. code-block:: bash

        salt-run corosync_heard.event pve1 change True
    """
    if not isinstance(minion, str) or not MINION.fullmatch(minion):
        log.warning("corosync: an event with the minion %r is dropped", minion)
        return "no minion"
    now = time.time()
    note = _note(minion)
    if note:
        _mark_heard(minion)
    if kind == "change":  # kept as the time of the lock's file: that outlives this one, and a full disk
        with contextlib.suppress(KeyError, OSError):
            os.utime(note["lock"])
    cluster = str(note.get("lock") or minion)  # all nodes of a cluster report a cut at the same moment
    passed = time.monotonic() - _STARTED.get(cluster, float("-inf"))
    if passed < (PAUSE_S if note.get("looked", now) >= now - passed else LOAD_S):
        return "too soon"
    known = passed < STILL_S if kind == "still" else kind in ("begin", "alive") and not wrong
    missed = _missed_change(note)
    if note and known and not missed and not _is_due(note, now):
        return "nothing to do"
    if _held(note.get("lock")):
        return "under way"
    if not note and not _has_key(minion):  # a name that an event made up would cost a process each
        log.warning("corosync: an event of %s, which has no accepted key, is dropped", minion)
        return "no minion"
    # what is new finds room beside what is wrong for long
    if _at_work() >= (AT_ONCE if missed or kind == "change" else AT_ONCE // 2):
        return "too many"
    _STARTED[cluster] = time.monotonic()
    _mark_heard(minion)
    with contextlib.suppress(OSError):  # its age shows a watch none of whose checks has ever ended
        _locate_mark(minion, "first").touch(mode=0o600, exist_ok=False)
    _start(str(minion))
    return "started"


def notify(message: Any) -> str:
    """
    Internal: this project's own commands call it.

    Post a notification to the address in the master's setting ``pve_corosync_webhook``.

    The address is a credential. Salt puts a runner's arguments and its return into events and the job cache,
    so it is in neither.

    message
        The mapping to send as JSON.

    Returns ``sent``, or why not.

    CLI Example:

    .. code-block:: bash

        salt-run corosync_heard.notify '{text: A test}'
    """
    if not (url := __opts__.get("pve_corosync_webhook")):
        return "pve_corosync_webhook is not set"
    opts = dict(__opts__.items()) | {"http_connect_timeout": WEBHOOK_S, "http_request_timeout": WEBHOOK_S}
    problems: list[str] = []
    # Salt applies these limits only to its default backend, which it does not use behind a proxy
    thread = threading.Thread(target=lambda: problems.append(_post(url, message, opts)), daemon=True)
    thread.start()
    thread.join(WEBHOOK_S)
    problem = problems[0] if problems else "no response"
    if not problem:
        return "sent"
    log.warning("corosync: the webhook did not take a notification: %s", problem)
    return f"not sent: {problem}"


def _post(url: str, message: Any, opts: dict) -> str:
    """Post a message as JSON; return "" or what went wrong, without the address."""
    from salt.utils import http  # the events of the watch do without it

    request = {"data": json.dumps(message), "header_dict": {"Content-Type": "application/json"}}
    try:
        status = http.query(url, "POST", opts=opts, status=True, raise_error=False, **request).get("status")
    except Exception as exc:  # its text may quote the address
        return type(exc).__name__
    if not status:
        return "no response"
    return "" if status < HTTPStatus.MULTIPLE_CHOICES else f"HTTP status {status}"


def _mark_heard(minion: str) -> None:
    """Keep when this minion was heard, as the time of a file: its age shows a reactor that is broken."""
    path = _locate_mark(minion, "seen")
    with contextlib.suppress(OSError):
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.touch(mode=0o600)


def _locate_mark(minion: str, kind: str) -> pathlib.Path:
    return pathlib.Path(__opts__["cachedir"], FOLDER, f"{minion}.{kind}")


def _is_due(note: dict, now: float) -> bool:
    """Return whether the time has come for a check, or a node's events have stopped since the last one."""
    looked = note.get("looked", now)
    due = note.get("due")
    if due is not None and not looked <= now < min(due, looked + OVERDUE_S):  # or the clock went back
        return True
    for minion in note.get("minions", ()):
        with contextlib.suppress(OSError):
            if looked < _locate_mark(minion, "seen").stat().st_mtime + UNHEARD_S <= now:
                return True
    return False


def _missed_change(note: dict) -> bool:
    """Tell whether a change was reported after the last look had asked the nodes."""
    try:
        return os.stat(note["lock"]).st_mtime > note["looked"]
    except (KeyError, OSError):
        return False


def _has_key(minion: str) -> bool:
    answer = salt.utils.minions.CkMinions(__opts__).check_minions([minion], tgt_type="list")
    return minion in answer["minions"]


def _note(minion: str) -> dict[str, Any]:
    try:
        note = json.loads(_locate_mark(minion, "json").read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return {}
    return note if isinstance(note, dict) else {}


def _held(path: Any) -> bool:
    """Tell whether a process looks at that cluster now."""
    try:
        with open(str(path), encoding="ascii") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as exc:
        return isinstance(exc, BlockingIOError)
    return False


def _at_work() -> int:
    """Return how many looks are at work, of those that were started since Salt loaded this file."""
    now = time.monotonic()
    return sum(now - begun < LOAD_S or _held(cluster) for cluster, begun in _STARTED.items())


def _start(minion: str) -> None:
    """Start a look, where the master runs as root outside of its unit, so that it outlives the master.

    Another user may not do that: the look ends with the master then, and the next one goes on with its work.
    """
    run = [sys.executable, "-c", PROGRAM, str(__opts__["conf_file"]), minion]
    unit = shutil.which("systemd-run")
    about = f"corosync.watch_look {minion}"
    if unit and os.path.isdir("/run/systemd/system") and os.geteuid() == 0:
        subprocess.run(
            [unit, "--collect", "--quiet", "--no-block", f"--nice={NICE}", f"--description={about}", *run],
            check=True,
            timeout=START_S,
            stdin=subprocess.DEVNULL,
        )
        return
    quiet = subprocess.DEVNULL
    # with -c Python imports from the working directory first, which may be a checkout of this project
    subprocess.Popen(run, cwd="/", stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True)
