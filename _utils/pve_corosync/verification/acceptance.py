"""The exit checklist as a run applies it: some failures are accepted with a warning. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.backup_link import add_backup_links, find_backup_links
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.report import ChecklistItem
from pve_corosync.rules import votes
from pve_corosync.rules.packet_size import PacketSize, check_packet_size
from pve_corosync.verification import checklist
from pve_corosync.verification.forwarding import check_forwarding
from pve_corosync.verification.guest_disks import check_guest_disks
from pve_corosync.verification.receives import check_receives
from pve_corosync.verification.services import check_services
from pve_corosync.verification.ssh_refusal import check_refusals
from pve_corosync.verification.stalls import check_stalls
from pve_corosync.verification.web_port import check_web_port

#: the code of the finding for a quorum device that gives no vote.
NO_DEVICE_VOTE = "qdevice-mute"


def check_layout(cluster: Cluster, full: bool = False) -> tuple[list[ChecklistItem], list[Finding]]:
    """Return the exit checklist, and warnings about the failures that it accepts.

    A link may be down if it is optional or not on the primary network, and every pair of nodes has another
    link. A quorum device may give no vote. Without ``full``, a node may also lack ``/etc/pve``. The phases
    that follow the link change must not be held up by an arbiter, or by a node without ``/etc/pve``.

    With ``full``, the warnings also cover imports that endanger disks, missing disks, stopped services,
    hanging transfers, failed logins, forbidden forwarding and a closed port 8006.

    :param cluster: The cluster, viewed against the layout to check.
    :param full: Whether to include the items of the phases after the links; see ``checklist.attach``. Only
        the full checklist requires the backup link to be gone.
    """
    if not full and find_backup_links(cluster, cluster.layout):
        cluster = cluster.toward(add_backup_links(cluster, cluster.layout), cluster.skip)
    items = checklist.checklist(cluster, None if full else checklist.LINK_ITEMS)
    items, warnings = checklist.accept_dead_backups(cluster, items)
    if PacketSize(cluster, cluster.layout).is_excused():
        warnings += [item | {"severity": "warning"} for item in check_packet_size(cluster)]
    if full:
        warnings += (
            check_receives(cluster)
            + check_guest_disks(cluster)
            + check_services(cluster)
            + check_stalls(cluster)
            + check_refusals(cluster)
            + check_forwarding(cluster)
            + check_web_port(cluster)
        )
    else:
        items, unmounted = checklist.accept_without_etc_pve(cluster, items)
        warnings += unmounted
    items, no_vote = _accept_missing_device_vote(cluster, items)
    return items, warnings + no_vote


def _accept_missing_device_vote(
    cluster: Cluster, items: list[ChecklistItem]
) -> tuple[list[ChecklistItem], list[Finding]]:
    """Let the quorum item pass if it lacks only the quorum device's vote."""
    if all(item["ok"] or item["item"] != "quorum" for item in items):
        return items, []
    warnings = [finding for finding in votes.device(cluster) if finding["code"] == NO_DEVICE_VOTE]
    if not warnings:
        return items, []
    nodes = [node.with_facts(quorum=node.quorum | {"qdevice_votes": 1}) for node in cluster.answered.values()]
    (quorum,) = checklist.checklist(cluster.with_nodes(*nodes), ["quorum"])
    if not quorum["ok"]:
        return items, []
    quorum["seen"] = format_message("quorum-without-device")
    return [quorum if item["item"] == "quorum" else item for item in items], warnings
