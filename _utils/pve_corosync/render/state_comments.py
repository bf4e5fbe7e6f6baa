"""Rendering of reports as state comments, for highstate on a node and for orchestrations. Pure."""

from __future__ import annotations

import time
from typing import Any, cast

from pve_corosync import results, timespec
from pve_corosync.render import format_report, screen_blocks
from pve_corosync.render.screen_blocks import Block
from pve_corosync.render.wrapping import WIDTH, format_command_lines, limit_width, wrap_text
from pve_corosync.report import BriefReport, Report, has_failed_midway, normalize_report
from pve_corosync.texts import clean

#: the width of a state comment, which Salt indents by 14 columns.
COMMENT_WIDTH = WIDTH - 14
#: the report keys that :func:`shorten_report` copies.
BRIEF_KEYS = ("cluster", "layout", "jid", "result", "retcode", "phases", "open")
#: the runner functions whose states never report changes. Replication does not change the configuration.
READ_ONLY_FUNCTIONS = ("replicate", "verify", "probe")
#: the state comment for a phase that a test run cannot plan yet.
NOT_PLANNED_YET = "would follow; it is planned when the phases before it are done"
#: the state comment for a phase that has not run, because the run has failed before it.
STOPPED = "not carried out, because the run has stopped"
#: the state comment for a phase that a successful report lacks, because a test run does not check it.
NOT_CHECKED = "a test run does not ask for it"


# ---- highstate ---------------------------------------------------------------------------------------------


def format_comment(report: Report) -> str:
    """Return the report of ``corosync.apply`` on a node as the comment of its state."""
    report = normalize_report(report)
    findings = report.get("findings", [])
    with limit_width(COMMENT_WIDTH):
        lines = screen_blocks.format_report_verdict(report) + wrap_text(report.get("summary", ""))
        problems = [item for item in findings if item["severity"] == "error"]
        if report.get("result") not in ("waiting", "failed", "refused"):
            lines = format_pinned_layout(report.get("away")) + lines
        elif not problems:
            problems = [item for item in findings if item["severity"] == "warning"]
        # After a refusal, show every remedy, because all problems must be fixed. A change that failed midway
        # has one cause, so show only the first advice.
        has_failed = has_failed_midway(report)
        has_advice = has_failed and bool(report.get("verdict"))
        for item in problems:
            lines += wrap_text(item["text"])
            if item["code"] == "alone-needs-all" and report.get("verdict"):
                # This finding says that one node cannot make the change for all. Omit its remedy, which leads
                # to the layout that highstate enforces. The diagnosis (``verdict``) is shown above, with the
                # command that ends the outage.
                continue
            if item["remedy"] and not has_advice:
                command = item.get("command", "")
                lines += format_command_lines(command, "-> ") or wrap_text(f"-> {item['remedy']}")
                has_advice = has_failed
        if report.get("result") != "test" and not has_advice:
            steps = report.get("next", [])
            lines += screen_blocks.format_next_steps({"next": steps[-1:] if has_failed else steps})
        return "\n".join(map(clean, lines))


def format_pinned_layout(row: dict[str, Any] | None) -> Block:
    """Return the notice that highstate keeps the cluster on the layout of a failover.

    The notice says who failed over and when, and gives the failback command.

    :param row: The report's ``away``: the failover's record from ``cluster.layouts.pinned_layout``, plus the
        failback command. None if the cluster is not failed over.
    """
    if not row:
        return []
    by = "the watch" if row["by"] == "watch" else row["by"]
    until = f"until {timespec.format_with_zone(row['until'], row.get('offset'))}" if row["until"] else ""
    details = "; ".join(filter(None, [row["why"], until, f"run {row['run']}"]))
    since = time.strftime("%Y-%m-%d at %H:%M", time.localtime(row["since"]))
    text = f"{row['cluster']} stays on {row['layout']}: {by} moved it there on {since}"
    text += f" ({details}). To fail back to {row['wanted']}:"
    with limit_width(COMMENT_WIDTH):
        return [*wrap_text(text), *format_command_lines(row["command"]), *wrap_text(row.get("edit", ""))]


def wrap_comment(text: str) -> str:
    """Wrap a state comment to :data:`COMMENT_WIDTH` columns; a long command is continued with a backslash.

    :param text: one sentence per line; a line that begins with two spaces is a command.
    """
    lines = []
    with limit_width(COMMENT_WIDTH):
        for line in text.splitlines():
            lines += format_command_lines(line.strip()) if line.startswith("  ") else wrap_text(line) or [""]
    return "\n".join(lines)


# ---- an orchestration --------------------------------------------------------------------------------------


