"""Diagnosis of a QDevice that gives no vote. Pure."""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis, pick_command


def diagnose_missing_vote(case: Diagnosis) -> Conclusion | None:
    """Diagnose a QDevice that gives no vote: all nodes are members, but expected votes are missing."""
    poor = [
        name
        for name, node in case.nodes.items()
        if len(node.members) == len(case.layout.nodes)
        and (node.quorum.get("total") or 0) < (node.quorum.get("expected") or 0)
    ]
    if not poor or case.unreachable or not case.get_finding("qdevice"):
        return None
    idle = [name for name in poor if case.nodes[name].quorum.get("qdevice_votes", 0) is None]
    unset = [name for name in idle if case.nodes[name].lacks_qdevice]
    if unset and (mute := case.get_finding("qdevice-mute")):
        text = case.format_message("arbiter/unset", votes=case.describe_votes(), nodes=unset)
        return Conclusion("qdevice", text, pick_command([mute]))
    if idle:
        text = case.format_message("arbiter/idle", votes=case.describe_votes(), nodes=idle)
        return Conclusion("qdevice", text, case.node_command(idle, "service.start corosync-qdevice"))
    host = case.topology.cluster.view.device.get("net.host")
    text = case.format_message("arbiter", votes=case.describe_votes(), host=f" {host}" if host else "")
    minion = case.layout.device.minion if case.layout.device else None
    check = case.node_command(poor[:1], "cmd.run 'corosync-qdevice-tool -s'")
    if minion and not case.on_node:
        check = Command(commands.salt([minion], "service.status corosync-qnetd"))
    repair = Command(commands.command("device")).format_note("arbiter/repair")
    return Conclusion("qdevice", text, check, repair)
