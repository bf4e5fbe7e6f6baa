"""Blocks that several screens share. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from pve_corosync import commands
from pve_corosync.findings import SEVERITIES, VERDICTS, Finding, errors, refusal
from pve_corosync.render.merged_findings import merge_findings
from pve_corosync.render.progress import format_overrides
from pve_corosync.render.status_tables import format_matrix_table, format_state_table
from pve_corosync.render.tables import format_checklist_table
from pve_corosync.render.wrapping import format_command_lines, wrap_text
from pve_corosync.report import BaseVerdict, Report
from pve_corosync.texts import split_lines

#: matches a Salt command in one of a report's next steps. A step without a match is a plain sentence.
_SALT_PROGRAM = re.compile(r"\bsalt(-run|-call|-ssh)? ")

#: a group of lines; blocks are separated by a blank line.
Block = list[str]

#: the codes of findings that are hidden below a verdict, unless they are errors. The verdict says the same,
#: and adds a command.
COVERED_BY_VERDICT = ("no-quorum", "cluster-split", "redundancy-lost", "quorate-halves", *VERDICTS)
#: the codes of the warnings that say why a check has failed. A screen with only the errors shows them too.
CAUSES = ("ssh-refused", "forwarding-refused", "web-unreachable")


def format_verdict(verdict: BaseVerdict) -> Block:
    """Render a verdict: its sentence, its command on separate lines, and any further notes."""
    title = f"on {', '.join(verdict['on'])}: " if verdict.get("on") else "  "
    command = format_command_lines(verdict.get("command", ""), title)
    text = wrap_text(verdict.get("text", ""))
    lines = command + text if verdict.get("kind") == "waiting" else text + command
    for note in verdict.get("also") or ():
        lines += format_command_lines(note.strip()) if note.startswith("  ") else wrap_text(note)
    return lines


def format_report_verdict(report: Report, again: str = "") -> Block:
    """Render a report's verdict.

    :param again: the command that resumes the run once the verdict's problem is fixed.
    """
    verdict = report.get("verdict") or {}
    lines = format_verdict(verdict)
    if again and verdict.get("kind") == "read-only" and again != verdict.get("command"):
        lines += ["Then go on:", *format_command_lines(again)]
    return lines


def format_choice(report: Report) -> Block:
    """Render why a preview has chosen its layout. A real run has already printed that in its progress."""
    return wrap_text(report["choice"]) if report.get("choice") and not report.get("seconds") else []


def format_headline(report: Report) -> Block:
    """Render the headline: the report's subject and summary."""
    subject = report.get("cluster") or f"corosync.{report.get('do', '')}"
    if report.get("layout"):
        subject += f", layout {report['layout']}"
    subject += format_overrides(report.get("skip", []), report.get("force", []))
    phase = f"{report['phase']}: " if report.get("phase") else ""
    return wrap_text(f"{subject}: {phase}{format_summary(report)}")


def format_summary(report: Report) -> str:
    """Return the summary; for a refusal, omit the reason if the findings below show it."""
    summary = report.get("summary", "")
    if summary != refusal(report.get("findings", []), report.get("force", [])) or _is_only_in_head(report):
        return summary
    return refusal([])


def _is_only_in_head(report: Report) -> bool:
    """Return whether the report has no cluster, and its summary contains its only finding.

    That is the case for an error that occurs before any cluster is queried.
    """
    findings = report.get("findings", [])
    summary = report.get("summary", "")
    return not report.get("cluster") and len(findings) == 1 and findings[0]["text"] in summary


def _find_covered_codes(report: Report) -> set[str]:
    """Return the codes of the findings that the first lines or another finding already cover."""
    codes = {"attention", "failover-active"}
    if any(item["code"] == "link-dead" for item in report.get("findings", [])):
        codes.add("redundancy-lost")
    if verdict := report.get("verdict"):
        codes.update(COVERED_BY_VERDICT)
        if verdict.get("kind") == "dead-link":
            codes.add("link-dead")
    if report.get("watch", {}).get("state") == "silent":
        codes.update(("watch-unheard", "watch-unchecked"))
    return codes


def has_only_verdict(report: Report) -> bool:
    """Return whether a run was rolled back, and its report has a verdict.

    The verdict is the diagnosis of the cluster with the command to run. It then replaces the other advice.
    """
    return bool(report.get("back") and report.get("verdict"))


def format_remedy(item: Finding, report: Report) -> str:
    """Return a finding's remedy, plus the ``force=`` argument if the finding is an error that can be forced.

    Status and confirm take no ``force=``, so their remedies say that the argument belongs to a run.
    """
    force = commands.argument("force", item["code"])
    if report.get("do") in ("status", "confirm"):
        return item["remedy"].replace(force, f"a run with {force}")
    can_force = item["severity"] == "error" and item["forceable"] and not item["data"].get("forced")
    # Offer no ``force=`` if a failback would point datacenter.cfg at a subnet that is down. Forcing that
    # gains nothing, and stops migration.
    is_only_harmful = item["code"] == "primary-dead" and "subnet" in item["data"]
    if not can_force or is_only_harmful or force in item["remedy"]:
        return item["remedy"]
    return "; or ".join(filter(None, [item["remedy"], f"go on anyway: {force}"]))


