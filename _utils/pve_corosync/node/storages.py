"""The state of this node's storages, according to Proxmox VE."""

from __future__ import annotations

from pve_corosync.node import files, subprocesses
from pve_corosync.tools import storage

#: Seconds for ``pvesm status``. They suffice for one server that is down.
TIMEOUT = 15.0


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
