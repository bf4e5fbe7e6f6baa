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


def list_active(run: Procedure, node: str) -> list[str] | None:
    """Return the storages that are active on a node, None if Proxmox VE does not say.

    A node with an earlier release cannot be asked after its reboot either, so it has none to wait for.
    """
    states, error = _fetch_states(run, node)
    if not error:
        return sorted(name for name, is_active in states.items() if is_active)
    run.backend.report_progress(format_message("reboot/storage-unknown", node=node, error=error))
    return [] if salt_errors.classify_error(error) == "unavailable" else None


def wait_until_active(run: Procedure, node: str, storages: Sequence[str] | None, patience: float) -> None:
    """Wait until storages are active on a node again. One that was removed or disabled is not waited for.

    :param storages: from :func:`list_active`; None for all.
    """

    def describe_missing() -> str:
        states, error = _fetch_states(run, node)
        wanted = [name for name in states if storages is None or name in storages]
        missing = error or ", ".join(name for name in wanted if not states[name])
        if missing:
            run.backend.sleep(PAUSE_S)
        return missing

    if storages is not None and not storages:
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
