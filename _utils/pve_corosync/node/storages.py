"""The state of this node's storages, according to Proxmox VE."""

from __future__ import annotations

import os

from pve_corosync.node import files, subprocesses
from pve_corosync.tools import storage

#: Seconds for ``pvesm status``. They suffice for one server that is down.
TIMEOUT = 15.0
#: exists from a node's join until all disks of its guests were seen on it.
DOUBT_FILE = f"{files.STATE_DIR}/disks-in-doubt"


def read_states(timeout: float = TIMEOUT, config: str = "") -> dict[str, bool]:
    """Return ``{storage: whether it is active}`` of the storages that are enabled on this node.

    Like pvestatd, ``pvesm status`` activates what it can. It asks all storages in turn, even with
    ``--storage``, so one mount that hangs leaves the state of all unknown.

    :param config: the content of ``storage.cfg``.
    :raises files.Failed: it fails, or does not answer in time.
    :raises OutputError: it prints something else than its table.
    """
    timeout = storage.extend_status_timeout(timeout, storage.parse_storages(config, files.host()).values())
    return storage.parse_states(subprocesses.output(["pvesm", "status"], timeout))


def list_volumes(name: str) -> set[str] | None:
    """Return the volumes of a storage; None if it cannot be read, such as a pool that is not imported."""
    result = subprocesses.run(["pvesm", "list", name], timeout=TIMEOUT)
    return storage.parse_volumes(result.out) if result.rc == 0 else None


def has_disks_in_doubt() -> bool:
    """Return whether guests of this node may have lost their disks in a reinstallation."""
    return os.path.exists(files.path(DOUBT_FILE))


def set_disks_in_doubt(is_in_doubt: bool) -> None:
    if is_in_doubt:
        files.write_json(files.path(DOUBT_FILE), {})
    else:
        files.remove(files.path(DOUBT_FILE))
