"""The test of SSH before a planned move of the node names.

Migration and replication log in at the address of a node's name. The nodes' own guard of a move only pings,
so it cannot see that sshd refuses root on the new network.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.name_move import leaves_failed_network, list_failed_targets
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.findings import Finding
from pve_corosync.history.journal import SSH_REFUSED
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.run.run import Run
from pve_corosync.run.ssh_ports import ask_ssh_ports
from pve_corosync.tools.ssh import is_refusal
from pve_corosync.verification.ssh_refusal import describe_refusal


def check_logins(run: Run, observed: Cluster) -> list[Finding]:
    """Return an error for each node that others reach by SSH now, but not at its name's new address.

    Each login is tried once, because a refusal can earn a ban. A node that reports nothing refuses no move.

    :param observed: The facts, with the pings of ``survey.complete_facts``.
    """
    if not needs_test(run, observed):
        return []
    cluster = run.request.view(observed)
    addresses = phases.wanted_primary(run.request.layout)
    logins = _log_in(run, {name: addresses[name] for name in _list_movers(cluster)})
    failed = {pair: error for pair, error in logins.items() if error}
    if failed and _opens_firewall(run):
        # The firewall may be why a port is closed, but only sshd refuses a login.
        failed = {pair: error for pair, error in failed.items() if is_refusal(error)}
    if not failed:
        return []
    current = _log_in(run, {target: cluster.node(target).published[target] for _source, target in failed})
    lost: dict[str, dict[str, str]] = {}
    for (source, target), error in sorted(failed.items()):
        if current.get((source, target)) == "":
            lost.setdefault(target, {})[source] = error
    findings = []
    for target, errors in sorted(lost.items()):
        ports = ask_ssh_ports(run, next(iter(errors)), target, addresses[target])
        item = describe_refusal(cluster, target, addresses, errors, ports)
        remedy = format_message("ssh-force", remedy=item["remedy"])
        findings.append(item | {"forceable": True, "remedy": remedy})
    return findings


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


def _log_in(run: Run, addresses: dict[str, str]) -> dict[tuple[str, str], str]:
    """Have the nodes log in to ``{target: address}``; return ``{(source, target): error or ""}``."""
    logins = {}
    for source, staged in run.stage([], run.request.nodes, rehearsal=addresses)[0].items():
        for target, error in (staged.get("ssh") or {}).items():
            logins[source, target] = error
    return logins


def _opens_firewall(run: Run) -> bool:
    """Return whether the move of the names itself gives addresses access through Proxmox VE's firewall."""
    request = run.request
    nodes = [request.console.node] if request.console else request.nodes
    call = {"addresses": phases.wanted_primary(request.layout), "test": True}
    names = run.ask(nodes, "pve_node.names", call)[0]
    return bool(phases.list_access(names, "kept") or phases.list_access(names, "opened"))
