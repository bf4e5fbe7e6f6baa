"""Describes the watch for operators: its mode, its last decision, and any missing events or checks."""

from __future__ import annotations

import shlex
import time
from collections.abc import Collection, Iterator
from dataclasses import asdict, replace
from typing import Any

from pve_corosync import commands, timespec
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis import next_outage
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import ClusterConfig, WatchPolicy
from pve_corosync.report import Report, Verdict, WatchStatus
from pve_corosync.texts import lasting
from pve_corosync.watch import readiness, traits
from pve_corosync.watch.boot_grace import compute_grace
from pve_corosync.watch.protection import add_protection
from pve_corosync.watch.state import HOUR_S, State

#: seconds without a beacon event after which a node counts as silent. Five events in a row are missing by
#: then.
BEACON_TIMEOUT_S = 300
#: seconds since the watch's last check, which should be hourly, after which ``watch-unchecked`` is reported.
CHECK_TIMEOUT_S = HOUR_S + 2 * BEACON_TIMEOUT_S
#: seconds past the time at which the watch should have confirmed a fault (``Suspicion.due``), after which
#: status no longer announces the watch's failover.
OVERDUE_S = 15


def add_watch_status(
    report: Report,
    config: ClusterConfig | None,
    stored: dict[str, Any],
    cluster: Cluster,
    skip: Collection[str] = (),
) -> Report:
    """Return the status report of a cluster with the status of its watch and its level of protection added.

    :param report: The result of ``diagnosis.status.build_status``.
    :param config: The parsed pillar; None if it is invalid.
    :param stored: The result of ``watch.store.read_watch_data``.
    :param skip: The nodes whose answers were not waited for.
    """
    now = stored["now"]
    policy = config.watch if config else None
    reachable = report["observed"]["nodes"]
    last_beacon = {node: at for node, at in stored["heard"].items() if node in reachable}
    silence = check_silence(policy, stored | {"heard": last_beacon})
    state = stored["state"]
    # While a run is under way (``busy``), the half-changed cluster does not show whether the watch is
    # blocked.
    if config and policy and policy.failover and report["verdict"]["kind"] != "busy":
        state = _renew_blocker(state, config, cluster, report["verdict"], skip, now)
    report |= {"watch": build_watch_status(policy, state, now, silence)}
    if config and report["watch"]["state"] == "armed":
        report = _announce_watch(report, config, state, cluster, now)
    if report["watch"]["last_check"] and report["verdict"]["kind"] == "away" and _is_counting(state):
        # Replace the saved text of the last check, because the wait until the failback that it names is
        # outdated. The verdict of status has the current wait.
        ago = lasting(now - state.checked["time"])
        report["watch"]["last_check"] = format_message("watch/last-waits", ago=ago)
    if silence and report["verdict"]["ok"]:
        report["findings"] = ordered([*report["findings"], silence])
    if policy and policy.mail and report["verdict"]["ok"]:
        report["findings"] = ordered([*report["findings"], *_check_mail_setup(cluster, stored["minions"])])
    return add_protection(report, config, cluster) if config else report


def _renew_blocker(
    state: State, config: ClusterConfig, cluster: Cluster, verdict: Verdict, skip: Collection[str], now: float
) -> State:
    """Return the state with ``blocked``, the reason why the watch cannot act, recomputed for status.

    The saved reason dates from the watch's last check, and status has newer facts of the nodes. A reason that
    these facts cannot show (its kind is not in ``readiness.OBSERVED``) stays as it is.
    """
    if state.blocked and state.blocked.blocker.kind not in readiness.OBSERVED:
        return state
    skip = [*dict.fromkeys([*skip, *config.skip])]
    diagnosis = Diagnosis(cluster, config.layouts, config.default_layout, skip=skip, fast=config.fast_ping)
    is_unnoticed = not state.checked or traits.has_trait(state.checked["code"], traits.AT_REST)
    # If status names a failover, assume that the watch will run it, unless a check has found it blocked.
    is_idle = bool(state.blocked) or (is_unnoticed and "failover" not in verdict)
    blocker = readiness.find_blocker(
        config, diagnosis, is_idle, lambda: verdict.get("next") or next_outage.build_report(diagnosis)
    )
    return readiness.extend_block(state, blocker, now) if blocker else replace(state, blocked=None)


def _announce_watch(
    report: Report, config: ClusterConfig, state: State, cluster: Cluster, now: float
) -> Report:
    """Return the status report of an armed watch, with a headline that says how long the watch still waits.

    The failover command stays in the report, for an operator who does not want to wait. During the watch's
    run, the headline says that nothing need be typed. Otherwise the report is unchanged.
    """
    verdict = report["verdict"]
    if verdict["kind"] == "busy" and state.goal:
        return _with_headline(report, format_message("watch/at-work", verdict=verdict["text"]))
    if "failover" not in verdict:
        return report
    diagnosis = Diagnosis(cluster, config.layouts, config.default_layout, skip=config.skip)
    is_at_work = state.checked is not None and traits.has_trait(state.checked["code"], traits.AT_WORK)
    if left := compute_grace(diagnosis, config, state, now):
        key = "watch/boot-grace"
    elif is_at_work and state.suspect and state.suspect.first <= now < state.suspect.due + OVERDUE_S:
        left = state.suspect.due - now
        key = "watch/holds" if left >= 1 else "watch/begins"
    else:
        return report
    text = format_message(key, time=lasting(max(0, left)), verdict=verdict["text"].removesuffix(":"))
    return _with_headline(report, text)


