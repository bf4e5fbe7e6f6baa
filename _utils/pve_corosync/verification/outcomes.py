"""What the outcomes of a step mean: when it is done, who has not done it, and why; what facts prove of it
later.

Pure: a run publishes the step and gathers what the nodes return.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pve_corosync import commands, conf
from pve_corosync.cluster.answers import STAGED, checked
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.compat import TIMED_OUT
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.responses import extract_error, shorten_error
from pve_corosync.cluster.step_outcome import (
    ObservedState,
    StepError,
    StepOutcome,
    StepResult,
    make_outcome,
    select_outcomes,
)
from pve_corosync.cluster.topology import Topology
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.plan import Step

#: codes that a node may give for what it refused.
NODE_CODES = ("file-edited",)


@dataclass(frozen=True)
class Round:
    """One round of a step, as it was carried out."""

    step: Step
    phase: str  #: of a restart, ``files`` or ``restart``; else none
    begun: float  #: in seconds since the start of the run
    results: Mapping[str, StepResult]  #: by node
    failed: list[Finding] = field(default_factory=list)

    @property
    def outcomes(self) -> dict[str, StepOutcome]:
        """The results without the errors."""
        return select_outcomes(self.results)


def rounds(step: Step, nodes: list[str]) -> list[tuple[str, list[str]]]:
    """Return the rounds in which a step is carried out: ``[(phase, nodes)]``.

    Before any daemon restarts, every node must have its file; a rolling restart then goes node by node.

    :param step: the step of the plan; ``nodes`` in it limits who takes part.
    """
    taking = [name for name in nodes if name in (step.nodes or nodes)]
    if step.act != "restart":
        return [("", taking)]
    groups = [[name] for name in taking] if step.mode == "rolling" else [taking]
    return [("files", taking), *(("restart", group) for group in groups)]


def round_text(step: Step, phase: str) -> str:
    """Return what one round of a step does, in words."""
    return format_message(f"round-{phase}", version=step.version) if phase else step.text


def step_wait(step: Step, times: dict) -> float:
    """Return how many seconds the answers to a step are waited for."""
    return float(step.deadline_s) + times["step_margin"]


def reached(seconds: dict, rings: list[str], lost: dict[str, float]) -> str:
    """Return the summary of a run that reached its layout."""
    words = []
    if lost:
        case = "reached/without" if len(lost) < 5 else "reached/many-without"
        words.append(format_message(case, nodes=sorted(lost), count=len(lost), seconds=max(lost.values())))
    words += [
        format_message(f"reached/{key}", s=seconds[key]) for key in ("quorate", "writable") if key in seconds
    ]
    if len(rings) == 1 and not lost:
        words += [format_message("reached/kept")]
    return format_message("reached", words=[*words, format_message("reached/all", s=seconds["verified"])])


def rings(before: Cluster, rounds: list[Round], after: Cluster) -> list[str]:
    """Return the ids of all memberships seen in a run, in that order; one means that it never changed."""
    ids = [node.ring_id for node in before.answered.values()]
    for one in rounds:
        ids += [outcome["seen"].get("ring_id") for outcome in one.outcomes.values()]
    ids += [node.ring_id for node in after.answered.values()]
    return list(dict.fromkeys(filter(None, ids)))


# ---- who has not done a step, and why ----------------------------------------------------------------------


def missing(name: str, step: Step, outcome: StepOutcome, phase: str = "") -> list[str]:
    """Return what a step demands of a node and its outcome does not show, in words.

    The evidence counts, not ``ok`` alone.

    :param phase: ``files`` of a restart step writes only: the file's version is all there is to see.
    """
    lacks = [outcome["error"]] if outcome["error"] else []
    if outcome.get("code") != TIMED_OUT:  # the error of a timeout lists the unmet conditions already
        lacks += outcome["missing"]
    if not outcome["ok"]:
        return lacks or [format_message("lacks")]
    return list(dict.fromkeys(lacks + _find_lacking_evidence(name, step, outcome["seen"], phase)))


def _find_lacking_evidence(name: str, step: Step, seen: ObservedState, phase: str) -> list[str]:
    """Describe the effects of a step that a node's state does not show."""
    if phase == "files":
        have = seen.get("file_version")
        return [] if have == step.version else [format_message("lacks/file", have=have, version=step.version)]
    dead, other = _not_seen(name, step, seen)
    return [format_message("lacks/link", link=number, peer=peer) for number, peer in dead] + other


def _not_seen(name: str, step: Step, seen: ObservedState) -> tuple[list[tuple[int, str]], list[Any]]:
    """Return what a step waits for on a node and is not there: links to peers, and what else, in words."""
    wait = step.wait
    linked = seen.get("connected") or {}
    dead = []
    for number, pairs in wait.connected.items():
        peers = [two if one == name else one for one, two in pairs if name in (one, two)]
        dead += [(number, peer) for peer in peers if not linked.get(number, {}).get(peer)]
    other = []
    if seen.get("version") != step.version:
        other.append(format_message("lacks/version", have=seen.get("version"), version=step.version))
    if wait.quorate and not seen.get("quorate"):
        other.append(format_message("lacks/quorate"))
    if wait.writable and not seen.get("writable"):
        other.append(format_message("lacks/writable"))
    return dead, other


