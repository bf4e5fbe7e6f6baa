"""The storages of a node around its reboot: those that were active are waited for before guests return."""

from __future__ import annotations

from collections.abc import Sequence

from pve_corosync.cluster import response_schemas
from pve_corosync.members.procedure import Procedure, Stopped
from pve_corosync.messages import format_message
from pve_corosync.tools import salt_errors

#: seconds for a node's answer, and between two questions.
ASK_S = 45
PAUSE_S = 3.0


def list_active(run: Procedure, node: str) -> list[str]:
    """Return the storages that are active on a node; none if it has an earlier release, which does not say.

    :raises Stopped: Proxmox VE does not answer, and that is not forced.
    """
    states, error = _fetch_states(run, node)
    if error:
        text = format_message("reboot/storage-unknown", node=node, error=error)
        if salt_errors.classify_error(error) != "unavailable" and "reboot-unread" not in run.request.force:
            raise Stopped(format_message("reboot/storage-unknown/force", text=text))
        run.backend.report_progress(text)
    return sorted(name for name, is_active in states.items() if is_active)


def wait_until_active(run: Procedure, node: str, storages: Sequence[str], patience: float) -> None:
    """Wait until storages are active on a node again. One that was removed or disabled is not waited for."""

    def describe_missing() -> str:
        states, error = _fetch_states(run, node)
        missing = error or ", ".join(name for name in storages if not states.get(name, True))
        if missing:
            run.backend.sleep(PAUSE_S)
        return missing

    if not storages:
        return
    run.backend.report_progress(format_message("reboot/until-storage", node=node))
    if missing := run.wait_for(node, format_message("reboot/storage", node=node), patience, describe_missing):
        raise Stopped(format_message("reboot/storage-down", node=node, missing=missing))


def _fetch_states(run: Procedure, node: str) -> tuple[dict[str, bool], str]:
    responses, failures = run.ask([node], "corosync.storage_states", {}, ASK_S)
    if failures:
        return {}, failures[node]
    states, error = response_schemas.checked(responses[node], {response_schemas.text: response_schemas.flag})
    return states or {}, error
