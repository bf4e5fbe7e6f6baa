"""The exit checklist of a run on one node: links, node names, primary address and certificate."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster import certificates
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import NodeRun
from pve_corosync.messages import format_message
from pve_corosync.plan.phases import wanted_primary
from pve_corosync.report import ChecklistItem
from pve_corosync.run.request_commands import format_console_move


def report_checklist(run: NodeRun, items: list[ChecklistItem]) -> None:
    """Put the checks of the links into the report, followed by this node's own checks."""
    arguments = {"address": run.request.layout.primary_addresses[run.node_name]}
    values, failures = run.ask([run.node_name], "pve_certs.facts", arguments, 0)
    keep = run.request.layout.keeps_certificates
    problems = certificates.accept_kept(values[run.node_name], keep)["problems"] if values else []
    rows, findings = _check_local_node(run.request, run.local_node, problems, failures.get(run.node_name, ""))
    run.report["checklist"] = [*items, *rows]
    run.report["findings"] = [item for item in run.report["findings"] if item["code"] != "alone-to-follow"]
    run.add_findings(*findings)


def _check_local_node(
    request: NodeRequest, node: Node, certificate_problems: list[str], read_error: str
) -> tuple[list[ChecklistItem], list[Finding]]:
    """Return the checks of this node's names, primary address and certificate, and a finding if any fails.

    :param certificate_problems: The problems with the node's certificate and host keys.
    :param read_error: Why the certificate and host keys could not be read, or "".
    """
    wanted = wanted_primary(request.layout)
    node_name = node.name

    def list_mismatches(actual: dict[str, Any]) -> list[str]:
        problems = []
        for name, address in sorted(wanted.items()):
            if actual.get(name) != address:
                key = "name-is" if actual.get(name) else "name-is/missing"
                problems.append(format_message(key, node=name, seen=actual.get(name), wanted=address))
        return problems

    names = {n: (node.resolved(n) or row)[0] for n, row in node.names.items() if row}
    network = request.layout.primary
    items: Sequence[tuple[str, list[str], str]] = (
        ("names", list_mismatches(names), format_message("names-wanted", network=network)),
        ("primary", list_mismatches(node.published), format_message("names-wanted/members", network=network)),
        ("certificate", certificate_problems, format_message("certificate-wanted")),
    )
    rows: list[ChecklistItem] = [
        {
            "item": f"{item} on {node_name}",
            "ok": not problems,
            "seen": "; ".join(problems) or format_message("as-wanted"),
            "expected": expected,
        }
        for item, problems, expected in items
    ]
    failed_items = [row["item"] for row in rows if not row["ok"]]
    if read_error:
        rows[-1].update(
            {"ok": False, "unknown": True, "seen": format_message("certificate-unread", error=read_error)}
        )
    if request.console.over_ssh and node.published.get(node_name) == wanted[node_name] and not rows[1]["ok"]:
        # pmxcfs has the wanted address for this node, but not for some others. Report the check as unknown
        # instead of failed: salt-ssh runs on all nodes at once, and the others may still be moving their
        # names.
        pending = [name for name, address in sorted(wanted.items()) if node.published.get(name) != address]
        rows[1].update({"unknown": True, "seen": format_message("names-pending", nodes=pending)})
        failed_items.remove(rows[1]["item"])
    if not failed_items:
        return rows, []
    layout = request.layout.name
    details = {"layout": layout, "finish": commands.to_layout(layout, request.config.default_layout)}
    details["local"] = format_console_move(request)
    return rows, [found("alone-to-follow", items=failed_items, words=details)]
