"""Rendering reports as text that fits a terminal, with one file per kind of screen. Pure.

A screen takes a :class:`.report.Report` and returns blocks: groups of lines, printed with a blank line
between them.
"""

from __future__ import annotations

import re
from typing import Any

from pve_corosync.render import about, cluster, fleet, history, members
from pve_corosync.render.progress import interrupted
from pve_corosync.render.report import Report
from pve_corosync.render.tables import WIDTH, within
from pve_corosync.texts import clean

#: runner function -> (the report key that its screen requires, the screen)
SCREENS = {
    "about": ("version", about.format_about),
    "status": ("state", cluster.status),
    "plan": ("steps", cluster.plan),
    "apply": ("steps", cluster.apply),
    "failover": ("phases", cluster.failover),
    "failback": ("phases", cluster.failover),
    "restart": ("steps", cluster.apply),
    "report": ("text", lambda report: [report.text.splitlines()]),
    "watch": ("watch", cluster.watch),
    "fleet": ("clusters", fleet.fleet),
    "many": ("clusters", fleet.many),
    "journal": ("runs", history.journal),
    "ready": ("nodes", members.ready),
    "reboot": ("nodes", members.ready),
}
#: the patterns that colour a line; the first one that matches wins.
COLOURS = {
    "LIGHT_RED": r"\bNO [A-Z]{4,}|\bERROR\b|\bFAIL(ED)?\b|\bDOWN\b|CLOSED|READ-ONLY|DISARMED|cannot reach",
    "YELLOW": r"\bWARNING\b|one more failure|, but if |does not answer|DRIFT|WITHOUT|SILENT|BLOCKED",
    "GREEN": r"is healthy on|reached and verified|reached already|already active|checks passed",
    "CYAN": r"^ +(salt-run|salt-call|salt) |^(go on|do it): ",
}


def format_report(report: dict[str, Any], width: int = WIDTH) -> list[str]:
    """Render any report of the runner as lines for a terminal."""
    return screen(Report.read(report), width)


def screen(report: Report, width: int = WIDTH) -> list[str]:
    """Render a parsed report as lines."""
    key, render_screen = SCREENS.get(report.do, ("", cluster.work))
    if key not in report.keys or "phase" in report.keys:
        render_screen = cluster.work
    with within(width):
        if report.result == "interrupted" and "again" in report.keys:
            blocks = [interrupted(report.summary, report.again)]
        else:
            blocks = [block for block in render_screen(report) if block]
    lines = []
    for block in blocks:
        lines += ["", *block]
    return [clean(line) for line in lines[1:]]  # text from a node may have control characters


def coloured(lines: list[str], colours: dict[str, str]) -> list[str]:
    """Return the lines with colours, for a terminal.

    :param colours: ``{name: escape sequence}`` from Salt's ``get_colors``; empty sequences in a pipe.
    """
    coloured_lines = []
    for line in lines:
        name = next((colour for colour, pattern in COLOURS.items() if re.search(pattern, line)), "")
        coloured_lines.append(f"{colours[name]}{line}{colours['ENDC']}" if name and line else line)
    return coloured_lines
