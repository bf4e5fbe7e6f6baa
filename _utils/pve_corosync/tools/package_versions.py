"""Versions of Proxmox's Corosync package."""

from __future__ import annotations

import re

#: before it, a node that starts with an old file can hang ``/etc/pve`` on the others (corosync 2ab885ab).
OLD_FILE_FIX = "3.1.10-pve3"
_VERSION = re.compile(r"(\d+)\.(\d+)\.(\d+)-pve(\d+)")


def is_older(version: str, mended: str) -> bool:
    """Tell whether a version of Proxmox's package is older; one of another vendor never is."""
    have, least = ([tuple(map(int, row)) for row in _VERSION.findall(text)] for text in (version, mended))
    return bool(have) and have < least
