"""Live progress of a failover: a line for each phase, and one when quorum returns."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.step_outcome import StepOutcome, decode_outcome
from pve_corosync.messages import format_message
from pve_corosync.render import progress
from pve_corosync.run.backend import MasterBackend, Observation

#: seconds without output after which a phase's detailed progress is shown, too.
SLOW_S = 20.0
#: the node functions that return the outcome of a step.
STEP = ("corosync.step", "corosync.outcome")


class Screen:
    """A writer of progress lines, each prefixed with the elapsed seconds that ``passed`` returns."""

    def __init__(self, write: Callable[[str], None], passed: Callable[[], float]):
        self.write = write
        self.passed = passed
        #: the unfinished line, and the time of the last write.
        self.open = ""
        self.last = 0.0

    def begin(self, title: str) -> None:
        """Start a line with a title; :meth:`end` appends the result."""
        self.end()
        self.open = f"{self._clock()}{title}: "
        self._put(self.open)

    def end(self, result: str = "") -> None:
        if self.open:
            self._put(progress.wrap_line(result, self.open)[len(self.open) :] + "\n")
        self.open = ""

    def line(self, text: str) -> None:
        self.end()
        self._put(progress.wrap_line(text, self._clock()) + "\n")

    def _clock(self) -> str:
        return f"{self.passed():4.0f} s  "

    def _put(self, text: str) -> None:
        self.last = self.passed()
        self.write(text)


class ScreenBackend:
    """A backend wrapper that shows a run's progress on a screen.

    Times in the journal are relative to the start of each phase.
    """

    def __init__(self, backend: MasterBackend, screen: Screen):
        self.backend = backend
        self.screen = screen
        backend.warn = self._warn_once
        self.warned: set[str] = set()
        #: the current phase, its start time, and whether its end is in the journal.
        self.title = ""
        self.begun = 0.0
        self.ended = False
        #: the cluster as last observed.
        self.observed = Cluster()
        #: the last result of :meth:`gather`, and whether the next call reuses it as nothing changed.
        self.last_look: Observation | None = None
        self.reuses_look = False
        #: whether progress interrupted the phase's line, so that its result needs a new line.
        self.slow = False
        #: whether no node had quorum at first; seconds until quorum returned and /etc/pve was writable.
        self.quorum_lost = False
        self.quorum_back = self.writes_back = 0.0

    def __getattr__(self, name: str) -> Any:
        return getattr(self.backend, name)

    def begin_phase(self, title: str) -> None:
        """Start a phase's timer and its progress line."""
        self.title = title
        self.begun = self.backend.elapsed()
        self.ended = self.slow = False
        self.screen.begin(title)

    def end_phase(self, report: dict) -> None:
        """Show the result of a phase, unless its line shows the plan and all went as planned."""
        if self.screen.open or self.slow or report["retcode"]:
            self._show_result(progress.format_phase_result(report))

    def _show_result(self, text: str) -> None:
        if self.screen.open:
            self.screen.end(text)
        else:
            self.screen.line(f"{self.title}: {text}")

    def _warn_once(self, text: str) -> None:
        if text not in self.warned:
            self.warned.add(text)
            self.slow = True
            self.screen.line(text.strip())

    def elapsed(self) -> float:
        return round(self.backend.elapsed() - self.begun, 2)

    def gather(self) -> Observation:
        if self.last_look is None or not self.reuses_look:
            self.last_look = self.backend.gather()
        self.reuses_look = False
        self.observed, findings = self.last_look
        return self.observed, list(findings)

    def gather_unlocked(self) -> Observation:
        self.observed, findings = self.backend.gather_unlocked()
        return self.observed, findings

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        self.backend.write_journal(event, tag, at=self.elapsed(), **data)
        if event == "planned":
            self.quorum_lost = not any(row["quorate"] for row in data["state"])
            self._show_result(progress.summarize_plan(data["steps"], self.quorum_lost))
        self.ended = event == "ended"

    def report_progress(self, text: str) -> None:
        if not self.ended and self.screen.passed() - self.screen.last > SLOW_S:
            self.slow = True
            self.screen.line(text.strip())

    def call_nodes(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        on_response: Any = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        def listen(name: str, event: dict) -> None:
            if outcome := decode_outcome(event.get("return")):
                self._tell_what_is_back(outcome)
            if on_response:
                on_response(name, event)

        listener = listen if function in STEP else on_response
        return self.backend.call_nodes(names, function, kwarg, wait, listener, grace=grace)

    def _tell_what_is_back(self, outcome: StepOutcome) -> None:
        """Announce that quorum is back and that /etc/pve is writable, as soon as one node reports it."""
        lost = self.quorum_lost or outcome.get("without_quorum_s")
        if lost and not self.quorum_back and outcome["seen"].get("quorate") is True:
            self.quorum_back = self.screen.passed()
            self.screen.line(format_message("quorum-back", seconds=self.quorum_back))
        # rely on a step's write test: the mode bits show writable some seconds too early
        if "writable" in outcome["seconds"] and self.quorum_back and not self.writes_back:
            self.writes_back = self.screen.passed()
            self.screen.line(format_message("writes-back", seconds=self.writes_back))
