"""Runs Salt's commands, and systemctl for the master's service, as child processes.

Salt's commands switch to the master's user by themselves, so no file of root's is left in the master's cache.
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

#: seconds to wait for a minion's answer to a quick question, and for ``systemctl is-active``.
ANSWER_S = 10
#: seconds to wait for a minion's sync or state. The Salt command itself may run twice as long.
JOB_S = 300
#: seconds for which a call is repeated at most, while minions reconnect to a restarted master or load new
#: code.
SETTLE_S = 180
PAUSE_S = 1
#: the options that make Salt print each return as one line of JSON, whatever the master's output settings
#: are.
OUTPUT = ("--out=json", "--out-indent=-1", "--out-file=")


class SaltCli:
    """Runs Salt's commands with the master's configuration in a folder. Failures raise ``files.Failed``."""

    def __init__(self, folder: str):
        self.folder = folder

    def is_master_running(self) -> bool:
        """Return whether the service ``salt-master`` is active on this machine."""
        return subprocesses.run(["systemctl", "is-active", "salt-master"], ANSWER_S).rc == 0

    def list_keys(self) -> dict[str, bool]:
        """Return ``{minion: whether its key is accepted}``."""
        folders = self._run_program("salt-key", "--list=all")[-1]
        known = {minion: False for minions in folders.values() for minion in minions}
        return known | dict.fromkeys(folders["minions"], True)

    def run(self, *call: str) -> Any:
        """Call a runner with ``salt-run``, and return its result."""
        return self._run_program("salt-run", *call)[-1]

    def ask(self, target: str, *call: str, wait: int = ANSWER_S) -> dict[str, Any]:
        """Call a function on a compound target, and return ``{minion: its answer, or the text of an error}``.

        The option ``--static`` is not used. It would leave out the minions that are offline, and give ``{}``
        for a late answer (``run`` in salt/cli/batch.py).
        """
        returns = self._run_program("salt", f"--timeout={wait}", "-C", "--", target, *call)
        return {minion: answer for row in returns for minion, answer in row.items()}

    def call(self, minions: Collection[str], *call: str, wait: int = JOB_S) -> dict[str, Any]:
        """Call a function on these minions, and return ``{minion: answer or error text}`` for each."""
        answers = self.ask(f"L@{','.join(minions)}", *call, wait=wait)
        return {minion: answers.get(minion, "no answer") for minion in minions}

    def poll(
        self, minions: Collection[str], function: str, is_wanted: Callable[[Any], bool]
    ) -> dict[str, Any]:
        """Repeat a call until each minion's answer passes ``is_wanted``, or :data:`SETTLE_S` is over.

        :returns: ``{minion: answer}`` of the answers that have passed.
        """
        deadline = time.monotonic() + SETTLE_S
        wanted: dict[str, Any] = {}
        while (pending := sorted({*minions} - {*wanted})) and time.monotonic() < deadline:
            time.sleep(PAUSE_S)
            try:
                answers = self.call(pending, function, wait=ANSWER_S)
            except files.Failed:
                # A master that is starting takes no job yet, so try again. If its service is not active, the
                # systemctl call raises files.Failed and ends the polling.
                subprocesses.output(["systemctl", "is-active", "salt-master"])
                continue
            wanted |= {minion: answer for minion, answer in answers.items() if is_wanted(answer)}
        return wanted

    def restart_master(self) -> None:
        """Restart the service, also after failed starts have exhausted systemd's limit."""
        subprocesses.run(["systemctl", "reset-failed", "salt-master"])
        subprocesses.output(["systemctl", "restart", "salt-master"], JOB_S)

    def _run_program(self, name: str, *arguments: str) -> list[Any]:
        """Run one of Salt's commands, and return the JSON values that it prints, one for each line.

        Lines that are no JSON, such as those of ``show_jid``, are ignored. The list is empty if the target
        matches no minion.
        """
        beside = os.path.join(os.path.dirname(sys.argv[0]), name)
        program = beside if os.path.isfile(beside) else name
        done = subprocesses.run([program, f"--config-dir={self.folder}", *OUTPUT, *arguments], 2 * JOB_S)
        if matches_no_minion(done.out):
            return []
        returns = []
        for line in done.out.encode("latin-1").splitlines():
            with contextlib.suppress(ValueError):
                returns.append(json.loads(line))
        if errors := [row for row in returns if isinstance(row, str)]:
            # Salt prints an exception as a JSON string, so a line that is a plain string means that the
            # command has failed.
            raise files.Failed(f"{name}: {shorten_error(errors[-1])}")
        if not returns or done.late:
            error = done.complaint if done.late else shorten_error(done.err or done.out)
            raise files.Failed(f"{name}: {error}")
        return returns
