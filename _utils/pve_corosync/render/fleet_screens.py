"""Screens for several clusters: the fleet overview, and one orchestration run on many. Pure."""

from __future__ import annotations

import time
from collections.abc import Sequence

from pve_corosync.render.screen_blocks import Block, format_verdict
from pve_corosync.render.tables import format_flag, format_table
from pve_corosync.render.wrapping import format_command_lines, get_width, wrap_text
from pve_corosync.report import ClusterRow, Report, WatchStatus

#: the characters to which a longer cluster name is cut on these screens.
NAME_WIDTH = 16
#: the characters to which a longer cell in the fleet table's column ``layout`` is cut.
LAYOUT_WIDTH = 20
#: the most clusters that get a block of details below the table, or that one sentence lists by name.
MAX_DETAILED = 5
#: table labels for verdict kinds; other kinds are shown unchanged.
KIND_LABELS = {
    "no-quorum": "NO QUORUM",
    "unstable": "UNSTABLE",
    "cut-off": "CUT OFF",
    "halves": "SPLIT BRAIN",
    "unreachable": "NO ANSWER",
    "no-code": "NO CODE",
    "no-facts": "NO FACTS",
    "lacks-code": "lacks code",
    "no-pillar": "NO PILLAR",
    "stopped": "STOPPED",
    "read-only": "READ-ONLY",
    "ha-released": "HA OFF",
    "dead-link": "link down",
    "other-code": "code differs",
    "last-run": "run failed",
    "no-failover": "NO FAILOVER",
    "pillar-changed": "pillar changed",
    "upgrade": "upgrading",
}


def format_fleet(report: Report) -> list[Block]:
    """Render one line per cluster, then the commands for the worst ones."""
    clusters: list[ClusterRow] = report["clusters"]
    columns = {
        "cluster": [_truncate(row["cluster"], NAME_WIDTH) for row in clusters],
        "state": [label_kind(row["kind"]) for row in clusters],
        "nodes": [f"{row['answers']}/{row['nodes']}" for row in clusters],
        "votes": [row["votes"] for row in clusters],
        "down": [",".join(map(str, row["dead"])) or "-" for row in clusters],
        "layout": [_truncate(_format_layout(row), LAYOUT_WIDTH) for row in clusters],
        "files": [format_flag(row.get("drift"), "DRIFT", "-") for row in clusters],
        "since": [_format_time(row.get("since")) for row in clusters],
        "rehearsed": [_format_time((row.get("next") or {}).get("tested")) for row in clusters],
        "watch": [_format_watch_state(row.get("watch")) for row in clusters],
    }
    columns = {heading: cells for heading, cells in columns.items() if {*cells} != {"-"}}
    blocks = [[report.get("summary", "")], format_table(tuple(columns), zip(*columns.values()))]
    blocks += [format_verdict(row) for row in clusters if not row["ok"] or row["kind"] == "no-failover"]
    del blocks[2 + MAX_DETAILED :]
    blocks += [wrap_text(row["text"]) for row in clusters if row["ok"] and row.get("planned")]
    if report.get("command"):
        title = "To fail over every cluster that needs it, all at once:"
        blocks.append([title, *format_command_lines(report["command"])])
    watches = {row["cluster"]: row.get("watch") or {} for row in clusters}
    silent = {name: watch["text"] for name, watch in watches.items() if watch.get("state") == "silent"}
    # A watch is silent if it is configured, but shows no sign of running. Give the reason only for the first,
    # because silent watches usually share one cause: this master's reactor.
    if silent:
        blocks.append(wrap_text(f"The watch of {_format_names([*silent])} is {next(iter(silent.values()))}"))
    if report.get("advised") and not report.get("retcode"):
        names = _format_names(report["advised"])
        blocks.append(wrap_text(f"corosync.status has recommendations for {names}"))
    return blocks


def _format_layout(row: ClusterRow) -> str:
    """Format the active layout, followed by the pillar's if they differ."""
    wanted = row.get("wanted")
    active = row["in_force"]
    if wanted is None or wanted in active:
        return wanted or "?"
    return f"{active[0] if active else 'none'}, not {wanted}"


def _format_watch_state(watch: WatchStatus | None) -> str:
    if not watch or watch["state"] == "off":
        return "-"
    if watch["state"] == "paused":
        return f"until {_format_time(time.time() + watch['paused_s'])}"
    return "SILENT" if watch["state"] == "silent" else watch["state"]


def format_many(report: Report) -> list[Block]:
    """Render one line per cluster, then the last output of failed runs and the previews of a test run."""
    rows = []
    for row in report["clusters"]:
        name = _truncate(row["cluster"], NAME_WIDTH)
        result = format_flag(row["ok"], "done", "FAILED")
        state = label_kind(row["kind"]) or "?"
        rows.append((name, result, row["retcode"], f"{row['seconds']} s", state))
    blocks = [[report.get("summary", "")], format_table(("cluster", "run", "exit", "took", "now"), rows)]
    for row in [row for row in report["clusters"] if row["said"] or not row["ok"]][:MAX_DETAILED]:
        block = [f"{_truncate(row['cluster'], NAME_WIDTH)}: all of it is in {row['log']}"]
        for line in row["said"]:
            indent = " " * (len(line) - len(line.lstrip()) + 4)
            block += [_truncate(part, get_width()) for part in wrap_text(f"  {line}", indent)]
        blocks.append(block)
    return blocks


def label_kind(kind: str) -> str:
    """Return the table label of a verdict kind."""
    return KIND_LABELS.get(kind, kind)


def _format_names(names: Sequence[str]) -> str:
    """List the first few cluster names, and count the rest."""
    shown = ", ".join(_truncate(name, NAME_WIDTH) for name in names[:MAX_DETAILED])
    more = len(names) - MAX_DETAILED
    return f"{shown} and {more} more" if more > 0 else shown


def _truncate(text: str, width: int) -> str:
    text = "".join(char if char.isprintable() else "?" for char in text)
    return text if len(text) <= width else text[: width - 1] + "…"


def _format_time(timestamp: float | None) -> str:
    if not timestamp:
        return "-"
    pattern = "%H:%M" if abs(time.time() - timestamp) < 20 * 3600 else "%m-%d"
    return time.strftime(pattern, time.localtime(timestamp))
