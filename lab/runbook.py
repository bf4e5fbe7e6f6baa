"""The runbook, or another page of the manual, as someone follows it: its commands, by section."""

from __future__ import annotations

import re
from pathlib import Path

DOCS = Path(__file__).resolve().parent.parent / "docs"


def read_section(section: str, page: str) -> str:
    """Return the text below a heading of the second level."""
    return (DOCS / page).read_text(encoding="utf-8").split(f"\n## {section}\n")[1].split("\n## ")[0]


def commands(section: str, page: str = "runbook.md") -> list[str]:
    """Return the commands of a section, in its order: the indented lines outside fenced blocks."""
    text = re.sub(r"```.*?```", "", read_section(section, page), flags=re.S)
    return re.findall(r"^(?: {4}| {7})([a-z].+)$", text, re.M)
