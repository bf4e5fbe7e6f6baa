"""When a node's note that a run has released HA still counts. Pure.

HA's status does not say who has disarmed it. A note that outlived its purpose would make the next run arm an
HA that an operator has released for work on the network.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pve_corosync.cluster.node import Node

ARM = "ha_manager.arm"
#: the unit that each of the other entries starts.
UNITS = {"ha_manager.start_lrm": "pve-ha-lrm", "ha_manager.start_crm": "pve-ha-crm"}
#: the mode in which a run disarms HA.
OWN_MODE = "freeze"
#: seconds from the note until HA is released at the latest; until then, an HA in service proves nothing.
RELEASE_S = 900
#: seconds after which HA may have been armed and released again, with nobody there to see it.
TRUSTED_S = 86400


def is_undo_pending(node: Node) -> bool:
    """Return whether a node has a note by which a run may put HA back in service."""
    if not node.undo or _measure_age(node) > TRUSTED_S:
        return False
    is_operators_mode = (node.disarmed or {}).get("mode") not in (None, OWN_MODE)
    return not (is_operators_mode and any(entry["function"] == ARM for entry in node.undo["undo"]))


def may_be_fulfilled(node: Node) -> bool:
    """Return whether a node has a note whose run has had the time to release HA."""
    return bool(node.undo) and not node.busy and _measure_age(node) > RELEASE_S


def is_undo_fulfilled(node: Node, active_units: Collection[str]) -> bool:
    """Return whether a node sees all that its note asks for. For their own units, the others keep theirs."""
    is_armed = node.quorate and "written" in node.ha and not node.disarmed
    return all(
        is_armed
        if entry["function"] == ARM
        else node.name not in entry["nodes"] or UNITS[entry["function"]] in active_units
        for entry in node.undo["undo"]
    )


def _measure_age(node: Node) -> float:
    """Return the age of the note by the node's own clock, which may have been set back."""
    return abs(node.time - node.undo["since"]) if node.time else 0.0
