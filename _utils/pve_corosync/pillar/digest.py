"""The digest of a pillar, by which the master compares a node's copy with its own. Pure."""

from __future__ import annotations

import hashlib

from pve_corosync.pillar import reader

#: of the digest of a pillar.
DIGITS = 12


def compute_digest(pillar: object) -> str:
    """Return a digest of the pillar key `corosync`, "" where there is none.

    :param pillar: its value; the order of keys, and what a transport makes of its types (JSON has no keys but
        texts), do not count.
    """
    if pillar is None:
        return ""
    text = repr(_sort_keys(reader.plain(pillar)))
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:DIGITS]


def _sort_keys(value: object) -> object:
    if isinstance(value, dict):
        return sorted(((str(key), _sort_keys(item)) for key, item in value.items()), key=lambda row: row[0])
    return [_sort_keys(item) for item in value] if isinstance(value, list) else value
