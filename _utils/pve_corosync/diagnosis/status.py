"""The status of one cluster: its observed state, the findings and the verdict. Pure."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable

from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.cluster import state_rows
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks.traffic import find_traffic_links
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.firewall_rules import check_open_ports
from pve_corosync.diagnosis.moved_names import check_open_subnets
from pve_corosync.diagnosis.pillar_fit import check_pillar_fit
from pve_corosync.diagnosis.receives import put_receives_first
from pve_corosync.diagnosis.recommendations import list_recommendations
from pve_corosync.findings import Finding, alarms, errors, ordered
from pve_corosync.pillar.config import ParsedPillar
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.last_good import restore_validation_errors
from pve_corosync.pillar.layout import Layout
from pve_corosync.report import PastRun, Report, Verdict
from pve_corosync.rules import all_rules
from pve_corosync.verification.forwarding import check_forwarding
from pve_corosync.verification.guest_disks import check_guest_disks
from pve_corosync.verification.ha_release import check_ha_released
from pve_corosync.verification.receives import check_receives
from pve_corosync.verification.services import check_services
from pve_corosync.verification.stalls import check_stalls
from pve_corosync.verification.storages import check_storages
from pve_corosync.verification.web_port import check_web_port


def build_status(
    name: str,
    pillar: ParsedPillar,
    observed: Cluster,
    findings: Iterable[Finding],
    *,
    skip: Collection[str] = (),
    past: Collection[PastRun] = (),
    watched_since: float | None = None,
) -> Report:
    """Return the status of a cluster, as ``corosync.status`` reports it.

    :param findings: those on the answers.
    :param skip: nodes that do not count, beside those that the pillar skips.
    :param past: runs, newest first, of ``journal.summarize_run``.
    :param watched_since: from when the watch counts its wait for the failback.
    """
    config = pillar.config and rebase_config(pillar.config, observed)
    pillar_errors = pillar.errors
    findings = ordered(findings)
    render_errors = [item for item in errors(findings) if item["code"] == "pillar-render"]
    if render_errors:  # what is missing is likely to be in the part that could not be compiled
        pillar_errors = [item for item in pillar_errors if item["code"] != "pillar-missing"]
    nodes = {name: node.without_texts() for name, node in observed.answered.items()}
    report: Report = {
        "cluster": name,
        "state": state_rows.list_node_states(observed),
        "matrix": state_rows.build_link_matrix(observed),
        "in_force": [],
        "observed": {"nodes": nodes, "silent": [*observed.without_facts]},
    }
    findings = ordered([*findings, *pillar_errors])
    if config:
        skip = list(dict.fromkeys([*skip, *config.skip]))
        layouts = config.layouts
        wanted = report["wanted"] = config.default_layout
        if yielding := [run["jid"] for run in past if run.get("yields_to_outage")]:
            diagnosis = Diagnosis(observed, layouts, wanted, skip=skip)
            if diagnosis.failed_networks and diagnosis.is_split():  # the failover displaces that run
                observed = drop_dead_locks(observed, yielding)[0]
                past = [run for run in past if run["jid"] not in yielding]
        report["in_force"], problems = compare_layouts(layouts, wanted, observed, skip)
        cluster = observed.toward(layouts[wanted], skip)
        report["networks"] = state_rows.list_network_states(cluster)
        report["traffic"] = find_traffic_links(cluster)
        problems += [*check_guest_disks(cluster), *check_open_ports(cluster), *check_storages(cluster)]
        findings = ordered(findings + problems)
        planned = pinned_layout.get_planned_failover(config, observed)
        report["planned"] = planned if planned and time.time() < planned["until"] else None
        options = {"skip": skip, "past": past, "fast": config.fast_ping, "watched_since": watched_since}
        diagnosed = verdict.verdict(observed, layouts, wanted, findings=findings, config=config, **options)
        if run := verdict.at_work(observed, past):
            findings = [all_rules.patient(item, run["txn"]) for item in findings]
        if diagnosed["kind"] == "healthy":
            findings += check_pillar_fit(layouts, cluster)
            findings = ordered(findings + list_recommendations(cluster, diagnosed["next"]))
        findings = config.add_warnings(findings)
    else:
        diagnosed = verdict.of_pillar(name, report["state"], render_errors + pillar_errors)
    receives = check_receives(observed)
    diagnosed = put_receives_first(diagnosed, receives)
    findings += receives
    report["summary"] = diagnosed["text"]
    return report | conclude_status(diagnosed, findings, report["state"], skip)


def compare_layouts(
    layouts: dict[str, Layout], wanted: str, cluster: Cluster, skip: Collection[str] = ()
) -> tuple[list[str], list[Finding]]:
    """Return the names of the active layouts, and the findings against the reference layout."""
    position = locate(cluster, Layouts(layouts, wanted))
    view = cluster.toward(position.layout, skip)
    findings = [*all_rules.check(view), *check_ha_released(position.layout, cluster)]
    findings += [*check_services(view), *check_stalls(view), *check_forwarding(view), *check_web_port(view)]
    return position.active, findings + check_open_subnets(cluster, position.layouts, wanted)


def conclude_status(
    diagnosed: Verdict, findings: list[Finding], state: list[dict], skip: Collection[str] = ()
) -> Report:
    """Return the last keys of a status: verdict, findings, result and exit code."""
    if diagnosed["kind"] not in verdict.DIRE and "failover" not in diagnosed:
        findings = restore_validation_errors(findings)
    is_unhealthy = bool(alarms(findings)) or state_rows.has_unhealthy_node(state, skip) or not diagnosed["ok"]
    return {
        "verdict": diagnosed,
        "findings": ordered(map(_drop_referral, findings)),
        "result": "errors" if is_unhealthy else "ok",
        "retcode": exit_codes.FAILED if is_unhealthy else exit_codes.OK,
    }


def _drop_referral(item: Finding) -> Finding:
    """Return a finding without a remedy that only names status: the verdict has the answer."""
    if item.get("command") != commands.command("status"):
        return item
    kept = item | {"remedy": ""}
    del kept["command"]
    return kept
