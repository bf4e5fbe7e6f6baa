"""The status of one cluster: what is seen, what is wrong with it, the verdict; and of a healthy one what it
still lacks for an outage. Pure."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Any

from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.cluster import pinned_layout, reach, state_rows
from pve_corosync.cluster.active_layout import find_active_layouts
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.traffic import find_traffic_links
from pve_corosync.conf.links import PRECISION
from pve_corosync.conf.start import list_enabled_options
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.pillar_edit import find_pillar_edit
from pve_corosync.findings import Finding, alarms, errors, found, ordered
from pve_corosync.pillar.config import ParsedPillar
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout, Link, choose_reference_layout
from pve_corosync.pillar.link_options import MAX_LINK
from pve_corosync.report import PastRun, Report, Verdict
from pve_corosync.rules import every, links
from pve_corosync.rules.nodes import in_clear
from pve_corosync.verification import outcomes


def judge(
    name: str,
    pillar: ParsedPillar,
    observed: Cluster,
    findings: Iterable[Finding],
    *,
    skip: Collection[str] = (),
    past: Collection[PastRun] = (),
) -> Report:
    """Return the status of a cluster, as ``corosync.status`` reports it.

    :param findings: those on the answers.
    :param skip: nodes that do not count, beside those that the pillar skips.
    :param past: runs, newest first, of ``journal.summarize_run``.
    """
    config = pillar.config
    broken = pillar.errors
    findings = ordered(findings)
    failed = [item for item in errors(findings) if item["code"] == "pillar-render"]
    if failed:  # what is missing is likely to be in the part that could not be compiled
        broken = [item for item in broken if item["code"] != "pillar-missing"]
    nodes = {name: node.without_texts() for name, node in observed.answered.items()}
    rows: Report = {
        "cluster": name,
        "state": state_rows.list_node_states(observed),
        "matrix": state_rows.build_link_matrix(observed),
        "in_force": [],
        "observed": {"nodes": nodes, "silent": [*observed.without_facts]},
    }
    findings = ordered([*findings, *broken])
    if config:
        skip = list(dict.fromkeys([*skip, *config.skip]))
        layouts = config.layouts
        wanted = rows["wanted"] = config.default_layout
        rows["in_force"], wrong = compare(layouts, wanted, observed, skip)
        rows["networks"] = state_rows.list_network_states(observed.toward(layouts[wanted], skip))
        rows["traffic"] = find_traffic_links(observed.toward(layouts[wanted], skip))
        findings = ordered(findings + wrong)
        planned = pinned_layout.get_planned_failover(config, observed)
        rows["planned"] = planned if planned and time.time() < planned["until"] else None
        how: dict[str, Any] = {"skip": skip, "past": past, "fast": config.fast_ping, "planned": planned}
        how["edit"] = find_pillar_edit(config, observed, skip)
        judged = verdict.verdict(observed, layouts, wanted, findings=findings, **how)
        if run := verdict.at_work(observed, past):
            findings = [every.patient(item, run["txn"]) for item in findings]
        if judged["kind"] == "healthy":
            there = observed.toward(layouts[wanted], skip)
            findings = ordered(findings + advice(layouts, there, judged["next"]))
    else:
        judged = verdict.of_pillar(name, rows["state"], failed + broken)
    return rows | {"summary": judged["text"]} | ending(judged, findings, rows["state"], skip)


def compare(
    layouts: dict[str, Layout], wanted: str, cluster: Cluster, skip: Collection[str] = ()
) -> tuple[list[str], list[Finding]]:
    """Return the names of the layouts in force, and what is wrong on the way to the one that counts."""
    in_force = find_active_layouts(cluster, layouts)
    held = layouts[choose_reference_layout(in_force or _list_noted(layouts, wanted, cluster), wanted)]
    return in_force, [*every.check(cluster.toward(held, skip)), *outcomes.released(held, cluster)]


def _list_noted(layouts: dict[str, Layout], wanted: str, cluster: Cluster) -> list[str]:
    """Return the layout that the last run reached, if any.

    After a failover without some node the links keep their numbers, so no layout is active once it is back.
    """
    note = cluster.find_newest_note(layouts[wanted].cluster_name)
    return (
        [note.layout] if note and note.wanted == wanted and Layouts(layouts, wanted).has(note.layout) else []
    )


def ending(judged: Verdict, findings: list[Finding], state: list[dict], skip: Collection[str] = ()) -> Report:
    """Return the end of a status: verdict, findings, result and exit code."""
    bad = bool(alarms(findings)) or state_rows.has_unhealthy_node(state, skip) or not judged["ok"]
    result, code = ("errors", exit_codes.FAILED) if bad else ("ok", exit_codes.OK)
    return {"verdict": judged, "findings": ordered(findings), "result": result, "retcode": code}


# ---- recommendations on a healthy cluster ------------------------------------------------------------------

#: keys of ``quorum`` with which one of two nodes keeps quorum without an arbiter.
ALONE = {"two_node", "auto_tie_breaker"}
#: the round trip that Proxmox asks for (pvecm(1), Network Requirements).
SLOW_MS = 5
#: a link that went down more often is unstable; each reboot of a peer is one time.
DOWNS = 10
#: a failover that was rehearsed before that is rehearsed again: firewalls change.
REHEARSED_S = 31 * 86400
#: release of Debian -> the worst fault that its newest package of Proxmox mends, and since which version.
FAULTS = {
    # corosync-pve, debian/changelog of 3.1.10-pve3; corosync 2ab885ab
    "trixie": ("3.1.10-pve3", "a node that starts with an old corosync.conf can hang /etc/pve on all nodes"),
    # corosync-pve, branch stable-8, debian/changelog of 3.1.10-pve2
    "bookworm": ("3.1.10-pve2~bpo12+1", "a forged packet can end corosync (CVE-2026-35091, CVE-2026-35092)"),
}
_VERSION = re.compile(r"(\d+)\.(\d+)\.(\d+)-pve(\d+)")


def advice(layouts: dict[str, Layout], cluster: Cluster, coming: dict[str, Any]) -> list[Finding]:
    """Return the findings, all of severity ``info``.

    :param coming: of ``next_outage.build_report``.
    """
    findings = [*_packages(cluster), *_arbiter(cluster), *_second_link(cluster), *_bad_links(cluster)]
    findings += _rehearsal(coming)
    findings += _hidden_latency(cluster)
    for name, layout in layouts.items():
        if name != cluster.layout.name:
            findings += in_clear(cluster.toward(layout))
    return findings


def _packages(cluster: Cluster) -> Iterator[Finding]:
    """No node has a fault that is mended in its release."""
    for release, (mended, fault) in FAULTS.items():
        old = [
            name
            for name, node in cluster.members.items()
            if node.package.get("release") == release and _older(node.package["version"], mended)
        ]
        if old:
            words = {"fault": fault, "minion": cluster.layout.nodes[old[0]].minion}
            yield found("package-fault", words=words, nodes=old, mended=mended)


def _older(version: str, mended: str) -> bool:
    """Tell whether a version of Proxmox's package is older; one of another vendor never is."""
    have, least = ([tuple(map(int, row)) for row in _VERSION.findall(text)] for text in (version, mended))
    return bool(have) and have < least


