"""Rates for status how well a cluster is protected against a failure of Corosync's network. Pure.

See "Choose a protection" in ``docs/install.md``.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from pve_corosync import commands
from pve_corosync.cluster import ha
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach, traffic
from pve_corosync.corosync_timers import compute_return_s, ping_timeout
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.report import Protection, Report
from pve_corosync.rules.votes import advise_faster_membership

#: the usual seconds from the watch's decision to fail over to the reload of Corosync, for estimates.
DECISION_S = 2
#: the usual seconds from a failover's reload of Corosync to the first successful write, for estimates.
RECONNECT_S = 2
#: the levels of protection. Without a redundant link, an operator (MANUAL) or the watch (WATCH) must fail
#: over. With one, Corosync switches links by itself (SECOND_LINK), and may also withstand packet loss on the
#: link that it sends on (LOSSY_LINKS).
MANUAL, WATCH = "manual", "watch"
SECOND_LINK, LOSSY_LINKS = "second-link", "lossy-links"


def add_protection(report: Report, config: ClusterConfig, observed: Cluster) -> Report:
    """Return the status report with the key ``protection``, and with findings on how to improve it.

    The report of a cluster that is in trouble is returned unchanged.

    :param report: The status report, which must have its key ``watch`` already.
    """
    verdict = report["verdict"]
    if not verdict["ok"] or not verdict.get("next"):
        return report
    assessment = _Assessment(report, config, observed.toward(config.get_layout(), config.skip))
    findings = [*report["findings"], *assessment.check_time()]
    if verdict["kind"] == "healthy":
        findings += assessment.recommend()
        findings += _check_unattended_timers(assessment.cluster, bool(config.watch and config.watch.failover))
    return report | {"protection": assessment.describe(), "findings": ordered(findings)}


def _check_unattended_timers(cluster: Cluster, is_watched: bool) -> Iterator[Finding]:
    """Yield a finding if a link has strict ping settings, and no watch is armed to remove them.

    They must be removed when the link loses its fallback links. The advice is to arm the watch, unless the
    master reaches the nodes over the network of a fallback link, and would be cut off then.

    :param cluster: The cluster, seen from its active layout.
    :param is_watched: Whether the pillar arms the watch.
    """
    layout = cluster.layout
    slow = [
        n for n in lossy_links.list_yielding(layout) if lossy_links.PONG_COUNT not in layout.links[n].options
    ]
    if not slow or is_watched:
        return
    number = max(slow, key=lambda n: len(lossy_links.list_fallbacks(layout, n)))
    fallbacks = [layout.links[n].network for n in lossy_links.list_fallbacks(layout, number)]
    usage = reach.view_networks(cluster).usage
    cuts_master = any(usage[name].master for name in fallbacks)
    yield found(
        "timers-unattended",
        "master" if cuts_master else "",
        link=number,
        network=layout.links[number].network,
        fallbacks=fallbacks,
        seconds=math.ceil(compute_return_s(lossy_links.TIMERS)),
        cause="master" if cuts_master else "watch",
        console=commands.Console().command("corosync.apply"),
    )


class _Assessment:
    """The protection that the running links and the watch give."""

    def __init__(self, report: Report, config: ClusterConfig, cluster: Cluster) -> None:
        self.config = config
        self.cluster = cluster
        self.findings = {item["code"]: item for item in report["findings"]}
        self.has_ha = any(node.armed or node.ha.get("configured") for node in cluster.members.values())
        self.hold = config.watch.hold if config.watch else 0
        #: ``(node, numbers of the links on which it sends to one peer)``, for each node and each peer.
        self.senders = [
            (node, traffic.choose_links(node, [number for number, is_up in links.items() if is_up]))
            for node in cluster.members.values()
            for peer, links in node.links.items()
            if peer in cluster.members
        ]
        view = reach.view_networks(cluster)
        working = [name for name, pairs in view.linked.items() if all(pairs.values()) and pairs]
        working = [name for name in working if name not in view.unstable]
        self.is_redundant = len(working) > 1 and not report["verdict"]["next"]["lost"]
        self.is_watched = report["watch"]["state"] == "armed"
        self.master_networks = [name for name in working if view.usage[name].master]

    @property
    def level(self) -> str:
        if not self.is_redundant:
            return WATCH if self.is_watched and not self.master_networks else MANUAL
        withstands_loss = all(traffic.withstands_loss(node, n) for node, links in self.senders for n in links)
        return LOSSY_LINKS if withstands_loss else SECOND_LINK

    def estimate_cut(self) -> int | None:
        """Return the usual seconds without a write after a network fails; None if an operator must act."""
        if self.level == MANUAL:
            return None
        if self.level == WATCH:
            return round(max(self.cluster.membership_s, self.hold + DECISION_S) + RECONNECT_S)
        options = [node.interfaces.get(number, {}) for node, links in self.senders for number in links]
        return math.ceil(max(ping_timeout(row, self.cluster.token()) for row in options) / 1000)

    def list_missing(self) -> list[str]:
        """Return the parts of the protection for HA that are missing or do not work.

        The parts are ``link`` (a second link), ``leave_lossy_links`` and ``watch``. The list is empty for a
        cluster without HA.
        """
        has_key = self.level == LOSSY_LINKS if self.is_redundant else self.cluster.layout.leaves_lossy_links
        parts = {"link": self.is_redundant, "leave_lossy_links": has_key, "watch": self.is_watched}
        return [name for name, is_there in parts.items() if self.has_ha and not is_there]

    def describe(self) -> Protection:
        seconds = self.estimate_cut()
        missing = self.list_missing()
        key = "master" if self.is_watched and self.level == MANUAL else self.level
        parts = [format_message(f"protection/{key}", seconds=seconds)]
        if self.is_watched and self.is_redundant and self.master_networks:
            parts.append(format_message("protection/cut-off", networks=self.master_networks))
        if missing:
            names = [format_message(f"protection-part/{name}") for name in missing]
            parts.append(format_message("protection/missing", parts=names))
        elif spare := self.findings.get("link-alone"):
            parts.append(format_message("protection/spare", **spare["data"]))
        return {"level": self.level, "cut_s": seconds, "missing": missing, "text": "; ".join(parts)}

    def recommend(self) -> Iterator[Finding]:
        """Yield one tip that lists the parts of the protection for HA that the pillar does not configure.

        A part that is configured but does not work is left out, because another finding reports it.
        """
        policy = self.config.watch
        is_configured = {
            "link": len(self.cluster.links) > 1,
            "leave_lossy_links": self.cluster.layout.leaves_lossy_links,
            "watch": bool(policy and policy.failover),
        }
        if missing := [name for name in self.list_missing() if not is_configured[name]]:
            edits = {name: format_message(f"protection-edit/{name}") for name in missing}
            if "link" in edits and (spare := self.findings.get("link-alone")):
                edits["link"] = format_message("protection-edit/spare", **spare["data"])
            yield found("ha-unprotected", missing=missing, words={"edits": [*edits.values()]})

    def check_time(self) -> Iterator[Finding]:
        """Yield a finding if a cluster with HA relies on the watch, and the failover could come too late.

        The worst case adds one token timeout, because the nodes may lose the first token when they reconnect.
        """
        usual_s = self.estimate_cut()
        if not usual_s or self.level != WATCH or not self.has_ha or "ha-slow-token" in self.findings:
            return
        worst_s = round(usual_s + self.cluster.token() / 1000)
        if worst_s <= ha.SAFE_LOSS:
            return
        if self.hold + DECISION_S > self.cluster.membership_s:
            setting, advice = "hold", format_message("faster/hold", value=self.hold)
        else:
            setting, advice = advise_faster_membership(self.cluster)
        words = {"advice": advice, "fence_s": ha.FENCE_AFTER}
        yield found("ha-slow-failover", usual_s=usual_s, worst_s=worst_s, setting=setting, words=words)
