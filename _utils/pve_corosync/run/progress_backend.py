"""A wrapper for the backend of a run with several phases, which shows the run's progress on a screen."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster.step_outcome import StepOutcome, decode_outcome
from pve_corosync.messages import format_message
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import Report
from pve_corosync.run.backend import MasterBackend, ResponseCallback
from pve_corosync.verification.quorum_history import summarize_success

#: the node functions that return the outcome of a step.
STEP_FUNCTIONS = ("corosync.step", "corosync.outcome")


class ProgressBackend:
    """A backend wrapper that shows progress and times the phases.

    Times in the journal are relative to the start of each phase.
    """

    def __init__(self, backend: MasterBackend, screen: ProgressScreen):
        self.backend = backend
        self.screen = screen
        backend.warn = screen.show_warning
        #: the value of ``backend.elapsed()`` when the current phase began.
        self.phase_start = 0.0
        #: whether the latest line written to the run's journal is the end of a phase.
        self.has_phase_ended = False
        self.is_first_phase = True
        #: the layout to which the current phase is rolling back; empty if it is not rolling back.
        self.rollback_layout = ""
        #: whether no node had quorum when the latest plan was made.
        self.quorum_lost = False
        #: seconds from the start of the command until quorum returned, and until /etc/pve was writable.
        #: Each is 0 until then, and stays 0 if quorum was never lost.
        self.quorum_after_s = self.writable_after_s = 0.0

    def __getattr__(self, name: str) -> Any:
        return getattr(self.backend, name)

    def begin_phase(self, title: str) -> None:
        """Start a phase's timer, and give the screen its title."""
        self.phase_start = self.backend.elapsed()
        self.has_phase_ended = False
        self.rollback_layout = ""
        self.screen.begin_phase(title)

    def end_phase(self, report: Report) -> Report:
        """Show the result of a phase, and return its report.

        The summary of a successful link change is rewritten without the time at which quorum returned,
        because the screen has already shown that time. The screen counts from the start of the command, so
        the duration of the first phase does too.
        """
        if report["result"] == "reached":
            seconds = {"verified": self.screen.elapsed() if self.is_first_phase else self.elapsed()}
            report["summary"] = summarize_success(seconds, report["rings"], report.get("without_quorum", {}))
        self.screen.end_phase(report)
        self.is_first_phase = False
        return report

    def elapsed(self) -> float:
        return round(self.backend.elapsed() - self.phase_start, 2)

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        self.backend.write_journal(event, tag, at=self.elapsed(), **data)
        if event == "going back":
            self.rollback_layout = data["layout"]
        if event == "planned":
            self.quorum_lost = not any(row["quorate"] for row in data["state"])
            self.screen.show_plan(data["steps"], self.quorum_lost, self.rollback_layout)
        self.has_phase_ended = event == "ended"

    def report_progress(self, text: str) -> None:
        if not self.has_phase_ended:
            self.screen.show_if_slow(text)

    def call_nodes(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        on_response: ResponseCallback | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        def listen(name: str, event: dict) -> None:
            if outcome := decode_outcome(event.get("return")):
                self._announce_recovery(outcome)
            if on_response:
                on_response(name, event)

        listener = listen if function in STEP_FUNCTIONS else on_response
        return self.backend.call_nodes(names, function, kwarg, wait, listener, grace=grace)

    def _announce_recovery(self, outcome: StepOutcome) -> None:
        """Announce that quorum is back and that /etc/pve is writable, as soon as one node reports it."""
        lost = self.quorum_lost or outcome.get("without_quorum_s")
        if lost and not self.quorum_after_s and outcome["seen"].get("quorate") is True:
            self.quorum_after_s = self.screen.elapsed()
            self.screen.show_line(format_message("quorum-back"))
        # Rely on the step's test write. The mode bits of /etc/pve show it as writable some seconds too early.
        if "writable" in outcome["seconds"] and self.quorum_after_s and not self.writable_after_s:
            self.writable_after_s = self.screen.elapsed()
            self.screen.show_line(format_message("writes-back"))
