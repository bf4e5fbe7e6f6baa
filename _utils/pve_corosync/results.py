"""The result values used in reports and journals."""

from __future__ import annotations

from typing import Literal

Result = Literal[
    "reached",  # the layout is active and verified
    "rebuilt",
    "removed",
    "done",
    "already",  # there was nothing to do
    "test",  # a dry run
    "waiting",  # this node is ready, others must act
    "refused",  # nothing was changed
    "failed",
    "interrupted",  # by the operator
]
#: these end a command with exit code 0
SUCCESSFUL = ("reached", "rebuilt", "removed", "done", "already", "test")
#: journal only: two results for a run with no recorded end, and one for a failed exit checklist
BROKEN_OFF = "broken off"
UNDER_WAY = "under way"
CHECK_FAILED = "not true"
#: these leave work unfinished
UNFINISHED = ("failed", "interrupted", CHECK_FAILED, BROKEN_OFF)
UNSUCCESSFUL = ("refused", *UNFINISHED)
