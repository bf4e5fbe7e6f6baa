"""Access to this node through Proxmox VE's firewall while its name is on another network.

The entries of :mod:`.tools.firewall_access` are added before the name leaves. They are removed after it has
returned and pve-firewall was reloaded, so that access has no gap.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import conf
from pve_corosync.cluster.facts import CLUSTER_FW
from pve_corosync.node import cluster_file, etc_pve_client, files, last_pillar, subprocesses
from pve_corosync.tools import firewall, firewall_access, hosts, pve

#: the lock that Proxmox VE's API holds to write the file (PVE/Firewall.pm lock_clusterfw_conf).
LOCK = "firewall-cluster"
#: seconds for a write, while all other nodes write too.
WRITE_TIMEOUT = 15.0


@dataclass(frozen=True)
class AccessPlan:
    """What a move of the names means for those who reach this node now."""

    kept: list[str] = field(default_factory=list)  #: sources that get an entry before the move
    until: str = ""  #: the address at which the failover ends
    released: list[str] = field(default_factory=list)  #: entries that are removed after the move
    closed: list[str] = field(default_factory=list)  #: sources that lose access with the move
    diff: str = ""

    def describe(self) -> dict[str, Any]:
        """Return the plan as ``pve_node.names`` reports it."""
        return {"kept": self.kept, "released": self.released, "closed": self.closed, "diff": self.diff}

    def apply(self) -> None:
        """Write the entries that must be there before the move."""
        if self.kept:
            _edit(lambda data: firewall_access.keep(data, files.host(), self.kept, self.until))


def plan_access(wanted: dict[str, str], list_addresses: Callable[[], list[str]], pillar: Any) -> AccessPlan:
    """Return what this node's firewall needs for a move of the names.

    A move to the primary network of the pillar's layout is a failback or is meant to last, and keeps nothing.

    :param wanted: ``{node: address}`` that the names get.
    :param list_addresses: returns those of this node's interfaces, with their prefix lengths.
    :param pillar: the pillar ``corosync`` of this node, if it has one.
    """
    node = files.host()
    data, current = _read_state()
    target = wanted[node]
    if not current or current == target or not _is_filtering(data):
        return AccessPlan()
    alias = firewall.options(data)["local_network"]
    own_addresses = list_addresses()
    subnet = _find_subnet(target, own_addresses)
    old_subnet = None if alias else _detect_local_network() or _find_subnet(current, own_addresses)
    left = [old_subnet] if old_subnet and old_subnet != subnet else []
    needs = firewall_access.find_needs(data, node)
    home = _find_home_address(pillar) or next(iter(needs.values()), current)
    if target == home or (target in needs.values() and current != home):
        return _plan_return(data, target, left)
    peers = [address for name, address in wanted.items() if name != node]
    strangers = [address for address in peers if not ip.is_in(address, alias or subnet or "")]
    sources = firewall_access.find_uncovered(data, [*left, *strangers])
    if _may_lack_local_network(data):
        if allowed := firewall.parse_entry(alias or ""):
            sources.append(ip.written(allowed))
        elif sources and subnet and not alias:
            sources.append(subnet)
    new = firewall_access.keep(data, node, sources, home) if sources else data
    return AccessPlan(kept=sources, until=home, diff=_diff(data, new)) if new != data else AccessPlan()


def _plan_return(data: bytes, target: str, left: list[str]) -> AccessPlan:
    """Return the plan of a move after which this node needs no entries."""
    needs = firewall_access.find_needs(data, files.host())
    return AccessPlan(
        # after an edit of the pillar, the failover ends at another address than its entries have
        kept=[source for source, until in needs.items() if until != target],
        until=target,
        released=list(needs),
        closed=[source for source in firewall_access.find_uncovered(data, left) if source not in needs],
        diff=_diff(data, firewall_access.release(data, files.host())),
    )


def has_expired_entries() -> bool:
    """Return whether cluster.fw has entries for this node though its name has returned."""
    node = files.host()
    data, current = _read_state()
    needs = firewall_access.find_needs(data, node)
    if not current or current not in needs.values():
        return False
    return current in hosts.names(files.read(files.path("/etc/hosts")) or b"", [node])[node]


def release_expired_entries() -> None:
    """Remove this node from all entries if its name has returned."""
    if has_expired_entries():
        _edit(lambda data: firewall_access.release(data, files.host()))


def _read_state() -> tuple[bytes, str | None]:
    """Return cluster.fw and the address that pmxcfs publishes for this node; nothing without ``/etc/pve``."""
    try:
        texts = etc_pve_client.read([CLUSTER_FW, ".members"], cluster_file.READ_TIMEOUT)
    except etc_pve_client.NoAnswer:
        return b"", None
    text = texts[CLUSTER_FW]
    members = texts[".members"]
    if not text or not members:
        return b"", None
    address = pve.pmxcfs_members(members)["nodelist"].get(files.host(), {}).get("ip")
    return text.encode("latin-1"), ip.canonical(address) if address else None


def _is_filtering(data: bytes) -> bool:
    """Return whether Proxmox VE's firewall drops what no rule accepts on this node."""
    options = firewall.options(data)
    if not options["enabled"] or options["policy_in"] == "ACCEPT":
        return False
    return _read_host_options()["enabled"]


