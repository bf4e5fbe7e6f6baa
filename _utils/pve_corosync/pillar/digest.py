"""The digest of a pillar, by which the master compares a node's copy with its own. Pure."""

from __future__ import annotations

import hashlib

from pve_corosync.pillar import reader

#: the length of a pillar's digest, in hexadecimal digits.
DIGITS = 12


def compute_digest(pillar: object) -> str:
    """Return a digest of the value of the pillar key ``corosync``; "" for None.

    The digest ignores what a transport may change: the order of keys, their types (JSON has only strings as
    keys), and the types of containers, such as a tuple in place of a list.
    """
    if pillar is None:
        return ""
    text = repr(_sort_keys(reader.plain(pillar)))
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:DIGITS]


def list_differences(own: object, other: object, path: str = "corosync") -> list[tuple[str, str]]:
    """Return ``(path of the key, kind)`` for each difference between two pillars, without the values.

    The kind is ``own`` or ``other`` for a key that only that pillar has, and ``value`` if the values differ.
    """
    if not (isinstance(own, dict) and isinstance(other, dict)):
        return [] if _sort_keys(own) == _sort_keys(other) else [(path, "value")]
    ours, theirs = ({str(key): value for key, value in side.items()} for side in (own, other))
    rows = [(f"{path}:{key}", "own" if key in ours else "other") for key in ours.keys() ^ theirs.keys()]
    for key in ours.keys() & theirs.keys():
        rows += list_differences(ours[key], theirs[key], f"{path}:{key}")
    return sorted(rows)


def _sort_keys(value: object) -> object:
    if isinstance(value, dict):
        return sorted(((str(key), _sort_keys(item)) for key, item in value.items()), key=lambda row: row[0])
    return [_sort_keys(item) for item in value] if isinstance(value, list) else value
