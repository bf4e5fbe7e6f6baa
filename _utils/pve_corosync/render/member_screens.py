"""Screens for operations on cluster members. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pve_corosync import commands
from pve_corosync.findings import errors
from pve_corosync.render.screen_blocks import Block
from pve_corosync.render.tables import format_done_table, format_flag, format_table
from pve_corosync.render.wrapping import format_command_lines, wrap_text
from pve_corosync.report import Report


def format_readiness(report: Report) -> list[Block]:
    """Render a node's reboot readiness with all checks, or one row per node if there are several."""
    if len(report["nodes"]) > 1:
        return [wrap_text(report.get("summary", "")), *_format_overview(report["nodes"])]
    (node,) = report["nodes"].values()
    width = max(len(check["what"]) for check in node["checks"])
    indent = " " * (width + 6)
    lines = []
    for check in node["checks"]:
        mark = format_flag(check["ok"], "ok", "NO")
        lines += wrap_text(check["text"], indent, f"{mark}  {check['what']:<{width}}  ")
        if check["remedy"]:
            lines += wrap_text(f"-> {check['remedy']}", indent + "   ", indent)
    blocks = [wrap_text(report.get("summary", "")), format_done_table(report.get("done", [])), lines]
    blocks += _format_unchecked(report["nodes"])
    if codes := [item["code"] for item in errors(report.get("findings", [])) if item["forceable"]]:
        blocks.append(wrap_text(f"To reboot anyway: {commands.argument('force', *codes)}"))
    if manual_steps := [f"  {number}. {line}" for number, line in enumerate(node.get("by_hand", ()), 1)]:
        blocks.append(["With HA, by hand, in this order:", *manual_steps])
    return blocks


def _format_unchecked(nodes: Mapping[str, Any]) -> Iterator[Block]:
    """Render the "Not checked" notes of the nodes that are ready for a reboot."""
    texts = [text for node in nodes.values() if node["ready"] for text in node.get("unchecked", ())]
    for text in dict.fromkeys(texts):
        yield wrap_text(text, "  ", "Not checked: ")


def _format_overview(nodes: Mapping[str, Any]) -> Iterator[Block]:
    rows = []
    for name, node in nodes.items():
        failed = dict.fromkeys(check["what"] for check in node["checks"] if not check["ok"])
        readiness = format_flag(node["ready"], "yes", "NOT YET")
        rows.append((name, readiness, node["running"], ", ".join(failed) or "-"))
    yield format_table(("node", "reboot", "guests", "why not"), rows)
    yield from _format_unchecked(nodes)
    if detail_commands := [node["details"] for node in nodes.values() if not node["ready"]]:
        yield format_command_lines(detail_commands[0], "details: ")