def is_late(outcome: StepOutcome) -> bool:
    """Tell whether a step has no other fault on a node than that its time was over before it had an effect.

    Where only facts prove the step, there is no error.
    """
    return not outcome["error"] or outcome.get("code") == TIMED_OUT


def judge(
    step: Step, results: Mapping[str, StepResult], expected: Iterable[str], phase: str = "", layout: str = ""
) -> list[Finding]:
    """Return the findings on a step that was carried out; none if every node shows what it demands.

    :param results: by node. :param expected: the nodes that take part.
    :param phase: of a restart step, ``files`` or ``restart``.
    """
    findings = []
    for name in expected:
        data: dict[str, Any] = {"node": name, "number": step.number}
        words = {"step": step.text}
        result = results.get(name)
        if result is None:
            findings.append(found("step-unanswered", words=words, **data))
        elif isinstance(result, StepError):
            words = {"step": step.text, "why": shorten_error(result.text)}
            findings.append(found("step-failed", words=words, **data, error=result.text))
        elif lacks := missing(name, step, result, phase):
            links, more = _not_seen(name, step, result["seen"]) if is_late(result) else ([], [])
            dead = sorted({number for number, _ in links})
            more += set(step.remove).intersection(result["seen"].get("connected") or ())
            data |= {"missing": lacks} | ({"links": dead} if dead and not more else {})
            code = _code(result.get("code"), "step-failed")
            words["why"] = "; ".join(lacks)
            remedy = _probe_remedy(step, dead, layout)
            findings.append(found(code, "in-step", words=words, remedy=remedy, **data))
    return findings


def _code(code: str | None, otherwise: str) -> str:
    """Return the code that a node gives for what it refused, if it is one of those that a node may give."""
    return code if code in NODE_CODES else otherwise


def _probe_remedy(step: Step, dead: list[int], layout: str) -> str:
    """Return what to ask when a link that the step adds does not connect: its port may be filtered."""
    if not (added := [number for number in step.add if number in dead]):
        return ""
    links = conf.parse(step.conf).links()
    backend = [f"UDP {link_options.port(number, links[number]['options'])}" for number in added]
    return format_message("lacks/port", ports=backend, probe=commands.command("probe", layout))


def staged(answers: dict, minions: dict[str, str]) -> tuple[dict[str, dict], list[Finding]]:
    """Return what ``corosync.stage`` returned on each node, and the findings on nodes that refuse the files.

    :param answers: ``{minion id: return event}``. :param minions: ``{node: minion id}``, of those asked.
    """
    rows: dict[str, dict] = {}
    findings = []
    for name, minion in minions.items():
        code = "stage-failed"
        answer = answers.get(minion)
        if answer is None:
            findings.append(found(code, "silent", node=name))
            continue
        row = None
        error = extract_error(answer)
        if not error:
            row, error = checked(answer.get("return"), STAGED)
        if row:
            rows[name] = row
        if row and not row["ok"]:
            refused = [check for check in row.get("checks") or () if not check["ok"]]
            code = next((_code(check.get("code"), code) for check in refused), code)
            texts = dict.fromkeys(str(check.get("text")) for check in refused)
            error = "; ".join(texts) or format_message("answer/no-reason")
        if error:
            findings.append(found(code, words={"why": shorten_error(error)}, node=name, error=error))
    return rows, findings


# ---- how long the quorum was gone --------------------------------------------------------------------------


def quorum_seconds(rounds: list[Round]) -> dict[str, float]:
    """Return since when every node has been quorate and writable, in seconds since the start of the run.

    A node counts from the start of its call, which has been on the way there for ``delivery_s``.

    :returns: ``{"quorate": s, "writable": s}``, only what every node of one step reported: the first one, or
        the last in which quorum was lost.
    """
    since: dict[str, float] = {}
    for one in rounds:
        finished = one.outcomes.values()
        for key in ("quorate", "writable"):
            times = [
                round(one.begun + (outcome.get("delivery_s") or 0.0) + outcome["seconds"][key], 2)
                for outcome in finished
                if key in outcome["seconds"]
            ]
            if times and len(times) == len(finished) and (key not in since or without_quorum([one])):
                since[key] = max(times)
    return since


def without_quorum(rounds: list[Round]) -> dict[str, float]:
    """Return how long nodes saw no quorum in their steps, in seconds, without those that always saw it."""
    seconds: dict[str, float] = {}
    for one in rounds:
        for name, outcome in one.outcomes.items():
            if outcome.get("without_quorum_s"):
                seconds[name] = round(seconds.get(name, 0.0) + outcome["without_quorum_s"], 2)
    return seconds


