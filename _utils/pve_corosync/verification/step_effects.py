"""Whether a step has had its effect on each node, by the node's outcome or by its facts. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pve_corosync import commands, conf
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.response_schemas import STAGED, checked
from pve_corosync.cluster.responses import extract_error, shorten_error
from pve_corosync.cluster.step_outcome import (
    TIMED_OUT,
    WRITES_STALLED,
    ObservedState,
    StepOutcome,
    StepResult,
    make_outcome,
)
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options
from pve_corosync.plan.plan import Step
from pve_corosync.tools.salt_errors import is_busy_error

#: the codes that are passed on to the finding if a node gives one as its reason for refusing or failing a
#: step. Any other code is replaced by a general one.
NODE_CODES = ("file-edited", WRITES_STALLED)


def list_missing_effects(name: str, step: Step, outcome: StepOutcome, phase: str = "") -> list[str]:
    """Describe each effect of a step that is missing from a node's outcome.

    Even if the outcome says ``ok``, the state that the node observed must show the effects.

    :param phase: The phase of a restart step. The phase ``files`` only writes the file, so only the file's
        version is checked.
    """
    lacks = [outcome["error"]] if outcome["error"] else []
    # Add the unmet conditions, except after a timeout, whose error text lists them already.
    if outcome.get("code") != TIMED_OUT:
        lacks += outcome["missing"]
    if not outcome["ok"]:
        return lacks or [format_message("lacks")]
    return list(dict.fromkeys(lacks + _find_lacking_evidence(name, step, outcome["seen"], phase)))


def _find_lacking_evidence(name: str, step: Step, state: ObservedState, phase: str) -> list[str]:
    """Describe the effects of a step that a node's state does not show."""
    if phase == "files":
        have = state.get("file_version")
        return [] if have == step.version else [format_message("lacks/file", have=have, version=step.version)]
    dead, other = _find_unmet_conditions(name, step, state)
    return [format_message("lacks/link", link=number, peer=peer) for number, peer in dead] + other


def _find_unmet_conditions(
    name: str, step: Step, state: ObservedState
) -> tuple[list[tuple[int, str]], list[Any]]:
    """Return the conditions that a step waits for, and that a node does not meet.

    The result is ``([(link, peer) that is not connected], [description of any other condition])``.
    """
    wait = step.wait
    other = []
    if state.get("version") != step.version:
        other.append(format_message("lacks/version", have=state.get("version"), version=step.version))
    if wait.quorate and not state.get("quorate"):
        other.append(format_message("lacks/quorate"))
    if wait.writable and not state.get("writable"):
        other.append(format_message("lacks/writable"))
    return list_unconnected(name, step, state), other


def list_unconnected(name: str, step: Step, state: ObservedState) -> list[tuple[int, str]]:
    """Return each ``(link, peer)`` that a step waits for, and that a node does not show as connected."""
    linked = state.get("connected") or {}
    dead = []
    for number, pairs in step.wait.connected.items():
        peers = [two if one == name else one for one, two in pairs if name in (one, two)]
        dead += [(number, peer) for peer in peers if not linked.get(number, {}).get(peer)]
    return dead


def is_late(outcome: StepOutcome) -> bool:
    """Return whether a node may only need more time for a step: it reports a timeout, or no error.

    Ask this only for a node on which the step has failed, because a successful outcome also gives True. So
    does an outcome that was derived from the node's facts, which never has an error.
    """
    return not outcome["error"] or outcome.get("code") == TIMED_OUT


def check_step(
    step: Step, results: Mapping[str, StepResult], expected: Iterable[str], phase: str = "", layout: str = ""
) -> list[Finding]:
    """Return a finding for each node on which an executed step did not have all its effects.

    :param results: ``{node: the step's outcome or error}``.
    :param expected: The nodes that should have executed the step.
    :param phase: The phase of a restart step, ``files`` or ``restart``.
    """
    findings = []
    for name in expected:
        data: dict[str, Any] = {"node": name, "number": step.number}
        words = {"step": step.text}
        result = results.get(name)
        if result is None:
            findings.append(found("step-unanswered", words=words, **data))
        elif isinstance(result, str):
            words = {"step": step.text, "why": shorten_error(result)}
            findings.append(found("step-failed", words=words, **data, error=result))
        elif lacks := list_missing_effects(name, step, result, phase):
            links, more = _find_unmet_conditions(name, step, result["seen"]) if is_late(result) else ([], [])
            dead = sorted({number for number, _ in links})
            more += set(step.remove).intersection(result["seen"].get("connected") or ())
            data |= {"missing": lacks} | ({"links": dead} if dead and not more else {})
            code = _choose_code(result.get("code"), "step-failed")
            words["why"] = "; ".join(lacks)
            remedy = _format_probe_remedy(step, dead, layout)
            findings.append(found(code, "in-step", words=words, remedy=remedy, **data))
    return findings


