"""The screen of ``corosync_master.setup`` and ``corosync_master.remove``. Pure."""

from __future__ import annotations

from pve_corosync.render.screen_blocks import Block, format_findings, format_next_steps, format_verdict
from pve_corosync.render.wrapping import wrap_text
from pve_corosync.report import Report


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
