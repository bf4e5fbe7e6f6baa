"""The watch's files on the master, and its events.

The files are in the cluster's folder (``adapters.master_backend``), so they survive a restart
of the master. The notes for the reactor are in a sibling folder, one file per minion, because the reactor
knows only the minion of an event.
"""

from __future__ import annotations

import contextlib
import glob
import logging
import os
import time
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TypedDict

from pve_corosync.adapters import lookup
from pve_corosync.adapters.master import Master
from pve_corosync.cluster import response_schemas
from pve_corosync.node import files, stored_records
from pve_corosync.node.etc_pve_lock import flock
from pve_corosync.watch.state import DAY_S, ROUTINE_S, State

log = logging.getLogger(__name__)

STATE = "watch.json"
PAUSE = "watch-pause.json"
MAX_PAUSE_S = 7 * DAY_S
IMPORTS = "watch-imports.json"
LOCK = "watch.lock"
NOTES = "watch"
MAILS = "watch-mails"
MAIL_LOCK = "watch-mails.lock"

#: seconds after which a check fires another Salt event for a decision with the same code and remedy.
REPEAT_AFTER_S = 300
#: seconds until the next check of a cluster that is not watched, or whose pillar is broken.
IDLE_S = 600

_PAUSE_SHAPE = {"until!": response_schemas.number}
_IMPORTS_SHAPE = {"text!": response_schemas.text, "time!": response_schemas.number}
_MAIL_SHAPE = {"subject! body! key!": response_schemas.text, "seconds! time!": response_schemas.number}
_SUSPICION_SHAPE = {
    "kind!": response_schemas.text,
    "first! seen! since! due!": response_schemas.number,
    "links! networks": [response_schemas.plain],
    "is_unstable": response_schemas.flag,
}
_STATE_SHAPE = {
    "suspect": _SUSPICION_SHAPE,
    "timers": {
        "own!": {response_schemas.text: {response_schemas.text: response_schemas.text}},
        "suspect": _SUSPICION_SHAPE,
        "stable": response_schemas.PERIOD,
        "restored!": [response_schemas.number],
        "tried!": response_schemas.text,
        "due tries! next!": response_schemas.number,
    },
    "goal": {
        "layout! kind! origin": response_schemas.text,
        "next! tries version": response_schemas.number,
        "skip faults": response_schemas.TEXTS,
    },
    "outage": {"networks!": response_schemas.TEXTS, "first! seen!": response_schemas.number},
    "rejoin": {"skipped!": response_schemas.TEXTS, "tries! next!": response_schemas.number},
    "blocked": {
        "blocker!": {"kind! subject! text! remedy!": response_schemas.text},
        "since!": response_schemas.number,
        "mailed!": response_schemas.TEXTS,
    },
    "mail": {
        "since!": {response_schemas.text: response_schemas.number},
        "mailed": {response_schemas.text: response_schemas.number},
        "told! notes!": response_schemas.TEXTS,
        "move!": response_schemas.text,
    },
    "away": {"since!": response_schemas.number},
    "healthy": {"since!": response_schemas.number, "pings": [[response_schemas.number]]},
    "told lost probe_after stop_after": response_schemas.number,
    "last": {"do!": response_schemas.text, "time!": response_schemas.number},
    "failovers unstable": [response_schemas.number],
    "blamed senders move_notes spared": response_schemas.TEXTS,
    "said checked": {"code!": response_schemas.text, "time!": response_schemas.number},
    "times": {response_schemas.text: response_schemas.maybe(response_schemas.number)},
}


class Mail(TypedDict):
    """The arguments of ``corosync.send_mail``."""

    subject: str
    body: str
    key: str
    seconds: float


