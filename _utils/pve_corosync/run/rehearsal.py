"""The failover rehearsal, ``corosync.probe``: tests what status cannot see, and changes no configuration."""

from __future__ import annotations

from typing import Any, TypeVar

from pve_corosync.cluster.cluster import Cluster, Pair, in_order
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.cluster.response_schemas import TEXTS
from pve_corosync.diagnosis import next_outage, verdict
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.findings import Finding, errors, found
from pve_corosync.history import journal
from pve_corosync.messages import format_message, join_pairs
from pve_corosync.plan import phases
from pve_corosync.plan.gaps import Purpose, may_hide_loss
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.report import Report, Tested
from pve_corosync.results import Result
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.closed_substitute import suggest_edit
from pve_corosync.run.logins import explain_logins, list_logins
from pve_corosync.run.name_users import check_name_users
from pve_corosync.run.phase import Phase, phase
from pve_corosync.run.planning import plan_request
from pve_corosync.run.probe import LinkTest, alive, dead, fresh, judge, judge_stability, measure
from pve_corosync.run.survey import complete_facts
from pve_corosync.verification.ssh_refusal import can_earn_ban

#: seconds to wait for a node to list its ban tools.
BAN_TOOLS_S = 15.0

Row = TypeVar("Row")


@phase
def probe(
    run: Phase, needs_failover: bool = False, is_typed: bool = True, is_tentative: bool = False
) -> Result:
    """Test whether a change to the request's layout would work, without making the change.

    This tests the ports of the links that the layout or its steps add, the corosync.conf of each step, SSH,
    its forwarding and port 8006 over the layout's primary network, and whether pmxcfs takes a new address.

    :param needs_failover: Whether the caller rehearses the cluster's failovers. If the layout is active and
        has no link to test, the probe then fails unless the cluster would survive the loss of any one
        network.
    :param is_typed: False for the watch, which must not answer a refused login with logins on other networks.
    :param is_tentative: Whether a failure will be repeated before it counts. A refused login never is.
    """
    observed, findings = run.gather()
    if run.refused(findings):
        return "refused"
    request = run.request
    layout = request.layout
    if may_hide_loss(request, observed):
        # Pings cannot show whether a running link loses packets, and the port test below leaves out running
        # links. So measure their packet loss now.
        observed = complete_facts(request, run.backend, observed, Purpose.CHANGE)
    plan = plan_request(request, observed)
    path_faults = [item for item in plan.findings if item["code"] in ("route-elsewhere", "mtu-too-large")]
    run.add_findings(*path_faults)
    links = fresh(layout, observed, plan.steps, request.excluded)
    links |= dead(layout, observed, request.excluded, links.values())
    run.report["links"] = {key: link.to_dict() for key, link in links.items()}
    active = _is_active(request, observed)
    if active:
        run.backend.write_journal(journal.ACTIVE)
    if active and not links:
        outlook = verdict.of_request(request, observed).get("next") if needs_failover else None
        if outlook and not outlook["ok"]:
            if outlook["ok"] is None:
                run.add_findings(found("protect-no-network", "failover", network=outlook["network"]))
            return run.ends("failed", outlook["text"])
        return run.ends("already", format_message("test-links/none"))

    result = _test_ports(run, links, observed)
    if run.report.get("untested"):
        # Also report the errors of the plan for the rehearsed layout. They may explain why a link could not
        # be tested, for example if one node does not run a link that the others have.
        run.add_findings(*errors(plan.findings, request.force))
    if result == "done":
        result = _test_nodes(run, plan, observed)
    if result == "failed" and needs_failover and is_typed:
        run.add_findings(*suggest_edit(run, observed))
    if result == "done" and not active and run.add_problems(errors(plan.findings)):
        result = run.ends("failed", errors(plan.findings, request.force)[0]["text"])
    if result == "done":
        tested = run.report["tested"] = _list_tested(run, links, plan)
        run.report["summary"] = _describe_tested([layout.name], tested)
    counts = result == "done" or not is_tentative or can_earn_ban(run.report["findings"])
    if result == "failed" and (down := _find_outage(run, observed)):
        run.backend.write_journal(journal.INCONCLUSIVE, down=sorted(down))
    elif counts and not active and layout.name != request.config.default_layout:
        # The layout is that of a failover, so store on the nodes whether its rehearsal has passed. The nodes'
        # metrics show that result, and cover no other rehearsals.
        run.give_back(request.nodes, rehearsed={"layout": layout.name, "ok": result == "done"})
    return result


