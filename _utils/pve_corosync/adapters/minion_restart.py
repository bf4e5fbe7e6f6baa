"""Waiting for a minion that the state ``corosync.minion`` restarts after a highstate.

The state announces the restart in Salt's mine, because the master can read the mine while the minion is down,
and needs no reactor for it. The file :data:`MARK` exists on the node until the restart is done, and so
distinguishes the old minion process from the new one.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from typing import Any

from pve_corosync.adapters.job_publisher import JobPublisher
from pve_corosync.messages import format_message

log = logging.getLogger(__name__)

#: the mine key by which a node tells the master that its salt-minion is about to restart. Its value is the
#: node's time at the end of the highstate, from which the master's wait for the minion counts.
MINE_KEY = "pve_corosync_restart"
MARK = "/run/pve-corosync-restart"
#: seconds after the announcement for which a restarting minion is waited for. The wait is short because the
#: node may have died instead, and HA leaves only a minute for a failover.
RESTART_S = 20.0
#: seconds that ``corosync.probe`` waits for a restarting minion, in place of ``RESTART_S``. The probe follows
#: the first highstate and is never urgent.
REHEARSAL_S = 180.0
ASK_S = 2.0


def await_restarts(publisher: JobPublisher, mines: Mapping[str, Mapping[str, Any]]) -> None:
    """Wait until each minion that has just announced a restart is back, or its time is over.

    :param mines: ``{minion: its data in Salt's mine}``.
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
        # Repeats of the question reuse its job id. A minion runs each id once, so a slow one is not flooded.
        jid = None
        ask_at = now
        while pending := sorted(minion for minion, end in deadlines.items() if time.time() < end):
            if time.time() >= ask_at:
                jid = publisher.call(pending, "file.file_exists", [MARK], jid=jid)
                asked.add(jid)
                ask_at = time.time() + ASK_S
            answer = answers.read_next(ASK_S / 4)
            if not answer or answer.jid not in asked or answer.minion not in pending:
                continue
            if answer.event.get("return") is True:
                # The file MARK exists until the restart is done, so this answer is from the old minion
                # process. Ask again under a new job id, because a minion runs each id only once.
                jid = None
            else:
                del deadlines[answer.minion]
                publisher.call([answer.minion], "mine.delete", [MINE_KEY])
