"""Texts that a reader sees, kept as files: one command writes them anew, and the diff is read."""

import os
import pathlib
from collections.abc import Iterable

#: a test writes its file in place of comparing it.
WRITE = os.environ.get("GOLDEN") == "write"
#: the messages have other words than the files (other_words.py), which say nothing then.
OTHER = os.environ.get("WORDS") == "other"


def same(path: pathlib.Path, text: str) -> None:
    """Hold a text against its file."""
    if WRITE:
        path.write_text(text, encoding="utf-8")
    kept = path.read_text(encoding="utf-8") if path.exists() else ""
    assert text == kept or OTHER, f"GOLDEN=write writes {path.name} anew; read the diff"


def read_sections(path: pathlib.Path) -> dict[str, list[str]]:
    """Return ``{heading: paragraphs}`` of a file whose sections begin with ``# heading``."""
    sections = {}
    for section in f"\n\n{path.read_text(encoding='utf-8')}".removesuffix("\n").split("\n\n# ")[1:]:
        heading, *paragraphs = section.split("\n\n")
        sections[heading] = paragraphs
    return sections


def check_sections(path: pathlib.Path, sections: dict[str, list[str]]) -> None:
    """Compare sections with their file; an empty section is omitted."""
    texts = ["\n\n".join([f"# {heading}", *texts]) for heading, texts in sections.items() if texts]
    same(path, "\n\n".join(texts) + "\n")


def check_section(path: pathlib.Path, heading: str, paragraphs: Iterable[str]) -> None:
    """Compare one section with its file. A paragraph that another section has is not repeated."""
    sections = read_sections(path)
    elsewhere = {text for other, texts in sections.items() if other != heading for text in texts}
    own = [text for text in dict.fromkeys(paragraphs) if text not in elsewhere]
    check_sections(path, sections | {heading: own})
