"""The rollback of a run: to the layout that it came from, if it costs the quorum, or nobody confirms it.

The master does it if it can (:func:`.apply.roll_back`). The nodes keep it ready for the case that the master
is lost, or that no confirmation comes.
"""

from __future__ import annotations

from typing import Any

from pve_corosync import commands
from pve_corosync.diagnosis import outcomes, phases
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Plan
from pve_corosync.run.ha_guard import MEMBERS_S
from pve_corosync.run.layout_run import LayoutRun, not_ready
from pve_corosync.run.request import armed

#: seconds beyond what the runner may take for one step, after which a node takes it for dead.
RESERVE_S = 10.0


class Rollback:
    """The rollback of one run.

    :param wanted: roll back where the run ends with less quorum than it began with.
    :param confirm: seconds in which the run is to be confirmed after its last step; 0 without.
    """

    def __init__(self, run: LayoutRun, wanted: bool = True, confirm: float = 0):
        self.run = run
        self.wanted = wanted
        self.confirm = confirm

    @property
    def layout(self) -> str | None:
        """The layout to return to; None where the run keeps its layout, or had no quorum to lose."""
        run = self.run
        if not (self.confirm or (self.wanted and run.quorate_before)):
            return None
        return next((name for name in run.layouts_before if name != run.request.layout.name), None)

    def lost(self) -> list[str]:
        """Return the nodes that had quorum before the run and have none now."""
        run = self.run
        if not (self.wanted and run.touched):
            return []
        return outcomes.lost_quorum(run.quorate_before, run.observed)

    def for_nodes(self, plan: Plan) -> dict[str, Any] | None:
        """Return what the nodes are to keep ready, None without a layout to return to."""
        run = self.run
        if not self.layout:
            return None
        silence = max(outcomes.step_wait(step, run.settings) for step in plan.steps)
        silence += run.settings["outcome_patience"] + RESERVE_S
        if plan.expected_loss_s and armed(run.observed, run.request.nodes):
            # released before the first step, and in service again after the last one: no step renews the lock
            silence += run.settings["ha_timeout"] + MEMBERS_S
        pillar = run.request.pillar | {"skip": run.request.skip}
        return {"layout": self.layout, "pillar": pillar, "quiet": silence, "confirm": bool(self.confirm)}

    def ask_for_confirmation(self) -> None:
        run = self.run
        command = commands.command("confirm", skip=run.request.skip)
        about = {"seconds": self.confirm, "layout": self.layout, "command": command}
        run.report.confirm = about
        run.ports.say(format_message("to-confirm", **about))

    def not_ready(self, answers: dict) -> list[Finding]:
        """Return findings on nodes that do not roll back if nobody confirms; one that does not answer rolls
        back as from a run that is lost."""
        request = self.run.request
        heard = [name for name in request.nodes if request.minions[name] in answers]
        bad = phases.values(request.minions, heard, answers)[1]
        return [not_ready(name, text) for name, text in bad.items()]


def decide(record: dict | None, now: float, run: dict | None, quorate: bool) -> str:
    """Return ``wait``, ``done`` (there is no reason any more) or ``go``.

    A run that is over and waits to be confirmed is rolled back at once: the timer that asks has counted
    the seconds, whatever the clock did meanwhile. A run whose master is lost is rolled back if it cost
    this node its quorum, or was to be confirmed; one that lost nothing is left where it is, and the next run
    goes on with it.

    :param record: what the node keeps ready (``node.systemd_timer``). :param now: the time.
    :param run: the run that holds this node, ``node.runs.holder``; every step renews it.
    :param quorate: whether this node has quorum now.
    """
    if not record:
        return "done"
    if record.get("due"):
        return "go"
    if not run or run["txn"] != record["txn"]:
        return "done"
    if now - (run["until"] - run["ttl"]) < record["quiet"]:
        return "wait"
    lost = record["quorate"] and not quorate
    return "go" if lost or record["confirm"] else "wait"
