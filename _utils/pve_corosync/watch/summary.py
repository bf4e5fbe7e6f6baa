"""The watch status for operators: its mode, its last decision, and nodes that send no events."""

from __future__ import annotations

import shlex
import time
from dataclasses import asdict
from typing import Any

from pve_corosync import timespec
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import ClusterConfig, WatchPolicy
from pve_corosync.report import Report, WatchStatus
from pve_corosync.texts import lasting
from pve_corosync.watch.headline import announce_watch
from pve_corosync.watch.protection import add_protection
from pve_corosync.watch.readiness import describe_block
from pve_corosync.watch.state import State


def add_watch_status(
    report: Report, config: ClusterConfig | None, stored: dict[str, Any], cluster: Cluster
) -> Report:
    """Add the watch status and the protection to the status report of a cluster.

    :param report: from ``diagnosis.status.build_status``. :param config: None if the pillar is invalid.
    :param stored: from ``watch.store.read_watch_data``.
    """
    now = stored["now"]
    policy = config.watch if config else None
    reachable = report["observed"]["nodes"]
    last_beacon = {node: at for node, at in stored["heard"].items() if node in reachable}
    beacon_finding = check_beacons(policy, last_beacon, stored["minions"], now)
    report |= {"watch": build_watch_status(policy, stored["state"], now, beacon_finding)}
    state = stored["state"]
    # what a run has half done allows no forecast
    if config and report["watch"]["state"] == "armed" and report["verdict"]["kind"] != "busy":
        report = announce_watch(report, config, state, cluster, now)
        if forecast := describe_block(report["verdict"].get("next"), config, cluster, report["in_force"]):
            text = format_message("watch/blocked", forecast=forecast)
            report["watch"] |= {"state": "blocked", "armed": False, "text": text}
    if report["watch"]["last_check"] and report["verdict"]["kind"] == "away" and _is_counting(state):
        ago = lasting(now - state.checked["time"])  # the verdict has the time that is left
        report["watch"]["last_check"] = format_message("watch/last-waits", ago=ago)
    if beacon_finding and report["verdict"]["ok"]:
        report["findings"] = ordered([*report["findings"], beacon_finding])
    return add_protection(report, config, cluster) if config else report


def _is_counting(state: State) -> bool:
    """Return whether the last check found the networks repaired, but not for long enough."""
    return bool(state.healthy and state.checked and state.checked["code"] == "watch-healing")


def build_watch_status(
    policy: WatchPolicy | None, state: State, now: float, beacon_finding: Finding | None = None
) -> WatchStatus:
    """Return the watch status; only :func:`add_watch_status` knows whether it is ``blocked``.

    :param policy: None if the pillar has no watch. :param state: the saved state.
    :param beacon_finding: from :func:`check_beacons`.
    """
    paused = max(0, round(state.paused_until - now))
    used = len(state.list_recent_failovers(now))
    check = state.checked or state.said  # an earlier release kept only the event
    armed = bool(policy and policy.failover and not paused and used < policy.at_most)
    kind = "armed" if armed else "reports"
    if policy is None:
        kind = "off"
        text = format_message("watch/off")
    elif beacon_finding and beacon_finding["severity"] == "warning":
        kind = "silent"
        text = format_message("watch/silent", text=beacon_finding["text"], remedy=beacon_finding["remedy"])
        if paused:
            text = format_message("watch/also-paused", seconds=paused, text=text)
    elif paused:
        kind = "paused"
        until = timespec.format_short(state.paused_until, now)
        text = format_message("watch/paused", seconds=paused, time=until)
    elif not policy.failover:
        text = format_message("watch/no-failover")
    else:
        text = format_message("watch/armed" if armed else "watch", used=used, most=policy.at_most)
    last_check = ""
    if check and kind not in ("off", "silent", "paused"):
        remedy = format_message("watch/remedy", remedy=check["remedy"]) if check.get("remedy") else ""
        ago = lasting(now - check["time"])
        last_check = format_message("watch/last", ago=ago, why=check["text"], remedy=remedy)
    return {
        "state": kind,
        "armed": armed,
        "text": text,
        "last_check": last_check,
        "policy": asdict(policy) if policy else None,
        "paused_s": paused,
        "failovers": used,
        "last": state.last,
        "said": state.said or None,
        "goal": state.to_dict()["goal"],
    }


#: seconds without a beacon event that cannot be chance: five in a row are then lost.
BEACON_TIMEOUT_S = 300


def check_beacons(
    policy: WatchPolicy | None, last_beacon: dict[str, float], minions: dict[str, str], now: float
) -> Finding | None:
    """Return the finding for nodes whose events do not reach the master, or None.

    It is a warning only if all nodes are affected, as with a broken reactor, because one node's event
    triggers a check of all nodes.

    :param policy: None without a watch.
    :param last_beacon: ``heard`` of ``watch.store.read_watch_data``, for the nodes that are reachable now.
    :param minions: ``{node: minion id}``.
    """
    overdue = sorted(node for node, at in last_beacon.items() if now - at > BEACON_TIMEOUT_S)
    if policy is None or not overdue:
        return None
    all_overdue = len(overdue) == len(last_beacon)
    last = max(last_beacon[node] for node in overdue)
    since = (
        format_message("since", time=time.strftime("%Y-%m-%d %H:%M", time.localtime(last))) if last else ""
    )
    variant = "all" if last else "never"
    return found(
        "watch-unheard",
        variant if all_overdue else "",
        severity="warning" if all_overdue else "info",
        words={"time": since, "minions": shlex.quote(",".join(minions[node] for node in overdue))},
        nodes=overdue,
        since=last or None,
    )
