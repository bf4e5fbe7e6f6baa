"""All clusters of one master at a glance: one row each, the worst first. Pure."""

from __future__ import annotations

import collections
import shlex
import time
from collections.abc import Callable, Collection
from typing import Any

from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.responses import decode_cluster, decode_error, shorten_error
from pve_corosync.diagnosis import status
from pve_corosync.findings import advice, reason
from pve_corosync.history.journal import find_unfinished_run
from pve_corosync.messages import format_message, pluralize
from pve_corosync.pillar import last_good, reader
from pve_corosync.pillar.config import ClusterConfig, parse_pillar
from pve_corosync.pillar.digest import compute_digest
from pve_corosync.render.fleet_screens import label_kind
from pve_corosync.report import ClusterRow, PastRun, Report, Verdict
from pve_corosync.watch import summary

#: kinds of ``diagnosis.verdict``, the worst first; the star stands for one that is not here.
WORST_FIRST = (
    "halves no-quorum cut-off unstable unreachable no-code no-facts no-pillar fresh stopped read-only pillar"
    " ha-released qdevice dead-link silent lacks-code other-code last-run wrong busy *"
    " unverified away healthy"
).split()


def sort(owners: dict, answers: dict) -> tuple[dict, list]:
    """Return the answers by cluster, and the minions that say they are of another one than the master knows.

    :param owners: ``{minion: cluster}``, as the master's pillars say.
    :param answers: ``{minion: return event}`` of ``corosync.fleet_facts``.
    :returns: ``({cluster: {"minions", "answers", "pillar" or None, "unlike": [minions with another pillar]}},
        [minions])``. A cluster has ``"invalid"`` if ``"pillar"`` stands in for that one.
    """
    clusters: dict = {}
    moved = []
    for minion, name in sorted(owners.items()):
        row = clusters.setdefault(name, {"minions": [], "answers": {}, "pillar": None, "unlike": []})
        row["minions"].append(minion)
        if (event := answers.get(minion)) is None:
            continue
        row["answers"][minion] = event
        answer = event.get("return")
        if not isinstance(answer, dict) or "facts" not in answer:
            continue
        row["answers"][minion] = event | {"return": answer["facts"]}
        pillar = answer.get("pillar")
        if isinstance(pillar, dict) and str(pillar.get("cluster_name")) != name:
            moved.append(minion)
        elif isinstance(pillar, dict):
            row["pillar"] = row["pillar"] or pillar
            if "invalid" in answer:
                row["invalid"] = answer["invalid"]
            if compute_digest(row["pillar"]) != compute_digest(pillar):
                row["unlike"] += [minion]
    return clusters, moved


def judge(
    name: str,
    group: dict,
    accepted: Collection[str],
    past: Collection[PastRun] = (),
    kept: dict | None = None,
    measure: Callable[[ClusterConfig, Cluster, bool], tuple[Cluster, bool]] | None = None,
) -> ClusterRow:
    """Return one cluster's row.

    :param group: of :func:`sort`. :param accepted: minions with an accepted key.
    :param past: as in ``diagnosis.status.build_status``. :param kept: what ``watch.store.read_watch_data``
    returned. :param measure: ``FleetSurvey.measure``.
    """
    minions = shlex.quote(",".join(group["minions"]))
    if group["pillar"] is None:
        return _blank(name, group) | _without_pillar(name, group, minions)
    nodes = reader.map_minions(group["pillar"])
    answers = {node: group["answers"][minion] for node, minion in nodes.items() if minion in group["answers"]}
    cluster, findings = decode_cluster(nodes, answers, accepted)
    findings += last_good.check_invalid(group.get("invalid"), group["pillar"])
    with commands.for_cluster(name):
        pillar = parse_pillar(last_good.build_stand_in(group.get("invalid"), group["pillar"]))
        is_cut_short = False
        if measure and pillar.config:
            is_unfinished = bool(find_unfinished_run(past, time.time()))
            cluster, is_cut_short = measure(pillar.config, cluster, is_unfinished)
        since = kept["state"].find_stable_since() if kept else None
        report = status.build_status(name, pillar, cluster, findings, past=past, watched_since=since)
        if is_cut_short:
            report["verdict"] = _mark_unmeasured(name, report["verdict"])
        if kept:
            report = summary.add_watch_status(report, pillar.config, kept, cluster)
    verdict = report["verdict"]
    state = report["state"]
    in_force = report["in_force"]
    since = None
    if in_force and report.get("wanted") not in in_force:
        since = _away_since(pillar.config, cluster, in_force[0], past)
    also = list(verdict["also"])
    if group["unlike"]:
        text = f"not the pillar that the rest of {name} has: {', '.join(group['unlike'])}"
        also.append(f"{text}: salt -L {minions} saltutil.refresh_pillar")
    return _blank(name, group) | {
        "kind": verdict["kind"],
        "text": verdict["text"],
        "command": verdict["command"],
        "in_force": in_force,
        "wanted": report.get("wanted"),
        "planned": report.get("planned"),
        "watch": report.get("watch"),
        "next": verdict.get("next"),
        "ok": not report["retcode"],
        "failover": verdict.get("failover"),
        "also": also,
        "answers": len(cluster.answered),
        "nodes": len(nodes),
        "quorate": sum(bool(row["quorate"]) for row in state),
        "votes": min((f"{r['total']}/{r['expected']}" for r in state if r["total"] is not None), default="?"),
        "dead": _links_down(cluster),
        "drift": _drift(cluster),
        "since": since,
        "advice": [item["code"] for item in advice(report["findings"])],
    }


