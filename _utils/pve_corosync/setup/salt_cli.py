"""Salt's commands and the master's service, as child processes.

The commands become the master's user by themselves, so root leaves no file in the master's cache.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
import time
from collections.abc import Callable, Collection
from typing import Any

from pve_corosync.cluster.responses import shorten_error
from pve_corosync.node import files, subprocesses
from pve_corosync.tools.salt_errors import matches_no_minion

#: seconds for a minion's answer to a quick question, and for a sync or a state.
ANSWER_S = 10
JOB_S = 300
#: seconds in which minions reconnect to a restarted master, or load new code.
SETTLE_S = 180
PAUSE_S = 1
#: one line of JSON for each return. These options outrank the master's settings for output.
OUTPUT = ("--out=json", "--out-indent=-1", "--out-file=")


class SaltCli:
    """The commands of the master whose configuration is in a folder. Failures raise ``files.Failed``."""

    def __init__(self, folder: str):
        self.folder = folder

    def is_master_running(self) -> bool:
        """Return whether this machine runs the service that setup restarts."""
        return subprocesses.run(["systemctl", "is-active", "salt-master"], ANSWER_S).rc == 0

    def list_keys(self) -> dict[str, bool]:
        """Return ``{minion: whether its key is accepted}``."""
        folders = self._run_program("salt-key", "--list=all")[-1]
        known = {minion: False for minions in folders.values() for minion in minions}
        return known | dict.fromkeys(folders["minions"], True)

    def run(self, *call: str) -> Any:
        """Return what a runner returns."""
        return self._run_program("salt-run", *call)[-1]

    def ask(self, target: str, *call: str, wait: int = ANSWER_S) -> dict[str, Any]:
        """Return ``{minion: its answer, or the text of an error}`` for a compound target.

        ``--static`` would leave out the minions that are offline, and give ``{}`` for a late answer
        (``run`` in salt/cli/batch.py).
        """
        returns = self._run_program("salt", f"--timeout={wait}", "-C", "--", target, *call)
        return {minion: answer for row in returns for minion, answer in row.items()}

    def call(self, minions: Collection[str], *call: str, wait: int = JOB_S) -> dict[str, Any]:
        """Return what :meth:`ask` does, with an entry for each of these minions."""
        answers = self.ask(f"L@{','.join(minions)}", *call, wait=wait)
        return {minion: answers.get(minion, "no answer") for minion in minions}

    def poll(
        self, minions: Collection[str], function: str, is_wanted: Callable[[Any], bool]
    ) -> dict[str, Any]:
        """Repeat a call for up to :data:`SETTLE_S`, and return the wanted answers."""
        deadline = time.monotonic() + SETTLE_S
        wanted: dict[str, Any] = {}
        while (pending := sorted({*minions} - {*wanted})) and time.monotonic() < deadline:
            time.sleep(PAUSE_S)
            try:
                answers = self.call(pending, function, wait=ANSWER_S)
            except files.Failed:  # a master that is starting takes no job yet
                subprocesses.output(["systemctl", "is-active", "salt-master"])
                continue
            wanted |= {minion: answer for minion, answer in answers.items() if is_wanted(answer)}
        return wanted

    def restart_master(self) -> None:
        """Restart the service, also after failed starts have exhausted systemd's limit."""
        subprocesses.run(["systemctl", "reset-failed", "salt-master"])
        subprocesses.output(["systemctl", "restart", "salt-master"], JOB_S)

    def _run_program(self, name: str, *arguments: str) -> list[Any]:
        """Return the mappings and lists that a command prints, without the lines of ``show_jid`` and such."""
        beside = os.path.join(os.path.dirname(sys.argv[0]), name)
        program = beside if os.path.isfile(beside) else name
        done = subprocesses.run([program, f"--config-dir={self.folder}", *OUTPUT, *arguments], 2 * JOB_S)
        if matches_no_minion(done.out):
            return []
        returns = []
        for line in done.out.encode("latin-1").splitlines():
            with contextlib.suppress(ValueError):
                returns.append(json.loads(line))
        if errors := [row for row in returns if isinstance(row, str)]:  # Salt prints an exception so
            raise files.Failed(f"{name}: {shorten_error(errors[-1])}")
        if not returns or done.late:
            error = done.complaint if done.late else shorten_error(done.err or done.out)
            raise files.Failed(f"{name}: {error}")
        return returns
