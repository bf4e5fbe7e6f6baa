"""The kinds of error that Salt returns as plain text in place of a function's result.

Sources: salt/minion.py (_thread_return), salt/loader/lazy.py (missing_fun_string).
"""

from __future__ import annotations

from typing import Literal

SaltError = Literal["unavailable", "damaged", "import-failed", "bad-arguments"]
#: the error of a node during an upgrade (``node.upgrade``). Salt passes on only the text of an exception, so
#: the text is the code.
UPGRADE_ERROR = "an upgrade is under way here, try again in some seconds"
#: the beginning of the error of a node that another run has locked. This text serves as an error code, too.
BUSY_ERROR = "this node is being changed by run"
#: the beginning of the error of a node that puts the reload of a service off; also an error code.
OWED_ERROR = "packages are being installed"


def classify_error(text: str) -> SaltError | None:
    """Return the kind of an error, or None for any other text.

    ``unavailable``: the minion lacks the function. ``import-failed``: the function's module could not import
    this package. ``bad-arguments``: a TypeError, to which Salt appends the function's docstring.
    ``damaged``: the import failed because the package's archive is not whole.
    """
    if "is not available" in text:
        return "unavailable"
    if "returned False" in text and "pve_corosync" in text:
        return "damaged" if "/__code__.zip " in text else "import-failed"
    return "bad-arguments" if text.startswith("Passed invalid arguments") else None


def is_upgrade_error(text: str) -> bool:
    return UPGRADE_ERROR in text


def is_busy_error(text: str) -> bool:
    return BUSY_ERROR in text


def is_owed_error(text: str) -> bool:
    return OWED_ERROR in text


def matches_no_minion(output: str) -> bool:
    """Return whether the command ``salt`` has found no minion for its target."""
    return output.startswith("No minions matched")


def strip_prefix(text: str) -> str:
    """Return the message of a CommandExecutionError without the word that Salt puts in front of it."""
    return text.removeprefix("ERROR: ")
