"""The screen of ``corosync_master.setup`` and ``corosync_master.remove``. Pure."""

from __future__ import annotations

from pve_corosync.render.screen_blocks import Block, format_findings, format_next_steps
from pve_corosync.render.wrapping import wrap_text
from pve_corosync.report import Report


def format_setup(report: Report) -> list[Block]:
    """Show the result, each finding with its lines to copy, and the next command."""
    blocks = [wrap_text(report["summary"])]
    if report["result"] in ("test", "failed"):  # otherwise the progress has shown them
        for row in report["done"]:
            blocks[0] += wrap_text(row["text"], "    ", "  ")
    for item in report["findings"]:
        blocks += [format_findings({"findings": [item]}), item["data"].get("lines", [])]
    return [*blocks, format_next_steps(report)]
