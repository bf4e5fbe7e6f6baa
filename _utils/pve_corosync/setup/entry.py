"""The entry point of ``corosync_master.setup`` and ``.remove``: checks arguments, builds the report."""

import contextlib
import os
from collections.abc import Iterator
from typing import Any

from pve_corosync.adapters.base import ignore_hangup
from pve_corosync.api import exit_codes
from pve_corosync.api.arguments import Flag, Line, SomeNames
from pve_corosync.api.errors import RunError
from pve_corosync.api.public_function import PublicFunction
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.node import files
from pve_corosync.node.etc_pve_lock import flock
from pve_corosync.pillar.reader import LayoutError
from pve_corosync.report import Report
from pve_corosync.results import Result
from pve_corosync.setup.install import Setup
from pve_corosync.setup.master_change import MasterChange
from pve_corosync.setup.removal import Removal
from pve_corosync.setup.salt_cli import SaltCli


def run_command(name: str, folder: str, arguments: dict[str, Any]) -> Report:
    """Run ``setup`` or ``remove`` for the master whose configuration is in a folder."""

    def prepare(
        tgt: Line, test: Flag = False, protect: Flag | None = None, force: SomeNames | None = None
    ) -> MasterChange:
        cli = SaltCli(folder)
        return Setup(cli, tgt, test, protect) if name == "setup" else Removal(cli, tgt, test, force or [])

    report: Report = {"do": f"master_{name}", "done": [], "findings": [], "retcode": exit_codes.OK}
    result: Result
    is_preview = False
    try:
        if arguments.get("tgt") is None:
            raise RunError(found("setup-target", "missing", words={"function": f"corosync_master.{name}"}))
        with _working_in(folder):
            change = prepare(**PublicFunction(prepare).parse_arguments((), arguments).arguments)
            is_preview = change.test
            report |= {"done": change.done, "findings": change.findings, "verdicts": change.verdicts}
            report["next"] = change.run()
        result = "test" if is_preview else "done"
        result = result if change.done else "already"
    except (RunError, LayoutError) as exc:
        report["findings"] += exc.findings
        report["retcode"] = exit_codes.FAILED
        result = "failed" if report["done"] and not is_preview else "refused"
    return report | {"result": result, "summary": format_message(f"setup-result/{result}", name=name)}


@contextlib.contextmanager
def _working_in(folder: str) -> Iterator[None]:
    """Lock the master's configuration folder against another setup or removal, for the length of the block.

    Meanwhile, the umask lets the master's user read new files, and a system error is raised as a ``RunError``
    with a finding.
    """
    with contextlib.ExitStack() as stack, ignore_hangup():
        stack.callback(os.umask, os.umask(0o022))
        try:
            handle = os.open(folder, os.O_RDONLY)
            stack.callback(os.close, handle)
            if not flock(handle):
                raise RunError(found("setup-failed", "busy"))
            yield
        except (OSError, files.Failed) as exc:
            raise RunError(found("setup-failed", words={"error": files.why(exc)})) from exc
