"""The beacon's search for an import that receives no data. A hit only prompts the watch to check."""

from __future__ import annotations

from pve_corosync.node import processes, stalled_transfers, transfers
from pve_corosync.node.processes import ProcessTable


class ImportScan:
    """A repeated search for stalled imports, which remembers the processes that are not imports.

    On an idle node, each search therefore costs little more than a listing of ``/proc``.
    """

    def __init__(self) -> None:
        self._listed: set[int] = set()
        #: the pids that later searches skip, because two searches found them not to be imports. One search is
        #: not enough: a new process may still be the shell that is about to execute the import.
        self._others: set[int] = set()

    def has_silent_import(self) -> bool:
        pids = set(processes.list_pids())
        imports = {process.pid for process in transfers.find_imports(ProcessTable(pids - self._others))}
        self._others = (pids & self._listed) - imports
        self._listed = pids
        # A QEMU with much memory takes long to start, so it may begin to listen after two searches.
        return bool(imports or transfers.list_listeners()) and stalled_transfers.has_silent_import()
