"""The phase that moves the node names, migration and replication to the primary network of a layout."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import move_guard
from pve_corosync.cluster.networks.name_move import leaves_failed_network
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.gaps import Purpose, may_hide_delay
from pve_corosync.plan.request import Request
from pve_corosync.report import Changes
from pve_corosync.results import Result
from pve_corosync.rules import nodes as node_rules
from pve_corosync.rules.networks import check_stability
from pve_corosync.rules.pillar_match import check_name_addresses
from pve_corosync.run.backend import Observation
from pve_corosync.run.exchange import measure_networks
from pve_corosync.run.logins import check_logins
from pve_corosync.run.phase import Phase, phase
from pve_corosync.run.publication import publish_addresses
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.run import Outage
from pve_corosync.run.service_phase import refresh_services
from pve_corosync.run.survey import complete_facts
from pve_corosync.tools import datacenter
from pve_corosync.verification.acceptance import check_layout


@phase
def move_primary(run: Phase, test: bool = False, services: bool = True, tests_logins: bool = True) -> Result:
    """Move the node names, migration and replication to the layout's primary network.

    The phase edits ``/etc/hosts``, has pmxcfs publish the new addresses, and adjusts datacenter.cfg.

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
    if not services:
        findings += _check_target_again(run, observed)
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
    changes: Changes = {"hosts": hosts, "published": movers, "diffs": diffs}
    access = {name: row["firewall"]["diff"] for name, row in names.items() if row.get("firewall")}
    if any(access.values()):
        changes["firewall"] = {name: diff for name, diff in access.items() if diff}
    run.report["changes"] = changes
    run.add_findings(*phases.check_access(names))
    nobody = format_message("nobody")
    published = format_message("published/test" if test else "published", nodes=movers or nobody)
    published = "; ".join([published, *phases.describe_access(names)])
    if test:
        data, can_follow = _data_network(run, observed, changes, test)
        if not can_follow:
            return run.ends("refused", format_message("node-refused"))
        words = {"network": network, "nodes": hosts or nobody, "published": published, "data": data}
        return run.ends("test", format_message("names-to/test", **words))
    data = changes["datacenter"] = ""
    if movers and node_rules.needs_encryption(run.request.view(observed)):
        data, is_encrypted = _data_network(run, observed, changes)
        if not is_encrypted:
            return run.ends("failed", format_message("names-to/insecure"))
        if not changes["datacenter"]:  # the line has stayed insecure
            run.add_findings(*node_rules.in_clear(run.request.view(observed), can_encrypt=False))
    wait = run.settings["phase_timeout"] + move_guard.ADMISSION_TIMEOUT
    if hosts:
        _, bad = run.do(format_message("names-to", network=network), hosts, "pve_node.names", call, wait)
        if bad:
            return run.ends("failed", format_message("names-to/failed"))
    problems = []
    if movers:
        run.report["ha"] = {"action": "none", "text": format_message("ha-stays")}
        problems = publish_addresses(run, observed, movers)
        run.add_findings(*problems)
    stopped = format_message("names-to/stopped", nodes=[item["data"]["node"] for item in problems])
    # A node with outdated code does not keep the migration and replication of the others on a dead network.
    if any(item["code"] != "code-differs" for item in problems):
        return run.ends("failed", stopped)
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
    if problems:
        return run.ends("failed", stopped)
    if not followed:
        return run.ends("failed", format_message("names-to/data", network=network))
    if not (hosts or movers or data or reloaded):
        return run.ends("already", format_message("names-to/already", network=network))
    return run.ends("done", format_message("names-to/done", network=network, published=published, data=data))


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
    return observed, [*findings, *check_name_addresses(cluster), *_check_links(run.request, observed)]


def _check_target_again(run: Phase, observed: Cluster) -> list[Finding]:
    """Return an error if the target of a planned move has turned unstable since the run planned its links.

    The network of the preferred link needs no test, because the link change has made writes on it.
    """
    layout, cluster = run.request.layout, run.request.view(observed)
    is_tested = layout.primary == layout.preferred.network
    if is_tested or run.request.console or cluster.is_rolling_back:
        return []
    if not phases.movers(cluster) or leaves_failed_network(cluster):
        return []
    target = {layout.primary: view_networks(cluster).get_addresses(layout.primary)}
    observed = measure_networks(run.backend, observed, target)
    if layout.primary not in view_networks(run.request.view(observed)).unstable:
        return []
    findings = check_stability(run.request.view(complete_facts(run.request, run.backend, observed)))
    return [item for item in errors([*findings]) if item["data"]["network"] == layout.primary]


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
    return {"addresses": phases.wanted_primary(request.layout)} | move_guard.describe_override(request.force)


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
    } | move_guard.describe_override(request.force)


def choose_data_writer(request: Request, observed: Cluster) -> list[str]:
    """Return a list with the one node that changes datacenter.cfg; an empty list if the run has no node."""
    writers = [name for name in request.nodes if observed.node(name).writable] or request.nodes
    return [*writers[:1]]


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
