"""The facts on this node's firewalls."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.node import Node
from pve_corosync.node import files, firewall_files, noted_move, own_table, subprocesses
from pve_corosync.pillar import link_options
from pve_corosync.tools import firewall, firewall_access, firewall_additions, firewall_effect, firewall_table
from pve_corosync.tools.firewall_additions import Rules

#: timeout of each command in seconds. It is short, because facts are also gathered in an outage.
TIMEOUT = 1.0


def report_firewall(node: Node, cluster_fw: bytes) -> dict[str, Any]:
    """Return this node's firewall facts.

    ``manages_firewall`` says whether this project has firewall rules here; it is None if ``/etc/pve`` is not
    mounted. ``restrictions`` lists those of the rules that can shut a member out, if there are any.
    ``pve_firewall_peers`` is present if Proxmox VE's firewall filters here, and lists the addresses for which
    it has these rules. ``lacks_port_rules`` is present if this node has quorum, and these rules do not close
    the port of a link on a public network. ``has_open_ports`` is added if no other firewall closes it either.
    ``lacks_access_entries`` is present if cluster.fw has lost the entries for this node's moved name.
    """
    has_table = own_table.has_file()
    has_rules = has_table or bool(firewall_additions.read_cluster_fw(cluster_fw))
    report: dict[str, Any] = {"manages_firewall": has_rules if node.mounted else None}
    try:
        listing = own_table.read_listing(TIMEOUT) if has_table else ""
    except files.Failed:
        listing = None
    try:
        host = firewall_files.read_host_options() if firewall.options(cluster_fw)["enabled"] else {}
    except files.Failed:
        host = None
    in_effect = cluster_fw if host and host["enabled"] else b""
    if restrictions := firewall_effect.list_restrictions(listing or "", in_effect):
        report["restrictions"] = restrictions
    if in_effect and (peers := firewall_effect.list_pve_peers(cluster_fw)) is not None:
        report["pve_firewall_peers"] = peers
    if noted_move.lacks_entries(in_effect, node.published):
        report["lacks_access_entries"] = True
    if listing is None:
        return report
    for_ports = b"" if host and host["nftables"] else in_effect
    table = firewall_additions.read_table(firewall_table.listed(listing))
    if node.quorate and lacks_port_rules(node, [table, firewall_additions.read_cluster_fw(for_ports)]):
        report["lacks_port_rules"] = True
        if node.mounted and host is not None and has_other_firewall(for_ports) is False:
            report["has_open_ports"] = True
    return report


def map_public_ports(node: Node) -> dict[tuple[int, str], int]:
    """Return ``{(link, address): UDP port}`` of a node's links on public networks.

    A host name that cannot be resolved without DNS may stand for any address of the node.
    """
    row = node.nodelist.get(node.name, {"addresses": {}})
    ends = {number: node.address(row, number) for number in row["addresses"]}
    return {
        (number, address): link_options.port(number, node.interfaces.get(number, {}))
        for number, end in ends.items()
        for address in ([end] if ip.parse(end) else node.own)
        if not (ip.private(address) or ip.unusable(address))
    }


def lacks_port_rules(node: Node, in_effect: Iterable[Rules | None]) -> bool:
    """Return whether a node has a link on a public network whose port this project's rules do not close.

    :param in_effect: The rules of the table, and those of cluster.fw if they apply to Corosync's ports.
    """
    ports = map_public_ports(node).values()
    unusual = {*firewall.more_ports(ports)}
    return bool(ports) and not any(rules and unusual <= {*rules["ports"]} for rules in in_effect)


def has_other_firewall(cluster_fw: bytes) -> bool | None:
    """Return whether Corosync's ports would be closed without this project's rules; None if unknown.

    :param cluster_fw: The content of cluster.fw if its rules apply to Corosync's ports, and otherwise empty.
    """
    if firewall_access.is_filtering(cluster_fw):
        return True
    commands = {"nft": ["nft", "-j", "-t", "list", "ruleset"]}
    # Run iptables-legacy only if its filter table exists, because the command would load kernel modules.
    # Proxmox VE's firewall makes the legacy variant the default for iptables.
    if "filter" in files.read_text(files.path("/proc/net/ip_tables_names")).split():
        commands["iptables"] = ["iptables-legacy", "-S"]
    results = subprocesses.run_all(commands, TIMEOUT)
    if any(result.rc not in (0, subprocesses.NOT_FOUND) for result in results.values()):
        return None
    # Beside an active cluster.fw, iptables also has this project's rules from that file.
    if "iptables" in results and firewall_effect.has_own_iptables_rules(results["iptables"].out):
        return None if cluster_fw else True
    return firewall_effect.has_own_nft_rules(results["nft"].out)
