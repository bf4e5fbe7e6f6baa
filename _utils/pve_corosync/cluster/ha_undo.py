"""Whether a node's undo record for HA is still valid. Pure.

A run that takes HA out of service stores an *undo record* (``node.undo``) on the nodes. The record lists the
calls that put HA back in service, in case the run dies. HA's status does not show who has disarmed it. So an
outdated record would make the next run arm HA, although an operator has disarmed it for work on the network.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pve_corosync.cluster.node import Node

ARM = "ha_manager.arm"
#: ``{function in an undo record: the systemd unit that it starts}``.
UNITS = {"ha_manager.start_lrm": "pve-ha-lrm", "ha_manager.start_crm": "pve-ha-crm"}
#: the mode in which a run disarms HA.
OWN_MODE = "freeze"
#: the longest time, in seconds, from storing the calls that put HA back in service (the undo record) until
#: the run has taken HA out of service. Until then, an armed HA may mean that the run has yet to disarm it,
#: and not that the calls are done.
RELEASE_S = 900
#: seconds after which the stored calls that put HA back in service (the undo record) are ignored. By then, an
#: operator may have armed HA and disarmed it again unnoticed.
TRUSTED_S = 86400


def is_undo_pending(node: Node) -> bool:
    """Return whether a node has a valid undo record, so that a run may put HA back in service.

    The undo record lists the calls that reverse a run's disarming or stopping of HA. It is not valid if it is
    older than :data:`TRUSTED_S`, or if it would arm HA although an operator has disarmed HA in another mode
    than ``freeze``, which runs use.
    """
    if not node.undo or _measure_age(node) > TRUSTED_S:
        return False
    is_operators_mode = (node.disarmed or {}).get("mode") not in (None, OWN_MODE)
    return not (is_operators_mode and any(entry["function"] == ARM for entry in node.undo["undo"]))


def may_be_fulfilled(node: Node) -> bool:
    """Return whether a node's undo record is old enough for a check of whether HA is back in service.

    The undo record lists the calls that put HA back in service after a run. That run must have had the time
    to take HA out of service, and no run may hold the node's lock.
    """
    return bool(node.undo) and not node.busy and _measure_age(node) > RELEASE_S


def is_undo_fulfilled(node: Node, active_units: Collection[str]) -> bool:
    """Return whether all that a node's undo record asks for is done.

    The record can ask to arm HA, and to start HA's systemd units on some nodes. The units of other nodes are
    not checked, because those nodes keep their own records.
    """
    is_armed = node.quorate and "written" in node.ha and not node.disarmed
    for entry in node.undo["undo"]:
        if entry["function"] == ARM:
            if not is_armed:
                return False
        elif node.name in entry["nodes"] and UNITS[entry["function"]] not in active_units:
            return False
    return True


def _measure_age(node: Node) -> float:
    """Return the seconds since a run stored the calls that put HA back in service (``node.undo``).

    The node's own clock is used, and the result is 0 if its time is not known. The age is an absolute value,
    because the clock may have been set back.
    """
    return abs(node.time - node.undo["since"]) if node.time else 0.0
