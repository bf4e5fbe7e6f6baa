"""The daily probe: an armed watch rehearses the failovers once a day, and mails root if they stop working.

The probe runs after a check, without the watch's lock, so the next check can start at any time. It holds the
cluster's lock only so that no run needs a port that it is testing. To every other command the cluster looks
idle (``cluster_store.is_idle``), and the probe ends when one of them wants the lock.

Its journal is no run's. Only a result that counts is kept, in place of the previous one: a pass, a refused
login, or a failure that the next try repeats within a day.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace

from pve_corosync.adapters import cluster_store
from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.adapters.master_backend import MAX_PAST_RUNS
from pve_corosync.api.errors import RunError
from pve_corosync.findings import errors
from pve_corosync.history import journal
from pve_corosync.node import files
from pve_corosync.plan.request import build_request
from pve_corosync.run import rehearsal
from pve_corosync.verification.ssh_refusal import can_earn_ban
from pve_corosync.watch import mails
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.state import DAY_S, State
from pve_corosync.watch.store import WatchStore
from pve_corosync.watch.watched_cluster import Answers

#: the least seconds between two tries. A try starts only with a check, so usually an hour passes.
RETRY_S = 1800


def is_calm(decision: Decision, seen: Answers) -> bool:
    """Return whether all nodes run the pillar's layout, and no fault, run, backup or migration disturbs it.

    Replications do not count, because some clusters always have one.
    """
    diagnosis = seen.facts.diagnosis
    is_away = diagnosis.position.is_off_home or diagnosis.position.pin is not None
    is_node_missing = diagnosis.skip or seen.observed.silent
    transfers = [row for node in diagnosis.nodes.values() for row in node.transfers if not row["job"]]
    is_disturbed = is_away or is_node_missing or transfers or seen.facts.locked or errors(seen.findings)
    return decision.why["code"] == "watch-healthy" and not is_disturbed


def tend(kept: WatchStore, state: State, now: float) -> tuple[State, bool]:
    """Mail a result that has turned bad; return the state, and whether a probe is due. Needs a calm check.

    The first probe is due a day after the first such check, because an installation ends with a typed one.
    """
    lines = cluster_store.read_journal(cluster_store.locate_daily_probe(kept.folder))
    has_failed = _has_failed(lines) and not _has_passed_since(kept, lines)
    if has_failed and not state.has_probe_failed and state.senders:
        state = mails.queue_failed_probe(kept, state, lines[-1])
    state = replace(state, has_probe_failed=has_failed)
    if not state.probe_after or state.probe_after > now + DAY_S:  # the clock may have been set back
        return replace(state, probe_after=now + DAY_S), False
    if now < state.probe_after or (lines and 0 <= now - lines[0]["time"] < DAY_S):
        return state, False
    return replace(state, probe_after=now + RETRY_S), True


def run(managed: ManagedCluster, kept: WatchStore, seen: Answers) -> None:
    """Rehearse the failovers, and keep the result if it counts. Call it without the watch's lock."""
    request = build_request(managed.config)
    names = rehearsal.choose_layouts(request, seen.observed)
    if names == [request.layout.name]:
        return  # the cluster has no failover, or the pillar has an edit that is not applied
    past, layouts = managed.read_past_runs(), request.config.layouts
    failures = [journal.find_ssh_failure(past, layouts, layouts[name].primary) for name in names]
    if any(failure and failure["can_earn_ban"] for failure in failures):
        return
    result = cluster_store.locate_daily_probe(kept.folder)
    attempt = f"{result}.try"
    earlier = cluster_store.read_journal(attempt)
    is_repeat = _has_failed(earlier) and seen.asked - earlier[0]["time"] < DAY_S

    def has_news() -> bool:
        return kept.read_change_mark() != seen.change_mark

    with contextlib.suppress(RunError), managed.lock_in_background(attempt, has_news):
        files.remove(attempt)
        report = rehearsal.probe_layouts(request, managed, names, is_typed=False, is_tentative=not is_repeat)
        has_failed = _has_failed(cluster_store.read_journal(attempt))
        if not report["retcode"] or can_earn_ban(report["findings"]) or (has_failed and is_repeat):
            files.replace(result, files.read(attempt) or b"", 0o600)
            files.remove(attempt)
            if report["retcode"]:  # have the next event start the check that mails it
                kept.record_check(managed.minions.values(), seen.asked, seen.asked)


def _has_passed_since(kept: WatchStore, lines: list[dict]) -> bool:
    """Return whether a typed probe has passed for the layout at which a daily probe's journal ends."""
    daily = journal.summarize_run(lines, has_ended=True)
    past = cluster_store.read_past_runs(kept.folder, MAX_PAST_RUNS)
    later = [row for run in past if run["begun_at"] > daily["begun_at"] for row in run["phases"]]
    passed = [row["layout"] for row in later if (row["phase"], row["result"]) == ("probe", "done")]
    return daily["phases"][-1]["layout"] in passed


def _has_failed(lines: list[dict]) -> bool:
    """Return whether a probe's journal ends with a failure that no outage explains."""
    is_conclusive = all(line["event"] != journal.INCONCLUSIVE for line in lines)
    return bool(lines) and lines[-1].get("result") == "failed" and is_conclusive