def shorten_report(report: Report) -> BriefReport:
    """Return the text of a report with its most important keys, for the output of an orchestration."""
    report = normalize_report(report)
    short = cast(BriefReport, {key: report.get(key) for key in BRIEF_KEYS if key in report})
    done = report.get("done", [])
    if not done and report.get("result") == "test":
        short["steps"] = [step["text"] for step in report.get("steps", [])]
    else:
        short["steps"] = [row["text"] for row in done if row.get("ok", True) and row.get("changed", True)]
    if diffs := screen_blocks.collect_diffs(report):
        short["diffs"] = diffs
    if later := report.get("changes", {}).get("later"):
        short["later"] = later
    # ``command`` is the command that finishes an orchestration. Without it, or if the run was interrupted,
    # the text is not shown as the comment of an orchestration's state. So it keeps the full width and the
    # diffs.
    if not report.get("command") or report.get("result") == "interrupted":
        return short | {"report": "\n".join(format_report(report))}
    # the diffs are shown in the state's changes
    text = format_report(report | {"diffs": {}, "changes": {}}, COMMENT_WIDTH)
    return short | {"end": format_ending(report), "report": "\n".join(text)}


def build_function_result(report: BriefReport, function: str) -> dict[str, Any]:
    """Return the state result of a runner function, without ``name``."""
    ret: dict[str, Any] = {"comment": report["report"], "result": not report["retcode"]}
    if report["retcode"]:
        return ret
    if report["result"] == "test":
        ret["result"] = None
    has_changes = report["result"] == "test" or results.may_have_changed(report["result"])
    if has_changes and function not in READ_ONLY_FUNCTIONS:
        ret["changes"] = {key: report.get(key) for key in ("steps", "diffs") if report.get(key)}
    return ret


def build_phase_result(report: BriefReport, phase: str) -> dict[str, Any]:
    """Return the state result of one failover phase, without ``name``.

    The full report is shown in the first phase that failed, or else in the last phase once no phase is open.

    :param report: the failover so far, from :func:`shorten_report`.
    """
    rows = {row["phase"]: row for row in report.get("phases") or ()}
    # A failover that was refused before its first phase has no rows, so show its whole report.
    if not rows:
        return build_function_result(report, phase)
    if not (row := rows.get(phase)):
        result = None if report["result"] == "test" else not report["retcode"]
        later = report.get("later", {}).get(phase, NOT_PLANNED_YET if result is None else STOPPED)
        return {"comment": NOT_CHECKED if result else wrap_comment(later), "result": result}
    detailed_phase = next((name for name, row in rows.items() if row["retcode"]), [*rows][-1])
    if phase == detailed_phase and report["result"] == "test":
        return build_function_result(report, phase)
    is_detailed = phase == detailed_phase and (row["retcode"] or not report.get("open"))
    comment = report["report"] if is_detailed else wrap_comment(row["summary"])
    changes = {"steps": row["changed"]} if row["changed"] else {}
    return {"comment": comment, "result": not row["retcode"], "changes": changes}


def build_skipped_result(blocked: str) -> dict[str, Any]:
    """Return the state result of a phase that is skipped because an earlier phase did not run."""
    return {
        "comment": wrap_comment(f'not carried out, because the phase "{blocked}" was not'),
        "result": False,
    }


def format_ending(report: Report) -> list[str]:
    """Return the closing lines of a phase: the cluster's state, or the remaining work and the next command.

    :param report: The phase's report. Its ``command`` is the command that finishes the orchestration.
    """
    command = report.get("command", "")
    cluster = report.get("cluster", "")
    # The phase has succeeded, and the report's ``open`` lists the remaining phases. An orchestration's output
    # ends with the closing lines of the last phase that ran. So if the operator sees these lines, the run has
    # stopped halfway.
    if report.get("open") and not report.get("retcode"):
        stopped = f"{cluster}: STOPPED HALF-WAY, not carried out: {', '.join(report['open'])}"
        return screen_blocks.format_failure(stopped, report, command)
    if report.get("verdict"):
        return screen_blocks.format_report_verdict(report, command)
    if report.get("result") == "test":
        return ["Nothing was changed. To do it:", *format_command_lines(command)]
    name = cluster or "corosync"
    function = report.get("do", "")
    text = report.get("summary") or report.get("result", "")
    if report.get("retcode"):
        phases = {"apply": "links", "verify": "exit checklist"}
        phase = report.get("failed") or report.get("phase") or phases.get(function, function)
        return screen_blocks.format_failure(f"{name}, {phase}: {text}", report, command)
    checklist = report.get("checklist")
    if not checklist or function not in ("apply", "restart", "verify"):
        return wrap_text(f"{name}: {text}.")
    findings = report.get("findings", [])
    remedies = [item["remedy"] for item in findings if item["severity"] == "warning" and item["remedy"]]
    if all(item["ok"] for item in checklist):
        text = f"all {len(checklist)} checks passed"
    lines = wrap_text(f"{name} is on {report.get('layout', '')}, {text}")
    if remedies:
        lines += wrap_text(f"Open: {remedies[0]}")
    return lines
