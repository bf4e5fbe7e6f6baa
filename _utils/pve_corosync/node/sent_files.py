"""This node's record of the versions of ``/etc/pve/corosync.conf`` that were sent, but not seen to arrive.

An aborted step may leave the rename of the new file in Corosync's queue, to be delivered when the network
works again. So the next plan uses higher versions, and accepts such a late file. Corosync keeps messages in
order: once a later write has arrived, no earlier write is pending.
"""

from __future__ import annotations

from pve_corosync.cluster import response_schemas
from pve_corosync.node import files, stored_records

NOTE = f"{files.RUN_DIR}/sent.json"


def read() -> dict[str, int]:
    """Return ``{sha256: config_version}`` of each corosync.conf that may still arrive in ``/etc/pve``.

    A step has begun to write these files, and Corosync may deliver such a write late.
    """
    return stored_records.read(files.path(NOTE), response_schemas.SENT_FILES) or {}


def add(data: bytes, version: int) -> None:
    files.write_json(files.path(NOTE), read() | {files.sha256(data): version})


def clear() -> None:
    files.remove(files.path(NOTE))
