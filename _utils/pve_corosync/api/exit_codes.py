"""The exit codes of the runner's functions."""

from __future__ import annotations

#: Exit codes of the runner functions.
OK = 0
FAILED = 1
USAGE = 2
