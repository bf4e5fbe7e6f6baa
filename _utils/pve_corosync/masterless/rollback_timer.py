"""What a node does when its rollback timer fires: wait while the run may be alive, then roll back."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Mapping

from pve_corosync.node import runs, systemd_timer
from pve_corosync.report import Report
from pve_corosync.run import rollback

log = logging.getLogger(__name__)

#: seconds between two checks of the run.
POLL_S = 1.0
#: how often the rollback is tried, and the seconds in between.
ATTEMPTS = 3
RETRY_PAUSE_S = 5.0
#: seconds to wait for quorum after the local step.
QUORUM_TIMEOUT_S = 60


def roll_back_when_due(
    functions: Mapping[str, Callable], txn: str, retry_on: type[Exception]
) -> Report | None:
    """Roll back a run that is lost or was not confirmed; return the report, or None if that is not needed.

    :param functions: ``__salt__``.
    :param retry_on: the error of those functions that is worth another attempt.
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
    with runs.locked(runs.GOING_BACK, POLL_S):  # the facts test this lock, which takes it for a moment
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
    options["pillar"] = record.get("pillar")  # an earlier release started this with a pillar of its own
    began = time.time()
    for retries_left in reversed(range(ATTEMPTS)):
        try:
            report: Report = functions["corosync.apply"](record["layout"], **options)
        except retry_on as exc:  # /etc/pve can refuse the lock of the cluster for a moment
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
    """Return whether another run holds this node, or has reached another layout since the rollback began."""
    lock, reached = runs.holder(), runs.read_reached()
    if lock and lock["txn"] != record["txn"]:
        return True
    return reached is not None and reached.time >= began and reached.layout != record["layout"]
