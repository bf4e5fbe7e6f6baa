"""Decoding the responses of the nodes: the cluster that they describe, and their errors. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node, NodeError
from pve_corosync.cluster.response_schemas import FACTS, checked
from pve_corosync.cluster.sync_state import check_code
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.texts import clean
from pve_corosync.tools import salt_errors


def decode_error(answer: dict[str, Any]) -> NodeError | None:
    """Return the error in a minion's answer, without control characters; None if there is no error.

    A returned value that is not a dict always counts as an error.

    :param answer: ``{"return", "retcode", "success"}`` of a job's return event. If a minion is late although
        its machine is up, the master makes up an event whose ``code`` is ``slow``.
    """
    value = answer.get("return")
    if isinstance(value, dict):
        has_failed = not answer.get("success", True) or answer.get("retcode")
        text = clean(str(value.get("error") or "")) if has_failed else ""
        return NodeError(text) if text else None
    text = clean(str(value)).strip() or format_message("answer")
    if answer.get("code") == "slow":
        return NodeError(text, "slow")
    kind = salt_errors.classify_error(text)
    if kind == "unavailable":
        return NodeError(format_message("answer/no-code", error=text), "no-code")
    if kind == "damaged":
        return NodeError(text, "no-code")
    if salt_errors.is_upgrade_error(text):
        return NodeError(salt_errors.UPGRADE_ERROR, "upgrade")
    # A failed import means that the minion's process has mixed the modules of two releases of this project.
    if kind == "import-failed":
        return NodeError(format_message("answer/two-releases", error=text))
    return NodeError(text.splitlines()[0] if kind == "bad-arguments" else text)


def extract_error(answer: dict[str, Any]) -> str:
    """Return the text of :func:`decode_error`; "" if the answer has no error."""
    error = decode_error(answer)
    return error.text if error else ""


def decode_cluster(
    minions: dict[str, str],
    answers: dict[str, dict],
    accepted: Collection[str] | None = None,
    code: dict[str, Any] | None = None,
    skip: Collection[str] = (),
    is_admitted: bool = False,
) -> tuple[Cluster, list[Finding]]:
    """Return the cluster that the nodes' answers describe, and findings on the answers themselves.

    :param minions: ``{node: minion id}`` of all nodes of the cluster.
    :param answers: ``{node: return event}`` of ``corosync.facts``.
    :param accepted: The minion ids with an accepted key; None if these are not known.
    :param code: The digests of this project's code on the master, ``{"core", "modules"}`` as
        ``node.files.code`` returns them. A digest that is None is not compared.
    :param skip: The skipped nodes, whose code is not compared.
    :param is_admitted: Whether the run has already passed the comparison of the code. Code that differs is
        then only a warning.
    """
    nodes = dict[str, Node]()
    findings = []
    refusals = {}
    for name, minion in minions.items():
        identity: dict[str, Any] = {"node": name, "minion": minion}
        if accepted is not None and minion not in accepted:
            findings.append(found("key-missing", severity="warning", **identity))
        if (answer := answers.get(name)) is None:
            continue
        error = decode_error(answer)
        if not error:
            facts, problem = checked(answer.get("return"), FACTS)
            error = NodeError(problem) if problem else None
        if error:
            refusals[name] = _to_refusal(error)
            data: dict[str, Any] = identity | {"error": error.text}
            words = {"why": refusals[name].text}
            findings.append(found("node-error", error.code, severity="warning", words=words, **data))
            continue
        nodes[name] = Node(name, facts)
        if (own_name := nodes[name].called) not in ("", name):
            variant = "known" if own_name in minions else ""
            findings.append(found("node-misnamed", variant, **identity, seen=own_name))
    if code:
        findings += check_code(minions, nodes, code, skip, is_admitted)
    return Cluster(nodes, tuple(sorted(minions.keys() - nodes.keys())), refusals), findings


def _to_refusal(error: NodeError) -> NodeError:
    """Return a node's error, reduced to its last line.

    The error keeps the code ``no-code`` only if that last line says that this project's code is missing or
    damaged. The earlier lines of a traceback may quote anything.
    """
    message = shorten_error(error.text)
    if error.code == "no-code" and salt_errors.classify_error(message) not in ("unavailable", "damaged"):
        return NodeError(message)
    return NodeError(message, error.code)


def shorten_error(text: object) -> str:
    """Return an error's last non-empty line (a traceback's message), without control characters."""
    lines = [line.strip() for line in clean(str(text)).splitlines() if line.strip()]
    return lines[-1] if lines else format_message("answer/no-text")
