"""Screens about the master: ``corosync.about``, and its setup and removal. Pure."""

from __future__ import annotations

from pve_corosync.render.screen_blocks import Block, format_findings, format_next_steps, format_verdict
from pve_corosync.render.wrapping import wrap_text
from pve_corosync.report import Report

#: ``{task: names separated by spaces}`` of the runner's functions that a person types.
TASKS = {
    "Check": "status verify fleet",
    "Change a link": "plan apply confirm",
    "A network is down": "failover failback many",
    "Prepare": "pillar probe watch device",
    "Maintain nodes": "ready reboot restart rebuild recover remove",
    "Repeat one phase": "move_primary update_certs reload_services replicate",
    "Past runs": "journal report",
}
#: the labels for the reasons why a node reported no version.
PROBLEM_LABELS = {"unreachable": "unreachable", "old": "not synced", "error": "error"}
INDENT = 21


def format_setup(report: Report) -> list[Block]:
    """Show the result, the findings with their lines to copy, each cluster's fault, and the next steps."""
    blocks = [wrap_text(report["summary"])]
    # List the setup's actions only after a dry run or a failure. Otherwise the progress output has listed
    # them.
    if report["result"] in ("test", "failed"):
        for row in report["done"]:
            blocks[0] += wrap_text(row["text"], "    ", "  ")
    for item in report["findings"]:
        blocks += [format_findings({"findings": [item]}), item["data"].get("lines", [])]
    blocks += map(format_verdict, report.get("verdicts", {}).values())
    return [*blocks, format_next_steps(report)]


def format_about(report: Report) -> list[Block]:
    """Show the commands, the versions and the folders."""
    commands = ["Commands: salt-run corosync.NAME    Help: salt-run -d corosync.NAME"]
    for task, names in TASKS.items():
        commands += _format_row(task, ", ".join(names.split()))
    return [commands, _format_versions(report), _format_folders(report)]


def _format_versions(report: Report) -> Block:
    lines = ["Versions", *_format_row("master", f"{report['version']} (Salt {report.get('salt', '')})")]
    groups: dict[tuple[str, str], list[str]] = {}
    for minion, row in report.get("nodes", {}).items():
        version = row["version"] or PROBLEM_LABELS[row["problem"]]
        groups.setdefault((row["cluster"], version), []).append(minion)
    for (cluster, version), minions in sorted(groups.items()):
        lines += _format_row(cluster, f"{', '.join(minions)}: {version}")
    if not report.get("nodes"):
        lines += _format_row("nodes", f"not known: {report.get('summary', '')}")
    return lines


def _format_folders(report: Report) -> Block:
    folders = {
        "manual": report.get("manual") or "the folder docs of the Git repository",
        "alert rules": report.get("alerts"),
        "example pillar": report.get("example"),
        "reactors": report.get("reactors"),
        "states": report.get("states"),
        "code": report.get("code"),
    }
    # The paths are not wrapped, so that users can copy them.
    return ["Files", *(f"  {name}".ljust(INDENT) + path for name, path in folders.items() if path)]


def _format_row(title: str, text: str) -> Block:
    return wrap_text(text, " " * INDENT, f"  {title} ".ljust(INDENT))
