"""Screens for operations on cluster members. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pve_corosync import commands
from pve_corosync.findings import errors
from pve_corosync.render.parts import Block
from pve_corosync.render.report import Report
from pve_corosync.render.tables import command_lines, done_table, table, word, wrapped


def ready(report: Report) -> list[Block]:
    """Render a node's reboot readiness with all checks, or one row per node if there are several."""
    if len(report.nodes) > 1:
        return [wrapped(report.summary), *_format_overview(report.nodes)]
    (node,) = report.nodes.values()
    width = max(len(check["what"]) for check in node["checks"])
    indent = " " * (width + 6)
    lines = []
    for check in node["checks"]:
        lines += wrapped(
            check["text"], indent, f"{word(check['ok'], 'ok', 'NO')}  {check['what']:<{width}}  "
        )
        if check["remedy"]:
            lines += wrapped(f"-> {check['remedy']}", indent + "   ", indent)
    blocks = [wrapped(report.summary), done_table(report.done), lines]
    if codes := [item["code"] for item in errors(report.findings) if item["forceable"]]:
        blocks.append(wrapped(f"To reboot anyway: {commands.argument('force', *codes)}"))
    if manual_steps := [f"  {number}. {line}" for number, line in enumerate(node.get("by_hand", ()), 1)]:
        blocks.append(["With HA, by hand, in this order:", *manual_steps])
    return blocks


def _format_overview(nodes: Mapping[str, Any]) -> Iterator[Block]:
    rows = []
    for name, node in nodes.items():
        failed = dict.fromkeys(check["what"] for check in node["checks"] if not check["ok"])
        rows.append((name, word(node["ready"], "yes", "NOT YET"), node["running"], ", ".join(failed) or "-"))
    yield table(("node", "reboot", "guests", "why not"), rows)
    if detail_commands := [node["details"] for node in nodes.values() if not node["ready"]]:
        yield command_lines(detail_commands[0], "details: ")
