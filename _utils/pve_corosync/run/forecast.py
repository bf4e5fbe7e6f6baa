"""The dry run of a failover or failback (``test=True``). It queries the nodes, and changes nothing."""

from __future__ import annotations

from pve_corosync.api import exit_codes
from pve_corosync.cluster import certificates
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.shared_link import is_replication_held
from pve_corosync.cluster.sync_state import list_outdated
from pve_corosync.findings import Finding, errors, ordered, refusal
from pve_corosync.history.journal import NAME_FAULTS
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.report import Report
from pve_corosync.run import checks
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.certificate_phase import is_replaced
from pve_corosync.run.code_sync import must_sync_first
from pve_corosync.run.failover_report import summarize_phase
from pve_corosync.run.layout_choice import choose_tested_layout
from pve_corosync.run.logins import check_logins
from pve_corosync.run.name_phase import (
    choose_data_writer,
    describe_data_move,
    describe_name_move,
    move_primary,
)
from pve_corosync.run.replication_phase import list_jobs
from pve_corosync.run.run import Run, describe_failed_call
from pve_corosync.run.survey import complete_facts


def preview_failover(request: Request, backend: MasterBackend) -> Report:
    """Return the report of a dry run of :class:`.failover.FailoverRun`.

    The first phase that has anything to do is shown in detail. ``changes["later"]`` has one line for each
    later phase, unless that first phase is refused or the cluster needs no change.
    """
    reason: Report = {}
    if request.chooses_layout:
        observed = backend.gather()[0]
        request = request.with_base(observed)
        choice = choose_tested_layout(request, backend, observed)[0]
        request = request.with_chosen_layout(choice.layout)
        reason = {"choice": choice.reason} if choice.reason else {}
    report = _preview_first_phase(request, backend) | reason
    if outdated := list_outdated(errors(report["findings"], request.force)):
        # The run would sync these nodes, or in an outage go on without that.
        if backend.list_served(outdated) == outdated or not must_sync_first(
            request, backend, backend.gather()
        ):
            backend.is_admitted = True
            report = _preview_first_phase(request, backend) | reason
    if report["result"] != "test":
        return report
    shown = {row["phase"] for row in report["phases"]}
    texts, findings = forecast_phases(request, backend)
    later = {name: text for name, text in texts.items() if name not in shown}
    if phases.PHASES["move_primary"] in later:
        report["findings"] = ordered([*report["findings"], *findings])
        if errors(findings):
            is_before_links = errors(findings)[0]["code"] in NAME_FAULTS
            summary = refusal(findings) if is_before_links else format_message("forecast/refused")
            report |= {"result": "refused", "retcode": exit_codes.FAILED, "summary": summary, "next": []}
    return report | {"changes": report.get("changes", {}) | {"later": later}}


def _preview_first_phase(request: Request, backend: MasterBackend) -> Report:
    report = checks.report_plan(request, backend, diff=True)
    rows = [summarize_phase("apply", report)]
    if report["retcode"] or report["steps"]:
        return checks.to_test_report(report) | {"do": "apply", "phases": rows}
    work = [item for item in report["findings"] if item["code"] == "work-announced"]
    with backend.lock(gives_way=True):
        report = move_primary(request, backend, test=True)
    rows.append(summarize_phase("move_primary", report))
    if not report["retcode"] and not any(report["changes"].values()):
        report = checks.verify_layout(request, backend, ends_run=True) | {"do": "verify"}
        rows.append(summarize_phase("verify", report))
    return report | {"phases": rows, "findings": ordered([*report["findings"], *work])}


