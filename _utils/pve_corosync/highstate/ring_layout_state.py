"""The state ``corosync.ring_layout``: enforcing the layout from one node, and the state's result."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from pve_corosync.findings import errors, format_with_remedy, refusal
from pve_corosync.highstate.auto_failback import FailbackDecision
from pve_corosync.highstate.rebuild_request import request_rebuild
from pve_corosync.messages import format_message
from pve_corosync.pillar import last_good
from pve_corosync.render import state_comments
from pve_corosync.report import Report

#: codes of warnings that appear in the state's comment instead of its ``warnings``.
IN_COMMENT = (last_good.INVALID, "node-not-in-cluster")
#: codes of warnings that are omitted from the state's ``warnings``, because the later state that moves the
#: node names resolves them.
OF_NAMES = (
    "name-astray",
    "name-not-primary",
    "names-differ",
    "datacenter-network-elsewhere",
    "alone-to-follow",
)


def enforce_layout(
    functions: Mapping[str, Callable],
    layout: str | None,
    options: dict[str, Any],
    test: bool,
    rebuild_timeout: float,
) -> dict[str, Any]:
    """Bring the cluster to a layout unless this node can prove that it is active; return the state's result.

    The result has the extra key ``has_backup``, which is true if a backup link remains.

    :param functions: Salt's ``__salt__``.
    :param options: The state's arguments for ``corosync.apply``.
    :param rebuild_timeout: Seconds that a reinstalled node waits to be joined to its cluster.
    """
    proof = None
    if not options["degraded"] and not options["skip"]:
        proof = functions["corosync.proved"](layout, hold=True, home=options["home"])
    is_proved = proof and not proof["unproved"]
    options = _complete_options(layout, options)
    waiting = ""
    may_be_pinned = not (proof and is_proved) or proof["away"]
    if may_be_pinned and not (layout or options["home"] or options["degraded"]):
        decision: FailbackDecision = functions["corosync.failback_due"](options["skip"], not test)
        failback, waiting = _try_failback(functions, options, test) if decision["due"] else (None, "")
        waiting = state_comments.wrap_comment(waiting or decision["text"])
        if failback:
            result = _build_result(failback, test)
            return result | {"comment": _join(waiting, result["comment"])}
        # ``corosync.proved`` may have found that the layout is active. Do not trust that if a run is in
        # progress, because another node may have begun the failback since. ``corosync.apply`` then checks all
        # nodes.
        is_proved = is_proved and decision["waits_for"] != "run"
    if proof and is_proved:
        text = f"already active (config_version {proof['version']})"
        return {"comment": _join(*state_comments.format_pinned_layout(proof["away"]), waiting, text)}
    report: Report = functions["corosync.apply"](layout, test=test, **options)
    if proof and report["result"] == "already" and not test:
        functions["corosync.keep_proof"](proof["note"])
    is_edit_refused = _is_only_edit_refused(functions, layout, options, report)
    pillar_errors = last_good.list_validation_errors(report.get("findings", ()))
    is_idle = is_edit_refused or report["result"] == "already"
    if pillar_errors and is_idle and not _has_later_work(functions, layout, report):
        refused: Report = {"result": "refused", "findings": pillar_errors, "summary": refusal([])}
        return _build_result(refused, test)
    if is_edit_refused:
        # The pillar was edited during a failover, and only applying that edit was refused. Do not fail the
        # state: the failover's layout works without the edit, and the states that move the node names must
        # still run.
        reason = state_comments.wrap_comment(_describe_refusal("edit/refused", report))
        return {"comment": _join(*state_comments.format_pinned_layout(report["away"]), reason, waiting)}
    rebuild = request_rebuild(functions, report, rebuild_timeout, test)
    if rebuild.changes and (test or not rebuild.is_complete):
        return {"changes": rebuild.changes, "result": None if test else False, "comment": rebuild.comment}
    if rebuild.changes:
        report = functions["corosync.apply"](layout, **options)
    result = _build_result(report, test)
    return result | {
        "changes": rebuild.changes | result["changes"],
        "comment": _join(rebuild.comment, result["comment"], waiting if report.get("away") else ""),
    }


def remove_backup_link(
    functions: Mapping[str, Callable], layout: str | None, options: dict[str, Any]
) -> dict[str, Any]:
    """Remove the backup link if all names have moved; the arguments are those of :func:`enforce_layout`."""
    report: Report = functions["corosync.apply"](layout, **_complete_options(layout, options))
    if report["result"] == "already":
        key = "backup-link/kept" if report.get("backup_links") else "backup-link/none"
        return {"comment": format_message(key)}
    result = _build_result(report, test=False)
    del result["has_backup"]
    return result


def _complete_options(layout: str | None, options: dict[str, Any]) -> dict[str, Any]:
    """Return the state's options plus the arguments ``hold`` and ``names`` of ``corosync.apply``.

    ``names`` is False, because later states move the node names.

    With ``hold``, the run keeps an active failover if no layout is named, and treats a named layout as
    configuration, which lasts only while the state names it. ``hold`` is False only for a state that has both
    a layout and the argument ``degraded=True``. Such a state is itself a failover, so its layout must be
    recorded as lasting, like that of any other failover.
    """
    return options | {"hold": not (layout and options["degraded"]), "names": False}


def _is_only_edit_refused(
    functions: Mapping[str, Callable], layout: str | None, options: dict[str, Any], report: Report
) -> bool:
    """Return whether a run was refused only because of an edit of the pillar during a failover.

    The test is a preview with ``degraded=True``, which ignores the edit.
    """
    if report["result"] != "refused" or (report.get("away") or {}).get("edit") != "":
        return False
    unedited: Report = functions["corosync.apply"](layout, test=True, **options | {"degraded": True})
    return unedited["result"] == "already"


def _has_later_work(functions: Mapping[str, Callable], layout: str | None, report: Report) -> bool:
    """Return whether later states must still finish a failover on this node.

    Their work is the node names, the certificate and host key, and the removal of a backup link. If the
    pillar is invalid and the links need no change, this state normally fails, to report the pillar's errors.
    But that would block the later states, which require this one. So while they have work left, it succeeds
    with the last good pillar.
    """
    later = [name for name in ("pve_node.hold_primary", "pve_node.hold_trust") if name in functions]
    return bool(report.get("backup_links")) or any(
        functions[name](layout, test=True)["changes"] for name in later
    )


def _try_failback(
    functions: Mapping[str, Callable], options: dict[str, Any], test: bool
) -> tuple[Report | None, str]:
    """Try the failback; return its report (None if it was refused) and a sentence for the state's comment.

    The sentence is "" if the run was not refused, but has kept the failover's layout.
    """
    report: Report = functions["corosync.apply"](None, test=test, **options | {"home": True})
    if report["result"] != "refused":
        key = {"reached": "done", "already": "done", "test": "test"}.get(report["result"], "failed")
        text = format_message(f"auto-failback/{key}", layout=report.get("layout"))
        return report, "" if report.get("away") else text
    return None, _describe_refusal("auto-failback/refused", report)


def _describe_refusal(key: str, report: Report) -> str:
    return format_message(key, why=[item["text"] for item in errors(report["findings"])])


def _build_result(report: Report, test: bool) -> dict[str, Any]:
    """Return the state's result for a report of ``corosync.apply``."""
    would_change = test and report["result"] == "test"
    is_good = would_change or report["result"] in ("already", "reached")
    warnings = []
    for item in report.get("findings", ()) if is_good else ():
        if item["code"] == last_good.INVALID:
            warnings.append(item["text"])
        elif item["code"] == "node-not-in-cluster":
            warnings += [item["text"], f"-> {item['remedy']}"]
    return {
        "changes": _describe_changes(report),
        "result": None if would_change else is_good,
        "comment": _join(state_comments.format_comment(report), *map(state_comments.wrap_comment, warnings)),
        "has_backup": bool(report.get("backup_links")),
    } | (_describe_warnings(report) if is_good else {})


def _describe_warnings(report: Report) -> dict[str, list[str]]:
    """Return the state's ``warnings``, if it has any."""
    items = [item for item in report.get("findings", ()) if item["severity"] == "warning"]
    texts = [format_with_remedy(item) for item in items if item["code"] not in (*IN_COMMENT, *OF_NAMES)]
    return {"warnings": texts} if texts else {}


def _join(*parts: str) -> str:
    return "\n".join(filter(None, parts))


def _describe_changes(report: Report) -> dict:
    """Return the state's changes: the steps, and the diff of each file.

    After a run, the diffs show the files as read back, so they include a failed step that did write.
    """
    diffs = dict(report.get("diffs") or {})
    if report["result"] == "test":
        steps = [step["text"] for step in report.get("steps") or ()]
    elif report["result"] in ("already", "refused") and not diffs:
        steps = []
    else:
        done = report.get("done") or ()
        steps = [row["text"] for row in done if row["ok"]]
        steps += [f"{row['text']} (failed)" for row in done if diffs and not row["ok"]]
    return {key: value for key, value in (("steps", steps), ("diff", diffs)) if value}
