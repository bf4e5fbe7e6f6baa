"""Notifications for people: a run has begun, the cluster has quorum, a run has ended.

Every event goes to Salt's event bus. This module chooses and words the events that
``states/reactor/webhook.sls`` forwards.
"""

from __future__ import annotations

from pve_corosync.history import journal
from pve_corosync.plan.phases import BACKUP_LINK
from pve_corosync.report import PastRun
from pve_corosync.results import is_failure

#: codes of watch decisions that cause no notification: they need no operator, or the next check replaces them
#: within seconds.
QUIET_CODES = frozenset(
    f"watch-{name}"
    for name in (
        "back-off busy disagree healing healthy paused planned run-under-way second-look timers-wait"
    ).split()
)
#: phases whose success causes no notification if they are run as a command of their own.
QUIET_PHASES = ("probe", "primary network", "certificates", "services", "replication")
#: the value of ``by`` in runs that the watch starts. The watch announces their beginning and end itself.
WATCH = "watch"
#: the name of a run in a notification, by its operation (``PastRun["does"]``).
RUN_NAMES = {
    "apply": "the change to layout {layout}",
    "restart": "the restart of Corosync",
    "device": "the change of the QDevice",
    "reboot": "the reboot of {node}",
    "rebuild": "the rebuild of {node}",
    "recover": "the recovery of guest {node}",
    "remove": "the removal of {node}",
}


class Notices:
    """Turns the events of one process into notifications.

    Pass the events in order, because the text for an event depends on the earlier events of its run.
    """

    def __init__(self) -> None:
        #: the journal lines "begun" and "ended" of the current run.
        self.lines: list[dict] = []

    def compose(self, data: dict, tag: str) -> str:
        """Return the sentence for an event; "" if it needs no notification."""
        if "event" not in data:
            return _describe_watch(data, tag)
        if data["event"] not in ("begun", "ended"):
            return ""
        if _starts_link_change(data) or (self.lines and self.lines[0]["jid"] != data["jid"]):
            self.lines = []
        self.lines.append(data)
        run = journal.summarize_run(self.lines, has_ended=True)
        if journal.is_preview(run):
            return ""
        if data["event"] == "ended":
            return self._describe_end(run)
        if not _starts_link_change(data) or run["by"] == WATCH:
            return ""
        started_by = f" ({run['by']})" if run["by"] else ""
        return f"a change to layout {run['layout']} has begun{started_by}"

    def _describe_end(self, run: PastRun) -> str:
        """Return the notification for the end of the run's latest phase; "" if none is needed."""
        phase = run["phases"][-1]
        is_failover = bool(self.lines[0].get("has_later_phases"))
        if is_failover and phase["phase"] == journal.LINKS_PHASE and phase["result"] == "reached":
            return f"the cluster has quorum on layout {run['layout']}"
        if run["by"] == WATCH:
            return ""
        name = f"{_name_run(run)} (run {run['jid']})"
        is_last = not is_failover or phase["phase"] == journal.LAST_PHASE
        if is_failure(phase["result"]) or (is_last and is_failure(run["result"])):
            return f"{name} did not succeed: {run['summary'] or run['result']}"
        if not is_last or phase["phase"] in QUIET_PHASES:
            return ""
        outcome = "changed nothing" if run["result"] == "already" else "succeeded"
        return f"{name} {outcome}: {run['summary'] or run['result']}"


def _starts_link_change(line: dict) -> bool:
    return line["event"] == "begun" and "strategy" in line and line.get("phase") != BACKUP_LINK


def _name_run(run: PastRun) -> str:
    phase = run["phases"][-1]
    if phase["phase"] == "probe":
        return f"the rehearsal of layout {phase['layout']}"
    return RUN_NAMES[run["does"]].format_map(run)


def _describe_watch(data: dict, tag: str) -> str:
    if not tag.endswith("/ended"):
        return "" if data.get("code") in QUIET_CODES else data.get("text") or ""
    reasons = [f"{item['text']} -> {item['remedy']}" for item in data.get("findings") or ()]
    return "; ".join([data.get("summary") or "the run has ended", *reasons])
