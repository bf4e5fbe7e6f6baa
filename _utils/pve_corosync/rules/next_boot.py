"""Rules on whether a node would rejoin its cluster after a reboot; :func:`find_rejoin_problems` alone decides
that.

A refused reload leaves a daemon with its old configuration, and everything works until a reboot. A starting
daemon exits when it sees a higher config_version (corosync 3.1.7 ``exec/cmap.c``). ``conf.startup_settings``
finds the faults in a file that ``corosync -t`` accepts.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from statistics import multimode
from typing import Any

from pve_corosync.addresses import canonical
from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.boot_addresses import LOST, Fate
from pve_corosync.cluster.cluster import Cluster, in_order
from pve_corosync.cluster.networks.network_usage import list_used_addresses
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf import startup_settings
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_finding
from pve_corosync.rules import nodes, totem
from pve_corosync.rules.conf_copies import in_file
from pve_corosync.tools import system

#: the ``reason`` of a :class:`StartReason` if the node has not reported the facts that the check needs.
UNREAD = "unread"
#: the ``reason`` of a :class:`StartReason` if a reboot would lose an address.
ADDRESS = "address"
#: the causes for which a reboot would lose an address that have their own message, ``start-address-CAUSE``.
CAUSES = ("card", "no-port", "no-slave", "down", "vids", "tag", "prefix", "refused")
#: finding codes for an authkey that isolates a node, whatever its corosync.conf.
AUTHKEY_CODES = ("authkey-missing", "authkey-differs")
#: finding codes for names that do not resolve to a usable address.
UNRESOLVED_CODES = ("name-unknown", "name-loopback")
#: ``{systemd unit: Debian package}`` of the units that are not named like their package.
PACKAGES = {"networking": "ifupdown2"}


@dataclass(frozen=True)
class StartReason:
    """A reason why a node would not rejoin after a reboot."""

    reason: str  #: the reason for programs: a keyword or a finding code
    text: str  #: the reason as text for the operator
    key: str = ""  #: the corosync.conf key to change; "" if the reason names none
    remedy: str = ""  #: what the operator must do; "" if applying the layout fixes the problem
    known: bool = True  #: False if the node has not reported the facts that the check needs
    #: whether another rule has a finding for this reason, so that ``check_next_start`` adds none
    reported: bool = False


def _make_reason(reason: str, key: str = "", /, **values: Any) -> StartReason:
    text, remedy = format_finding(f"start-{reason}", "", {"key": key, **values})
    return StartReason(reason, text, key, remedy, known=reason != UNREAD)


def check_next_start(cluster: Cluster) -> Iterator[Finding]:
    """Check that each daemon would start with its local file and rejoin its peers, now and after the run."""
    encrypts = any(node.encrypts for node in cluster.members.values())
    is_running = any(node.runs for node in cluster.members.values())
    wanted: list[StartReason] = []
    existing: list[StartReason] = []
    if cluster.base and cluster.wanted_file:
        wanted = check_file(cluster.wanted_file.text, encrypts)
        # While a daemon runs, a fault of the planned corosync.conf that the current one has too is not
        # reported as an error that the run introduces. It must not block the change that restores quorum.
        if is_running:
            existing = check_file(cluster.base.text, encrypts)
    affected: dict[StartReason, list[str]] = {}
    for name, reasons in find_rejoin_problems(cluster).items():
        for reason in reasons:
            if reason.known and not reason.reported and cluster.members[name].runs:
                affected.setdefault(reason, []).append(name)
    values = {"layout": cluster.layout.name, "in_file": in_file(cluster)}
    severity = "error" if cluster.strategy == "restart" else None
    for reason, names in affected.items():
        data: dict[str, Any] = {"nodes": names, "reason": reason.reason, "why": reason.text}
        if reason in wanted:  # the planned corosync.conf has this obstacle too, so the run will not fix it
            yield found("next-start", "stays", severity=severity, words=values, **data, key=reason.key)
        elif reason.remedy:
            yield found("next-start", "reboot", remedy=reason.remedy, words=values, **data, key="")
        else:
            yield found("next-start", words=values, **data)
    for reason in [entry for entry in wanted if entry not in affected and entry not in existing]:
        data = {"nodes": [*cluster.members], "reason": reason.reason, "why": reason.text, "key": reason.key}
        yield found("next-start", "new", severity="error", words=values, **data)


def check_file(text: str, encrypts: bool = False) -> list[StartReason]:
    """Return the reasons why Corosync would not start with a file that ``corosync -t`` accepts."""
    return [
        _make_reason(entry.reason, entry.path, **entry.values)
        for entry in startup_settings.find_obstacles(text, encrypts)
    ]


def find_rejoin_problems(cluster: Cluster) -> dict[str, list[StartReason]]:
    """Return ``{node: reasons}`` for nodes that would not rejoin if rebooted now, unknowns included."""
    members = {name: node for name, node in cluster.members.items() if not node.fresh}
    reasons: dict[str, list[StartReason]] = {}
    for name, node in members.items():
        reasons[name] = [*_check_boot_config(cluster, node)]
        if not node.conf:
            continue
        reasons[name] += check_file(node.text("local") or "", node.encrypts)
        own_crypto = startup_settings.derive_crypto(node.conf.totem, node.encrypts)
        if own_crypto != startup_settings.derive_crypto(cluster.view.totem, node.encrypts):
            reasons[name].append(_make_reason("crypto"))
    if not all(node.runs and node.runs_its_file() for node in members.values()):
        view = Topology(cluster)
        for name, node in members.items():
            if file_reason := _check_local_file(view, node):
                reasons[name].append(file_reason)
    for name, reason in _collect_rule_reasons(cluster):
        if name in members:
            reasons[name].append(reason)
    return {name: rows for name, rows in reasons.items() if rows}


def _collect_rule_reasons(cluster: Cluster) -> Iterator[tuple[str, StartReason]]:
    """Yield ``(node, reason)`` for a missing or different authkey, or a node name that does not resolve."""
    for item in (*totem.keys(cluster), *nodes.names(cluster)):
        reason = StartReason(item["code"], item["text"], remedy=item["remedy"], reported=True)
        # A finding on a name that does not resolve is a warning only if the name is the node's own, so the
        # severity identifies that case.
        is_own_name = item["code"] in UNRESOLVED_CODES and item["severity"] == "warning"
        if is_own_name or item["code"] == "authkey-missing":
            yield item["data"]["node"], reason
        elif item["code"] == "authkey-differs" and item["severity"] == "error":
            # The authkey in the daemons' memory is unknown, so assume the key that most quorate nodes have on
            # disk. A node with another key would not rejoin; the others may not either, as that is only an
            # assumption, so they get the reason with ``known=False``.
            keys = multimode(node.key for node in cluster.nodes.values() if node.quorate)
            for name, node in cluster.nodes.items():
                if node.authkey:
                    yield name, replace(reason, known=node.key not in keys)


def _check_boot_config(cluster: Cluster, node: Node) -> Iterator[StartReason]:
    """Yield the problems in a node's boot configuration: units, host name, hosts file and interfaces."""
    boot = node.next_boot
    context = {"node": node.name, "minion": node.minion or node.name}
    units = boot.get("units") or {}
    name = boot.get("name")
    fates = boot.get("addresses")
    unread = [unit for unit in system.OF_A_MEMBER if unit not in units]
    if name is None:
        unread += ["/etc/hostname"]
    if fates is None and boot.get("unread"):
        text, remedy = format_finding("start-network-unread", "", {"error": boot["unread"], **context})
        yield StartReason(UNREAD, text, remedy=remedy, known=False)
    elif fates is None:
        unread.append("/etc/network/interfaces")
    if unread:
        yield _make_reason(UNREAD, parts=unread, **context)
    for unit, state in units.items():
        if state in ("", "disabled", "masked"):
            values = context | {"unit": unit, "package": PACKAGES.get(unit, unit)}
            text, remedy = format_finding(f"start-unit-{state or 'missing'}", "", values)
            yield StartReason("unit", text, remedy=remedy)
    if name not in (None, node.name):
        yield _make_reason("name", name=name, **context)
    if (template := node.hosts_template) and (own := node.resolved(node.name)[:1]):
        if own[0] not in map(canonical, template["addresses"]):
            yield _make_reason("hosts", file=template["file"], address=own[0], **context)
    if fates:
        yield from _check_addresses(cluster, node, fates)


