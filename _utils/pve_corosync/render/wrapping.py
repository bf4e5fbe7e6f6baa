"""Wrapping texts and commands to the terminal's width. Pure."""

from __future__ import annotations

import contextlib
import contextvars
import re
import textwrap
from collections.abc import Iterator

WIDTH = 80
_CURRENT_WIDTH = contextvars.ContextVar("width", default=WIDTH)
#: matches the short commands that must stay on one line, even inside text from a node.
_COMMAND = re.compile(
    r"pillar='[^']*'|systemctl \w+ \S+|salt (?:-L )?\S+ \w+\.\w+(?: SHA256:\S+)?"
    r"|pvesr \w+ \S+ --\w+(?: 1\b)?"
    r"|(?:salt-run|salt-call --local) [\w.]+(?: [\w.-]+)?(?: \w+=[^\s';]+)*"
)
#: a word of a command line, including its quoted parts.
_WORD = re.compile(r"(?:'[^']*'|[^\s'])+")


@contextlib.contextmanager
def limit_width(width: int) -> Iterator[None]:
    """Limit the width of all lines rendered in this context."""
    token = _CURRENT_WIDTH.set(width)
    try:
        yield
    finally:
        _CURRENT_WIDTH.reset(token)


def get_width() -> int:
    """Return the maximum line width in this context."""
    return _CURRENT_WIDTH.get()


def wrap_text(text: str, indent: str = "", first: str = "") -> list[str]:
    """Wrap a text to the current width, without breaking words or the commands that ``_COMMAND`` matches.

    :param indent: The prefix of continuation lines.
    :param first: The prefix of the first line.
    """
    lines = textwrap.wrap(
        _COMMAND.sub(lambda match: match[0].replace(" ", "\0"), text),
        get_width(),
        initial_indent=first,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace("\0", " ") for line in lines]


def split_command(line: str) -> list[str]:
    """Split a command line into words as a shell does, but keep the quotes."""
    return _WORD.findall(line)


def format_command_lines(command: str, title: str = "  ") -> list[str]:
    """Return the lines of a command after its title; a long command is continued with a backslash."""
    if not command:
        return []
    lines = [title[:-1]]
    for part in split_command(command):
        if len(lines[-1]) + len(part) + 3 > get_width() and lines[-1] != title[:-1]:
            lines[-1] += " \\"
            lines.append("     ")
        lines[-1] += f" {part}"
    return lines


def remove_paragraph(text: str, lines: list[str]) -> str:
    """Return ``text`` without the paragraph that has the same words as ``lines``, however it is wrapped.

    If that is the only paragraph, return the text unchanged.
    """

    def list_words(paragraph: str) -> list[str]:
        return [word for word in paragraph.split() if word != "\\"]

    words = list_words(" ".join(lines))
    return "\n\n".join(part for part in text.split("\n\n") if list_words(part) != words) or text