def _mark_unmeasured(name: str, verdict: Verdict) -> Verdict:
    """Return the verdict on a cluster for whose measurements there was no time. It is never ``healthy``."""
    if verdict["kind"] == "healthy":
        verdict = verdict | {"kind": "unverified", "text": format_message("health/doubtful", cluster=name)}
    return verdict | {"also": [*verdict["also"], format_message("health/unmeasured")]}


def _away_since(
    config: ClusterConfig | None, cluster: Cluster, layout: str, past: Collection[PastRun]
) -> float | None:
    """Return when a cluster went to a layout, as its nodes noted it, or else this master."""
    if config and (noted := pinned_layout.find_pin(config, cluster)):
        return noted.since
    return next((run.get("ended_at") for run in past if run["layout"] == layout), None)


def _links_down(cluster: Cluster) -> list[int]:
    down = set()
    for node in cluster.answered.values():
        for peer, links in (node.states or {}).items():
            if cluster.may_run(peer):
                down |= {number for number, word in links.items() if word == "down"}
    return sorted(down)


def broken(name: str, group: dict, error: str) -> ClusterRow:
    """Return the row of a cluster that could not be judged, so that the others are."""
    text = f"{name}: what its nodes answer cannot be judged: {error}."
    with commands.for_cluster(name):
        command = commands.command("status")
    return _blank(name, group) | {"kind": "wrong", "ok": False, "text": text, "command": command}


def _blank(name: str, group: dict) -> ClusterRow:
    return {
        "cluster": name,
        "answers": len(group["answers"]),
        "nodes": len(group["minions"]),
        "quorate": 0,
        "votes": "?",
        "dead": [],
        "in_force": [],
        "wanted": None,
        "planned": None,
        "drift": None,
        "since": None,
        "watch": None,
        "next": None,
        "advice": [],
        "also": [],
    }


def _without_pillar(name: str, group: dict, minions: str) -> ClusterRow:
    """Return the verdict on a cluster no node of which reports its pillar."""
    errors = [error for event in group["answers"].values() if (error := decode_error(event))]
    codes = {error.code for error in errors}
    if not group["answers"]:
        kind = "unreachable"
        call = "test.ping"
        text = f"none of {', '.join(group['minions'])} answers the master"
    elif "upgrade" in codes:
        kind = "upgrade"
        call = "corosync.quorum"
        text = "an upgrade of this project is under way on its nodes"
    elif "no-code" in codes:
        kind = "no-code"
        call = commands.SYNC
        text = format_message("fleet/no-code")
    else:
        kind = "no-pillar"
        call = "saltutil.refresh_pillar"
        why = [shorten_error(error.text) for error in errors]
        text = f"nothing is known by its nodes: {[*why, 'they have no pillar `corosync` yet'][0]}"
    return {"kind": kind, "ok": False, "text": f"{name}: {text}.", "command": f"salt -L {minions} {call}"}


def _drift(cluster: Cluster) -> bool | None:
    """Tell whether the copies of the configuration differ, or a daemon runs another version."""
    if not cluster.answered:
        return None
    return len(cluster.digests) > 1 or len({copy.version for copy in cluster.copies}) > 1


def report(rows: list[ClusterRow], before: dict, now: float) -> Report:
    """Return the report of the fleet.

    :param before: ``{cluster: {"kind", "since"}}`` of the last time, for when it became as it is.
    """
    for row in rows:
        last = before.get(row["cluster"])
        if not isinstance(last, dict) or last.get("kind") != row["kind"]:
            last = {}
        if not row["since"] and row["kind"] != "healthy":
            row["since"] = last.get("since") or now
    rank = {kind: place for place, kind in enumerate(WORST_FIRST)}
    rows = sorted(rows, key=lambda row: (rank.get(row["kind"], rank["*"]), row["ok"], row["cluster"]))
    well = all(row["ok"] for row in rows)
    needed = [row["cluster"] for row in rows if way(row) is not None]
    kinds = collections.Counter(row["kind"] for row in rows)
    counts = ", ".join(f"{count} {label_kind(kind)}" for kind, count in kinds.items())
    return {
        "clusters": rows,
        "findings": [
            reason(row["kind"], row["text"], row["command"], cluster=row["cluster"])
            for row in rows
            if not row["ok"]
        ],
        "needed": needed,
        "advised": [row["cluster"] for row in rows if row["advice"]],
        "command": "salt-run corosync.many needed" if len(needed) > 1 else "",
        "unanswered": [row["cluster"] for row in rows if not row["answers"]],
        "summary": f"{len(rows)} {pluralize(len(rows), 'cluster', 'clusters')}: {counts}",
        "result": "ok" if well else "errors",
        "retcode": exit_codes.OK if well else exit_codes.FAILED,
    }


def memory(rows: list[ClusterRow]) -> dict:
    """Return what is to be kept for ``before`` of the next :func:`report`."""
    return {row["cluster"]: {"kind": row["kind"], "since": row["since"]} for row in rows}


def way(row: ClusterRow) -> dict[str, Any] | None:
    """Return the pillar of ``orch.failover`` where that is what helps a cluster, else None.

    What has to be forced needs an operator who has looked, cluster by cluster.
    """
    given = row.get("failover")
    return None if row["ok"] or given is None else given | {"cluster": row["cluster"]}
