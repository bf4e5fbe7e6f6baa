"""The rollback without a master: what a node does when its rollback timer fires.

A change can cut the nodes off from each other and from the master, or the master's process can die halfway.
The master then cannot undo the change, so each node must be able to restore the previous layout by itself.

If a change could cost quorum or needs a confirmation, the master works out the layout to restore before the
first step (``run.rollback``). Each node stores that layout and its pillar, and arms a systemd timer
(``corosync.stage``, ``node.systemd_timer``). The timer needs neither the minion nor a network. A run that
ends normally cancels the timer, unless it awaits a confirmation. A write guard also arms the timer, to fire
at once, if the new network has failed and no run rolls back (``node.write_guard``).

The timer calls ``corosync.go_back``, which leads here. This module polls ``run.rollback.decide_rollback``
until the rollback is either due or no longer needed. The rollback itself is an ordinary masterless failover
to the previous layout (:mod:`.apply`). With quorum on a stable network, the node changes the links through
/etc/pve (:mod:`.layout_change`). Otherwise it changes its own corosync.conf (:mod:`.local_step`), and waits
for the other nodes to do the same. If the node names must return too, :mod:`.node_names` moves them.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Mapping

from pve_corosync.node import runs, systemd_timer
from pve_corosync.report import Report
from pve_corosync.run import rollback

log = logging.getLogger(__name__)

#: seconds between two checks of whether the rollback is due.
POLL_S = 1.0
#: how often the rollback is tried at most.
ATTEMPTS = 3
#: seconds between a failed attempt at the rollback and the next.
RETRY_PAUSE_S = 5.0
#: seconds to wait for quorum after the local step.
QUORUM_TIMEOUT_S = 60


def roll_back_when_due(
    functions: Mapping[str, Callable], txn: str, retry_on: type[Exception]
) -> Report | None:
    """Wait until the rollback of a lost or unconfirmed run is due, and execute it.

    :param functions: Salt's ``__salt__``.
    :param txn: The ID of the run to roll back.
    :param retry_on: The exception of ``corosync.apply`` after which the rollback is tried again.
    :returns: The report of ``corosync.apply``, or None if no rollback is needed any more.
    """
    while True:
        record = systemd_timer.ROLLBACK.read_record()
        if not record or record["txn"] != txn:
            return None
        quorate = bool((functions["corosync.quorum"]() or {}).get("quorate"))
        action = rollback.decide_rollback(record, time.time(), runs.holder(), quorate)
        if action != "wait":
            break
        time.sleep(POLL_S)
    if action == "done":
        systemd_timer.ROLLBACK.delete_record()
        return None
    # Take the lock that marks a running rollback. Wait briefly for it, because gathering facts takes that
    # lock for a moment in order to test it.
    with runs.locked(runs.GOING_BACK, POLL_S):
        systemd_timer.ROLLBACK.delete_record()  # from here on, the rollback cannot be cancelled
        return _roll_back(functions, record, retry_on)


def _roll_back(functions: Mapping[str, Callable], record: dict, retry_on: type[Exception]) -> Report | None:
    log.warning("run %s is lost or was not confirmed: going back to %s", record["txn"], record["layout"])
    options = {
        "degraded": True,
        "names": bool(record.get("names")),
        "patience": QUORUM_TIMEOUT_S,
        "progress": True,
        "takes_over": [record["txn"]],
    }
    # ``record`` is what was stored when the rollback timer was set. If an earlier release stored it, it has
    # no pillar: that release's timer passes the pillar to Salt itself.
    options["pillar"] = record.get("pillar")
    began = time.time()
    for retries_left in reversed(range(ATTEMPTS)):
        try:
            report: Report = functions["corosync.apply"](record["layout"], **options)
        except retry_on as exc:
            # Try again, because /etc/pve can refuse the cluster's lock for a moment.
            if not retries_left:
                raise
            log.warning("going back to layout %s: %s", record["layout"], exc)
        else:
            log.warning("going back to layout %s: %s", record["layout"], report["summary"])
            if not report["retcode"] or not retries_left:
                return report
        time.sleep(RETRY_PAUSE_S)
        if _is_superseded(record, began):
            log.warning("not going back to layout %s: another run has taken over", record["layout"])
            break
    return None


def _is_superseded(record: dict, began: float) -> bool:
    """Return whether another run has taken over, so that the rollback must not be tried again.

    That is so if another run holds this node's lock, or if a layout other than the rollback's target was
    reached since the rollback ``began``.

    :param record: The rollback timer's record, with the run to undo (``txn``) and the target ``layout``.
    """
    lock, reached = runs.holder(), runs.read_reached()
    if lock and lock["txn"] != record["txn"]:
        return True
    return reached is not None and reached.time >= began and reached.layout != record["layout"]
