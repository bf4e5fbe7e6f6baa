"""Waiting for a minion that the state ``corosync.minion`` restarts after a highstate.

The state announces the restart in Salt's mine, which the master can read while the minion is away, and which
needs no reactor. A file on the node lasts until the old minion has ended.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from typing import Any

from pve_corosync.adapters.job_publisher import JobPublisher
from pve_corosync.messages import format_message

log = logging.getLogger(__name__)

#: in the mine: the node's time at the end of the highstate.
MINE_KEY = "pve_corosync_restart"
MARK = "/run/pve-corosync-restart"
#: seconds from the announcement. The node may have died instead, and HA leaves a failover only a minute.
RESTART_S = 20.0
#: the same for the rehearsal, which follows the first highstate and is never urgent.
REHEARSAL_S = 180.0
ASK_S = 2.0


def await_restarts(publisher: JobPublisher, mines: Mapping[str, Mapping[str, Any]]) -> None:
    """Wait until each minion that has just announced a restart is back, or its time is over.

    :param mines: ``{minion: its mine}``.
    """
    patience = REHEARSAL_S if publisher.opts.get("fun") == "corosync.probe" else RESTART_S
    now = time.time()
    deadlines = {}
    for minion, mine in mines.items():
        announced = str(mine.get(MINE_KEY))
        if announced.isdecimal() and abs(now - float(announced)) < patience:
            deadlines[minion] = min(now, float(announced)) + patience
    if not deadlines:
        return
    log.warning(format_message("minion-restarting", minions=sorted(deadlines)))
    with publisher.subscribe() as answers:
        asked: set[str | None] = set()
        jid = None  # a minion runs a job of one id once, so a slow one is not flooded
        ask_at = now
        while pending := sorted(minion for minion, end in deadlines.items() if time.time() < end):
            if time.time() >= ask_at:
                jid = publisher.call(pending, "file.file_exists", [MARK], jid=jid)
                asked.add(jid)
                ask_at = time.time() + ASK_S
            answer = answers.read_next(ASK_S / 4)
            if not answer or answer.jid not in asked or answer.minion not in pending:
                continue
            if answer.event.get("return") is True:  # the old minion
                jid = None
            else:
                del deadlines[answer.minion]
                publisher.call([answer.minion], "mine.delete", [MINE_KEY])
