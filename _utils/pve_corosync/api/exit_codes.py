"""The exit codes of the runner's functions."""

#: The exit code of a function that has succeeded.
OK = 0
FAILED = 1
USAGE = 2
