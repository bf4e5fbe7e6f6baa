"""Has pmxcfs publish the nodes' new addresses, and reads them back on every online node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.move_guard import describe_override
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.run.run import Run, describe_failed_call, texts_by_node
from pve_corosync.tools import salt_errors

PUBLISH = "pve_node.publish_address"
#: seconds until all nodes must show an address. pmxcfs itself retries a broadcast for 10 s.
LIMIT_S = 30
PAUSE_S = 1.0


def publish_addresses(run: Run, observed: Cluster, nodes: Sequence[str]) -> list[Finding]:
    """Publish the layout's addresses on these nodes at once; return an error for each node that has failed.

    The call succeeds even if its broadcast is lost, so it is repeated until every online node shows the
    address. Nothing falls back to a restart of pve-cluster, which would break running tasks.

    :param observed: The cluster before the call. It shows which nodes are online.
    """
    wanted = phases.wanted_primary(run.request.layout)
    call = {"addresses": wanted} | describe_override(run.request.force)
    end = run.backend.elapsed() + LIMIT_S
    # Not ``run.do``: a phase would add findings of its own, which do not name the sync.
    answers, refusals = Run.do(run, format_message("publish"), nodes, PUBLISH, call)
    row = run.report["done"][-1]
    readers = sorted({*phases.list_online(run.request.view(observed)), *answers})
    pending = {name: wanted[name] for name in answers}
    stale: dict[str, list[str]] = {}
    refused_again: dict[str, str] = {}
    while pending:
        observed = run.backend.gather()[0]
        stale = phases.find_stale_readers(observed, readers, pending)
        if not stale or run.backend.elapsed() >= end:
            break
        run.backend.sleep(PAUSE_S)
        repeated, refused_again = run.ask([*stale], PUBLISH, call)
        answers |= repeated
    # A restart would publish the address in spite of the node's own checks, so report their refusal instead.
    for name in stale.keys() & refused_again.keys() & {*phases.list_online(observed)}:
        refusals[name] = refused_again[name]
        del stale[name]
    problems = [_describe_refusal(run, name, error) for name, error in sorted(refusals.items())]
    problems += [_describe_stale(observed, name, wanted[name], stale[name], answers[name]) for name in stale]
    row["ok"] = not problems
    row["nodes"] |= texts_by_node(problems)
    return problems


def is_outdated(error: str) -> bool:
    """Return whether a node's error says that it lacks the call, as an earlier release does."""
    return salt_errors.classify_error(error) == "unavailable"


def describe_outdated(run: Run, node: str) -> Finding:
    """Return the error on a node whose name stays, because its release would have to restart pve-cluster."""
    words = {"minion": run.request.minions[node]}
    return found("code-differs", "name", forceable=False, node=node, words=words)


def _describe_refusal(run: Run, node: str, error: str) -> Finding:
    if is_outdated(error):
        return describe_outdated(run, node)
    return describe_failed_call(format_message("publish"), node, PUBLISH, error)


def _describe_stale(
    observed: Cluster, node: str, address: str, readers: list[str], answer: dict[str, Any]
) -> Finding:
    """Return the error on an address that has not arrived. It advises a restart only if all are online."""
    words = {"seconds": LIMIT_S, "error": f" ({answer['error']})" if answer["error"] else ""}
    data: dict[str, Any] = {"node": node, "address": address, "readers": readers, "tasks": answer["tasks"]}
    if away := sorted({node, *readers} - {*phases.list_online(observed)}):
        return found("members-stale", "away", words=words | {"away": away}, **data)
    return found("members-stale", "tasks" if answer["tasks"] else "", words=words, **data)
