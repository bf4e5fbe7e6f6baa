"""The phases after the links in a masterless failover: node names, certificate and services.

Each node runs the master's phases (``run.followup_phases``) for itself; the cluster's lock lets only one
restart pve-cluster at a time. The node that has moved the links asks the others to do so, over ssh: their
own commands may have ended long ago. It reloads its services last, when all certificates are renewed.
Replication is left to the scheduler of Proxmox VE.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from pve_corosync.findings import Finding, errors, found
from pve_corosync.masterless.node_checklist import report_checklist
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import LockHeld, NodeRun
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.report import Report
from pve_corosync.results import Result
from pve_corosync.run import followup_phases
from pve_corosync.run.backend import NodeBackend
from pve_corosync.run.request_commands import format_call
from pve_corosync.verification.acceptance import check_layout

#: seconds for another node's phases, with its wait for the lock while the others have their turn.
PEER_TIMEOUT_S = 600.0
#: findings of the link change that are outdated once names have moved; the checklist has their state now.
MOVED_CODES = ("name-not-primary", "names-differ", "datacenter-network-elsewhere")


def move_names(run: NodeRun, links_result: Result, asks_peers: bool) -> Result:
    """Run the phases after the links, and return the result of the whole run.

    :param links_result: ``reached`` or ``already``.
    :param asks_peers: have the other nodes run their phases, too.
    """
    links_summary = run.report.get("summary", "")
    functions: list[Callable[..., Report]] = [_move_primary]
    if _can_check_certificate(run):
        functions.append(partial(followup_phases.update_certs, services=False))
    try:
        changed, failed = _run_own_phases(run, functions)
    except LockHeld as exc:
        changed, failed = False, exc.findings
    pending: dict[str, str] = {}
    if asks_peers and not failed:
        peers_changed, failed, pending = _run_peer_phases(run)
        changed = changed or peers_changed
    if changed or not failed:  # after a failure too, or pveproxy would keep a certificate that was replaced
        reloaded, reload_errors = _run_own_phases(run, [followup_phases.reload_services])
        changed, failed = changed or reloaded, failed + reload_errors
    if changed or failed:
        run.refresh_facts()
        run.report["findings"] = [item for item in run.report["findings"] if item["code"] not in MOVED_CODES]
    report_checklist(run, check_layout(run.request.view(run.observed))[0])
    run.add_findings(*failed, *(_describe_pending(run, *row) for row in pending.items()), first=True)
    if failed:
        again = _format_repeat(run)
        run.report["next"] = [format_message("next-go-on", command=again)]
        return run.ends("failed", format_message("alone-names/failed"))
    if pending:
        summary = format_message("alone-names/pending", nodes=[*pending])
        return run.ends("reached" if changed else links_result, summary)
    if not changed:
        return links_result
    key = "alone-names" if links_result == "reached" else "alone-names/only"
    return run.ends("reached", format_message(key, links=links_summary, network=run.request.layout.primary))


def preview_names(run: NodeRun, links_result: Result) -> Result:
    """Add what :func:`move_names` would do to a preview, and return its result."""
    if links_result == "test":
        if movers := phases.movers(run.request.view(run.observed)):
            hosts = format_message("forecast/hosts", network=run.request.layout.primary, nodes=movers)
            restart = format_message("forecast/restart", nodes=movers)
            run.report["changes"] = {"later": {phases.PHASES["move_primary"]: f"{hosts}; {restart}"}}
        return links_result
    report = followup_phases.move_primary(run.request, run.backend, test=True)
    if report["retcode"]:
        return run.ends("refused", report["summary"], *report["findings"])
    if not any(report["changes"].values()):
        return links_result
    run.report["changes"] = report["changes"]
    return run.ends("test", report["summary"])


def _run_own_phases(run: NodeRun, functions: list[Callable[..., Report]]) -> tuple[bool, list[Finding]]:
    """Run phases on this node; return whether they changed something, and the errors of one that failed."""
    changed = False
    for function in functions:
        report = function(run.request, run.backend)
        rows = [row for row in report["done"] if row.get("changed", True) or not row["ok"]]
        run.report["done"] += [row | {"number": run.acts + place} for place, row in enumerate(rows, 1)]
        run.acts += len(rows)
        if report["retcode"]:
            return changed, errors(report["findings"], run.request.force) or [_describe_failure(run, report)]
        run.add_findings(*report["findings"])
        if report["result"] != "already":
            changed = True
            run.backend.announce(f"{report['phase']}: {report['summary']}")
    return changed, []


def _move_primary(request: NodeRequest, backend: NodeBackend) -> Report:
    """Only this phase runs under the cluster's lock: the renewal of a certificate takes that lock itself."""
    with backend.locked(request.layout.name):
        return followup_phases.move_primary(request, backend, services=False)


def _describe_failure(run: NodeRun, report: Report) -> Finding:
    words = {"text": report["phase"]}
    return found("phase-failed", "act", words=words, node=run.node_name, error=report["summary"])


def _describe_pending(run: NodeRun, node: str, error: str) -> Finding:
    words = {"again": _format_repeat(run)}
    return found("alone-to-follow", "peer", words=words, items=[f"names on {node}"], node=node, error=error)


def _can_check_certificate(run: NodeRun) -> bool:
    """Return whether ``pve_certs`` loads; over salt-ssh it needs python3-cryptography on the node."""
    return not run.request.console.over_ssh or bool(run.ask([run.node_name], "pve_certs.facts", {}, 0)[0])


def _run_peer_phases(run: NodeRun) -> tuple[bool, list[Finding], dict[str, str]]:
    """Have the other nodes run their phases.

    Return whether one changed something, the errors, and ``{node: why}`` of those that are left to a later
    salt-ssh: a script may call it for one node after another, and they need no Salt of their own.
    """
    request = run.request
    peers = [name for name, minion in request.peers.items() if minion not in request.targets]
    if request.console.over_ssh:  # a peer's own Salt may lack the code, so none is asked without need
        peers = [name for name in phases.movers(request.view(run.observed)) if name in peers]
    if not peers:
        return False, [], {}
    run.backend.announce(format_message("alone-names/peers", nodes=peers))
    started = run.backend.elapsed()
    call = {"layout": request.layout.name, "skip": request.skip, "force": request.force}
    reports, problems = run.ask(peers, "corosync.follow_layout", call, PEER_TIMEOUT_S)
    pending: dict[str, str] = {}
    if request.console.over_ssh:
        pending, problems = problems, {}
    for name, report in reports.items():
        if report["retcode"]:
            problems[name] = next((item["text"] for item in errors(report["findings"])), report["summary"])
    changed = [name for name in reports if name not in problems and reports[name]["result"] != "already"]
    if changed or problems:
        run.add_row(format_message("alone-names/row"), [*changed, *problems], problems, started)
    variant = "ssh" if request.console.over_ssh else "console"
    failed = [
        found("phase-failed", variant, node=name, error=error, words={"again": _format_repeat(run)})
        for name, error in problems.items()
    ]
    return bool(changed), failed, pending


def _format_repeat(run: NodeRun) -> str:
    call = f"{format_call(run.request, 'apply')} {run.names_argument}"
    return run.request.console.command(call, run.request.nodes)
