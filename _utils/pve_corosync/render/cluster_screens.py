"""Screens for one cluster: status, watch, plan and run. Pure."""

from __future__ import annotations

import time

from pve_corosync.findings import SEVERITIES, advice
from pve_corosync.messages import format_message
from pve_corosync.render import screen_blocks
from pve_corosync.render.screen_blocks import Block
from pve_corosync.render.status_tables import format_matrix_table, format_state_table
from pve_corosync.render.tables import format_done_table, format_flag, format_probe_table, format_steps_table
from pve_corosync.render.wrapping import format_command_lines, wrap_text
from pve_corosync.report import Report, Verdict, WatchStatus

#: the verdict kinds that imply that all links are up, so that the screen may omit the matrix of links.
ALL_LINKS_UP = ("healthy", "away", "no-failover", "unverified")


def format_status(report: Report) -> list[Block]:
    """Render a cluster's current state and the next command."""
    verdict = report.get("verdict", {})
    no_pillar = "unknown, as there is no pillar that can be read"
    no_layout = no_pillar if verdict.get("kind") == "pillar" else "none of the pillar's"
    if report["state"] and not any(row["answers"] for row in report["state"]):
        no_layout = "unknown"
    overview = ["active layout: " + (", ".join(report.get("in_force", [])) or no_layout)]
    overview += _format_traffic(report)
    overview += _format_next_outage(verdict)
    # Hide the finding ``latency-hidden``: the average latency matters only to users who graph the metrics.
    findings = [item for item in report.get("findings", []) if item["code"] != "latency-hidden"]
    if protection := report.get("protection"):
        overview += wrap_text(f"protection: {protection['text']}", "    ")
        findings = [item for item in findings if item["code"] != "link-alone"]
    watch = report.get("watch", {})
    if watch.get("policy") is not None:
        overview += wrap_text(f"watch: {watch.get('text', '')}", "    ") + _format_watch_history(watch)
    tips = advice(findings)
    findings = [item for item in findings if item not in tips]
    if verdict.get("kind") == "healthy":  # a healthy cluster needs no info findings
        findings = [item for item in findings if item["severity"] != "info"]
    lines = screen_blocks.format_findings(report | {"findings": findings})
    for tip in tips:
        command = tip.get("command")
        lines += wrap_text(f"TIP {tip['text']}: {command}" if command else f"TIP {tip['remedy']}", "    ")
    return [
        screen_blocks.format_verdict(verdict),
        overview,
        *_format_cluster_tables(report),
        lines,
        screen_blocks.format_next_steps(report),
    ]


def _format_traffic(report: Report) -> Block:
    """Render which links Corosync sends on.

    The line is omitted if the cluster has only one link, and no delay is reported for it.
    """
    numbers: set[int] = set()
    for peers in filter(None, report.get("matrix", {}).values()):
        numbers.update(*peers.values())
    rows = report.get("traffic")
    if not rows or (len(numbers) < 2 and "round_trip_ms" not in rows[0]):
        return []
    links = [
        format_message("traffic/delayed" if "round_trip_ms" in row else "traffic/link", **row) for row in rows
    ]
    return wrap_text(format_message("traffic", links=links), "    ")


def _format_next_outage(verdict: Verdict) -> Block:
    """Render what one more failure would do to the cluster.

    The text is shown only if the verdict's kind is ``healthy``, ``away`` (failed over) or ``unverified``.
    Any other verdict is itself about that risk, or about something worse.
    """
    if verdict.get("kind") not in ("healthy", "away", "unverified"):
        return []
    return wrap_text((verdict.get("next") or {}).get("text", ""), "    ")


def _format_cluster_tables(report: Report) -> list[Block]:
    """Return the table of the nodes and their networks, and the matrix of links.

    The matrix is omitted if the verdict's kind is in :data:`ALL_LINKS_UP` and the report has ``networks``.
    """
    tables = [format_state_table(report.get("state", []), report.get("networks"))]
    if report.get("verdict", {}).get("kind") not in ALL_LINKS_UP or not report.get("networks"):
        tables.append(format_matrix_table(report.get("matrix", {})))
    return tables


def format_watch(report: Report) -> list[Block]:
    return [
        screen_blocks.format_headline(report) + _format_watch_history(report.get("watch", {})),
        screen_blocks.format_findings(report),
    ]


def _format_watch_history(watch: WatchStatus) -> Block:
    """Render the watch's last check and last failover or failback, or a hint if it has never checked."""
    lines = []
    if last_check := watch.get("last_check"):
        lines += wrap_text(f"last check: {last_check}", "    ")
    if last := watch.get("last"):
        when = time.strftime("%Y-%m-%d %H:%M", time.localtime(last["time"]))
        result = format_flag(last["ok"], "done", "FAILED")
        lines += wrap_text(f"the watch's own last move: to layout {last['layout']}, {result} {when}", "    ")
    if watch.get("policy") is not None and not watch.get("said") and watch.get("state") != "silent":
        text = "no check yet. If that stays, repeat setup (for the reactor) and highstate (for the beacon)"
        lines += wrap_text(text, "    ")
    return lines


