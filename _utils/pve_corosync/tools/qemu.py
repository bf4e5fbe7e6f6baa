"""Where QEMU keeps a VM's disks, by its monitor, in a form that can be compared with ``pvesm path``.

Proxmox VE names the disk ``scsi0`` ``drive-scsi0``. Up to machine version 9 that is the ID of a ``-drive``,
and since then the name of the top block node (PVE/QemuServer/Blockdev.pm).
"""

from __future__ import annotations

import json
import re
from typing import Any, TypedDict

DRIVE_PREFIX = "drive-"


class MovedDisk(TypedDict):
    """A disk of a running VM for which QEMU uses another volume than the VM's file names."""

    drive: str  #: such as ``scsi0``
    volume: str  #: the volume ID in the VM's file
    path: str  #: the location that QEMU uses


def locate_drives(blocks: list[dict[str, Any]]) -> dict[str, str]:
    """Return ``{drive: location}`` from the answer to ``query-block``; "" for an unknown kind of storage."""
    locations = {}
    for block in blocks:
        if inserted := block.get("inserted"):
            drive = (block["device"] or inserted["node-name"]).removeprefix(DRIVE_PREFIX)
            name = inserted["file"]
            is_tree = name.startswith("json:")
            locations[drive] = _locate_node(json.loads(name[5:])) if is_tree else normalize_path(name)
    return locations


def normalize_path(path: str) -> str:
    """Return a path without Proxmox VE's filter ``zeroinit``, and without the options of an RBD image."""
    return re.sub(r"^(rbd:[^:]+):.*", r"\1", path.strip().removeprefix("zeroinit:"))


def _locate_node(node: dict[str, Any]) -> str:
    """Return the location of the block node below all filters and formats."""
    if child := node.get("file") or node.get("next"):
        return _locate_node(child)
    if "filename" in node:
        return normalize_path(node["filename"])
    if node["driver"] == "rbd":
        return "rbd:" + "/".join(filter(None, (node["pool"], node.get("namespace"), node["image"])))
    if node["driver"] == "iscsi":
        return f"iscsi://{node['portal']}/{node['target']}/{node['lun']}"
    return ""
