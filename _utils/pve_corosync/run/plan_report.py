"""The report of a request and of its plan. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.cluster import ha, state_rows
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import errors, refusal
from pve_corosync.messages import format_message
from pve_corosync.plan import planner
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.plan.request import Request
from pve_corosync.report import Report
from pve_corosync.run.request_commands import suggest_command
from pve_corosync.verification import quorum_history


def describe_request(request: Request) -> Report:
    """Return the keys with which every report begins: cluster, layout, and ``skip`` and ``force`` if set."""
    report: Report = {"cluster": request.layout.cluster_name, "layout": request.layout.name}
    if request.skip:
        report["skip"] = list(request.skip)
    if request.force:
        report["force"] = list(request.force)
    return report


def describe_plan(request: Request, plan: Plan, observed: Cluster, diff: bool = False) -> Report:
    """Return the report of a plan.

    :param diff: Whether to include the diff of each file.
    """
    report = describe_request(request) | {
        "findings": plan.findings,
        "path": plan.path,
        "complete": plan.complete,
        "expected_loss_s": plan.expected_loss_s,
        "from_version": plan.from_version,
        "to_version": plan.to_version,
        "partitions": plan.partitions,
    }
    if errors(plan.findings, request.force):
        return report | {
            "steps": [],
            "summary": refusal(plan.findings, request.force),
            "result": "refused",
            "retcode": exit_codes.FAILED,
            "matrix": state_rows.build_link_matrix(observed),
        }
    report |= {
        "steps": describe_steps(plan.steps),
        "summary": _summarize(plan, observed, request.nodes),
        "result": "planned",
        "retcode": exit_codes.OK,
    }
    if plan.steps:
        command = commands.format_apply(suggest_command(request, observed))
        report["ha"] = {"text": ha.forecast_guard(plan.expected_loss_s, observed, request.nodes)}
        report["next"] = [format_message("next-do-it", command=command)]
        if diff:
            report["diffs"] = planner.diffs(plan.file, observed, plan.skip)
    return report


def describe_steps(steps: Iterable[Step]) -> list[dict]:
    """Return steps as reports and journals list them: without their files."""
    return [step.to_dict(with_file=False) for step in steps]


def _summarize(plan: Plan, observed: Cluster, nodes: list[str]) -> str:
    if not plan.steps:
        return format_message("plan-in-short/empty", version=plan.from_version)
    key = "plan-in-short" if plan.complete else "plan-in-short/part"
    return format_message(key, count=len(plan.steps), loss=_describe_quorum_loss(plan, observed, nodes))


def _describe_quorum_loss(plan: Plan, observed: Cluster, nodes: list[str]) -> str:
    """Return the effect of a plan on quorum, as text.

    Nodes keep their quorum for some seconds after a network has failed, and then lose it in the middle of the
    run. The text therefore also warns of a loss that is still to come.
    """
    lasting = quorum_history.find_stably_quorate(observed, plan.partitions)
    restoring_step = next((step.number for step in plan.steps if step.wait.quorate), None)
    restores_quorum = restoring_step and not lasting.issuperset(nodes)
    if plan.expected_loss_s or not restores_quorum:
        return format_message("loss" if plan.expected_loss_s else "loss/none", seconds=plan.expected_loss_s)
    key = "quorum-may-go" if set(observed.with_quorum).issuperset(nodes) else "quorum-gone"
    variant = "" if lasting.isdisjoint(nodes) else "/some"
    affected = [name for name in nodes if name not in lasting]
    return format_message(f"{key}{variant}", nodes=affected, step=restoring_step)
