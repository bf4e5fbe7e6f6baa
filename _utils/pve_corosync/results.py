"""The results of commands, and the result of a run that has several phases.

Results are strings, because Salt transmits them and journals store them. Never rename one. Ask the functions
of this module what a result means; do not keep a list of results elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

Result = Literal[
    "reached",  # the layout is active and verified
    "rebuilt",
    "removed",
    "done",
    "already",  # the command found everything as wanted, and changed nothing
    "withdrawn",  # only in older journals: the watch prepared a link change, and did not need it
    "ok",  # a command that leaves the cluster as it is, such as corosync.status, has succeeded
    "true",  # the exit checklist passed
    "ready",
    "written",  # corosync.report has saved a run's report to the file that ``out=`` names
    "off",  # the pillar has no watch
    "planned",
    "test",
    "waiting",  # this node has done its part, and other nodes must still do theirs
    "under way",  # the run is still going: its journal has no final entry yet
    "refused",
    "errors",  # corosync.status has found errors
    "not yet",  # corosync.ready has found a node that must not be rebooted now
    "failed",
    "not true",  # the exit checklist failed
    "interrupted",  # the operator has interrupted the command
    "broken off",  # the run no longer runs, but its journal has no final entry, as after a kill
]


# What a result says about success and about changes to the cluster. Each result is in exactly one group.
CHANGED = {"reached", "rebuilt", "removed", "done"}
UNCHANGED = {"already", "withdrawn", "ok", "true", "ready", "written", "off"}
PREVIEW = {"planned", "test"}
PENDING = {"waiting", "under way"}
#: failures that changed nothing
REJECTED = {"refused", "errors", "not yet"}
#: failures after which the change may be half done, so that the operator must repeat or repair it
UNFINISHED = {"failed", "not true", "interrupted", "broken off"}

BROKEN_OFF: Result = "broken off"
UNDER_WAY: Result = "under way"
#: phases that change no configuration, whatever their result.
READ_ONLY_PHASES = ("probe", "replication", "exit checklist")


def is_success(result: Result) -> bool:
    """Return whether a result ends a command with exit code 0."""
    return result in CHANGED | UNCHANGED | PREVIEW


def is_failure(result: Result) -> bool:
    """Return whether a result is a refusal or a failure. A pending result is neither that nor a success."""
    return result in REJECTED | UNFINISHED


def is_unfinished(result: Result) -> bool:
    return result in UNFINISHED


def is_preview(result: Result) -> bool:
    return result in PREVIEW


def may_have_changed(result: Result, phase: str = "") -> bool:
    """Return whether a command or a phase has changed the cluster, or may have before it stopped."""
    return result in CHANGED | PENDING | UNFINISHED and phase not in READ_ONLY_PHASES


def combine_attempts(first: Result, second: Result) -> Result:
    """Return the overall result of a link change that tried one layout, and then switched to a second."""
    if is_failure(second):
        return second if is_unfinished(second) else "failed"
    return second if first == "already" else "reached"


def combine_phases(phases: Sequence[tuple[str, Result]]) -> Result:
    """Return the result of a whole run.

    :param phases: the name and the result of each phase, in order; not empty.
    """
    first = phases[0][1]
    failures = [result for _phase, result in phases if is_failure(result)]
    if failures:
        # a refusal after the first phase leaves the run half done
        return failures[-1] if is_unfinished(failures[-1]) or len(phases) == 1 else "failed"
    if first == "already" and any(may_have_changed(result, phase) for phase, result in phases):
        return "reached"
    return first
