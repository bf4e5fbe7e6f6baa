"""Rendering reports as text that fits a terminal, with one file per kind of screen. Pure.

A screen takes a report without None values, and returns blocks: groups of lines, printed with a blank line
between them.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from pve_corosync.render import (
    cluster_screens,
    fleet_screens,
    history_screens,
    master_screens,
    member_screens,
)
from pve_corosync.render.progress import format_interruption
from pve_corosync.render.screen_blocks import Block, format_choice
from pve_corosync.render.wrapping import WIDTH, limit_width
from pve_corosync.report import Report, normalize_report
from pve_corosync.texts import clean

#: ``{Salt function: (the report key that its screen requires, the screen)}``. Any other report, and that of a
#: single phase, is rendered by ``format_operation``.
SCREENS: dict[str, tuple[str, Callable[[Report], list[Block]]]] = {
    "about": ("version", master_screens.format_about),
    "master_setup": ("done", master_screens.format_setup),
    "master_remove": ("done", master_screens.format_setup),
    "status": ("state", cluster_screens.format_status),
    "plan": ("steps", cluster_screens.format_plan),
    "apply": ("steps", cluster_screens.format_apply),
    "failover": ("phases", cluster_screens.format_failover),
    "failback": ("phases", cluster_screens.format_failover),
    "restart": ("steps", cluster_screens.format_apply),
    "report": ("text", lambda report: [report["text"].splitlines()]),
    "watch": ("watch", cluster_screens.format_watch),
    "fleet": ("clusters", fleet_screens.format_fleet),
    "many": ("clusters", fleet_screens.format_many),
    "journal": ("runs", history_screens.format_journal),
    "ready": ("nodes", member_screens.format_readiness),
    "reboot": ("nodes", member_screens.format_readiness),
}
#: ``{Salt's colour name: regular expression}``. A whole line gets the first colour whose expression it has.
COLOURS = {
    "LIGHT_RED": r"\bNO [A-Z]{4,}|\bERROR\b|\bFAIL(ED)?\b|\bDOWN\b|CLOSED|READ-ONLY|DISARMED|cannot reach",
    "YELLOW": r"\bWARNING\b|one more failure|, but if |does not answer|DRIFT|WITHOUT|SILENT|BLOCKED",
    "GREEN": r"is healthy on|reached and verified|reached already|already active|checks passed",
    "CYAN": r"^ +(salt-run|salt-call|salt) |^(go on|do it): ",
}


def format_report(report: Report, width: int = WIDTH) -> list[str]:
    """Render any report of the runner or of a node as lines for a terminal."""
    report = normalize_report(report)
    key, render_screen = SCREENS.get(report.get("do", ""), ("", cluster_screens.format_operation))
    if key not in report or report.get("phase"):
        render_screen = cluster_screens.format_operation
    with limit_width(width):
        if report.get("result") == "interrupted" and report.get("again") is not None:
            blocks = [format_interruption(report.get("summary", ""), report["again"])]
        else:
            blocks = [block for block in [format_choice(report), *render_screen(report)] if block]
    lines = []
    for block in blocks:
        lines += ["", *block]
    return [clean(line) for line in lines[1:]]  # text from a node may have control characters


def add_colours(lines: list[str], colours: dict[str, str]) -> list[str]:
    """Return the lines with colours, for a terminal.

    :param colours: ``{name: escape sequence}`` from Salt's ``get_colors``; empty sequences in a pipe.
    """
    coloured_lines = []
    for line in lines:
        name = next((colour for colour, pattern in COLOURS.items() if re.search(pattern, line)), "")
        coloured_lines.append(f"{colours[name]}{line}{colours['ENDC']}" if name and line else line)
    return coloured_lines