def forecast_phases(request: Request, backend: MasterBackend) -> tuple[dict[str, str], list[Finding]]:
    """Return ``{phase: what it would do}`` for the phases after the links, and findings on the name move.

    If one of these findings is an error, the real run would stop when it moves the node names. After a failed
    login, it would not begin.
    """
    observed = backend.gather_unlocked()[0]
    request = request.with_effective_layout(observed)
    cluster = request.view(observed)
    unreachable = [name for name in request.nodes if name not in observed.answered]
    run = Run(request.without_nodes([*unreachable, *phases.without_etc_pve(cluster)]), backend)
    movers = [name for name in phases.movers(cluster) if name in run.request.nodes]
    renewed, renewal_text = _forecast_certificates(run)
    reloaded = sorted({*movers, *renewed})
    services = format_message("forecast/reload" if reloaded else "forecast/reload-if-due", nodes=reloaded)
    if renewed:
        services += format_message("forecast/reload-proxy", nodes=renewed)
    if jobs := {row["job"] for node in cluster.members.values() for row in node.transfers if row["job"]}:
        services += format_message("forecast/stalled", jobs=sorted(jobs))
    primary_text, findings = _forecast_primary(run, observed, movers)
    if movers and not errors(findings):
        findings += check_logins(run, complete_facts(request, backend, observed))
    texts = {
        "move_primary": primary_text,
        "update_certs": renewal_text,
        "reload_services": services,
        "replicate": _forecast_jobs(run, is_replication_held(cluster)),
        "verify": format_message("forecast/verify"),
    }
    return {phases.PHASES[do]: text for do, text in texts.items()}, findings


def _forecast_primary(run: Run, observed: Cluster, movers: list[str]) -> tuple[str, list[Finding]]:
    request = run.request
    call = describe_name_move(request) | {"test": True}
    names, unknown = run.ask(request.nodes, "pve_node.names", call)
    parts = []
    if hosts := [name for name, row in names.items() if row["changed"]]:
        parts.append(format_message("forecast/hosts", network=request.layout.primary, nodes=hosts))
    parts += phases.describe_access(names)
    if movers:
        parts.append(format_message("forecast/publish", nodes=movers))
    call = describe_data_move(request) | {"test": True}
    data, unread = run.ask(choose_data_writer(request, observed), "pve_node.data_network", call)
    if any(row["diff"] for row in data.values()):
        parts.append(format_message("forecast/datacenter"))
    findings = phases.check_access(names)
    text = format_message("check-names")
    for function, failures in (("pve_node.names", unknown), ("pve_node.data_network", unread)):
        findings += [describe_failed_call(text, node, function, error) for node, error in failures.items()]
    return _join(parts, {}), findings


def _forecast_certificates(run: Run) -> tuple[list[str], str]:
    """Return the nodes that would serve another certificate, and a description of what the phase would do."""
    answers, unknown = run.ask(run.request.nodes, "pve_certs.facts")
    wanted = run.request.layout.primary_addresses
    outdated = [name for name, row in answers.items() if certificates.is_outdated(row, wanted[name])]
    replaced = [name for name in outdated if is_replaced(run.request, name, answers[name], wanted[name])]
    shown = [name for name in replaced if certificates.is_shown(answers[name])]
    restored = [name for name in shown if certificates.can_restore(answers[name], wanted[name])]
    changes = {
        "forecast/renew": [name for name in shown if name not in restored],
        "forecast/restore": restored,
        "forecast/unseen": [name for name in replaced if name not in shown],
        "forecast/keep": [name for name in outdated if name not in replaced],
        "forecast/host-key": [
            name for name, row in answers.items() if certificates.needs_host_key(row, name)
        ],
    }
    parts = [format_message(key, nodes=nodes) for key, nodes in changes.items() if nodes]
    return shown, _join(parts, unknown)


def _forecast_jobs(run: Run, is_held: bool) -> str:
    jobs, unknown = list_jobs(run)
    text = format_message("replication/held" if is_held else "forecast/jobs", jobs=jobs)
    return _join([text] if jobs else [], unknown)


def _join(parts: list[str], unknown: dict[str, str]) -> str:
    """Join the descriptions of what a phase would do into one line of the dry run.

    :param unknown: ``{node: error}`` of the nodes that could not report what they would do. They come last.
    """
    unread = [format_message("forecast/unknown", node=node, error=error) for node, error in unknown.items()]
    return "; ".join([*parts, *unread]) or format_message("forecast/nothing")
