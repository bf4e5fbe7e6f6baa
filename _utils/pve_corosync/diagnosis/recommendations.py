"""Recommendations for a healthy cluster: what it still lacks for an outage. Pure."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.conf.links import PRECISION
from pve_corosync.conf.startup_settings import list_enabled_options
from pve_corosync.diagnosis.link_bonds import check_bonds
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan.protection import find_free_number, list_second_links
from pve_corosync.rules.networks import put_load_first
from pve_corosync.tools.package_versions import OLD_FILE_FIX, is_older

#: keys of ``quorum`` with which one of two nodes keeps quorum without an arbiter.
TIE_BREAKERS = {"two_node", "auto_tie_breaker"}
#: a link with a round trip above this many ms is reported as slow. Proxmox asks for less, for stable
#: operation (pvecm(1), Network Requirements).
SLOW_MS = 5
#: a link that has gone down more often than this counts as unstable. Each reboot of a peer counts once.
MAX_DOWNS = 10
#: seconds after which a new rehearsal of the failover is recommended, because firewalls change.
REHEARSED_S = 31 * 86400
#: ``{Debian release: (first fixed version, description)}`` of the worst bug that Proxmox has fixed in its
#: corosync package for that release.
FAULTS = {
    "trixie": (OLD_FILE_FIX, "a node that starts with an old corosync.conf can hang /etc/pve on all nodes"),
    # Source for bookworm's fixed version and the two CVEs: corosync-pve, branch stable-8, debian/changelog of
    # 3.1.10-pve2.
    "bookworm": ("3.1.10-pve2~bpo12+1", "a forged packet can end corosync (CVE-2026-35091, CVE-2026-35092)"),
}


def list_recommendations(cluster: Cluster, coming: dict[str, Any]) -> list[Finding]:
    """Return the recommendations for a healthy cluster, as findings that do not fail status.

    :param coming: The prediction of the next outage, from ``next_outage.build_report``.
    """
    return [
        *_check_packages(cluster),
        *_check_arbiter(cluster),
        *_check_replicas(cluster),
        *_check_second_link(cluster),
        *check_bonds(cluster),
        *_check_link_quality(cluster),
        *_check_rehearsal(coming),
        *_check_latency_precision(cluster),
    ]


def _check_packages(cluster: Cluster) -> Iterator[Finding]:
    """Yield a recommendation to upgrade the nodes whose corosync package has a bug of :data:`FAULTS`."""
    for release, (mended, fault) in FAULTS.items():
        old = [
            name
            for name, node in cluster.members.items()
            if node.package.get("release") == release and is_older(node.package["version"], mended)
        ]
        if old:
            words = {"fault": fault, "minion": cluster.layout.nodes[old[0]].minion}
            yield found("package-fault", words=words, nodes=old, mended=mended)


def _check_arbiter(cluster: Cluster) -> Iterator[Finding]:
    """Recommend a QDevice if the cluster has two nodes, and neither would keep quorum without the other."""
    view = cluster.view
    votes = list(cluster.votes().values())
    # Recommend nothing if the pillar already asks for a QDevice, or declines one.
    chosen = cluster.layout.device is not None
    if chosen or not view or view.qdevice or TIE_BREAKERS & list_enabled_options(view.quorum):
        return
    if len(votes) == 2 and votes[0] == votes[1]:
        yield found("arbiter-none")


def _check_replicas(cluster: Cluster) -> Iterator[Finding]:
    """Warn of guests that HA may recover without a current replica. The text names only three of them."""
    reports = [node.exit.get("without_replica") or {} for node in cluster.members.values()]
    if rows := sorted(row for report in reports for row in report.items()):
        some = [format_message("service-on", service=name, nodes=nodes) for name, nodes in rows[:3]]
        yield found("ha-replica-missing", services=dict(rows), words={"some": some, "count": len(rows)})


def _check_second_link(cluster: Cluster) -> Iterator[Finding]:
    """Recommend a second link if the layout has only one, and a network of the pillar is suitable."""
    if spares := list_second_links(cluster):
        number = find_free_number(cluster)
        yield found("link-alone", layout=cluster.layout.name, network=spares[0], link=number)


def _check_link_quality(cluster: Cluster) -> Iterator[Finding]:
    """Yield a finding for each connected link that is slow or often goes down, naming the worst pair."""
    for number, link in sorted(cluster.links.items()):
        rows = {}
        for name, node in cluster.members.items():
            for peer, measured in node.measured.items():
                if measured.get(number, {}).get("connected"):
                    rows[name, peer] = measured[number]
        slow = {pair: row["latency_us"] / 1000 for pair, row in rows.items() if row.get("latency_us")}
        downs = {pair: row["down_count"] for pair, row in rows.items() if row.get("down_count")}
        data: dict[str, Any] = {"link": number, "network": link.network}
        if max(slow.values(), default=0) > SLOW_MS:
            pair = max(slow, key=lambda pair: slow[pair])
            yield found("link-bad", nodes=sorted(pair), latency_ms=slow[pair], **data)
        elif max(downs.values(), default=0) > MAX_DOWNS:
            pair = max(downs, key=lambda pair: downs[pair])
            item = found("link-bad", "unstable", nodes=sorted(pair), downs=downs[pair], **data)
            yield put_load_first(view_networks(cluster), item)


def _check_latency_precision(cluster: Cluster) -> Iterator[Finding]:
    """Recommend ``ping_precision`` for the first link that lacks this option in corosync.conf.

    With knet's default, the reported latency hardly shows that a link has become slow. The links that
    pve-corosync has written have the option.
    """
    for number, link in sorted(cluster.links.items()):
        if cluster.view and not PRECISION.keys() & cluster.view.interfaces.get(number, {}).keys():
            yield found("latency-hidden", layout=cluster.layout.name, network=link.network, link=number)
            return


def _check_rehearsal(coming: dict[str, Any]) -> Iterator[Finding]:
    """Recommend ``corosync.probe`` if the next failover was not rehearsed lately, and its links are not up.

    :param coming: The prediction of the next outage, from ``next_outage.build_report``.
    """
    due = coming.get("layout") and not coming["up"]
    if due and time.time() - (coming["tested"] or 0) > REHEARSED_S:
        layout = coming["layout"]
        probe = commands.command("probe", layout)
        yield found("ports-untested", command=probe, layout=layout, tested=coming["tested"])
