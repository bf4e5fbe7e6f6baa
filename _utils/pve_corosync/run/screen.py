"""What an operator sees of a failover while it happens: a line for each phase, and when quorum is back."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.messages import format_message
from pve_corosync.render import progress
from pve_corosync.run.backend import MasterBackend, Seen

#: seconds without a new line after which the next progress of a phase is shown, too.
SLOW_S = 20.0
#: what a node answers with the outcome of a step.
STEP = ("corosync.step", "corosync.outcome")


class Screen:
    """Lines with the seconds since Enter, which ``passed`` returns."""

    def __init__(self, write: Callable[[str], None], passed: Callable[[], float]):
        self.write = write
        self.passed = passed
        #: the line that waits for its end, and when the last text was written.
        self.open = ""
        self.last = 0.0

    def begin(self, title: str) -> None:
        """Begin a line with what is under way; its result ends it."""
        self.end()
        self.open = f"{self._clock()}{title}: "
        self._put(self.open)

    def end(self, result: str = "") -> None:
        if self.open:
            self._put(progress.folded(result, self.open)[len(self.open) :] + "\n")
        self.open = ""

    def line(self, text: str) -> None:
        self.end()
        self._put(progress.folded(text, self._clock()) + "\n")

    def _clock(self) -> str:
        return f"{self.passed():4.0f} s  "

    def _put(self, text: str) -> None:
        self.last = self.passed()
        self.write(text)


class ScreenBackend:
    """The ports of a run whose progress is shown on a screen.

    Each phase counts its own seconds in the journal.
    """

    def __init__(self, ports: MasterBackend, screen: Screen):
        self.ports = ports
        self.screen = screen
        ports.warn = self._warn_once
        self.warned: set[str] = set()
        #: the phase under way, when it began, and whether it has noted its end.
        self.title = ""
        self.begun = 0.0
        self.ended = False
        #: what the nodes reported last.
        self.observed = Cluster()
        #: what :meth:`gather` returned last; whether the next call does so again, as nothing was changed.
        self.last_look: Seen | None = None
        self.reuses_look = False
        #: whether progress was shown since the line of the phase began: its result needs a line of its own.
        self.slow = False
        #: whether no node had quorum before; after how many seconds it was back, and /etc/pve took a write.
        self.quorum_lost = False
        self.quorum_back = self.writes_back = 0.0

    def __getattr__(self, name: str) -> Any:
        return getattr(self.ports, name)

    def begin_phase(self, title: str) -> None:
        """Begin to count the seconds of a phase, and its line."""
        self.title = title
        self.begun = self.ports.passed()
        self.ended = self.slow = False
        self.screen.begin(title)

    def end_phase(self, report: dict) -> None:
        """Show what became of a phase, unless its line has the plan and all went as planned."""
        if self.screen.open or self.slow or report["retcode"]:
            self._show_result(progress.result_of_phase(report))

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

    def passed(self) -> float:
        return round(self.ports.passed() - self.begun, 2)

    def gather(self) -> Seen:
        if self.last_look is None or not self.reuses_look:
            self.last_look = self.ports.gather()
        self.reuses_look = False
        self.observed, findings = self.last_look
        return self.observed, list(findings)

    def see(self) -> Seen:
        self.observed, findings = self.ports.see()
        return self.observed, findings

    def note(self, event: str, tag: str | int = "run", **data: Any) -> None:
        self.ports.note(event, tag, at=self.passed(), **data)
        if event == "planned":
            self.quorum_lost = not any(row["quorate"] for row in data["state"])
            self._show_result(progress.plan_in_short(data["steps"], self.quorum_lost))
        self.ended = event == "ended"

    def say(self, text: str) -> None:
        if not self.ended and self.screen.passed() - self.screen.last > SLOW_S:
            self.slow = True
            self.screen.line(text.strip())

    def ask(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        heard: Any = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        def listen(name: str, event: dict) -> None:
            self._tell_what_is_back(event.get("return"))
            if heard:
                heard(name, event)

        listener = listen if function in STEP else heard
        return self.ports.ask(names, function, kwarg, wait, listener, grace=grace)

    def _tell_what_is_back(self, outcome: Any) -> None:
        """Say that quorum is back, and that /etc/pve takes writes, as soon as the first node has it again."""
        if not isinstance(outcome, dict):
            return
        lost = self.quorum_lost or outcome.get("without_quorum_s")
        if lost and not self.quorum_back and (outcome.get("seen") or {}).get("quorate") is True:
            self.quorum_back = self.screen.passed()
            self.screen.line(format_message("quorum-back", seconds=self.quorum_back))
        # a step that waits for it has tested it: the mode bits say so some seconds too early
        written = (outcome.get("seconds") or {}).get("writable") is not None
        if written and self.quorum_back and not self.writes_back:
            self.writes_back = self.screen.passed()
            self.screen.line(format_message("writes-back", seconds=self.writes_back))