def _choose_code(code: str | None, otherwise: str) -> str:
    """Return the code that a node reported if it is in :data:`NODE_CODES`, and else ``otherwise``."""
    return code if code in NODE_CODES else otherwise


def _format_probe_remedy(step: Step, dead: list[int], layout: str) -> str:
    """Return the advice to probe the UDP ports of the added links that did not connect.

    A firewall may be filtering these ports. The result is "" if every added link has connected.
    """
    if not (added := [number for number in step.add if number in dead]):
        return ""
    links = conf.parse(step.conf).links()
    ports = [f"UDP {link_options.port(number, links[number]['options'])}" for number in added]
    return format_message("lacks/port", ports=ports, probe=commands.command("probe", layout))


def check_staging(answers: dict, nodes: Iterable[str]) -> tuple[dict[str, dict], list[Finding]]:
    """Return what ``corosync.stage`` returned on each node, and the findings on nodes that refuse the files.

    :param answers: ``{node: Salt's return event}``.
    :param nodes: The nodes that were asked.
    """
    rows: dict[str, dict] = {}
    findings = []
    for name in nodes:
        code = "stage-failed"
        answer = answers.get(name)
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
            code = next((_choose_code(check.get("code"), code) for check in refused), code)
            texts = dict.fromkeys(str(check.get("text")) for check in refused)
            error = "; ".join(texts) or format_message("answer/no-reason")
        if error:
            findings.append(found(code, words={"why": shorten_error(error)}, node=name, error=error))
    return rows, findings


def has_won_tie(answers: dict, nodes: Iterable[str]) -> bool:
    """Return whether this run wins against another run that has locked the remaining nodes.

    Two masters can get the same event, and each may then lock some of the nodes. The run that holds the
    alphabetically first node keeps its locks, and the other run releases its locks. The arguments are those
    of :func:`check_staging`.
    """
    rows, failed = check_staging(answers, nodes)
    held = [item["data"]["node"] for item in failed if is_busy_error(item["data"].get("error", ""))]
    return bool(rows and held) and len(held) == len(failed) and min(rows) < min(held)


def derive_outcome(name: str, step: Step, facts: dict, phase: str = "") -> StepOutcome:
    """Return the outcome of a step on a node, from the facts that were read there after it.

    :param phase: For a step that restarts Corosync, ``files`` (write corosync.conf) or ``restart``. After
        ``files``, only the written corosync.conf is checked.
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
    lacks += _find_lacking_evidence(name, step, outcome["seen"], phase)
    outcome["missing"] = list(dict.fromkeys(lacks))
    outcome["ok"] = not outcome["missing"]
    return outcome


def compute_grace_period(by_node: Mapping[str, StepOutcome]) -> float:
    """Return how many more seconds to wait for the effects of a step that has timed out.

    The period is twice the longest time that a node's call and answer spent in transit (``delivery_s``),
    because slow answers indicate slow nodes.
    """
    return 2 * max((row.get("delivery_s") or 0.0 for row in by_node.values()), default=0.0)


def is_only_late(failed: list[Finding], by_node: Mapping[str, StepOutcome]) -> bool:
    """Return whether a step has failed, but on every failed node only because of a timeout."""
    rows = [by_node.get(item["data"].get("node", "")) for item in failed]
    return bool(failed) and all(row is not None and is_late(row) for row in rows)


def is_tried(step: Step, by_node: Mapping[str, StepOutcome]) -> bool:
    """Return whether a step's test writes were made, or the step needs none.

    Every node that loaded the new version in time must have made the test writes, and there must be at least
    one such node. Facts that are gathered later cannot replace the test writes.
    """
    punctual = [outcome["seconds"] for outcome in by_node.values() if "version" in outcome["seconds"]]
    return not step.trial or (bool(punctual) and all("trial" in seconds for seconds in punctual))


def has_stalled(failed: Iterable[Finding]) -> bool:
    """Tell whether a step failed because its test writes did not get through."""
    return any(item["code"] == WRITES_STALLED for item in failed)


def find_missing_links(failed: list[Finding]) -> set[int]:
    """Return the links that did not connect in a failed step; an empty set if anything else failed too."""
    links = [item["data"].get("links") or [] for item in failed]
    return set().union(*links) if all(links) else set()
