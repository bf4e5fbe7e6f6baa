"""Tables that fit the terminal's width, and those of a run: steps, link tests and checklist. Pure."""

from __future__ import annotations

import itertools
import textwrap
from collections.abc import Iterable, Sequence
from typing import Any

from pve_corosync.render.wrapping import WIDTH, get_width, wrap_text
from pve_corosync.report import ChecklistItem, DoneRow

#: a column of this width or less is not shrunk further, even if the table is then too wide for the terminal.
MIN_COLUMN_WIDTH = 6
#: display names of some checklist items. The ``item`` values themselves must stay, as programs rely on them.
CHECK_LABELS = {
    "links exact": "no extra links",
    "one ring": "same ring ID",
    "same bytes": "identical files",
    "next start": "survives a reboot",
}


def format_table(
    head: Sequence[str], rows: Iterable[Iterable[Any]], unwrapped: Sequence[int] = ()
) -> list[str]:
    """Return the lines of a table with columns sized to fit; no lines if there are no rows.

    If the table is too wide, the widest columns shrink and their cells wrap.

    :param unwrapped: indexes of columns that never wrap, because users copy their cells.
    """
    texts = [list(head), *([str(cell) for cell in row] for row in rows)]
    if len(texts) == 1:
        return []
    width = get_width()
    widths = _measure_columns(texts)
    gap = _choose_gap(widths)
    wrappable = [index for index in range(len(widths)) if index not in unwrapped]
    while sum(widths) + len(gap) * (len(widths) - 1) > width:
        widest = max(wrappable, key=lambda index: widths[index])
        if widths[widest] <= MIN_COLUMN_WIDTH:
            break
        widths[widest] -= 1
    lines = []
    for row in [texts[0], ["-" * size for size in widths], *texts[1:]]:
        cells = [textwrap.wrap(cell, size, break_on_hyphens=False) for cell, size in zip(row, widths)]
        for parts in itertools.zip_longest(*cells, fillvalue=""):
            lines.append(gap.join(part.ljust(size) for part, size in zip(parts, widths)).rstrip())
    return lines


def fits_width(head: Sequence[str], rows: Iterable[Iterable[Any]]) -> bool:
    """Return whether :func:`format_table` would wrap no cell."""
    widths = _measure_columns([head, *rows])
    return sum(widths) + len(_choose_gap(widths)) * (len(widths) - 1) <= get_width()


def _measure_columns(rows: Iterable[Iterable[Any]]) -> list[int]:
    return [max(len(str(cell)) for cell in column) for column in zip(*rows)]


def _choose_gap(widths: Sequence[int]) -> str:
    """Return the space between columns; it shrinks only on a narrow terminal."""
    width = get_width()
    return "  " if sum(widths) + 2 * (len(widths) - 1) <= width or width >= WIDTH else " "


def format_flag(value: Any, yes: str = "yes", no: str = "NO") -> str:
    """Format a true, false or None value as a table cell."""
    if value is None:
        return "?"
    return yes if value else no


def format_seconds(value: float | None) -> str:
    """Format a duration as a table cell; "?" for None."""
    return "?" if value is None else f"{value:.1f} s"


def format_steps_table(steps: Sequence[dict]) -> list[str]:
    rows = []
    for step in steps:
        wait = summarize_wait(step["wait"])
        timeout = f"{step['deadline_s']:g} s"
        place = "/etc/pve" if step["act"] in ("cluster", "publish") else "each node"
        rows.append((step["number"], place, step["version"], step["text"], wait, timeout))
    return format_table(("step", "written to", "version", "what", "waits for", "timeout"), rows)


def summarize_wait(wait: dict) -> str:
    """Summarize what a step waits for.

    Every step waits for the new config version, so the version is named only if there is nothing else.
    """
    links = sorted(int(link) for link, pairs in wait.get("connected", {}).items() if pairs)
    parts = []
    if links:
        parts.append(f"link {', '.join(map(str, links))} up")
    if wait.get("quorate"):
        parts.append("quorum")
    if wait.get("writable"):
        parts.append("/etc/pve")
    return "; ".join(parts) or "version"


