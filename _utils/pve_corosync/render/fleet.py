"""Screens for several clusters: the fleet overview, and one orchestration run on many. Pure."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass

from pve_corosync.render.parts import Block, format_verdict
from pve_corosync.render.report import Report, Verdict, WatchRow
from pve_corosync.render.tables import format_command_lines, format_flag, format_table, get_width, wrap_text

#: the maximum widths of names in the fleet table.
NAME_WIDTH = 16
LAYOUT_WIDTH = 20
#: the maximum number of clusters that are explained in detail.
MAX_DETAILED = 5
#: table labels for verdict kinds; other kinds are shown unchanged.
KIND_LABELS = {
    "no-quorum": "NO QUORUM",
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


@dataclass(frozen=True)
class ClusterRow(Verdict):
    """One cluster of the fleet, as ``fleet.fleet.judge`` returns it."""

    cluster: str = ""
    ok: bool = False
    answers: int = 0
    nodes: int = 0
    votes: str = "?"
    dead: Sequence[int] = ()  #: links
    in_force: Sequence[str] = ()
    wanted: str | None = None
    planned: dict | None = None  #: as ``cluster.pinned_layout.get_planned_failover`` returns it
    drift: bool | None = None  #: the config files differ from each other or from the running config
    since: float | None = None
    watch: WatchRow | None = None  #: None if unknown

    @property
    def layout(self) -> str:
        """The active layout, followed by the desired one if they differ."""
        if self.wanted is None or self.wanted in self.in_force:
            return self.wanted or "?"
        return f"{self.in_force[0] if self.in_force else 'none'}, not {self.wanted}"

    @property
    def watched(self) -> str:
        """The watch's state as a table cell."""
        if not self.watch or self.watch.state == "off":
            return "-"
        if self.watch.state == "paused":
            return f"until {_format_time(time.time() + self.watch.paused_s)}"
        return "SILENT" if self.watch.state == "silent" else self.watch.state


def format_fleet(report: Report) -> list[Block]:
    """Render one line per cluster, then the commands for the worst ones."""
    clusters = [ClusterRow.read(row) for row in report.clusters]
    columns = {
        "cluster": [_truncate(row.cluster, NAME_WIDTH) for row in clusters],
        "state": [label_kind(row.kind) for row in clusters],
        "nodes": [f"{row.answers}/{row.nodes}" for row in clusters],
        "votes": [row.votes for row in clusters],
        "down": [",".join(map(str, row.dead)) or "-" for row in clusters],
        "layout": [_truncate(row.layout, LAYOUT_WIDTH) for row in clusters],
        "files": [format_flag(row.drift, "DRIFT", "-") for row in clusters],
        "since": [_format_time(row.since) for row in clusters],
        "rehearsed": [_format_time(row.next.get("tested")) for row in clusters],
        "watch": [row.watched for row in clusters],
    }
    columns = {heading: cells for heading, cells in columns.items() if {*cells} != {"-"}}
    blocks = [[report.summary], format_table(tuple(columns), zip(*columns.values()))]
    blocks += [format_verdict(row) for row in clusters if not row.ok or row.kind == "no-failover"]
    del blocks[2 + MAX_DETAILED :]
    blocks += [wrap_text(row.text) for row in clusters if row.ok and row.planned]
    if report.command:
        title = "To fail over every cluster that needs it, all at once:"
        blocks.append([title, *format_command_lines(report.command)])
    silent = {row.cluster: row.watch.text for row in clusters if row.watch and row.watch.state == "silent"}
    if silent:  # usually one common cause: this master's reactor
        blocks.append(wrap_text(f"The watch of {_format_names([*silent])} is {next(iter(silent.values()))}"))
    if report.advised and not report.retcode:
        blocks.append(wrap_text(f"corosync.status has recommendations for {_format_names(report.advised)}"))
    return blocks


def format_many(report: Report) -> list[Block]:
    """Render one line per cluster, then the last output of failed runs and the previews of a test run."""
    rows = []
    for row in report.clusters:
        result = format_flag(row["ok"], "done", "FAILED")
        state = label_kind(row["kind"]) or "?"
        rows.append(
            (_truncate(row["cluster"], NAME_WIDTH), result, row["retcode"], f"{row['seconds']} s", state)
        )
    blocks = [[report.summary], format_table(("cluster", "run", "exit", "took", "now"), rows)]
    for row in [row for row in report.clusters if row["said"] or not row["ok"]][:MAX_DETAILED]:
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
