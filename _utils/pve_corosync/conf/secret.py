"""Redaction of the key in corosync.conf (``totem { key: … }``): it leaves a node only as a placeholder.

A node's return data goes to Salt's job cache and event bus, which users other than root may read. So a node
hides the key in every text that it sends, and restores its own key in every text that it receives. The
placeholder contains a digest: nodes with different keys have different texts, and neither reveals its key.

A placeholder is shorter than any key that corosync accepts (``TOTEM_PRIVATE_KEY_LEN_MIN``, 128 bytes). So a
file that still has one fails Corosync's check ("key is too short", measured with 3.1.7).
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterable

from pve_corosync.conf.grammar import MAX_LINE

#: matches a line with Corosync's secret (``key: …``) up to the start of the value, even if the option is
#: commented out, follows other words or lacks its colon.
_KEY = re.compile(
    r"(?:[ \t]*#+[ \t]*|[^#]*?(?<![\w-]))key(?:[ \t]*[:=]|[ \t](?![ \t]*\{))", re.ASCII | re.IGNORECASE
)
#: characters that affect how a line is parsed: space, comment sign, brace. If the secret key contains one, so
#: does the placeholder that hides it, so that the line is parsed in the same way.
_SYNTAX_MARKS = " #{"
_PLACEHOLDER = re.compile(rf"secret[{_SYNTAX_MARKS}]*-[0-9a-f]{{16}}\.*")


def hide(text: str) -> str:
    """Return a corosync.conf, damaged or not, with each secret (``key: …``) replaced by a placeholder.

    :param text: The file's content, decoded as Latin-1 (one character per byte).
    """
    return _map_keys(text, lambda value: value if _PLACEHOLDER.fullmatch(value) else _make_placeholder(value))


def restore(text: str, files: Iterable[str]) -> str:
    """Return a text with each placeholder replaced by its key, if one of the files has that key.

    :param files: The contents of corosync.conf files with real keys. They are read one by one, until every
        placeholder is replaced.
    """
    missing = set(_PLACEHOLDER.findall(text))
    if not missing:
        return text
    for file in files:
        keys: dict[str, str] = {}
        _map_keys(file, lambda value: keys.setdefault(_make_placeholder(value), value))
        for placeholder in missing & keys.keys():
            text = text.replace(placeholder, keys[placeholder])
        missing -= keys.keys()
        if not missing:
            break
    return text


def is_hidden(text: str) -> bool:
    """Return whether a text contains a placeholder that :func:`hide` has put in place of a secret key."""
    return _PLACEHOLDER.search(text) is not None


def _make_placeholder(value: str) -> str:
    marks = "".join(mark for mark in _SYNTAX_MARKS if mark in value)
    text = f"secret{marks}-{hashlib.sha256(value.encode('latin-1')).hexdigest()[:16]}"
    # If the line with the secret key is too long for Corosync, pad the placeholder to the key's length. The
    # file with the placeholder is then rejected, just as the real file is.
    return text.ljust(len(value), ".") if len(value) > MAX_LINE - len("key: ") else text


def _map_keys(text: str, change: Callable[[str], str]) -> str:
    """Apply a function to every key value in a text, including continuation lines wrapped by an editor."""
    if "key" not in text.lower():
        return text
    lines = text.split("\n")
    is_in_key = False
    for number, line in enumerate(lines):
        match = _KEY.match(line)
        is_in_key = bool(match or is_in_key and line.strip() and not set(line) & set(":{}#"))
        start = match.end() if match else 0
        if is_in_key and (value := line[start:].strip(" \t\r")):
            lines[number] = line[:start] + line[start:].replace(value, change(value), 1)
    return "\n".join(lines)
