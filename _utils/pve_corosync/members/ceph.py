"""Whether Ceph keeps its data available while a node is down. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.findings import found
from pve_corosync.members.ready_check import Check
from pve_corosync.messages import format_message

#: the schema of a node's Ceph survey; without Ceph it has only ``configured``.
SURVEY_SCHEMA = {
    "configured!": response_schemas.flag,
    "osds noout up refusals unanswered lagging": [response_schemas.text],
    "steady_s": response_schemas.number,
}
#: seconds after an OSD went up or down during which the answer of Ceph's ``ok-to-stop`` is not trusted. The
#: answer was measured to be unreliable for up to 20 s.
SETTLE_S = 30


def check_ceph(node: str, survey: Mapping[str, Any] | None, error: str = "") -> Check | None:
    """Check whether Ceph tolerates the reboot of a node. Return None if Ceph is not configured.

    :param survey: The node's report on Ceph, or None if Ceph could not be queried.
    :param error: The reason why ``survey`` is None.
    """
    if survey is None:
        finding = found("reboot-unread", "ceph", node=node, part="Ceph", error=error)
    elif not survey["configured"]:
        return None
    elif survey["refusals"]:
        finding = found("reboot-ceph", node=node, refusals=survey["refusals"])
    elif survey["lagging"]:
        finding = found("reboot-ceph", "monitor", node=node, monitors=survey["lagging"])
    elif survey["steady_s"] is not None and survey["steady_s"] < SETTLE_S:
        finding = found("reboot-ceph", "settling", node=node, seconds=SETTLE_S)
    elif survey["unanswered"]:
        unanswered = "; ".join(survey["unanswered"])
        finding = found("reboot-unread", "ceph", node=node, part="Ceph", error=unanswered)
    else:
        key = "ready-ceph" if survey["up"] else "ready-ceph/none"
        return Check("Ceph", format_message(key, node=node, daemons=survey["up"]))
    return Check("Ceph", finding["text"], finding)