def format_done_table(done: Iterable[DoneRow]) -> list[str]:
    """Return the table of executed steps."""
    rows = []
    for row in done:
        failed_nodes = ", ".join(name for name, text in sorted(row["nodes"].items()) if text != "ok")
        result = "ok" if row["ok"] else f"FAILED on {failed_nodes}"
        rows.append((row["number"], row["text"], result, format_seconds(row["seconds"])))
    return format_table(("step", "what", "result", "took"), rows)


def format_probe_table(results: Iterable[dict]) -> list[str]:
    """Return the results of a link test as a table, one row per link.

    :param results: the result per direction, from ``run.probe.judge``.
    """
    links: dict[tuple[str, int], list[dict]] = {}
    for test in results:
        links.setdefault((test["link"], test["port"]), []).append(test)
    rows = []
    for (key, port), tests in links.items():
        directions = _describe_directions(tests)
        latency = max((test["latency_us"] for test in tests if test["latency_us"] is not None), default=None)
        mtu = min((test["mtu"] for test in tests if test["mtu"]), default="-")
        latency_text = "-" if latency is None else f"{latency / 1000:.1f} ms"
        number, network = key.split()[:2]
        losses = [test["loss_percent"] for test in tests if test.get("loss_percent") is not None]
        loss_text = f"{max(losses)} %" if losses else "-"
        rows.append((number, network, port, directions, latency_text, loss_text, mtu))
    return format_table(("link", "network", "UDP", "directions", "latency", "loss", "MTU"), rows)


def _describe_directions(tests: Sequence[dict]) -> str:
    """Return the table cell that names the closed directions of a link, and then the untested ones."""
    closed = [f"{test['from']}->{test['to']}" for test in tests if test["arrives"] is False]
    untested = [f"{test['from']}->{test['to']}" for test in tests if test["arrives"] is None]
    if len(closed) == len(tests):
        return "CLOSED both ways"
    groups = ("CLOSED", closed), ("not tested", untested)
    return "; ".join(f"{label} {', '.join(pairs)}" for label, pairs in groups if pairs) or "open both ways"


def label_check(row: ChecklistItem) -> str:
    """Return the display name of a checklist item."""
    return CHECK_LABELS.get(row["item"], row["item"])


def format_checklist_table(items: Sequence[ChecklistItem], fold_passed: bool = False) -> list[str]:
    """Return the exit checklist, failed checks first; ``fold_passed`` folds the passed ones into one line."""
    failed = [item for item in items if not item["ok"]]
    passed = [item for item in items if item["ok"]]
    if not items:
        return ["the exit checklist could not be run"]
    if fold_passed and not failed:
        return [f"exit checklist: all {len(items)} checks passed"]
    unasked = [item for item in failed if fold_passed and item.get("unasked")]
    shown = [item for item in failed if item not in unasked] if fold_passed else failed + passed
    size = max((len(label_check(item)) for item in shown), default=0)
    lines = []
    for item in shown:
        mark = "ok" if item["ok"] else "?" if item.get("unknown") else "FAIL"
        text = f"{mark:<4}  {label_check(item):<{size}}  {item['seen']}"
        if mark == "FAIL":
            text += f"; expected: {item['expected']}"
        lines += wrap_text(text, " " * (size + 8))
    # Put the checks that only lack some nodes' answers on one line. They all lack the same nodes, so the
    # first check's list is enough.
    if unasked:
        labels = ", ".join(map(label_check, unasked))
        lines += wrap_text(f"?     {', '.join(unasked[0]['unasked'])} could not be asked: {labels}", " " * 6)
    if fold_passed and passed:
        lines += wrap_text(f"ok    {', '.join(map(label_check, passed))}", " " * 6)
    return lines
