"""The exception that ends a public function, and the findings on invalid or unknown arguments."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from pve_corosync.api.exit_codes import USAGE
from pve_corosync.findings import Finding, found


def refuse_unknown(function: str, names: Iterable, allowed: Collection[str]) -> None:
    """Raise RunError for arguments that a function does not have.

    Names that start with ``__``, such as Salt's own ``__pub_*``, are ignored.
    """
    if unknown := [str(key) for key in names if key not in allowed and not str(key).startswith("__")]:
        details = {"function": function, "given": [*map(repr, unknown)]}
        raise RunError(
            found("argument-unknown", words=details, argument=", ".join(unknown), allowed=list(allowed))
        )


class RunError(Exception):
    """A run cannot start or continue; ``findings`` says why, ``retcode`` is the exit code."""

    def __init__(self, findings: Finding | Sequence[Finding], retcode: int = USAGE):
        self.findings = list(findings) if isinstance(findings, Sequence) else [findings]
        self.retcode = retcode
        super().__init__("\n".join(item["text"] for item in self.findings))


def bad_argument(name: str, value: Any, reason: str, remedy: str = "") -> Finding:
    """Return the finding for an invalid argument value."""
    details = {"given": repr(value), "why": reason}
    return found("argument-bad", argument=name, value=str(value), words=details, remedy=remedy)
