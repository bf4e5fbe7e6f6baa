"""Reading returns from the master's local job cache, to prove that no other minion has forged an answer.

A minion can send events with any tag and ``id``, and Salt passes them on (``_minion_event`` in
salt/daemons/masterapi.py). Salt stores only real returns, each just after its event (``store_job`` in
salt/utils/job.py). Salt's ``get_jid`` would read the returns of all minions for every answer, so this module
reads the one minion's file (salt/returners/local_cache.py).
"""

from __future__ import annotations

import logging
import os
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

import salt.payload
import salt.utils.jid
from pve_corosync.node import files, free_space
from salt.exceptions import SaltDeserializationError

log = logging.getLogger(__name__)

RETURN_FILE = "return.p"
#: with less free space, the disk of the master's job cache counts as full: Salt may publish a job and then
#: fail to store its returns.
MIN_FREE_BYTES = 2**20


class LocalJobCache:
    """The job cache of a master, for one command; it implements ``job_returns.JobCache``."""

    def __init__(self, opts: Mapping[str, Any]):
        self.opts = opts
        self.folder = Path(opts.get("cachedir") or "", "jobs")
        self._is_restart_pending: bool | None = None

    def is_enabled(self, jid: str) -> bool:
        """Return whether Salt is configured to store returns in this cache, and has a folder for the job."""
        opts = self.opts
        is_local = opts.get("master_job_cache") == "local_cache" and not opts.get("ext_job_cache")
        # With ``cluster_id``, the cache counts as off, because another master may receive the return.
        if not (is_local and opts.get("job_cache")) or opts.get("cluster_id"):
            return False
        return os.path.isdir(self._get_job_folder(jid))

    def read_return(self, jid: str, minion: str) -> dict | None:
        """Return a minion's ``return``, ``retcode`` and ``success``; None if Salt has not stored them.

        :raises OSError: they are stored, and cannot be read.
        """
        path = self._get_job_folder(jid) / minion / RETURN_FILE
        try:
            with path.open("rb") as file:
                stored = salt.payload.load(file)
        except FileNotFoundError:
            return None
        except SaltDeserializationError as exc:
            raise OSError(f"{path} is damaged") from exc
        if not isinstance(stored, dict):
            raise OSError(f"{path} is damaged")
        return stored

    def may_lose_returns(self, minions: Collection[str]) -> bool:
        """Return whether Salt may fail to store returns although the configuration enables the job cache.

        That happens if the disk is full, or if the running master predates the configuration.

        :param minions: A return of one of these minions, stored since the master started, proves that the
            running master has the cache enabled.
        """
        if self._is_restart_pending is None:
            started = files.changed(self.opts.get("pidfile") or "")
            is_edited = started and self._find_last_edit() > started
            self._is_restart_pending = bool(is_edited) and not self._has_return_since(started, minions)
            if self._is_restart_pending:
                log.info("the master's configuration is newer than its process, which has stored no return")
        return self._is_restart_pending or self._is_disk_full()

    def _get_job_folder(self, jid: str) -> Path:
        return Path(salt.utils.jid.jid_dir(jid, str(self.folder), self.opts["hash_type"]))

    def _find_last_edit(self) -> float:
        """Return when the master's configuration was last changed.

        The time of the folder ``master.d`` counts too, because only that shows the deletion of a drop-in.
        """
        main = Path(self.opts["conf_file"])
        drop_ins = main.with_name("master.d")
        return max(files.changed(str(path)) for path in (main, drop_ins, *drop_ins.glob("*.conf")))

    def _has_return_since(self, since: float, minions: Collection[str]) -> bool:
        paths = self.folder.glob(f"*/*/*/{RETURN_FILE}")
        try:
            return any(path.parent.name in minions and files.changed(str(path)) >= since for path in paths)
        except OSError:
            # Salt has deleted an old job's folder during the search. Report that no return was found.
            return False

    def _is_disk_full(self) -> bool:
        try:
            return bool(free_space.find_write_error(str(self.folder), MIN_FREE_BYTES))
        except OSError:
            return True
