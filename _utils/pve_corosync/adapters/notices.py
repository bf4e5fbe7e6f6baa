"""Notifications for people: a run has begun, the cluster has quorum, a run has ended.

Every event goes to the bus. ``states/reactor/webhook.sls`` forwards those that are chosen here.
"""

from __future__ import annotations

from pve_corosync.history import journal
from pve_corosync.results import UNSUCCESSFUL

#: decisions of the watch that need no operator, or that the next check replaces within seconds.
QUIET_CODES = frozenset(
    f"watch-{name}"
    for name in "back-off busy disagree healing healthy paused planned run-under-way second-look".split()
)


class Notices:
    """The events of one process, in their order; the end of a phase is read with its beginning."""

    def __init__(self) -> None:
        self.begun: dict = {}
        #: whether the watch started the run; only its first phase reports that.
        self.is_automatic = False

    def compose(self, data: dict, tag: str) -> str:
        """Return the sentence for an event; "" if it needs no notification."""
        if "event" not in data:
            return _describe_watch(data, tag)
        if data["event"] == "begun":
            self.begun = data
            if "strategy" in data:
                self.is_automatic = data.get("by") == "watch"
            return self._describe_beginning()
        return self._describe_end(data) if data["event"] == "ended" else ""

    def _describe_beginning(self) -> str:
        begun = self.begun
        if "strategy" not in begun or self.is_automatic:  # the watch has announced it
            return ""
        started_by = f" ({begun['by']})" if begun.get("by") else ""
        return f"a change to layout {begun['layout']} has begun{started_by}"

    def _describe_end(self, ended: dict) -> str:
        phase = self.begun.get("phase")
        summary = ended.get("summary") or ended["result"]
        if ended["result"] == "reached" and "strategy" in self.begun:
            return f"the cluster has quorum on layout {self.begun['layout']}"
        if self.is_automatic or ended["result"] == "test":
            return ""  # the watch reports the end itself
        if ended["result"] in UNSUCCESSFUL:
            name = "the rehearsal" if phase == "probe" else phase or "the run"
            return f"{name} did not succeed (layout {self.begun.get('layout')}): {summary}"
        return summary if phase in (None, journal.LAST_PHASE, journal.DEVICE_PHASE) else ""


def _describe_watch(data: dict, tag: str) -> str:
    if not tag.endswith("/ended"):
        return "" if data.get("code") in QUIET_CODES else data.get("text") or ""
    reasons = [f"{item['text']} -> {item['remedy']}" for item in data.get("findings") or ()]
    return "; ".join([data.get("summary") or "the run has ended", *reasons])
