"""Versions of Proxmox's Corosync package."""

from __future__ import annotations

import re

#: with a package older than this version, a node that starts with an outdated corosync.conf can hang
#: ``/etc/pve`` on the other nodes (corosync 2ab885ab).
OLD_FILE_FIX = "3.1.10-pve3"
_VERSION = re.compile(r"(\d+)\.(\d+)\.(\d+)-pve(\d+)")


def is_older(version: str, mended: str) -> bool:
    """Return whether a version of Proxmox's package is older than ``mended``; False for other vendors."""
    have, least = ([tuple(map(int, row)) for row in _VERSION.findall(text)] for text in (version, mended))
    return bool(have) and have < least