def format_findings(report: Report, severities: Sequence[str] = SEVERITIES) -> Block:
    """Render the findings, each with its remedy below it.

    Similar findings are merged, and warnings that the verdict (the cluster's diagnosis) or another finding
    covers are left out. After a rollback with a verdict, no remedy is shown.
    """
    covered = _find_covered_codes(report)
    verdict = report.get("verdict")
    is_waiting = report.get("do") == "status" and verdict and verdict.get("kind") == "busy"
    lines = []
    for item in merge_findings(report.get("findings", []), [row["node"] for row in report.get("state", ())]):
        is_error = item["severity"] == "error"
        is_shown = item["severity"] in severities or item["code"] in CAUSES
        if not is_shown or (item["code"] in covered and not is_error):
            continue
        if item["code"] == "run-busy" and is_waiting:
            continue
        forced = item["data"].get("forced")
        kind = item["severity"].upper() + (" (forced)" if forced else "")
        if not _is_only_in_head(report):
            lines += wrap_text(f"{kind} {item['code']}: {item['text']}", "    ")
        if has_only_verdict(report):
            continue
        remedy = format_remedy(item, report)
        if item.get("command") and remedy == item["remedy"]:
            lines += format_command_lines(item["command"], "    -> ")
            continue
        for number, line in enumerate(split_lines(remedy)):
            if line.startswith("  "):  # an indented line is a command, as in a verdict's notes
                lines += format_command_lines(line, " " * 7)
            else:
                lines += wrap_text(line, " " * 7, " " * 7 if number else "    -> ")
        lines += [" " * 7 + line for line in item["data"].get("exemption", ())]  # unwrapped, to be copied
    return lines


def format_next_steps(report: Report) -> Block:
    lines = []
    for text in [] if has_only_verdict(report) else report.get("next", []):
        label, _colon, rest = text.partition(":")
        title = f"{label}:{' ' * (len(rest) - len(rest.lstrip()))}"
        is_command = bool(_SALT_PROGRAM.search(rest))
        lines += format_command_lines(rest.strip(), title) if is_command else wrap_text(text)
    return lines


def format_checklist(report: Report) -> Block:
    is_other_layout = any(item["code"] == "failover-active" for item in report.get("findings", []))
    if report.get("checklist") is None or (is_other_layout and not report.get("full")):
        return []
    return format_checklist_table(report["checklist"], not report.get("full"))


def format_ha(report: Report) -> Block:
    text = report.get("ha", {}).get("text")
    return wrap_text(f"HA: {text}", "    ") if text else []


def format_final_state(report: Report) -> list[Block]:
    """Render the cluster's state after a failed run."""
    if report.get("result") != "failed" or not report.get("state"):
        return []
    state = ["the cluster is in this state now:", *format_state_table(report["state"])]
    return [state, format_matrix_table(report.get("matrix", {}))]


def format_diffs(report: Report) -> list[Block]:
    """Render the diff of each file."""
    return [
        [*wrap_text(f"in {places}:"), *("  " + row for row in split_lines(text))]
        for places, text in collect_diffs(report).items()
    ]


def collect_diffs(report: Report) -> dict[str, str]:
    """Return the planned or applied diffs: of the links, or else of the files of the name move.

    Those files are /etc/hosts, cluster.fw and datacenter.cfg. The result is ``{files: diff}``.
    """
    if diffs := report.get("diffs"):
        return group_diffs(diffs)
    changes = report.get("changes", {})
    hosts = changes.get("diffs") or {}
    file_diffs = {f"/etc/hosts of {node}": diff for node, diff in hosts.items()}
    file_diffs |= {f"cluster.fw for {node}": diff for node, diff in changes.get("firewall", {}).items()}
    if datacenter := changes.get("datacenter"):
        file_diffs["datacenter.cfg of the cluster"] = datacenter
    return _group_by_body(sorted(file_diffs.items()))


def group_diffs(diffs: Mapping[str, str]) -> dict[str, str]:
    """Group identical diffs of corosync.conf: return ``{files: diff}``, with each diff once.

    :param diffs: ``{node or "cluster": unified diff}``.
    """
    by_file = {
        "the cluster file" if place == "cluster" else f"the local file of {place}": text
        for place, text in sorted(diffs.items())
    }
    return _group_by_body(by_file.items())


def _group_by_body(diffs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return ``{files: diff}`` from ``(file, diff)`` pairs, with each diff once and without its header."""
    by_body: dict[str, list[str]] = {}
    for file, text in diffs:
        body = "\n".join(row for row in split_lines(text) if not row.startswith(("--- ", "+++ ")))
        by_body.setdefault(body, []).append(file)
    return {", ".join(files): body for body, files in by_body.items()}


def format_failure(text: str, report: Report, again: str) -> Block:
    """Render a failure, followed by the command ``again`` that repeats the run.

    After a refusal or a rollback, show the first error's remedy instead, if it has one.
    """
    item = next(iter(errors(report.get("findings", []))), None)
    if (report.get("result") != "refused" and not report.get("back")) or not item or not item["remedy"]:
        return [*wrap_text(f"{text}. Go on:"), *format_command_lines(again)]
    if item.get("command"):
        return [*wrap_text(f"{text}. Next:"), *format_command_lines(item["command"])]
    return wrap_text(f"{text}. Next: {item['remedy']}")
