"""The live progress of a failover: a line for each phase, and one when quorum returns."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from pve_corosync.messages import format_message
from pve_corosync.render import progress
from pve_corosync.report import Report

#: seconds without output after which a phase's detailed progress is shown, too.
SLOW_S = 20.0


class ProgressScreen:
    """A writer of progress lines, each prefixed with the seconds that ``elapsed`` returns.

    :param is_terminal: Whether the output is a terminal. A line can then be overwritten, so the title of a
        phase is shown while the phase runs.
    """

    def __init__(self, write: Callable[[str], None], elapsed: Callable[[], float], is_terminal: bool = False):
        self.elapsed = elapsed
        self._write = write
        self._is_terminal = is_terminal
        self._last_write = 0.0
        self._warnings: set[str] = set()
        #: the title of the current phase.
        self._title = ""
        #: whether ``_title`` has yet to be printed.
        self._is_title_due = False
        #: whether details followed the phase's line, so that its result needs a new line.
        self._has_details = False

    def begin_phase(self, title: str) -> None:
        """Start a phase. Its title is printed later, with its plan or result, or before its first detail."""
        self._title = title
        self._is_title_due = True
        self._has_details = False
        # On a terminal, show the phase's title at once, and end it with a carriage return. The next line
        # starts with the same title, and overwrites this one.
        if self._is_terminal:
            self._write(progress.format_phase_line(f"{title}:", self.elapsed()).splitlines()[0] + "\r")

    def end_phase(self, report: Report) -> None:
        """Print the line ``title: result`` of a phase.

        It is left out if ``title: summary of the steps`` is printed already, no details have followed, and
        the phase has succeeded.
        """
        if self._is_title_due or self._has_details or report["retcode"]:
            self._show_result(progress.format_phase_result(report))

    def finish(self) -> None:
        """Separate the progress from the report that follows."""
        self._write("\n")

    def show_plan(self, steps: Sequence[dict], quorum_lost: bool, rollback_layout: str = "") -> None:
        """Show a summary of a phase's steps, or of the rollback's steps if ``rollback_layout`` is given."""
        plan = progress.summarize_plan(steps, quorum_lost)
        if rollback_layout:
            self._show_detail(format_message("going-back/plan", layout=rollback_layout, plan=plan))
        else:
            self._show_result(plan)

    def show_line(self, text: str) -> None:
        """Show a line, such as the chosen layout or the return of quorum, below the phase's title."""
        if self._is_title_due:
            self._show_result(format_message("phase-under-way"))
        self._last_write = self.elapsed()
        self._write(progress.format_phase_line(text, self._last_write) + "\n")

    def show_warning(self, text: str) -> None:
        """Show an urgent line, once."""
        if text not in self._warnings:
            self._warnings.add(text)
            self._show_detail(text)

    def show_if_slow(self, text: str) -> None:
        """Show a line of detail if there has been no output for :data:`SLOW_S`."""
        if self.elapsed() - self._last_write > SLOW_S:
            self._show_detail(text)

    def _show_detail(self, text: str) -> None:
        if text.strip():
            self._has_details = True
            self.show_line(text.strip())

    def _show_result(self, text: str) -> None:
        self._is_title_due = False
        self.show_line(f"{self._title}: {text}")
