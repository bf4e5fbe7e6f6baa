"""Diagnosis of a QDevice that gives no vote. Pure."""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis, pick_command


def diagnose_missing_vote(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a QDevice that gives no vote: all nodes are members, but expected votes are missing."""
    poor = [
        name
        for name, node in diagnosis.nodes.items()
        if len(node.members) == len(diagnosis.layout.nodes)
        and (node.quorum.get("total") or 0) < (node.quorum.get("expected") or 0)
    ]
    if not poor or diagnosis.unreachable or not diagnosis.get_finding("qdevice"):
        return None
    idle = [name for name in poor if diagnosis.nodes[name].quorum.get("qdevice_votes", 0) is None]
    unset = [name for name in idle if diagnosis.nodes[name].lacks_qdevice]
    votes = diagnosis.describe_votes()
    if unset and (mute := diagnosis.get_finding("qdevice-mute")):
        return diagnosis.conclude("qdevice", "arbiter/unset", pick_command([mute]), votes=votes, nodes=unset)
    if idle:
        start = diagnosis.node_command(idle, "service.start corosync-qdevice")
        return diagnosis.conclude("qdevice", "arbiter/idle", start, votes=votes, nodes=idle)
    host = diagnosis.topology.cluster.view.device.get("net.host")
    host_text = f" {host}" if host else ""
    minion = diagnosis.layout.device.minion if diagnosis.layout.device else None
    check = diagnosis.node_command(poor[:1], "cmd.run 'corosync-qdevice-tool -s'")
    if minion and not diagnosis.on_node:
        check = Command(commands.salt([minion], "service.status corosync-qnetd"))
    repair = Command(commands.command("device")).format_note("arbiter/repair")
    return diagnosis.conclude("qdevice", "arbiter", check, repair, votes=votes, host=host_text)
