"""What the watch keeps on its master, and its events.

All of it lies in the cluster's folder (``adapters.master.ManagedCluster.folder``), so that it outlives the
master. The notes for the reactor lie beside, one file a minion, because it knows no more than the minion of
an event.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Iterable, Iterator
from dataclasses import replace

from pve_corosync.adapters import lookup, master
from pve_corosync.cluster import answers
from pve_corosync.node import files, stored
from pve_corosync.watch.state import State

STATE = "watch.json"
PAUSE = "watch-pause.json"
LOCK = "watch.lock"
NOTES = "watch"

#: the same answer is reported again after this.
SAID_S = 300
#: a cluster that is not watched, or whose pillar is broken, is checked again after this.
REST_S = 600

_PAUSE_FORM = {"until!": answers.number}
_STATE_FORM = {
    "suspect": {"kind!": answers.text, "first! seen! since! due!": answers.number, "links!": [answers.plain]},
    "goal": {"layout! kind!": answers.text, "next! tries": answers.number, "skip": answers.TEXTS},
    "away healthy": {"since!": answers.number},
    "told lost": answers.number,
    "last": {"do!": answers.text, "time!": answers.number},
    "failovers": [answers.number],
    "said": {"code!": answers.text, "time!": answers.number},
    "times": {answers.text: answers.maybe(answers.number)},
}


class WatchStore:
    """The files of one cluster's watch, and its events.

    :param name: of the cluster.
    """

    def __init__(self, here: master.Master, name: str):
        self.here = here
        self.name = name
        self.base = here.state_dir()
        self.folder = os.path.join(self.base, lookup.folder_name(name))

    @contextlib.contextmanager
    def lock(self) -> Iterator[bool]:
        """Hold the right to check this cluster, and give whether it was free."""
        os.makedirs(self.folder, mode=0o700, exist_ok=True)
        with open(self._path(LOCK), "a", encoding="ascii") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                yield False
                return
            yield True

    def load(self) -> State:
        """Return the state of the last check, a new one if there is none or none that can be read."""
        pause = stored.read(self._path(PAUSE), _PAUSE_FORM) or {"until": 0.0}
        saved = stored.read(self._path(STATE), _STATE_FORM) or {}
        known = {key: value for key, value in saved.items() if value is not None}
        return State.read(known | {"paused_until": float(pause["until"])})

    def save(self, state: State) -> None:
        """Keep the state; it is on the disk when this returns."""
        files.write_json(self._path(STATE), state.to_dict())

    def pause(self, until: float) -> None:
        """Let the watch do nothing until a time; one that is past lets it go on."""
        files.write_json(self._path(PAUSE), {"until": until})

    def note(self, minions: Iterable[str], due: float | None, asked: float) -> None:
        """Tell the reactor of a check: its lock, when the next one is due without anything new, and when it
        asked the nodes: what happened after that it did not see.

        :param minions: ids that the pillar's schema lets pass: a file's name may have all that is in them.
        """
        row = {"lock": self._path(LOCK), "due": due, "looked": asked}
        for minion in minions:
            lookup.write(os.path.join(self.base, NOTES, f"{minion}.json"), row)

    def rest(self, minions: Iterable[str]) -> None:
        """Let no sign of life start a check for a time: there is nothing that it could do."""
        now = time.time()
        self.note(minions, now + REST_S, now)

    def say(self, state: State, decision: dict) -> State:
        """Send a decision as an event, unless the check before came to the same; return the state with it."""
        now = time.time()
        if state.said and state.said["code"] == decision["code"] and now - state.said["time"] < SAID_S:
            return state
        self.fire(decision["code"], decision)
        said = {key: decision[key] for key in ("code", "text", "remedy")}
        return replace(state, said=said | {"time": now})

    def fire(self, tag: str, data: dict) -> None:
        self.here.fire(
            {"cluster": self.name, "time": time.time()} | data, f"corosync/{self.name}/watch/{tag}"
        )

    def _path(self, name: str) -> str:
        return os.path.join(self.folder, name)


def known(here: master.Master, name: str, minions: dict[str, str]) -> dict:
    """Return what a master knows of a cluster's watch: ``{"state", "heard", "minions", "now"}``.

    ``state`` is that of the last check. ``heard`` tells since when nothing was heard of each node's beacon,
    in seconds of the epoch: that is when the reactor (``corosync_heard.event``) heard it last, or the start
    of the master after that; 0 if neither is known.

    :param name: of the cluster. :param minions: ``{node: minion id}``.
    """
    notes = os.path.join(here.state_dir(), NOTES)
    started = here.started()
    heard = {
        node: max(started, files.changed(os.path.join(notes, f"{minion}.seen")))
        for node, minion in minions.items()
    }
    return {"state": WatchStore(here, name).load(), "heard": heard, "minions": minions, "now": time.time()}
