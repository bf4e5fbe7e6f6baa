"""Removing this node's record that a run must turn HA back on, once somebody else has done so."""

from __future__ import annotations

import contextlib

from pve_corosync.cluster import ha_undo
from pve_corosync.cluster.node import Node
from pve_corosync.node import files, runs, subprocesses


def drop_fulfilled_ha_note(node: Node) -> bool:
    """Remove the record that HA must be turned back on, if HA is on again. Return whether it was removed.

    :param node: This node, with its current facts.
    """
    if not ha_undo.may_be_fulfilled(node):
        return False
    units = {ha_undo.UNITS.get(entry["function"]) for entry in node.undo["undo"]}
    queries = {unit: ["systemctl", "is-active", "--quiet", unit] for unit in units if unit}
    active = [unit for unit, result in subprocesses.run_all(queries, timeout=1.0).items() if result.rc == 0]
    # Ignore a failure to remove the note that HA must be turned back on, because a read-only disk must not
    # keep the node from reporting facts.
    with contextlib.suppress(OSError):
        # Remove the note that HA must be turned back on only if it is still the one in the node's facts. A
        # run may have turned HA off again, and written a new note since.
        is_same = (files.read_json(files.path(runs.UNDO)) or {}).get("since") == node.undo["since"]
        return is_same and ha_undo.is_undo_fulfilled(node, active) and files.remove(files.path(runs.UNDO))
    return False