def derive_outcome(name: str, step: Step, facts: dict, phase: str = "") -> StepOutcome:
    """Return the outcome of a step on a node, from the facts that were read there after it.

    :param phase: of a restart step; its first half has no other evidence than the file.
    """
    node = Node(name, facts)
    connected: dict[int, dict[str, bool]] = {}
    for peer, links in node.links.items():
        for number, up in links.items():
            connected.setdefault(number, {})[peer] = up
    copy = node.copies["cluster_file" if step.act == "publish" else "local"]
    lacks = []
    if copy.raw != step.conf:
        lacks.append(format_message("lacks/text", place=copy.place, version=copy.version))
    if step.act == "cluster":
        lacks += [
            format_message("lacks/removal", link=number) for number in step.remove if number in connected
        ]
    outcome = make_outcome(name, step.number, step.act, phase)
    outcome["seen"] = {
        "version": node.runtime.get("version"),
        "connected": connected,
        "quorate": node.quorum.get("quorate"),
        "ring_id": node.ring_id,
        "writable": node.pmxcfs.get("writable"),
        "file_version": node.copies["local"].version,
    }
    outcome["missing"] = list(
        dict.fromkeys(lacks + _find_lacking_evidence(name, step, outcome["seen"], phase))
    )
    outcome["ok"] = not outcome["missing"]
    return outcome


def quorate(cluster: Cluster) -> set[str]:
    """Return the nodes that are quorate, by their own daemons."""
    return set(cluster.with_quorum)


def lasting_quorum(cluster: Cluster, partitions: list[list[str]]) -> set[str]:
    """Return the nodes that are quorate and stay so by their living links.

    For some seconds after a network died its nodes still count as quorate: Corosync notices when the token is
    lost. That is no quorum to go back to.

    :param partitions: lists of the nodes that see each other over living links, of the plan.
    """
    count = len(cluster.answered) + len(cluster.without_facts)
    sees = {}
    for group in partitions:
        sees.update(dict.fromkeys(group, len(group)))
    return {
        name
        for name, node in cluster.answered.items()
        # where more or less votes are expected, there is a device, or a node with more votes than one
        if node.quorate
        and (node.quorum.get("expected") != count or sees.get(name, 0) >= (node.quorum.get("quorum") or 0))
    }


def lost_quorum(before: set[str], cluster: Cluster) -> list[str]:
    """Return the nodes that were quorate before and are not; one that does not answer is not known to be
    either."""
    return sorted((before & set(cluster.answered)) - quorate(cluster))


def dead_networks(layout: Layout, before: Cluster, after: Cluster) -> set[str]:
    """Return the networks that connected two nodes before, and do not connect two that run now."""
    now = Topology(after.toward(layout))
    dead = {network for network, pair, number in now.networks() if number not in now.connected[pair]}
    return dead & set(Topology(before.toward(layout)).alive())


def patience(by_node: Mapping[str, StepOutcome]) -> float:
    """Return for how many seconds what a late step lacks may still come: where the answers took their time,
    the nodes are slow."""
    return 2 * max((row.get("delivery_s") or 0.0 for row in by_node.values()), default=0.0)


def only_late(failed: list[Finding], by_node: Mapping[str, StepOutcome]) -> bool:
    """Tell whether nodes failed in a step only because its time was over before they saw its effect."""
    rows = [by_node.get(item["data"].get("node", "")) for item in failed]
    return bool(failed) and all(row is not None and is_late(row) for row in rows)


def only_links(failed: list[Finding]) -> set[int]:
    """Return the links that a failed step lacked, where it lacked nothing else."""
    links = [item["data"].get("links") or [] for item in failed]
    return set().union(*links) if all(links) else set()


def left_undone(cluster: Cluster) -> tuple[list[dict], dict[str, str]]:
    """Return what dead runs have left to be undone, and where it is noted: ``([entry], {node: run})``.

    Of two runs the later one counts: it has taken over what the first one left. No run may be under way.
    """
    noted = {name: node.undo for name, node in cluster.answered.items() if node.undo}
    latest: dict = max(noted.values(), key=lambda row: row["since"], default={"undo": []})
    return list(latest["undo"]), {name: row["txn"] for name, row in noted.items()}


def released(layout: Layout, cluster: Cluster) -> list[Finding]:
    """Return the findings on HA that a dead run has released, or an operator."""
    nodes = cluster.answered
    if any(node.busy for node in nodes.values()):
        return []  # a run is under way, which undoes it itself
    entries, noted = left_undone(cluster)
    off = {name: node.disarmed for name, node in nodes.items() if node.disarmed}
    if entries:
        words = {
            "runs": sorted(set(noted.values())),
            "open": [
                format_message("left-to-undo", text=entry["text"], nodes=entry["nodes"]) for entry in entries
            ],
            "apply": commands.command("apply", layout.name),
        }
        return [found("ha-left-released", "by-run", words=words, nodes=sorted(noted))]
    if off:
        name = min(off)
        words = {"why": f"mode {off[name].get('mode') or 'unknown'}", "minion": layout.minion(name)}
        return [found("ha-left-released", words=words, nodes=sorted(off))]
    return []
