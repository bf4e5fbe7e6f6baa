"""An operator who goes from console to console."""

from __future__ import annotations

import contextlib
import subprocess
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from lab.cluster import wait_for

if TYPE_CHECKING:
    from lab.cluster import Lab

#: how a console's line with the command for the next one begins.
NEXT_COMMAND = "\n  salt-call --local "


def type_in_turn(lab: Lab, argv: list[str], timeout: float = 300) -> dict[str, tuple[int, str]]:
    """Type a command on each node, moving on as soon as a console says so or its command ends.

    :returns: ``{node: (exit code, screen)}``, once all commands have ended.
    """
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        processes = {}
        for node in lab.nodes:
            with (folder / node).open("w") as screen:
                process = subprocess.Popen(
                    lab.command(node, argv), stdin=subprocess.DEVNULL, stdout=screen, stderr=screen
                )
            stack.callback(process.kill)
            processes[node] = process
            _wait_for_turn(process, folder / node, timeout)
        return {node: (row.wait(timeout), (folder / node).read_text()) for node, row in processes.items()}


def _wait_for_turn(process: subprocess.Popen, screen: Path, timeout: float) -> None:
    def is_done() -> bool:
        return process.poll() is not None or NEXT_COMMAND in screen.read_text()

    wait_for(is_done, timeout, every=0.02, what=f"the console of {screen.name} to name the next one")