def probe_failovers(request: Request, backend: MasterBackend) -> Report:
    """Rehearse each failover that the loss of one network, or of all links, would need; return one report."""
    return probe_layouts(request, backend, choose_layouts(request, backend.gather()[0]))


def probe_layouts(request: Request, backend: MasterBackend, names: list[str], **how: bool) -> Report:
    """Rehearse the failovers to some layouts, with the options of :func:`probe`; return one report.

    The rehearsals stop at the first failure. The nodes' metrics show only the latest result, and a later
    success must not hide that failure.
    """
    reports = []
    for number, name in enumerate(names, 1):
        report = probe(request.with_layout(name), backend, needs_failover=True, **how)
        if report["retcode"]:
            if names[number:]:
                report["next"].append(format_message("not-rehearsed", layouts=names[number:]))
            return report | {"layouts": names[:number]}
        reports.append(report)
    return _merge_reports(reports)


def choose_layouts(request: Request, observed: Cluster) -> list[str]:
    """Return the names of the layouts to rehearse: normally those of the possible failovers.

    If the pillar's layout is not active or has a link that is down, only that layout is rehearsed, because
    the next change is then a failback or an edit. The pillar's layout is also the result if no outage would
    need a failover.
    """
    request = request.with_effective_layout(observed)
    configured = request.layout.name
    if not _is_active(request, observed) or dead(request.layout, observed, request.excluded):
        return [configured]
    diagnosis = Diagnosis(
        observed, request.config.layouts, configured, skip=request.skip, fast=request.config.fast_ping
    )
    return next_outage.list_failovers(diagnosis) or [configured]


def _merge_reports(reports: list[Report]) -> Report:
    """Merge the reports of several successful rehearsals into one."""
    names = [report["layout"] for report in reports]
    merged = reports[0] | {"layouts": names, "seconds": reports[-1]["seconds"]}
    for report in reports[1:]:
        known, new = merged["tested"], report["tested"]
        merged["tested"] = {
            "ports": _merge_rows(known["ports"], new["ports"]),
            "files": known["files"] + new["files"],
            "ssh": _merge_rows(known["ssh"], new["ssh"]),
        }
        merged["summary"] = _describe_tested(names, merged["tested"])
        merged["links"] = merged["links"] | report["links"]
        merged["done"] = _merge_rows(merged["done"], report["done"])
        merged["findings"] = _merge_rows(merged["findings"], report["findings"])
        merged["ways"] = _merge_rows(merged.get("ways", []), report.get("ways", []))
    return merged


def _list_tested(run: Phase, links: dict[str, LinkTest], plan: Plan) -> Tested:
    """Return the ports, the number of files and the SSH network that have passed the rehearsal.

    A link whose packets did not arrive is left out. Such a link, on a network that is down, need not fail the
    rehearsal.
    """
    closed = {way["link"] for way in run.report.get("ways", ()) if not way["arrives"]}
    ports = [
        format_message("port-on", port=link.port, network=link.network)
        for key, link in links.items()
        if key not in closed
    ]
    return {"ports": ports, "files": len(plan.steps), "ssh": [run.request.layout.primary]}


def _describe_tested(layouts: list[str], tested: Tested) -> str:
    ports = tested["ports"]
    parts = [format_message("rehearsed/ports" if ports else "rehearsed/no-ports", ports=ports)]
    if tested["files"]:
        parts.append(format_message("rehearsed/files", count=tested["files"]))
    parts.append(format_message("rehearsed/ssh", networks=tested["ssh"]))
    key = "rehearsed/several" if len(layouts) > 1 else "rehearsed"
    return format_message(key, layouts=layouts, tested=parts)


def _merge_rows(known: list[Row], new: list[Row]) -> list[Row]:
    return known + [row for row in new if row not in known]


def _is_active(request: Request, observed: Cluster) -> bool:
    """Return whether the layout's links and its primary network are active."""
    moved = phases.movers(request.view(observed))
    return not moved and request.layout.name in locate(observed, request.config.layouts).active


def _find_outage(run: Phase, observed: Cluster) -> dict[str, list[Pair]]:
    """Return ``{network: pairs of nodes that it does not connect}`` for the tested layout's networks.

    Networks of unknown state are pinged first. Only networks that the pillar's layout uses too are
    considered. A spare network that is down is no outage, but exactly the failure that a rehearsal must
    report.
    """
    request = run.request
    in_use = request.layout.used_networks & request.config.get_layout().used_networks
    if not in_use:
        return {}
    observed = complete_facts(request, run.backend, observed, Purpose.NETWORKS)
    cut = view_networks(request.view(observed)).cut
    return {network: pairs for network, pairs in cut.items() if network in in_use}