def _check_addresses(cluster: Cluster, node: Node, fates: dict[str, Fate]) -> Iterator[StartReason]:
    """Yield one reason for each cause by which a reboot loses needed addresses."""
    losses = {address: fate for address, fate in fates.items() if fate["fate"] == LOST}
    lost: dict[tuple[str, ...], list[str]] = {}
    for address in _list_needed_addresses(cluster, node) if losses else ():
        if fate := losses.get(address):
            lost.setdefault((fate["cause"], *fate["names"]), []).append(address)
    for (cause, *names), addresses in lost.items():
        values = {"addresses": addresses, "names": names, "file": node.next_boot["file"], "node": node.name}
        text, remedy = format_finding(
            f"start-address-{cause}" if cause in CAUSES else "start-address", "", values
        )
        yield StartReason(ADDRESS, text, remedy=remedy)


def _list_needed_addresses(cluster: Cluster, node: Node) -> list[str]:
    """Return the node's current addresses that something uses, or that a failover can use.

    A derived layout can use every network of the pillar.
    """
    links = [row.get(node.name) for row in (node.configured or node.running).values()]
    in_pillar = [canonical(row[node.name]) for row in cluster.layout.networks.values() if node.name in row]
    needed = dict.fromkeys([*links, *node.resolved(node.name)[:1], *list_used_addresses(node), *in_pillar])
    return [address for address in needed if address in node.own]


