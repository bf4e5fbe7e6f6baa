"""The beacon's search for an import that has fallen silent. It is only a hint for the watch to check."""

from __future__ import annotations

from pve_corosync.node import processes, stalled_transfers, transfers
from pve_corosync.node.processes import ProcessTable


class ImportScan:
    """Repeated searches. On an idle node, each costs little more than a listing of ``/proc``."""

    def __init__(self) -> None:
        self._listed: set[int] = set()
        #: the processes that were no import at two searches. At its first, one may still have been a shell.
        self._others: set[int] = set()

    def has_silent_import(self) -> bool:
        pids = set(processes.list_pids())
        imports = {process.pid for process in transfers.find_imports(ProcessTable(pids - self._others))}
        self._others = (pids & self._listed) - imports
        self._listed = pids
        return bool(imports) and stalled_transfers.has_silent_import()
