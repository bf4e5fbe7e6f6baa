"""The facts on this node's firewalls."""

from __future__ import annotations

from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.node import Node
from pve_corosync.node import files, firewall_files, own_table, subprocesses
from pve_corosync.tools import firewall, firewall_additions, firewall_effect

#: timeout of each command in seconds. It is short, because facts are also gathered in an outage.
TIMEOUT = 1.0


def report_firewall(node: Node, cluster_fw: bytes) -> dict[str, Any]:
    """Return this node's firewall facts.

    ``manages_firewall`` says whether this project has firewall rules here; it is None if ``/etc/pve`` is not
    mounted. ``restrictions`` lists those of the rules that can shut a member out, if there are any.
    ``pve_firewall_peers`` is present if Proxmox VE's firewall filters here, and lists the addresses for which
    it has these rules. ``has_open_ports`` is present if this node has quorum, a link is on a public network,
    and no firewall protects Corosync's ports.
    """
    has_table = own_table.has_file()
    has_rules = has_table or bool(firewall_additions.read_cluster_fw(cluster_fw))
    report: dict[str, Any] = {"manages_firewall": has_rules if node.mounted else None}
    listing = own_table.read_listing(TIMEOUT) if has_table else ""
    try:
        is_on = firewall.options(cluster_fw)["enabled"] and firewall_files.read_host_options()["enabled"]
    except files.Failed:
        is_on = None
    if restrictions := firewall_effect.list_restrictions(listing, cluster_fw if is_on else b""):
        report["restrictions"] = restrictions
    if is_on and (peers := firewall_effect.list_pve_peers(cluster_fw)) is not None:
        report["pve_firewall_peers"] = peers
    own = [link.get(node.name, "") for link in node.running.values()]
    is_public = any(ip.parse(address) and not ip.private(address) for address in own)
    if is_public and node.quorate and node.mounted and is_on is False and not listing and _is_unfiltered():
        report["has_open_ports"] = True
    return report


def _is_unfiltered() -> bool:
    """Return True if the administrator has no firewall rules for Corosync's ports; False if unknown."""
    commands = {"nft": ["nft", "-j", "-t", "list", "ruleset"]}
    # Run iptables-legacy only if its filter table exists, because the command would load kernel modules.
    # Proxmox VE's firewall makes the legacy variant the default for iptables.
    if "filter" in files.read_text(files.path("/proc/net/ip_tables_names")).split():
        commands["iptables"] = ["iptables-legacy", "-S"]
    results = subprocesses.run_all(commands, TIMEOUT)
    if any(result.rc not in (0, subprocesses.NOT_FOUND) for result in results.values()):
        return False
    if "iptables" in results and firewall_effect.has_own_iptables_rules(results["iptables"].out):
        return False
    return not firewall_effect.has_own_nft_rules(results["nft"].out)