class WatchStore:
    """The files and events of one cluster's watch.

    :param name: the cluster's name.
    """

    def __init__(self, master: Master, name: str):
        self.master = master
        self.name = name
        self.base = master.state_dir()
        self.folder = os.path.join(self.base, lookup.folder_name(name))

    @contextlib.contextmanager
    def lock(self, name: str = LOCK) -> Iterator[bool]:
        """Try to lock this cluster for a check; yield whether the lock was acquired."""
        os.makedirs(self.folder, mode=0o700, exist_ok=True)
        with open(self._path(name), "a", encoding="ascii") as file:
            yield flock(file.fileno())

    def load(self) -> State:
        """Return the state of the last check, or a new state if the file is missing or unreadable."""
        saved = stored_records.read(self._path(STATE), _STATE_SHAPE) or {}
        known = {key: value for key, value in saved.items() if value is not None}
        return State.from_dict(known | {"paused_until": self._read_pause()})

    def _read_pause(self) -> float:
        """Return when the pause ends; 0 if there is none.

        An end that lies further ahead than any pause can last comes from a wrong clock, and also gives 0.
        """
        pause = stored_records.read(self._path(PAUSE), _PAUSE_SHAPE) or {"until": 0.0}
        return float(pause["until"]) if pause["until"] < time.time() + MAX_PAUSE_S + DAY_S else 0.0

    def save(self, state: State) -> None:
        """Save the state; it is on disk when this returns."""
        files.write_json(self._path(STATE), state.to_dict())
        if 0 < self._read_pause() <= time.time():
            # The operator's pause of the watch has expired, so delete its file. Otherwise the watch would be
            # paused again if the clock were set back.
            files.remove(self._path(PAUSE))

    def pause(self, until: float) -> None:
        """Pause the watch until a time; 0 resumes it."""
        files.write_json(self._path(PAUSE), {"until": until})

    def read_import_note(self) -> dict | None:
        """Return ``{"text", "time"}`` of the last event on a dangerous disk import; None if none is saved.

        Such an import is the receiver of a replication or migration, whose failure would roll back or destroy
        a guest's disk. The note is removed once the danger is over.
        """
        return stored_records.read(self._path(IMPORTS), _IMPORTS_SHAPE)

    def save_import_note(self, text: str, now: float) -> None:
        files.write_json(self._path(IMPORTS), {"text": text, "time": now})

    def remove_import_note(self) -> None:
        files.remove(self._path(IMPORTS))

    def queue_mail(self, mail: Mail) -> None:
        now = time.time()
        name = f"{now:.3f}-{time.monotonic_ns()}.json"  # two mails of one millisecond need two files
        try:
            files.write_json(os.path.join(self._path(MAILS), name), {**mail, "time": now})
        except OSError as exc:  # a mail that cannot be queued must not abort the watch's check
            log.warning("the mail %r is lost: %s", mail["subject"], exc)

    @contextlib.contextmanager
    def open_mail_queue(self) -> Iterator[dict[str, Mail]]:
        """Yield ``{path: mail}`` of the queued mails, the oldest first, and hold the queue's lock meanwhile.

        The dict is empty if another process holds that lock. A mail that has been queued for a day is
        deleted.
        """
        pattern = os.path.join(glob.escape(self._path(MAILS)), "*.json")
        queue = {}
        with contextlib.ExitStack() as stack:
            has_mails = bool(glob.glob(pattern))
            if has_mails and stack.enter_context(self.lock(MAIL_LOCK)):
                for path in sorted(glob.glob(pattern)):
                    mail = stored_records.read(path, _MAIL_SHAPE)
                    if mail and time.time() - mail.pop("time") < DAY_S:
                        queue[path] = mail
                    else:
                        files.remove(path)
            yield queue

    def has_mail_since(self, since: float) -> bool:
        """Return whether the queue has a mail that was queued at this time or later.

        The name of each mail's file begins with the time at which it was queued. The result is False while
        another process holds the queue's lock.
        """
        with self.open_mail_queue() as queue:
            return any(os.path.basename(path) >= f"{since:.3f}" for path in queue)

    def remove_mail(self, path: str) -> None:
        files.remove(path)

    def record_check(self, minions: Iterable[str], due: float, checked_at: float) -> None:
        """Write the note from which the reactor decides whether a beacon event starts another check.

        :param minions: The cluster's minions; each gets a file. Their ids have passed the pillar's schema,
            and so are safe in a file name.
        :param due: When the next check is due. It is limited to :data:`ROUTINE_S` from now.
        :param checked_at: When this check asked the nodes. It has missed any later change.
        """
        minions = sorted(minions)
        due = min(due, time.time() + ROUTINE_S)
        row = {"lock": self._path(LOCK), "due": due, "looked": checked_at, "minions": minions}
        for minion in minions:
            lookup.write(os.path.join(self.base, NOTES, f"{minion}.json"), row)

    def read_change_mark(self) -> float:
        """Return a value that differs after each change that a beacon reports (``corosync_heard.event``)."""
        return files.changed(self._path(LOCK))

    def postpone_checks(self, minions: Iterable[str]) -> None:
        """Schedule the watch's next check in :data:`IDLE_S`, if the pillar has no watch or is broken."""
        now = time.time()
        self.record_check(minions, now + IDLE_S, now)

    def report_decision(self, state: State, decision: dict) -> State:
        """Fire a decision's event, and return the state with the decision as the result of the last check.

        No event is fired if the last one had the same code and remedy, and is less than
        :data:`REPEAT_AFTER_S` old.
        """
        now = time.time()
        event = {key: decision[key] for key in ("code", "text", "remedy")} | {"time": now}
        state = replace(state, checked=event)
        last = state.said
        if last and (last["code"], last.get("remedy")) == (decision["code"], decision["remedy"]):
            if now - last["time"] < REPEAT_AFTER_S:
                return state
        self.fire(decision["code"], decision)
        return replace(state, said=event)

    def fire(self, tag: str, data: dict) -> None:
        event = {"cluster": self.name, "time": time.time()} | data
        self.master.fire(event, f"corosync/{self.name}/watch/{tag}")

    def _path(self, name: str) -> str:
        return os.path.join(self.folder, name)


def read_watch_data(master: Master, name: str, minions: dict[str, str]) -> dict:
    """Return what the master has stored about a cluster's watch, as a dict with these keys:

    * ``state``: the :class:`State` that the last check has saved.
    * ``heard``: ``{node: time}`` at which the reactor (``corosync_heard.event``) last received the node's
      beacon, or at which the master started if that is later. All times are 0 if it has never received a
      beacon of this cluster.
    * ``first``: when the reactor first started a check of this cluster, or 0.
    * ``minions`` and ``now``: the argument, and the current time. All times are epoch seconds.

    :param name: The cluster's name.
    :param minions: ``{node: minion id}``.
    """
    notes = os.path.join(master.state_dir(), NOTES)
    seen = {node: files.changed(os.path.join(notes, f"{minion}.seen")) for node, minion in minions.items()}
    started = master.started() if any(seen.values()) else 0
    last_beacon = {node: max(started, at) for node, at in seen.items()}
    firsts = [files.changed(os.path.join(notes, f"{minion}.first")) for minion in minions.values()]
    return {
        "state": WatchStore(master, name).load(),
        "heard": last_beacon,
        "first": min(filter(None, firsts), default=0),
        "minions": minions,
        "now": time.time(),
    }
