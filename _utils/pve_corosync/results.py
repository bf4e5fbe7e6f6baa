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
GOOD = ("reached", "rebuilt", "removed", "done", "already", "test")
#: journal only: two results for a run with no recorded end, and one for a failed exit checklist
BROKEN_OFF = "broken off"
UNDER_WAY = "under way"
NOT_TRUE = "not true"
#: these leave work unfinished
OPEN = ("failed", "interrupted", NOT_TRUE, BROKEN_OFF)
BAD = ("refused", *OPEN)