def _may_lack_local_network(data: bytes) -> bool:
    """Return whether the local network needs an entry of its own to keep its access.

    Older versions of proxmox-firewall ignore the alias, and accept the subnet of a node's name only while
    there is no such set (firewall.rs create_management_ipset, before commit 0d7d42d).
    """
    return not firewall_access.has_lasting_entries(data) and _read_host_options()["nftables"]


def _read_host_options() -> dict[str, bool]:
    return firewall.host_options(_read(f"nodes/{files.host()}/host.fw") or b"")


def _detect_local_network() -> str | None:
    """Return the subnet that the firewall accepts for this node's name, if a route still leads to it."""
    return firewall_access.parse_local_network(
        subprocesses.run(["pve-firewall", "localnet"], timeout=5.0).out
    )


def _find_subnet(address: str, own_addresses: list[str]) -> str | None:
    """Return the subnet of one of this node's addresses; None if it is gone, or has no neighbours."""
    for interface in filter(None, map(ip.interface, own_addresses)):
        if str(interface.ip) == address and interface.network.num_addresses > 1:
            return str(interface.network)
    return None


def _find_home_address(pillar: Any) -> str | None:
    """Return this node's primary address in the pillar's layout, if it has a valid pillar."""
    from pve_corosync.pillar.config import parse_pillar  # few jobs need the parser

    config = parse_pillar(pillar).config or parse_pillar(last_pillar.load().get("pillar")).config
    return config.get_layout().primary_addresses.get(files.host()) if config else None


def _diff(old: bytes, new: bytes) -> str:
    return conf.diff_changed_lines(old, new, f"/etc/pve/{CLUSTER_FW}")


def _read(name: str) -> bytes | None:
    text = etc_pve_client.read([name], cluster_file.READ_TIMEOUT)[name]
    return None if text is None else text.encode("latin-1")


def _edit(change: Callable[[bytes], bytes]) -> None:
    """Change cluster.fw, and start again whenever another node was faster."""
    end = time.monotonic() + WRITE_TIMEOUT
    while (old := _read(CLUSTER_FW)) is not None and (new := change(old)) != old:
        files.back_up("cluster.fw", old)
        try:
            etc_pve_client.replace(WRITE_TIMEOUT, CLUSTER_FW, old, new, LOCK)
            return
        except etc_pve_client.NoAnswer:
            if time.monotonic() >= end or _read(CLUSTER_FW) == old:
                raise
            time.sleep(random.uniform(0.0, 0.3))
