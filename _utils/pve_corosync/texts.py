"""Text helpers: cleaning for a terminal, lines, numbers, and parts of sentences. Pure."""

from __future__ import annotations

import contextlib
import re
from typing import Any

from pve_corosync import timespec
from pve_corosync.timespec import format_duration

#: the most bytes that are read of one file. A hosts file of 10,000 lines, or the network configuration of
#: 4,094 VLANs and their bridges, has less than 1 MiB.
MAX_FILE = 16 * 2**20
TOO_LARGE = "it is larger than the limit of 16 MiB; find out what has filled it, and shorten it"

_CONTROL = re.compile(
    r"\x1b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(?:\x07|\x1b\\)?|[@-_])"
    r"|[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]"
)
#: the first brace of an expression, a statement or a comment of Jinja.
_JINJA_START = re.compile(r"\{(?=[{%#])")


def clean(text: str) -> str:
    """Return a text without escape sequences and other control characters; line ends and tabs stay."""
    return text if type(text) is str and text.isprintable() else _CONTROL.sub("", text)


def decode_utf8(data: bytes | str) -> str:
    """Return a file as an editor shows it: each line as UTF-8, or as Latin-1 if it is no UTF-8.

    Files and the output of programs are read with one character per byte. A path in such a text must pass
    through here before it is parsed, opened or shown.

    :param data: bytes, or text with one character per byte.
    """
    lines = (data if isinstance(data, str) else data.decode("latin-1")).split("\n")
    for number, line in enumerate(lines):
        with contextlib.suppress(UnicodeError):
            lines[number] = line.encode("latin-1").decode("utf-8")
    return "\n".join(lines)


def escape_jinja(text: str) -> str:
    """Return a text that Jinja leaves as it is. Between double quotes, YAML reads it as the original."""
    return _JINJA_START.sub(r"\\x7B", text)


def split_lines(text: str) -> list[str]:
    """Return the lines of a file or of a program's output, without their ends (LF or CRLF).

    ``str.splitlines`` also cuts at form feeds and at U+0085. In text with one character per byte, that is the
    second byte of UTF-8 letters such as Å, and the rest of a comment would count as configuration.
    """
    lines = text.split("\n")
    if not lines[-1]:
        lines.pop()
    return [line.removesuffix("\r") for line in lines]


def parse_integer(value: Any) -> int | None:
    """Return a whole number given as int or as digits, or None for anything else.

    :param value: int or str; bool is refused, because YAML makes it of ``yes``.
    """
    if isinstance(value, bool):
        return None
    if isinstance(value, int) or (isinstance(value, str) and value.isascii() and value.isdigit()):
        return int(value)
    return None


def lasting(seconds: float) -> str:
    """Return a time that is over, in its greatest unit of which there are two."""
    return format_duration(seconds, is_rough=True)


def on_purpose(planned: dict[str, Any], now: float) -> str:
    """Return until when a planned failover lasts, with its reason.

    :param planned: of ``cluster.layouts.pinned_layout.get_planned_failover``.
    """
    until = timespec.format_with_zone(planned["until"], planned.get("offset"), now)
    return f"on purpose until {until}" + (f" ({planned['why']})" if planned["why"] else "")
