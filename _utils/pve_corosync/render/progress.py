"""Progress output during a run. Pure."""

from __future__ import annotations

import time
from collections.abc import Sequence

from pve_corosync.findings import refusal
from pve_corosync.messages import MESSAGES, format_message
from pve_corosync.render.wrapping import wrap_text
from pve_corosync.report import Report
from pve_corosync.texts import clean


def format_overrides(skip: Sequence[str], force: Sequence[str]) -> str:
    """Format the skipped nodes and the forced codes, so that they stay visible."""
    without = f", WITHOUT {', '.join(skip)}" if skip else ""
    return without + (f", forced {', '.join(force)}" if force else "")


def format_first_title(phase: str, layout: str, skip: Sequence[str], force: Sequence[str]) -> str:
    """Format the title of a run's first phase, which also names the layout and the overrides."""
    return f"{phase} to {layout}{format_overrides(skip, force)}"


def format_line(text: str, seconds: float, now: float | None = None) -> str:
    """Format a progress line, wrapped to the terminal: time of day, elapsed seconds and message."""
    text = clean(text)
    head = f"{time.strftime('%H:%M:%S', time.localtime(now))} {seconds:7.2f}s  "
    indent = text[: len(text) - len(text.lstrip())]
    return "\n".join(wrap_text(text.strip(), " " * (len(head + indent) + 2), head + indent)) or head


def format_wait(nodes: Sequence[str], function: str) -> str:
    """Format the progress line for nodes that are still running a function, in the operator's words."""
    if f"task/{function}" not in MESSAGES:
        return format_message("no-answer-yet", nodes=nodes)
    return format_message("no-answer-yet/task", nodes=nodes, task=format_message(f"task/{function}"))


def format_step_error(name: str, text: str) -> str:
    """Format the progress line for a node that gave an error in place of a step's outcome."""
    lines = clean(text).strip().splitlines() or ["an empty answer"]
    return f"  {name}: {lines[-1]}"


def format_step_outcome(name: str, seconds: dict[str, float], failures: list[str]) -> str:
    """Format the progress line for a node's outcome of a step.

    :param seconds: ``{milestone: seconds since the start of the step}``, from the outcome.
    :param failures: The descriptions of the step's failures on this node; empty on success.
    """
    milestones = ("connected", "quorate", "writable", "version")
    durations = sorted((value, key) for key, value in seconds.items() if key in milestones)
    times = ", ".join(f"{key} {value:.2f} s" for value, key in durations)
    result = f"FAILED: {clean('; '.join(failures))}" if failures else "ok"
    return f"  {name}: {result}" + (f" ({times})" if times else "")


def format_interruption(summary: str, again: str) -> list[str]:
    """Render the message for an interrupted command, with the command that resumes it."""
    return wrap_text(f"{summary}. Go on: {again}")


def summarize_plan(steps: Sequence[dict], quorum_lost: bool) -> str:
    """Summarise a plan for the progress line of its phase.

    :param quorum_lost: whether the cluster has no quorum now.
    """
    text = "1 step" if len(steps) == 1 else f"{len(steps)} steps"
    quorum_step = next((step["number"] for step in steps if step["wait"]["quorate"]), None)
    return f"{text}; quorum returns after step {quorum_step}" if quorum_lost and quorum_step else text


def format_phase_result(report: Report) -> str:
    """Format the result of a phase for its progress line.

    The prefix "FAILED" is omitted for a refusal, and for a failed checklist, which reports its own failures.
    It is also omitted if the phase has restored quorum and left its remaining steps for later.
    """
    if report["summary"] == refusal(report.get("findings", []), report.get("force", [])):
        # Say only that the phase was refused, because the final report gives the reason.
        return refusal([])
    is_excused = report["result"] in ("refused", "not true") or report.get("left") is not None
    failed = report["retcode"] and not is_excused
    return ("FAILED: " if failed else "") + report["summary"]


def format_phase_line(text: str, seconds: float) -> str:
    """Format a line of a failover's progress, wrapped to the terminal: elapsed seconds and message."""
    prefix = f"{seconds:4.0f} s  "
    return "\n".join(wrap_text(clean(text), " " * 8, prefix)) or prefix
