"""The phase that moves the node names, migration and replication to the primary network of a layout."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import move_guard
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.gaps import Purpose, may_hide_delay
from pve_corosync.plan.request import Request
from pve_corosync.report import Changes
from pve_corosync.results import Result
from pve_corosync.rules import nodes as node_rules
from pve_corosync.rules.forced_quorum import check_pmxcfs_restart
from pve_corosync.rules.networks import check_stability
from pve_corosync.rules.pillar_match import check_name_addresses
from pve_corosync.run.backend import Observation
from pve_corosync.run.logins import check_logins
from pve_corosync.run.phase import Phase, phase
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.run import Outage
from pve_corosync.run.service_phase import refresh_services
from pve_corosync.run.survey import complete_facts
from pve_corosync.tools import datacenter
from pve_corosync.verification.acceptance import check_layout


@phase
def move_primary(run: Phase, test: bool = False, services: bool = True, tests_logins: bool = True) -> Result:
    """Move the node names, migration and replication to the layout's primary network.

    The phase edits ``/etc/hosts``, restarts pve-cluster node by node so that pmxcfs publishes the new
    addresses, and adjusts datacenter.cfg.

    :param test: Whether to only report what would change.
    :param services: Whether to reload the services that cache addresses. A failover passes False, because it
        has a later phase for that.
    :param tests_logins: Whether to test SSH on the new network. A failover passes False, because it has done
        that before it changed the links.
    """
    try:
        # Gathering also adapts run.request.layout to the cluster, so the layout is read only afterwards.
        observed, findings = run.gather()
    finally:
        # Put the primary network into the report even if an outage has interrupted the gathering.
        network = run.request.layout.primary
        wanted = phases.wanted_primary(run.request.layout)
        run.report["primary"] = {"network": network, "addresses": wanted}
    observed, findings = _check_cluster(run, observed, findings)
    # If nothing has measured the latency of the new primary network, test that it is not too slow. A failover
    # (services=False) has done that test when it planned the links.
    if services and may_hide_delay(run.request, observed):
        measured = run.request.view(complete_facts(run.request, run.backend, observed, Purpose.CHANGE))
        findings += [item for item in check_stability(measured) if "round_trip_ms" in item["data"]]
    if run.refused(findings):
        # If the pillar's nodes differ from those in corosync.conf, put that finding first in the refusal.
        # Only the steps that restore quorum tolerate a member that the pillar lacks.
        run.add_findings(*node_rules.members(run.request.view(observed)), first=True)
        return "refused"
    call = describe_name_move(run.request)
    # Edit /etc/hosts even on the nodes without a mounted /etc/pve. When their pmxcfs starts, it publishes the
    # address that the node's name resolves to.
    every = run.request.nodes
    unmounted = run.skip_unmounted(observed)
    names, bad = run.do(format_message("check-names"), every, "pve_node.names", call | {"test": True})
    run.mark_unchanged()
    if bad:
        return run.ends("refused", format_message("node-refused"))
    movers = phases.movers(observed.toward(run.request.layout, [*run.request.skip, *unmounted]))
    movers = [name for name in movers if name in every]
    if tests_logins and movers:
        measured = complete_facts(run.request, run.backend, observed)
        if run.refused(check_logins(run, measured)):
            return "refused"
    hosts = [name for name in every if names[name]["changed"]]
    diffs = {name: names[name]["diff"] for name in hosts}
    changes: Changes = {"hosts": hosts, "restart": movers, "diffs": diffs}
    access = {name: row["firewall"]["diff"] for name, row in names.items() if row.get("firewall")}
    if any(access.values()):
        changes["firewall"] = {name: diff for name, diff in access.items() if diff}
    run.report["changes"] = changes
    run.add_findings(*phases.check_access(names))
    nobody = format_message("nobody")
    restarted = format_message("restarted/test" if test else "restarted", nodes=movers or nobody)
    restarted = "; ".join([restarted, *phases.describe_access(names)])
    if test:
        data, can_follow = _data_network(run, observed, changes, test)
        if not can_follow:
            return run.ends("refused", format_message("node-refused"))
        words = {"network": network, "nodes": hosts or nobody, "restarted": restarted, "data": data}
        return run.ends("test", format_message("names-to/test", **words))
    data = changes["datacenter"] = ""
    if movers and node_rules.needs_encryption(run.request.view(observed)):
        data, is_encrypted = _data_network(run, observed, changes)
        if not is_encrypted:
            return run.ends("failed", format_message("names-to/insecure"))
        if not changes["datacenter"]:  # a node of release 0.15.0 decides by the layout's name
            run.add_findings(*node_rules.in_clear(run.request.view(observed), can_encrypt=False))
    wait = run.settings["phase_timeout"] + move_guard.ADMISSION_TIMEOUT
    if hosts:
        _, bad = run.do(format_message("names-to", network=network), hosts, "pve_node.names", call, wait)
        if bad:
            return run.ends("failed", format_message("names-to/failed"))
    if movers:
        run.report["ha"] = {"action": "none", "text": format_message("ha-stays")}
    if stopped := _restart_in_turn(run, observed, {name: wanted[name] for name in movers}):
        return run.ends("failed", format_message("names-to/stopped", node=stopped))
    followed = True
    has_data_settings = phases.may_have_data_settings(run.request.view(observed))
    # A move to the pillar's layout calls ``_data_network`` even if datacenter.cfg sets neither migration nor
    # replication. The record of the values that a failover has replaced in that file may still have rows,
    # which must be restored or dropped.
    if has_data_settings or run.request.layout.name == run.request.config.default_layout:
        moved_data, followed = _data_network(run, observed, changes)
        data += moved_data
    if has_data_settings or data:
        run.add_findings(*_datacenter(run))
    reloaded = False
    if services:
        good, bad = refresh_services(run, run.request.nodes)
        run.free_replication(observed)
        if bad:
            return run.ends("failed", format_message("names-to/services", network=network))
        reloaded = any(row["done"] for row in good.values())
    if not followed:
        return run.ends("failed", format_message("names-to/data", network=network))
    if not (hosts or movers or data or reloaded):
        return run.ends("already", format_message("names-to/already", network=network))
    return run.ends("done", format_message("names-to/done", network=network, restarted=restarted, data=data))


def _check_cluster(run: Phase, observed: Cluster, findings: list[Finding]) -> Observation:
    """Return the facts, with all findings that decide whether the node names may move.

    First wait up to ``verify_timeout`` for the layout's Corosync links to pass their checks.
    """
    observed = _wait_for_links(run, observed)
    if run.request.layout.wrong_addresses:
        # The pillar gives a node a wrong address. That can be an error which stops the move, but is only a
        # warning if the move ends an outage. So ping the networks first, because only pings show the outage
        # of a network that has no Corosync link.
        observed = complete_facts(run.request, run.backend, observed)
    cluster = run.request.view(observed)
    movers = [name for name in phases.movers(cluster) if name in run.request.nodes]
    quorum = check_pmxcfs_restart(cluster, movers, run.request.force)
    return observed, [
        *findings,
        *check_name_addresses(cluster),
        *quorum,
        *_check_links(run.request, observed),
    ]


def _wait_for_links(run: Phase, observed: Cluster) -> Cluster:
    """Return the facts as soon as the links pass their checks, or when ``verify_timeout`` has expired."""

    def ready(cluster: Cluster) -> bool:
        return not _check_links(run.request, cluster)

    try:
        return run.until(run.settings["verify_timeout"], lambda: run.backend.gather()[0], ready, observed)
    except Outage:
        run.add_findings(*_check_links(run.request, observed))
        raise


def _check_links(request: Request, observed: Cluster) -> list[Finding]:
    """Return a finding if the links are not those of the layout, or do not work."""
    failed = [row for row in check_layout(request.view(observed))[0] if not row["ok"]]
    texts = [format_message("item-seen", item=row["item"], seen=row["seen"]) for row in failed]
    words = {"layout": request.layout.name, "open": texts, "again": format_command(request, "apply")}
    return [found("links-not-ready", words=words)] if failed else []


def describe_name_move(request: Request) -> dict[str, Any]:
    """Return the arguments of ``pve_node.names`` for a request."""
    return {"addresses": phases.wanted_primary(request.layout)} | _describe_override(request)


def describe_data_move(request: Request) -> dict[str, Any]:
    """Return the arguments with which ``pve_node.data_network`` follows the request's layout.

    That function sets the networks for migration and replication in datacenter.cfg, and documents each key.
    """
    is_home = request.layout.name == request.config.default_layout
    return {
        "regained": request.layout.home_addresses if is_home else [],
        "layout": request.layout.name,
        "home": request.config.default_layout,
        "left": request.layout.abandoned_addresses,
        "networks": list(request.layout.networks.values()),
        "primary": phases.wanted_primary(request.layout),
    } | _describe_override(request)


def choose_data_writer(request: Request, observed: Cluster) -> list[str]:
    """Return a list with the one node that changes datacenter.cfg; an empty list if the run has no node.

    The node should be able to write ``/etc/pve``, and run a release that can make a migration secure.
    """
    writers = [name for name in request.nodes if observed.node(name).writable] or request.nodes
    writers = [name for name in writers if observed.node(name).secures_migration] or writers
    return [*writers[:1]]


def _describe_override(request: Request) -> dict[str, Any]:
    return {"force": [move_guard.OVERRIDE]} if move_guard.OVERRIDE in request.force else {}


def _data_network(run: Phase, observed: Cluster, changes: Changes, test: bool = False) -> tuple[str, bool]:
    """Have one node adapt the migration and replication networks in datacenter.cfg to the layout.

    Return the text for the run's summary, and whether the call succeeded. The file's diff is added to
    ``changes``.
    """
    writer = choose_data_writer(run.request, observed)
    call = describe_data_move(run.request) | {"test": test}
    good, bad = run.do(format_message("data-network"), writer, "pve_node.data_network", call)
    if test or not any(row["diff"] for row in good.values()):
        run.mark_unchanged()
    suffix = "/test" if test else ""
    texts = []
    for row in good.values():
        changes["datacenter"] = changes.get("datacenter", "") + row["diff"]
        run.add_findings(*datacenter.report_forgotten_lines(row))
        for change in ("replaced", "restored"):
            if row[change]:
                texts.append(format_message(f"data-network/{change}{suffix}", networks=row[change]))
        if encryption := row.get("encryption"):
            texts.append(format_message(f"data-network/encryption-{encryption}{suffix}"))
    return "".join(texts), not bad


def _datacenter(run: Phase) -> list[Finding]:
    """Return findings on the networks in datacenter.cfg over which replication or migration would fail."""
    function = "pve_node.migration_network"
    good, bad = run.ask(run.request.nodes, function, {}, run.settings["gather_timeout"])
    findings = phases.datacenter_findings(good)
    for node, error in bad.items():
        command = f"salt {run.request.minions[node]} {function}"
        findings.append(found("datacenter-unread", command=command, node=node, error=error))
    return findings


def _restart_in_turn(run: Phase, observed: Cluster, addresses: dict[str, str]) -> str:
    """Restart pve-cluster node by node; return the node whose restart failed or was not confirmed, or "".

    A node restarts only when it can write, and sees the new addresses of the nodes before it. It tests a
    write afterwards. After the last restart, and whenever a node is not ready to restart at once, all nodes
    confirm the new addresses in a separate Salt job. Long waits thus happen in a job that changes nothing,
    and is harmless if the run abandons it.

    If a node's earlier release cannot make these checks itself, all nodes confirm each restart.

    :param addresses: ``{node: new address}`` of the nodes to restart, in order.
    """
    limit = phases.RESTART_LIMIT_S
    has_own_gates = all(observed.node(name).combines_calls for name in addresses)
    wait = limit * (3 if has_own_gates else 1) + run.settings["step_margin"]
    moved: dict[str, str] = {}

    def restart(node: str, call: dict[str, Any]) -> tuple[dict, dict]:
        return run.do(
            format_message("restart-pve-cluster"), [node], "pve_node.restart_pve_cluster", call, wait
        )

    for node, address in addresses.items():
        call = {"address": address, "timeout": limit} | _describe_override(run.request)
        if has_own_gates:
            call["after"] = dict(moved)
        good, bad = restart(node, call)
        if not bad and good[node].get("waits_for"):
            run.mark_unchanged()
            if not _confirm_addresses(run, moved):
                return [*moved][-1]
            good, bad = restart(node, call | {"after": {}})
        if bad:
            return node
        if has_own_gates and _report_closed_gates(run, node, {node: good[node]["gate"]}):
            return node
        moved[node] = address
        is_last = moved == addresses
        if (is_last or not has_own_gates) and not _confirm_addresses(run, moved):
            return node
    return ""


def _confirm_addresses(run: Phase, moved: dict[str, str]) -> bool:
    """Wait until all nodes see the new addresses in ``/etc/pve/.members`` and can write; False if not."""
    limit = phases.RESTART_LIMIT_S
    text = format_message("members-show", node=[*moved], address=[*moved.values()])
    call = {"addresses": dict(moved), "timeout": limit}
    wait = limit + run.settings["step_margin"]
    good, bad = run.do(text, run.request.nodes, "corosync.primary_gate", call, wait)
    run.mark_unchanged()
    return not _report_closed_gates(run, [*moved][-1], good) and not bad


def _report_closed_gates(run: Phase, restarted: str, gates: dict[str, dict]) -> bool:
    """Report the nodes that do not see a new address or cannot write; return whether there are any.

    Each such node gets a finding, and the latest action in the run's report is marked as failed.

    :param restarted: The node whose pve-cluster was restarted last.
    :param gates: ``{node: result of corosync.primary_gate}``.
    """
    stale = {name: "; ".join(row["missing"]) for name, row in sorted(gates.items()) if not row["ok"]}
    for name, missing in stale.items():
        run.report["done"][-1]["ok"] = False
        run.report["done"][-1]["nodes"][name] = missing
        run.add_findings(found("members-stale", node=name, restarted=restarted, words={"missing": missing}))
    return bool(stale)
