"""``corosync.confirm``: keeps a change that was made with ``confirm=SECONDS``, by cancelling its rollback."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.report import Report
from pve_corosync.run.backend import MasterBackend


def confirm(cluster: str, members: Iterable[str], skip: list[str], backend: MasterBackend) -> Report:
    """Cancel the pending rollback on all nodes, and return the report.

    :param cluster: The name of the cluster.
    :param members: The names of all nodes of the cluster.
    :param skip: The nodes that are not called.
    """
    nodes = [name for name in members if name not in skip]
    answers = backend.call_nodes(nodes, "corosync.disarm_back", {}, backend.settings["gather_timeout"])
    # A node returns the layout of the cancelled rollback, or None if it had none. phases.values() takes a
    # bare string for an error, so wrap each successful answer in a dict.
    wrapped = {
        name: event | {"return": {"layout": event.get("return")}}
        for name, event in answers.items()
        if event.get("success", True) and not event.get("retcode")
    }
    values, failures = phases.values(nodes, answers | wrapped)
    details = {"again": commands.command("confirm", skip=skip)}
    findings = [
        found("phase-failed", "confirm", words=details, node=name, error=text)
        for name, text in sorted(failures.items())
    ]
    confirmed = sorted({row["layout"] for row in values.values()} - {None})
    key = "confirmed" if confirmed else "confirmed/none"
    return {
        "cluster": cluster,
        "nodes": {name: row["layout"] for name, row in values.items()},
        "findings": findings,
        "summary": format_message("confirmed/not" if failures else key, layouts=confirmed),
        "result": "failed" if failures else "done",
        "retcode": exit_codes.FAILED if failures else exit_codes.OK,
    }
