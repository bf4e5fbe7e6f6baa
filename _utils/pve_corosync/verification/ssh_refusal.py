"""The finding on a node that Proxmox VE's ssh does not reach, with the remedy for ssh's error. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.tools import ssh
from pve_corosync.tools.firewall_effect import is_dropped


def describe_refusal(
    cluster: Cluster, target: str, addresses: dict[str, str], errors: dict[str, str], ports: dict[str, int]
) -> Finding:
    """Return the finding ``ssh-refused`` on a node. Its remedy is for the first of the errors.

    :param addresses: ``{node: address}`` on the tested network.
    :param errors: ``{node: what its ssh has said}`` of the nodes that did not reach the target.
    :param ports: The ports that the first of these nodes uses: ``port`` for the tested address, and
        ``current`` for the address in use now.
    """
    source, error = next(iter(errors.items()))
    cause = ssh.classify_login_error(error)
    if ports["port"] != ports["current"]:
        cause = "port"
    elif cause in ("closed", "silent") and lacks_our_rule(cluster.node(target), addresses[source]):
        cause = "rules"
    words = {
        "minion": cluster.get_minion(target),
        "errors": [f"{node}: {text}" for node, text in errors.items()],
        "source": source,
        "sources": [addresses[node] for node in errors],
        "ban": format_message("ssh-ban", node=target),
        **ports,
    }
    item = found("ssh-refused", cause, forceable=False, node=target, address=addresses[target], words=words)
    item["data"]["can_earn_ban"] = any(map(ssh.is_refusal, errors.values()))
    return item


def can_earn_ban(findings: Iterable[Finding]) -> bool:
    """Return whether sshd has refused one of a run's logins, so that nothing automatic may repeat them."""
    return any(item["data"].get("can_earn_ban") for item in findings)


def check_refusals(cluster: Cluster) -> list[Finding]:
    """Return that finding as a warning for each node at which the exit checklist's logins have failed.

    The failed check fails the run, but has no remedy. SSH is not to blame if the network is down, or if the
    node's name has yet to arrive there.
    """
    addresses = cluster.layout.primary_addresses
    warnings = []
    for target, node in cluster.members.items():
        logins = {source: peer.get_login_error(target) for source, peer in cluster.members.items()}
        errors = {source: error for source, error in logins.items() if ssh.classify_login_error(error)}
        if not errors or node.published.get(target) != addresses[target]:
            continue
        port = ssh.read_error_port(next(iter(errors.values())))
        item = describe_refusal(cluster, target, addresses, errors, {"port": port, "current": port})
        warnings.append(item | {"severity": "warning"})
    return [] if warnings and view_networks(cluster).is_down(cluster.layout.primary) else warnings


def lacks_our_rule(node: Node, source: str) -> bool:
    """Return whether the firewall state would open a node's SSH port to an address.

    It changes only this project's rules and Proxmox VE's firewall, and cannot open what another one closes.
    """
    if is_dropped(node.restrictions, "ssh", source):
        return True
    return node.pve_firewall_peers is not None and source not in node.pve_firewall_peers