def _test_ports(run: Phase, links: dict[str, LinkTest], observed: Cluster) -> Result:
    if not links:
        return "done"
    results, heard = measure(run, links, observed, format_message("test-links", count=len(links)))
    tested = judge(links, observed, results, heard)
    unstable = judge_stability(run, links, observed, results)
    has_problems = run.add_problems([*tested["findings"], *unstable, *alive(links, tested["ways"])])
    run.report["ways"] = tested["ways"]
    run.report["untested"] = tested["untested"]
    summary = next((item["text"] for item in errors(unstable, run.request.force)), tested["summary"])
    return run.ends("failed" if tested["untested"] or has_problems else "done", summary)


def _check_ssh(run: Phase, observed: Cluster, peers: list[str], staged: dict) -> list[Finding]:
    """Return the findings on failed SSH connections between the nodes.

    If the primary network is down between two nodes, the finding blames the network and not the SSH port.

    :param staged: ``{node: its result of corosync.stage}``, whose key ``ssh`` has the error for each peer.
    """
    layout = run.request.layout
    logins = list_logins(staged)
    cut = _find_outage(run, observed).get(layout.primary, []) if any(logins.values()) else []
    problems = []
    if cut:
        words = {"layout": layout.name, "between": join_pairs(cut, layout.nodes)}
        data: dict[str, Any] = {"network": layout.primary, "pairs": [*map(list, cut)]}
        problems.append(found("primary-dead", "probe", forceable=False, words=words, **data))
    for peer in peers:
        connected = [node for node in staged if in_order(node, peer) not in cut]
        refusals = {node: error for node in connected if (error := logins.get((node, peer)))}
        if refusals:
            problems.append(explain_logins(run, run.request.view(observed), peer, refusals))
    return problems


def _check_publication(run: Phase, nodes: list[str]) -> list[Finding]:
    """Return a warning on each node whose running pmxcfs may not take a new address."""
    answers, failures = run.ask(nodes, "pve_node.rehearse_address")
    reasons = {node: row["error"] for node, row in answers.items() if row["error"]} | failures
    return [found("address-needs-restart", node=node, reason=why) for node, why in sorted(reasons.items())]


def _check_ban_tools(run: Phase, nodes: list[str]) -> list[Finding]:
    """Return a warning for each ban tool that does not exempt all nodes, with the line that would."""
    networks = run.request.layout.networks.values()
    owners = {address: node for row in networks for node, address in row.items()}
    call = {"owners": owners}
    answers = run.ask(nodes, "pve_probe.find_ban_tools", call, BAN_TOOLS_S, form={"tools!": TEXTS})[0]
    exemptions = {
        "fail2ban": [f"ignoreip = 127.0.0.1/8 ::1 {' '.join(owners)}"],
        "crowdsec": [f"ip: [{', '.join(owners)}]"],
        "sshguard": [*owners],
    }
    findings = []
    for tool, lines in exemptions.items():
        if affected := sorted(node for node, answer in answers.items() if tool in answer["tools"]):
            findings.append(found("ban-tool", tool, tool=tool, nodes=affected, exemption=lines))
    return findings


def _test_nodes(run: Phase, plan: Plan, observed: Cluster) -> Result:
    """Test the steps' files, SSH, port 8006 and pmxcfs on all nodes, and return the rehearsal's result.

    The rehearsal also fails if status predicts that no failover would work in the next outage.
    """
    addresses = phases.wanted_primary(run.request.layout, run.request.excluded)
    run.backend.report_progress(format_message("rehearse"))
    staged, problems = run.stage(plan.steps, run.request.nodes, rehearsal=addresses)
    problems += _check_ssh(run, observed, [*addresses], staged)
    problems += check_name_users(run, run.request.view(observed), staged)
    run.add_findings(*_check_publication(run, [*staged]), *_check_ban_tools(run, [*staged]))
    if run.add_problems(problems):
        return run.ends("failed", errors(problems, run.request.force)[0]["text"])
    outlook = verdict.of_request(run.request, observed).get("next") or {}
    if outlook.get("ok") is False:
        return run.ends("failed", outlook["text"])
    return "done"
