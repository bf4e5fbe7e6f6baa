"""The state ``corosync.ring_layout``: enforcing the layout from one node, and the state's result."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from pve_corosync.highstate.rebuild_request import request_rebuild
from pve_corosync.messages import format_message
from pve_corosync.render import state_comments
from pve_corosync.report import Report


def enforce_layout(
    functions: Mapping[str, Callable],
    layout: str | None,
    options: dict[str, Any],
    test: bool,
    rebuild_timeout: float,
) -> dict[str, Any]:
    """Bring the cluster to a layout unless this node can prove that it is active; return the state's result.

    :param functions: ``__salt__``.
    :param options: the state's arguments for ``corosync.apply``.
    :param rebuild_timeout: seconds that a reinstalled node waits to be joined to its cluster.
    """
    proof = None
    if not options["degraded"] and not options["skip"]:
        proof = functions["corosync.proved"](layout, hold=True, home=options["home"])
    if proof and not proof["unproved"]:
        text = f"already active (config_version {proof['version']})"
        return {"comment": "\n".join([*state_comments.format_pinned_layout(proof["away"]), text])}
    # a failover that is written as a state pins its layout, like any other failover
    options = options | {"hold": not (layout and options["degraded"]), "names": False}
    report: Report = functions["corosync.apply"](layout, test=test, **options)
    if proof and report["result"] == "already" and not test:
        functions["corosync.keep_proof"](proof["note"])
    rebuild_changes, rebuild_comment = request_rebuild(functions, report, rebuild_timeout, test)
    if rebuild_changes and not test:
        report = functions["corosync.apply"](layout, **options)
    comments = [
        state_comments.wrap_comment(rebuild_comment),
        "" if rebuild_changes and test else state_comments.format_comment(report),
    ]
    would_change = test and (rebuild_changes or report["result"] == "test")
    return {
        "changes": rebuild_changes | _describe_changes(report),
        "result": None if would_change else report["result"] in ("already", "reached"),
        "comment": "\n".join(filter(None, comments)),
    }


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
    return {key: value for key, value in (("steps", steps), ("diff", _drop_repeats(diffs))) if value}


def _drop_repeats(diffs: dict[str, str]) -> dict[str, str]:
    """Return the diffs, with a reference in place of each that repeats an earlier one below its header."""
    first_places: dict[str, str] = {}
    shown = {}
    for place, diff in diffs.items():
        first = first_places.setdefault(diff.partition("\n@@")[2] or diff, place)
        shown[place] = diff if first == place else format_message("same-diff", place=first)
    return shown
