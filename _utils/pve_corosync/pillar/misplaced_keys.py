"""Keys of the pillar ``corosync`` that have lost their indentation. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync.findings import Finding, found
from pve_corosync.pillar import keys, reader
from pve_corosync.pillar.config import parse_pillar


def find_misplaced_keys(pillar: Mapping[str, Any]) -> list[Finding]:
    """Return a warning for each top-level pillar key that seems to belong under ``corosync``.

    Such a key is missing under ``corosync``, and its value would be valid there. The value is checked because
    other formulas have keys such as ``firewall`` and ``token`` too.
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
