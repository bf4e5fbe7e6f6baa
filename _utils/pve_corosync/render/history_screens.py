"""Screens for past runs. Pure."""

from __future__ import annotations

import re
import time
from typing import Any

from pve_corosync.render.screen_blocks import Block
from pve_corosync.render.tables import format_seconds, format_table
from pve_corosync.render.wrapping import wrap_text
from pve_corosync.report import PastRun, Report, Rows

#: ``{a run's result: display label}`` for some results. The results must stay, as programs rely on them.
RESULT_LABELS = {
    "already": "no change",
    "reached": "ok",
    "done": "ok",
    "true": "ok",
    "not true": "check failed",
}


def format_journal(report: Report) -> list[Block]:
    """Render all runs with one line each, or one run in full."""
    runs = report["runs"]
    if node_runs := report.get("node_runs"):
        runs = sorted([*runs, *node_runs], key=lambda run: run["begun_at"], reverse=True)
    silent = ", ".join(report.get("silent", ()))
    gaps = wrap_text(f"no answer from {silent}: runs that began there are not listed") if silent else []
    if not runs:
        return [["no run is in the journal", *gaps]]
    if runs[0].get("notes") is not None:
        return _format_run(runs[0], runs[0]["notes"])
    columns = {
        "run": [run["jid"] for run in runs],
        "cluster": [run["cluster"] for run in runs],
        "begun": [run["begun"].partition("-")[2][:11] or run["begun"] for run in runs],
        "by": [run.get("by") or "?" for run in runs],
        "command": [_shorten_command(run) for run in runs],
        "result": [_label_result(run) for run in runs],
        "took": [format_seconds(run.get("seconds")) for run in runs],
    }
    if len(set(columns["cluster"])) == 1:  # omit a constant column to save width
        columns.pop("cluster")
    lines = format_table(tuple(columns), zip(*columns.values()), unwrapped=(0,))
    return [lines, [*gaps, "one run in full: salt-run corosync.journal RUN"]]


def _label_result(run: PastRun) -> str:
    return RESULT_LABELS.get(run["result"], run["result"])


def _shorten_command(run: PastRun) -> str:
    """Return a run's command in short form: the function, followed by its layout, node or guest.

    For an orchestration without a node or guest, return only its name, which implies the layout.
    """
    name = re.search(r"\borch\.\w+|(?<= corosync\.)\w+", run.get("command", ""))
    if operation := _describe_operation(run):
        return operation
    return name[0] if name and "." in name[0] else f"{name[0] if name else 'to'} {run['layout']}"


def _describe_operation(run: PastRun) -> str:
    """Return a run's operation and its node or guest, such as ``reboot pve1``; "" if it has neither."""
    return f"{run['does']} {run['node']}" if run.get("node") else ""


def _format_run(run: PastRun, entries: Rows) -> list[Block]:
    """Render a run's whole journal: one line per entry, with its details below."""
    subject = _describe_operation(run) or run["layout"]
    head = f"run {run['jid']} of {run['cluster']} to {subject}: {_label_result(run)}, {run['begun']}"
    if run.get("command"):
        head += f", by {run.get('by', '')}: {run['command']}"
    lines = []
    for entry in align_times(entries):
        clock = time.strftime("%H:%M:%S", time.localtime(entry["time"]))
        texts = [str(entry[key]) for key in ("phase", "layout", "text", "summary") if entry.get(key)]
        text = " ".join(text for text in texts if entry["event"] not in (text, f"{text} ended"))
        if result := str(entry.get("result") or ""):
            text = "; ".join(filter(None, [RESULT_LABELS.get(result, result), text]))
        lines += wrap_text(f"{clock} {entry['at']:7.2f}s  {entry['event']}: {text}".rstrip(": "), " " * 19)
        for text in _format_details(entry):
            lines += wrap_text(f"{'':19}{text}", " " * 21)
    return [wrap_text(head), lines]


def _format_details(entry: dict[str, Any]) -> list[str]:
    """Return the detail lines of a journal entry: nodes, steps, findings, checklist items and error."""
    nodes = entry["nodes"] if isinstance(entry.get("nodes"), dict) else {}
    texts = [f"{name}: {text}" for name, text in sorted(nodes.items()) if text != "ok"]
    texts += [f"step {step['number']}: {step['text']}" for step in entry.get("steps") or ()]
    texts += [
        f"{item.get('code') or item.get('item')}: {item.get('text') or item.get('seen')}"
        for item in [*(entry.get("findings") or ()), *(entry.get("items") or ())]
    ]
    if entry.get("error"):
        texts.append(str(entry["error"]).strip().splitlines()[-1])
    return texts


def align_times(lines: Rows) -> list[dict[str, Any]]:
    """Return a run's journal entries with ``at`` in seconds since the start of the whole run.

    In the journal, ``at`` counts from the start of each phase. The offsets between the phases are taken from
    the wall clock. In case that clock was set back, a phase never starts before the last entry of the
    previous phase.
    """
    entries: list[dict[str, Any]] = []
    offset = 0.0
    for line in lines:
        at = float(line.get("at") or 0.0)
        if entries and line["event"] == "begun":
            start = lines[0]["time"] - float(lines[0].get("at") or 0.0)
            offset = max(line["time"] - at - start, entries[-1]["at"])
        elif entries and line["event"] == "outage":
            # An ``outage`` entry is written outside the phase, so its ``at`` counts from another start. Place
            # the entry by the wall-clock time since the previous entry instead.
            at = entries[-1]["at"] - offset + max(0.0, line["time"] - entries[-1]["time"])
        entries.append(line | {"at": round(offset + at, 2)})
    return entries
