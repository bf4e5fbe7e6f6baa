"""The test of SSH, its forwarding and port 8006 before a planned move of the node names.

Migration and replication log in at the address of a node's name. The nodes' own guard of a move only pings,
so it cannot see that sshd refuses root on the new network.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.name_move import leaves_failed_network, list_failed_targets
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.cluster.response_schemas import COUNT
from pve_corosync.findings import Finding, errors
from pve_corosync.history.journal import SSH_REFUSED
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.run.name_users import check_name_users
from pve_corosync.run.run import Run
from pve_corosync.tools.ssh import DEFAULT_PORT, classify_login_error, is_refusal
from pve_corosync.verification import web_port
from pve_corosync.verification.ssh_refusal import describe_refusal, lacks_our_rule

#: the seconds within which pve-firewall loads a changed cluster.fw on every node.
FIREWALL_ROUND_S = 10.0
#: seconds to wait for a node to name the ports of its SSH.
PORTS_WAIT_S = 15.0


def check_logins(run: Run, observed: Cluster) -> list[Finding]:
    """Return an error for each thing that works at the names' present addresses, but not at their new ones.

    A refused login is not repeated, because it can earn a ban. A node that reports nothing refuses no
    move.

    :param observed: The facts, with the pings of ``survey.complete_facts``.
    """
    if not needs_test(run, observed):
        return []
    cluster = run.request.view(observed)
    addresses = phases.wanted_primary(run.request.layout)
    movers = _list_movers(cluster)
    targets = {name: addresses[name] for name in movers}
    staged = _log_in(run, targets)
    # The same highstate may have just written our rule, and each node loads it in its own time.
    may_lag = _has_our_rule(cluster, addresses)
    if may_lag and _has_only_closed_ports(list_logins(staged)):
        run.backend.sleep(FIREWALL_ROUND_S)
        staged = _log_in(run, targets)
        may_lag = False
    findings = _check_ssh(run, cluster, list_logins(staged))
    # A console tests these only from its own node, so it must not stop a move that another one has begun.
    if not run.request.console or len(movers) == len(cluster.members):
        users = check_name_users(run, cluster, staged)
        if may_lag and any(item["code"] == web_port.CODE for item in errors(users)):
            run.backend.sleep(FIREWALL_ROUND_S)
            users = check_name_users(run, cluster, staged)
        findings += errors(users)
    for item in findings:
        item["forceable"] = True
        item["remedy"] = format_message("ssh-force", remedy=item["remedy"], code=item["code"])
    return errors(findings, run.request.force)


def _has_our_rule(cluster: Cluster, addresses: dict[str, str]) -> bool:
    """Return whether this project's rule in cluster.fw opens the ports to any of the names' new addresses."""
    admitted = {address for node in cluster.members.values() for address in node.pve_firewall_peers or ()}
    return not admitted.isdisjoint(addresses.values())


def _has_only_closed_ports(logins: dict[tuple[str, str], str]) -> bool:
    """Return whether logins have failed, and none has reached sshd, where it could count for a ban."""
    causes = {classify_login_error(error) for error in logins.values() if error}
    return bool(causes) and causes <= {"closed", "silent"}


def _check_ssh(run: Run, cluster: Cluster, logins: dict[tuple[str, str], str]) -> list[Finding]:
    """Return an error for each node at which a login has failed that works at its name's present address."""
    addresses = phases.wanted_primary(run.request.layout)
    failed = {pair: error for pair, error in logins.items() if error}
    # Proxmox VE's firewall can close the port only where it lacks our rule, and only sshd refuses a login.
    filtered = [
        (source, target)
        for (source, target), error in failed.items()
        if not is_refusal(error) and lacks_our_rule(cluster.node(target), addresses[source])
    ]
    if filtered and _opens_firewall(run):
        failed = {pair: error for pair, error in failed.items() if pair not in filtered}
    if not failed:
        return []
    present = {target: cluster.node(target).published[target] for _source, target in failed}
    current = list_logins(_log_in(run, present))
    lost: dict[str, dict[str, str]] = {}
    for (source, target), error in sorted(failed.items()):
        if current.get((source, target)) == "":
            lost.setdefault(target, {})[source] = error
    return [explain_logins(run, cluster, target, by_source) for target, by_source in sorted(lost.items())]


def explain_logins(run: Run, cluster: Cluster, target: str, by_source: dict[str, str]) -> Finding:
    """Return the error on failed logins at a node's address on the layout's primary network.

    The first source is asked which ports its SSH uses for that address, and for the address in use now. Both
    count as 22 if it gives no valid answer.

    :param by_source: ``{node: what its ssh has said}`` of the nodes that did not reach the target.
    """
    addresses = phases.wanted_primary(run.request.layout)
    source = next(iter(by_source))
    call = {"target": target, "address": addresses[target]}
    answers = run.ask([source], "pvesr.find_ssh_ports", call, PORTS_WAIT_S, form={"port! current!": COUNT})[0]
    ports = answers.get(source, {"port": DEFAULT_PORT, "current": DEFAULT_PORT})
    return describe_refusal(cluster, target, addresses, by_source, ports)


def needs_test(run: Run, observed: Cluster) -> bool:
    """Return whether a run is a planned move of the names, and the operator has not overridden its test."""
    return SSH_REFUSED not in run.request.force and _is_planned_move(run.request.view(observed))


def _list_movers(cluster: Cluster) -> list[str]:
    """Return the nodes whose name moves. One without ``/etc/pve`` has no address, and no keys for a login."""
    return [name for name in phases.movers(cluster) if cluster.node(name).published.get(name)]


def _is_planned_move(cluster: Cluster) -> bool:
    """Return whether node names move from a working network to another working network.

    A run that ends an outage, starts Corosync on a node or leaves a failed network must not wait. A target
    network that is down has an error of its own.
    """
    have_all_quorum = all(node.quorate for node in cluster.members.values())
    if not _list_movers(cluster) or not have_all_quorum or view_networks(cluster).is_outage:
        return False
    return not (leaves_failed_network(cluster) or list_failed_targets(cluster))


def _log_in(run: Run, addresses: dict[str, str]) -> dict[str, dict]:
    """Have the nodes log in to ``{target: address}``; return ``{node: its result of corosync.stage}``."""
    return run.stage([], run.request.nodes, rehearsal=addresses)[0]


def list_logins(staged: dict[str, dict]) -> dict[tuple[str, str], str]:
    """Return ``{(source, target): error or ""}``."""
    logins = {}
    for source, row in staged.items():
        for target, error in (row.get("ssh") or {}).items():
            logins[source, target] = error
    return logins


def _opens_firewall(run: Run) -> bool:
    """Return whether the move of the names itself gives addresses access through Proxmox VE's firewall."""
    request = run.request
    nodes = [request.console.node] if request.console else request.nodes
    call = {"addresses": phases.wanted_primary(request.layout), "test": True}
    names = run.ask(nodes, "pve_node.names", call)[0]
    return bool(phases.list_access(names, "kept") or phases.list_access(names, "opened"))