def _check_local_file(view: Topology, node: Node) -> StartReason | None:
    """Return why a node's local corosync.conf would keep it from rejoining; None if no reason is found.

    It also counts as a reason if the node would rejoin with fewer links, or if the file could not be checked.
    """
    if node.text("local") is None:
        return _make_reason("no-file", lacking=node.lacking("local"))
    if not node.conf:
        first = conf_copies.read(node.text("local") or "")[1][0]
        return _make_reason("unparsable", line=first["line"], text=first["text"])
    if node.refused:
        return _make_reason("refused", reason=node.refused)
    if (transport := node.conf.totem.get("transport", "knet")) != "knet":
        return _make_reason("transport", value=transport)
    ids = {row["nodeid"] for row in node.conf.nodes if row["name"] == node.name}
    if ids and node.nodeid not in (None, *ids):
        if 0 in ids:
            return _make_reason("no-nodeid")
        return _make_reason("nodeid", nodeid=min(ids), runs=node.nodeid)
    peers = view.peers(node.name) if node.runs else view.running
    newest = max((view.members[peer].version for peer in peers), default=0)
    if 0 < node.conf.version < newest:
        return _make_reason("old", version=node.conf.version, newest=newest)
    if node.runs:
        shared_links = view.meets_over(node.name, node.conf)
        if not all(shared_links.values()):
            return _make_reason("no-link")
        lost: set[int] = set()
        for peer, links in shared_links.items():
            lost |= view.connected[in_order(node.name, peer)] - links
        if lost:
            return _make_reason("fewer-links", links=sorted(lost))
    if node.runs_its_file():
        return None
    if node.runtime.get("reload_status") not in (None, 1):
        return _make_reason("reload-refused")
    return _make_reason("unknown") if node.unchecked else None
