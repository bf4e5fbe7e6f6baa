"""The key in a corosync.conf (``totem { key: … }``) stays on the nodes: elsewhere a stand-in has its place.

What a node returns ends in Salt's job cache and on its event bus, which others than root may read. So a node
hides the key in every text that leaves it, and puts its own back into a text that it gets. The stand-in has a
digest: two nodes with different keys have different texts, and neither shows its key.

A stand-in is shorter than any key that corosync takes (``TOTEM_PRIVATE_KEY_LEN_MIN``, 128 bytes). A node with
the code of an earlier release, which does not know it, refuses the file when it checks it ("key is too
short", measured with 3.1.7), and writes nothing.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterable

from pve_corosync.conf.grammar import MAX_LINE

#: a line up to the key's value: commented out, behind other words on a damaged line, or without its colon.
_KEY = re.compile(
    r"(?:[ \t]*#+[ \t]*|[^#]*?(?<![\w-]))key(?:[ \t]*[:=]|[ \t](?![ \t]*\{))", re.ASCII | re.IGNORECASE
)
#: what a reader of the file minds in a value stays to be seen: a blank, a brace, a comment sign.
_SHOWN = " #{"
_STAND_IN = re.compile(rf"secret[{_SHOWN}]*-[0-9a-f]{{16}}\.*")


def hide(text: str) -> str:
    """Return a corosync.conf, damaged or not, with a stand-in for each key in it.

    :param text: one character per byte.
    """
    return _each(text, lambda value: value if _STAND_IN.fullmatch(value) else _stand_in(value))


def restore(text: str, files: Iterable[str]) -> str:
    """Return a text with the keys back that stand-ins are there for, as far as these files have them.

    :param files: asked one by one, as long as a key is missing.
    """
    missing = set(_STAND_IN.findall(text))
    if not missing:
        return text
    for file in files:
        keys: dict[str, str] = {}
        _each(file, lambda value: keys.setdefault(_stand_in(value), value))
        for stand_in in missing & keys.keys():
            text = text.replace(stand_in, keys[stand_in])
        missing -= keys.keys()
        if not missing:
            break
    return text


def is_hidden(text: str) -> bool:
    """Tell whether a stand-in is in a text."""
    return _STAND_IN.search(text) is not None


def _stand_in(value: str) -> str:
    shown = "".join(mark for mark in _SHOWN if mark in value)
    text = f"secret{shown}-{hashlib.sha256(value.encode('latin-1')).hexdigest()[:16]}"
    # corosync takes no line that is too long, so this one must stay so
    return text.ljust(len(value), ".") if len(value) > MAX_LINE - len("key: ") else text


def _each(text: str, change: Callable[[str], str]) -> str:
    """Change the value of every key in a text, and of the lines that an editor broke it into."""
    if "key" not in text.lower():
        return text
    lines = text.split("\n")
    inside = False
    for number, line in enumerate(lines):
        found = _KEY.match(line)
        inside = bool(found or inside and line.strip() and not set(line) & set(":{}#"))
        start = found.end() if found else 0
        if inside and (value := line[start:].strip(" \t\r")):
            lines[number] = line[:start] + line[start:].replace(value, change(value), 1)
    return "\n".join(lines)
