"""Decoding the responses of the nodes: the cluster that they describe, and their errors. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster import compat
from pve_corosync.cluster.answers import FACTS, checked
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import FIRST_UPGRADE, LACKS_CODE, SLOW, UNDER_WAY, Node
from pve_corosync.cluster.sync_state import check_code
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.texts import clean


def extract_error(answer: dict[str, Any]) -> str:
    """Return the error that a minion's answer carries, without control characters; "" if it is a good one.

    :param answer: ``{"return", "retcode", "success"}`` of a job's return event.
    """
    value = answer.get("return")
    if isinstance(value, dict) and answer.get("success", True) and not answer.get("retcode"):
        return ""
    if isinstance(value, dict):
        return clean(str(value.get("error") or ""))
    text = clean(str(value)).strip() or format_message("answer")
    if LACKS_CODE in text or "not found" in text.splitlines()[0]:
        return format_message("answer/no-code", error=text)
    if UNDER_WAY in text or FIRST_UPGRADE in text:
        return UNDER_WAY
    if "returned False" in text and "pve_corosync" in text:  # its process has files of two releases
        return format_message("answer/two-releases", error=text)
    if text.startswith("Passed invalid arguments"):  # a TypeError; salt/minion.py appends the docstring
        return text.splitlines()[0]
    return text


def decode_cluster(
    minions: dict[str, str],
    answers: dict[str, dict],
    accepted: Collection[str] | None = None,
    code: dict[str, Any] | None = None,
    skip: Collection[str] = (),
) -> tuple[Cluster, list[Finding]]:
    """Return the cluster that answered, and findings on the answers themselves.

    :param minions: ``{node: minion id}``, all nodes of the cluster.
    :param answers: ``{minion id: return event}`` of ``corosync.facts``.
    :param accepted: minion ids with an accepted key; None if that is not known.
    :param code: the digest of this project's code here, ``{"core", "modules"}`` as ``node.files.code``
        returns it; a part that is None is not compared.
    :param skip: nodes that the work goes on without.
    """
    nodes = dict[str, Node]()
    silent = []
    findings = []
    refusals = {}
    for name, minion in minions.items():
        who: dict[str, Any] = {"node": name, "minion": minion}
        if accepted is not None and minion not in accepted:
            findings.append(found("key-missing", severity="warning", **who))
        if (answer := answers.get(minion)) is None:
            silent.append(name)
            continue
        facts = None
        error = extract_error(answer)
        if not error:
            facts, error = checked(answer.get("return"), FACTS)
        if facts is None:
            silent.append(name)
            refusals[name] = shorten_error(error)
            case = "upgrade" if error == UNDER_WAY else "no-code" if LACKS_CODE in error else ""
            case = "slow" if SLOW in error else case
            words = {"why": refusals[name]}
            findings.append(found("node-error", case, severity="warning", words=words, **who, error=error))
            continue
        nodes[name] = Node(name, facts)
        if (called := nodes[name].called) not in ("", name):
            case = "known" if called in minions else ""
            findings.append(found("node-misnamed", case, **who, seen=called))
    compat.restore_keys(node.facts for node in nodes.values())
    if code:
        findings += check_code(minions, nodes, code, skip)
    return Cluster(nodes, tuple(sorted(silent)), refusals), findings


def shorten_error(text: object) -> str:
    """Return the last line of an error that says something, without control characters; of a traceback that
    is its message.
    """
    lines = [line.strip() for line in clean(str(text)).splitlines() if line.strip()]
    return lines[-1] if lines else format_message("answer/no-text")
