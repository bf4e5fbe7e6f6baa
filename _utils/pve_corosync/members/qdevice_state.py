"""State of the quorum device: its corosync.conf section, what nodes lack, and its preconditions. Pure.

``wanted`` is the pillar's ``corosync:device``; ``services`` is ``{node: result of corosync.device}``.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator

from pve_corosync import addresses
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.device_votes import SECTION, list_heirs
from pve_corosync.cluster.topology import Topology
from pve_corosync.findings import Finding, found
from pve_corosync.members.nodelist_entry import find_read_only
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout, QuorumDevice
from pve_corosync.rules import next_boot
from pve_corosync.rules.votes import format_manual_repair, format_tie_breaker, has_arbiter

#: matches a cluster name that is valid for ``corosync-qnetd-certutil -n``, which uses it as the name of a
#: certificate and in a file name.
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def build_settings(layout: Layout, wanted: QuorumDevice) -> dict[str, str | None]:
    """Return a device's corosync.conf settings, in the form of ``conf.links.settings``."""
    prefer = wanted.prefer
    return {
        f"{SECTION}.model": "net",
        f"{SECTION}.votes": "1",
        f"{SECTION}.net.algorithm": "ffsplit",
        f"{SECTION}.net.host": wanted.host,
        f"{SECTION}.net.tie_breaker": str(layout.nodes[prefer].nodeid) if prefer else None,
        f"{SECTION}.net.tls": "required",
    }


def find_uncertified(services: dict[str, dict], authority: str, cluster: str) -> list[str]:
    """Return the nodes that lack a certificate of this authority for this cluster."""
    expected = (authority, cluster)
    return [name for name, row in services.items() if (row["authority"], row["cluster"]) != expected]


def find_stale_services(services: dict[str, dict], layout: Layout, wanted: QuorumDevice) -> list[str]:
    """Return the nodes whose corosync-qdevice is stopped, disabled, or has a wrong arbiter or tie breaker."""
    tie_breaker = format_tie_breaker(layout, wanted)
    return [
        name
        for name, row in services.items()
        if not (row["active"] and row["enabled"])
        or (get_arbiter_address(row), row["tie_breaker"]) != (wanted.host, tie_breaker)
    ]


def get_arbiter_address(service: dict) -> str:
    return addresses.canonical(service["arbiter"])


def get_device_votes(cluster: Cluster) -> dict[str, int | None]:
    """Return the votes that the device gives each node; None if no device is registered."""
    return {name: node.quorum.get("qdevice_votes") for name, node in cluster.answered.items()}


def check_members(view: Topology, active_layouts: list[str]) -> list[Finding]:
    """Return an error if the state of the nodes forbids setting up, changing or removing a device now.

    Every such change interrupts or ends the device's vote. The nodes that are not skipped must therefore have
    a majority without that vote.
    """
    cluster = view.cluster
    silent = [name for name in view.absent if name not in cluster.skip]
    lost = find_read_only(view.members)
    is_together = not view.absent and not view.stopped and len(view.partitions) == 1
    if is_together and not view.layout.device and not cluster.with_quorum:
        # All nodes are connected, and lack quorum only for want of the device's vote. Allow the removal of
        # the device, which restores quorum.
        lost = []
    if lost:
        reasons = [format_message("device-read-only", nodes=lost)]
        if silent:
            reasons.insert(0, format_message("unheard", nodes=silent))
        return [found("device-not-whole", nodes=[*silent, *lost], words={"why": reasons})]
    if view.members and 2 * sum(view.votes[name] for name in view.members) <= sum(view.votes.values()):
        returned = [name for name in view.unseen_members if name not in silent]
        variant = "skipped" if returned else "needed"
        words = {"others": [*view.members], "returned": returned}
        return [found("device-not-whole", variant, nodes=view.absent, words=words)]
    if heirs := list_heirs(cluster):
        return [found("device-not-whole", "heirs", nodes=heirs)]
    if silent:
        return [found("device-not-whole", "silent", nodes=silent)]
    if not active_layouts:
        return [found("device-not-whole", "no-layout", nodes=[])]
    return []


