"""The probe's check for ban tools that could lock a node out."""

from __future__ import annotations

from pve_corosync.cluster.response_schemas import TEXTS
from pve_corosync.findings import Finding, found
from pve_corosync.run.run import Run

WAIT_S = 15.0


def check_ban_tools(run: Run, nodes: list[str]) -> list[Finding]:
    """Return a warning for each ban tool that does not exempt all nodes, with the line that would."""
    networks = run.request.layout.networks.values()
    owners = {address: node for row in networks for node, address in row.items()}
    call = {"owners": owners}
    answers = run.ask(nodes, "pve_probe.find_ban_tools", call, WAIT_S, form={"tools!": TEXTS})[0]
    exemptions = {
        "fail2ban": [f"ignoreip = 127.0.0.1/8 ::1 {' '.join(owners)}"],
        "crowdsec": [f"ip: [{', '.join(owners)}]"],
        "sshguard": [*owners],
    }
    findings = []
    for tool, lines in exemptions.items():
        if affected := sorted(node for node, answer in answers.items() if tool in answer["tools"]):
            findings.append(found("ban-tool", tool, tool=tool, nodes=affected, exemption=lines))
    return findings
