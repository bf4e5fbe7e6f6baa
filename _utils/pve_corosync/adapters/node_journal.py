"""The journals of runs that highstate or a console starts on a node.

They are stored on that node, in the same format as the master's journals.
"""

from __future__ import annotations

import json
import logging
import os
import time
from typing import Any, TypedDict

from pve_corosync.adapters import cluster_store
from pve_corosync.cluster import response_schemas
from pve_corosync.history.journal import SELECTED
from pve_corosync.node import etc_pve_lock, files

log = logging.getLogger(__name__)

_LINE_FORM = {"event! jid! cluster!": response_schemas.text, "time! at!": response_schemas.number}
#: the schema of the result of :func:`read_journals`.
FORM = [{"lines!": [_LINE_FORM], "has_ended!": response_schemas.flag}]


class StoredJournal(TypedDict):
    lines: list[dict]
    has_ended: bool


class NodeJournal:
    """The journal of one run. It is stored only if the run changes something: most highstates do not."""

    def __init__(self, jid: str, cluster: str):
        self._header = {"jid": jid, "cluster": cluster}
        self._pending: list[dict[str, Any]] = []
        self._open_phases = 0
        self._has_changes = False

    def write(self, event: str, at: float, data: dict[str, Any]) -> None:
        """Add a line to the journal. Lines are buffered until the run changes something.

        The later phases, such as the move of the node names, run nested in the phase that changes the links.
        Their ``begun`` and ``ended`` lines are dropped, because a reader would take an inner ``ended`` for
        the end of the run.
        """
        self._open_phases += (event == "begun") - (event == "ended")
        if (event == "begun" and self._open_phases > 1) or (event == "ended" and self._open_phases):
            return
        if event == SELECTED and self._pending:
            self._pending[0] |= data
        if event == "begun":
            data = data | {"pid": os.getpid(), "process_start": etc_pve_lock.started(os.getpid())}
        self._pending.append({"event": event, "time": round(time.time(), 2), "at": at} | self._header | data)
        self._has_changes |= event == "staged" or data.get("result") == "reached"
        if not self._has_changes:
            return
        text = "\n".join(json.dumps(line, default=str) for line in self._pending)
        try:
            os.makedirs(folder := locate_folder(), mode=0o700, exist_ok=True)
            files.append_line(os.path.join(folder, f"{self._header['jid']}.jsonl"), text)
            self._pending = []
        except OSError as exc:  # a journal that cannot be written must not stop the run
            log.warning("%s", files.why(exc))
        if event == "ended":
            cluster_store.prune_journals(locate_folder())


def locate_folder() -> str:
    return files.path(f"{files.STATE_DIR}/journals")


def read_journals(jid: str | None, last: int) -> list[StoredJournal]:
    """Return the whole journal of run ``jid``; without a ``jid``, the first and last line of each journal.

    :param last: Without a ``jid``, how many of the newest journals are read.
    """
    paths = cluster_store.list_journals(locate_folder())
    paths = [path for path in paths if os.path.basename(path) == f"{jid}.jsonl"] if jid else paths[:last]
    journals: list[StoredJournal] = []
    for lines in filter(None, map(cluster_store.read_journal, paths)):
        is_alive = etc_pve_lock.started(lines[0].get("pid", 0)) == lines[0].get("process_start", 0)
        has_ended = lines[-1]["event"] == "ended" or not is_alive
        journals.append({"lines": lines if jid else [lines[0], *lines[1:][-1:]], "has_ended": has_ended})
    return journals