def check_device(view: Topology, layout: Layout, wanted: QuorumDevice) -> Iterator[Finding]:
    """Yield the findings on whether this device suits the cluster's votes, name, settings and networks.

    :func:`check_members` and ``Arbiter.check`` can refuse the device too.
    """
    name = view.layout.cluster_name
    if len(view.votes) % 2:
        variant = "unjoined" if len(layout.unjoined) % 2 else ""
        details = {"cluster": name, "new": layout.unjoined}
        yield found("device-odd", variant, nodes=len(view.votes), words=details)
    uneven = [f"{node} {votes}" for node, votes in view.votes.items() if votes != 1]
    if uneven:
        yield found("device-refused", "votes", words={"uneven": uneven})
    for reason in _find_start_blockers(view.cluster, build_settings(layout, wanted)):
        yield found("device-refused", "start", key=reason.key, words={"why": reason.text})
    if not NAME.fullmatch(name):
        yield found("device-refused", "name", words={"cluster": name})
    if not wanted.minion:
        yield from _check_manual_setup(view, layout, wanted)
    if shared := find_shared_network(view, layout, wanted.host):
        is_in_use = addresses.canonical(view.cluster.view.device.get("net.host", "")) == wanted.host
        variant, severity = ("existing", "warning") if is_in_use else ("", "error")
        words = {"host": wanted.host}
        yield found("device-network", variant, severity=severity, network=shared, words=words)


def _check_manual_setup(view: Topology, layout: Layout, wanted: QuorumDevice) -> list[Finding]:
    """Return an error with the manual setup commands, for an arbiter that has no Salt minion.

    Return no error if the device already has the pillar's settings, and gives its vote to all nodes.
    """
    cluster = view.cluster
    votes = get_device_votes(cluster)
    lacking = [name for name in view.members if not votes.get(name)]
    if not view.members or (not lacking and has_arbiter(cluster, layout, wanted)):
        return []
    nodes = lacking or [*view.members]
    if not cluster.view.qdevice:
        return [found("device-refused", "minion", words={"host": wanted.host, "nodes": nodes})]
    if not lacking and addresses.canonical(cluster.view.device.get("net.host", "")) == wanted.host:
        # Only the tie breaker differs from the pillar. pvecm cannot set it, so advise an edit by hand.
        value = format_tie_breaker(layout, wanted)
        return [found("device-refused", "prefer", words={"value": value, "nodes": nodes})]
    setup = format_manual_repair(cluster, nodes, wanted.host)
    return [found("device-refused", "minion-repair", words={"setup": setup})]


def _find_start_blockers(cluster: Cluster, settings: dict[str, str | None]) -> list[next_boot.StartReason]:
    """Return the reasons why Corosync would not start with these settings.

    Reasons that also apply to the current corosync.conf are omitted.
    """
    if not cluster.base:
        return []
    document = cluster.document()
    existing = next_boot.check_file(document.text)
    document.update(settings)
    return [reason for reason in next_boot.check_file(document.text) if reason not in existing]


def find_shared_network(view: Topology, layout: Layout, host: str) -> str:
    """Return the network whose failure would cut both all links and the route to the arbiter, or "".

    A network is returned only if all links are on it, and the arbiter's address lies in a member's subnet
    there. Routes are not looked up.
    """
    networks = {link.network for link in layout.links.values()}
    if len(networks) != 1:
        return ""
    (network,) = networks
    for name, node in view.members.items():
        listed = addresses.canonical(layout.networks[network].get(name) or "")
        _interface, address = node.own.get(listed, ("", ""))
        if address and ipaddress.ip_address(host) in ipaddress.ip_interface(address.split("%")[0]).network:
            return network
    return ""