def _arbiter(cluster: Cluster) -> Iterator[Finding]:
    """Of two nodes one keeps quorum when the other is gone."""
    view = cluster.view
    votes = list(cluster.votes().values())
    chosen = cluster.layout.device is not None  # it is on its way, or not wanted
    if chosen or not view or view.qdevice or ALONE & list_enabled_options(view.quorum):
        return
    if len(votes) == 2 and votes[0] == votes[1]:
        yield found("arbiter-none")


def _second_link(cluster: Cluster) -> Iterator[Finding]:
    """The layout has a second link, if a network of the pillar can carry one."""
    layout = cluster.layout
    if len(cluster.links) != 1:
        return
    ((number, link),) = cluster.links.items()
    other = next(other for other in range(MAX_LINK + 1) if other != number)
    for network, addresses in layout.networks.items():
        if network == link.network or not set(layout.nodes) <= set(addresses):
            continue
        if links.separate(cluster, addresses) or not reach.can_replace(cluster, network, link.network):
            continue
        both = {number: link, other: Link(network, addresses)}
        goal = cluster.toward(replace(layout, links=both), cluster.skip)
        if any(item["severity"] != "info" for item in every.found_by(links.RULES, goal)):
            continue  # one card for both, or an address that is not there
        yield found("link-alone", layout=layout.name, network=network, link=other)
        return


def _bad_links(cluster: Cluster) -> Iterator[Finding]:
    """No link that is up is slow or unstable; the worst pair of each is named."""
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
        elif max(downs.values(), default=0) > DOWNS:
            pair = max(downs, key=lambda pair: downs[pair])
            yield found("link-bad", "unstable", nodes=sorted(pair), downs=downs[pair], **data)


def _hidden_latency(cluster: Cluster) -> Iterator[Finding]:
    """Each link would show that it has become slow; those that this project has written do."""
    for number, link in sorted(cluster.links.items()):
        if cluster.view and not PRECISION.keys() & cluster.view.interfaces.get(number, {}).keys():
            yield found("latency-hidden", layout=cluster.layout.name, network=link.network, link=number)
            return


def _rehearsal(coming: dict[str, Any]) -> Iterator[Finding]:
    """The failover was rehearsed lately, or goes to a network that is up.

    :param coming: of ``next_outage.build_report``.
    """
    due = coming.get("layout") and not coming["up"]
    if due and time.time() - (coming["tested"] or 0) > REHEARSED_S:
        layout = coming["layout"]
        probe = commands.command("probe", layout)
        yield found("ports-untested", command=probe, layout=layout, tested=coming["tested"])