def _with_headline(report: Report, text: str) -> Report:
    return report | {"summary": text, "verdict": report["verdict"] | {"text": text}}


def _check_mail_setup(cluster: Cluster, minions: dict[str, str]) -> Iterator[Finding]:
    """Yield findings for nodes without sendmail, and for those that lack the alarm timer.

    The alarm timer can be missing after an upgrade.
    """
    if nodes := [name for name, node in cluster.answered.items() if node.lacks_sendmail]:
        yield found("watch-no-sendmail", nodes=nodes)
    if nodes := [name for name, node in cluster.answered.items() if node.lacks_watch_timer]:
        command = commands.salt([minions[name] for name in nodes], "state.apply corosync.watch")
        yield found("watch-no-timer", command=command, nodes=nodes)


def _is_counting(state: State) -> bool:
    """Return whether the last check found the networks repaired, but not yet long enough for a failback."""
    return bool(state.healthy and state.checked and state.checked["code"] == "watch-healing")


def build_watch_status(
    policy: WatchPolicy | None, state: State, now: float, silence: Finding | None = None
) -> WatchStatus:
    """Return the mode and the last check of the watch, from its saved state.

    :param policy: The pillar's settings for the watch; None if the pillar has no watch.
    :param state: The saved state.
    :param silence: The result of :func:`check_silence`.
    """
    paused = max(0, round(state.paused_until - now))
    used = len(state.list_recent_failovers(now))
    # A state from an earlier release lacks the result of the last check (``checked``). Use the last event
    # that the watch sent (``said``) instead.
    check = state.checked or state.said
    armed = bool(policy and policy.failover and not paused)
    kind = "armed" if armed else "reports"
    if policy is None:
        kind = "off"
        text = format_message("watch/off")
    elif silence and silence["severity"] == "warning":
        kind = "silent"
        # A new watch, from which no beacon event has ever arrived, still counts as armed.
        armed = armed and silence["code"] == "watch-unheard" and not silence["data"]["since"]
        text = format_message("watch/silent", text=silence["text"], remedy=silence["remedy"])
        if paused:
            text = format_message("watch/also-paused", seconds=paused, text=text)
    elif paused:
        kind = "paused"
        until = timespec.format_short(state.paused_until, now)
        text = format_message("watch/paused", seconds=paused, time=until)
    elif not policy.failover:
        text = format_message("watch/no-failover")
    elif state.blocked:
        kind = "blocked"
        armed = False
        text = format_message("watch/blocked", why=state.blocked.blocker.text)
    else:
        key = "watch/armed" if used < policy.at_most else "watch/limit"
        text = format_message(key, used=used, most=policy.at_most)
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


def check_silence(policy: WatchPolicy | None, stored: dict[str, Any]) -> Finding | None:
    """Return a finding if some node's beacon events do not arrive, or no checks finish; else None.

    :param policy: The pillar's settings for the watch; None if the pillar has no watch.
    :param stored: The result of ``watch.store.read_watch_data``.
    """
    if policy is None:
        return None
    unheard = _check_beacons(stored["heard"], stored["minions"], stored["now"])
    if unheard and unheard["severity"] == "warning":
        return unheard
    return _check_last_check(stored["state"], stored.get("first", 0), stored["now"]) or unheard


def _check_last_check(state: State, first_start: float, now: float) -> Finding | None:
    """Return a warning if the watch's last check of the cluster is too long ago, or none has ever finished.

    :param first_start: When the reactor first started a check, or 0. If no result is saved
        ``BEACON_TIMEOUT_S`` later, the checks are taken to fail.
    """
    if check := state.checked or state.said:
        if now - check["time"] > CHECK_TIMEOUT_S:
            return found("watch-unchecked", since=check["time"], words={"ago": lasting(now - check["time"])})
    elif first_start and now - first_start > BEACON_TIMEOUT_S:
        return found("watch-unchecked", "never", since=None)
    return None


def _check_beacons(last_beacon: dict[str, float], minions: dict[str, str], now: float) -> Finding | None:
    """Return the finding for nodes whose events do not reach the master, or None.

    It is a warning only if all nodes are affected, as with a broken reactor, because one node's event
    triggers a check of all nodes.

    :param last_beacon: ``{node: time of its last beacon event}``, for the nodes that are reachable now.
    :param minions: ``{node: minion id}``.
    """
    overdue = sorted(node for node, at in last_beacon.items() if now - at > BEACON_TIMEOUT_S)
    if not overdue:
        return None
    all_overdue = len(overdue) == len(last_beacon)
    last = max(last_beacon[node] for node in overdue)
    since, variant = "", "never"
    if last:
        since = format_message("since", time=time.strftime("%Y-%m-%d %H:%M", time.localtime(last)))
        variant = "all"
    return found(
        "watch-unheard",
        variant if all_overdue else "",
        severity="warning" if all_overdue else "info",
        words={"time": since, "minions": shlex.quote(",".join(minions[node] for node in overdue))},
        nodes=overdue,
        since=last or None,
    )