def format_plan(report: Report) -> list[Block]:
    """Render the steps to a layout, or the reason why there are none."""
    return [
        screen_blocks.format_report_verdict(report),
        screen_blocks.format_headline(report),
        format_steps_table(report.get("steps", [])),
        screen_blocks.format_ha(report),
        *screen_blocks.format_diffs(report),
        _format_later_phases(report),
        format_matrix_table(report.get("matrix", {})),
        screen_blocks.format_findings(report),
        screen_blocks.format_next_steps(report),
    ]


def _format_later_phases(report: Report) -> Block:
    """Render a dry run's forecast of the phases after the link change, such as moving the node names."""
    later = report.get("changes", {}).get("later") or {}
    return [line for phase, text in later.items() for line in wrap_text(f"then {phase}: {text}")]


def format_apply(report: Report) -> list[Block]:
    if report.get("result") in ("refused", "test"):
        return format_plan(report)
    if report.get("networks") and report.get("verdict"):
        return _format_applied(report, report["verdict"])
    blocks = [
        screen_blocks.format_report_verdict(report),
        screen_blocks.format_headline(report),
        format_done_table(report.get("done", [])),
    ]
    if report.get("expected_loss_s"):
        blocks.append(screen_blocks.format_ha(report))
    if report.get("verdict", {}).get("kind") == "waiting":
        # The run only waits for the command to be typed on the other nodes. Omit the checklist, because the
        # layout cannot be reached before that.
        blocks.append(screen_blocks.format_findings(report, ("error",)))
    else:
        blocks += [
            screen_blocks.format_checklist(report),
            screen_blocks.format_findings(report, ("error", "warning")),
        ]
    blocks += screen_blocks.format_final_state(report)
    # the confirmation comes last, because it is the next command to type
    return [*blocks, screen_blocks.format_next_steps(report), _format_confirmation(report)]


def _format_applied(report: Report, verdict: Verdict) -> list[Block]:
    """Render a successful link change: the checklist, and the cluster's current state."""
    return [
        screen_blocks.format_headline(report) + screen_blocks.format_checklist(report),
        screen_blocks.format_verdict(verdict) + _format_next_outage(verdict),
        screen_blocks.format_ha(report) if report.get("expected_loss_s") else [],
        screen_blocks.format_findings(report, ("error", "warning")),
        *_format_cluster_tables(report),
        _format_confirmation(report),
    ]


def _format_confirmation(report: Report) -> Block:
    if not (confirm := report.get("confirm")):
        return []
    text = "The nodes go back to {target} {seconds:g} s after the last step, unless:"
    return [
        *wrap_text(text.format_map({"target": confirm["layout"], **confirm})),
        *format_command_lines(confirm["command"]),
    ]


def format_failover(report: Report) -> list[Block]:
    """Render the cluster's verified state after all phases, or the failure and how to resume."""
    failed = report.get("failed", "")
    again = report.get("again", "")
    summary = screen_blocks.format_summary(report)
    text = f"{report.get('cluster', '')}, {failed}: {summary}"
    is_explained_below = summary != report.get("summary", "")
    ending = wrap_text(text) if is_explained_below else screen_blocks.format_failure(text, report, again)
    blocks = [
        wrap_text(text) if screen_blocks.has_only_verdict(report) else [],
        screen_blocks.format_report_verdict(report, again) or ending,
        _format_next_outage(report.get("verdict", {})),
    ]
    if failed:
        blocks += [
            format_done_table(report.get("done", [])),
            screen_blocks.format_checklist(report),
            screen_blocks.format_findings(report, ("error",)),
        ]
    else:
        blocks.append(screen_blocks.format_findings(report, ("error", "warning")))
    return blocks + _format_cluster_tables(report)


def format_operation(report: Report) -> list[Block]:
    """Render an operation that has no screen of its own, a phase or an early refusal, from its fields."""
    blocks = [screen_blocks.format_report_verdict(report), screen_blocks.format_headline(report)]
    if report.get("ways"):
        blocks.append(format_probe_table(report["ways"]))
    elif report.get("result") in ("failed", "interrupted"):
        blocks.append(format_done_table(report.get("done", [])))
    if report.get("result") == "test":
        blocks += [*screen_blocks.format_diffs(report), _format_later_phases(report)]
    severities = ("error", "warning") if report.get("phase") else SEVERITIES
    blocks += [
        screen_blocks.format_ha(report),
        screen_blocks.format_checklist(report),
        screen_blocks.format_findings(report, severities),
    ]
    blocks += screen_blocks.format_final_state(report)
    if report.get("open"):
        blocks.append(["still open: " + ", ".join(report["open"])])
    return [*blocks, screen_blocks.format_next_steps(report)]
