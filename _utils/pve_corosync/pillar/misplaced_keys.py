"""Keys of the pillar ``corosync`` that have lost their indentation. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync.findings import Finding, found
from pve_corosync.pillar import keys, reader
from pve_corosync.pillar.config import parse_pillar


def find_misplaced_keys(pillar: Mapping[str, Any]) -> list[Finding]:
    """Return a warning for each top-level key that ``corosync`` lacks, and that would be valid in it.

    Other formulas have keys such as ``firewall`` and ``token`` too, but with other values.
    """
    own = reader.plain(pillar.get("corosync"))
    if not isinstance(own, dict):
        return []
    return [
        found("pillar-misplaced", key=key)
        for key in keys.TABLE[keys.TOP]
        if key not in own and pillar.get(key) not in (None, {}, [])
        if parse_pillar(own | {key: pillar[key]}).config
    ]
