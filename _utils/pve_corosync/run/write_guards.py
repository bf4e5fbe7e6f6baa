"""Starts, reads and stops the nodes' write guards on behalf of a run.

A write guard (``node.write_guard``) tests writes to /etc/pve while a change moves Corosync's traffic to
another network, the *guarded network*. If that network fails, the guard *fires*: it notes the failure in its
record, and blocks the network if another link can take over. The nodes report these records in their facts. A
record also stores the target of the rollback, so that a later phase, a later run or the node itself can undo
the change. :mod:`.rollback` has the overview.
"""

from __future__ import annotations

from typing import Any

from pve_corosync import conf
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.networks.write_guard import has_guard_fired, make_failure_finding
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.run.backend import RunBackend, ask_nodes, encode_request
from pve_corosync.run.layout_run import LayoutRun

FUNCTION = "corosync.guard_writes"


def arm_guards(run: LayoutRun, plan: Plan, target: RollbackTarget | None, moves_names: bool, at: int) -> None:
    """Start a write guard on each node before a step, for the next network that a plan tests with writes.

    The first such network is guarded from the first step on. If the traffic only passes over it, the next one
    takes the guards over before its own step, or before a step that would end them by leaving one network.

    Nothing is started if a guard has already fired: the plan then leaves a failed network. If a node cannot
    start its guard, the run goes on with a warning.

    :param target: The configuration to which a guard rolls back. With None, a guard only blocks the network.
    :param moves_names: Whether the node names move after the links. A rollback must then restore them too.
    :param at: The number of the step that is about to begin.
    """
    rest = [step for step in plan.steps if step.number >= at]
    tried = [(step, step.trial) for step in rest if step.trial]
    follows_trial = any(step.trial for step in plan.steps if step.number < at)
    takes_over = follows_trial and (rest[0].trial or len({*rest[0].links.values()}) == 1)
    if has_guard_fired(run.observed) or not tried or not (rest == plan.steps or takes_over):
        return
    step, trial = tried[0]
    number = min(trial["links"])
    addresses = conf.parse(step.conf).links()[number]["addresses"]
    request = run.request
    guard: dict[str, Any] = {
        "txn": run.txn,
        "layout": request.layout.name,
        "network": step.links[number],
        "sockets": {node: _list_sockets(plan, node, address) for node, address in addresses.items()},
    }
    if target:
        guard["back"] = {
            "layout": target.layout,
            "pillar": target.config.raw_pillar | {"skip": request.skip},
            "is_in_pillar": target.is_in_pillar,
            "names": moves_names,
        }
    call = encode_request(guard=guard)
    if problems := run.ask(request.nodes, FUNCTION, call, run.settings["stage_timeout"])[1]:
        run.add_findings(found("writes-unguarded", nodes=sorted(problems), error=min(problems.values())))


def _list_sockets(plan: Plan, node: str, address: str) -> list[list]:
    """Return ``[address, port]`` for each link that uses this address of the node in any step of a plan."""
    ports = set()
    for step in plan.steps:
        for number, link in conf.parse(step.conf).links().items():
            if link["addresses"].get(node) == address:
                ports.add(link_options.port(number, link["options"]))
    return [[address, port] for port in sorted(ports)]


def release_guards(backend: RunBackend, observed: Cluster) -> None:
    """Stop the write guard on each node that has reported one. A guard that has fired keeps running."""
    nodes = [name for name, node in observed.answered.items() if node.guard]
    call = encode_request(guard=None)
    if problems := ask_nodes(backend, nodes, FUNCTION, call, backend.settings["gather_timeout"])[1]:
        backend.warn(format_message("guards-kept", nodes=sorted(problems), error=min(problems.values())))


def find_guard(request: Request, observed: Cluster) -> dict[str, Any]:
    """Return a write guard's record for the change to the request's layout, a fired one first; or else {}."""
    records = sorted((node.guard for node in observed.answered.values()), key=lambda row: "failed" not in row)
    return next((record for record in records if record.get("layout") == request.layout.name), {})


def read_target(guard: dict[str, Any]) -> RollbackTarget | None:
    """Return the rollback target from a write guard's record; None if the record has no valid target."""
    back = guard.get("back")
    if not back or not (config := parse_pillar(back["pillar"]).config):
        return None
    return RollbackTarget(config, back["layout"], back["is_in_pillar"])


def check_guards(request: Request, observed: Cluster) -> list[Finding]:
    """Return an error if the change to the request's layout has write guards, and a guard has fired."""
    guard = find_guard(request, observed)
    return [make_failure_finding(guard)] if guard and has_guard_fired(observed) else []


def has_guarded_network_failed(request: Request, observed: Cluster, earlier: dict[str, Any]) -> bool:
    """Return whether the network that the write guards protect for this request has failed.

    The network has failed if a guard has fired, or if the facts show that it is down. The facts may show that
    before any guard does. A change without write guards always gives False.

    :param earlier: A guard's record from earlier in the run, or {}. It is used if no node reports a guard
        now, because the guards end when the last step removes the backup link.
    """
    guard = find_guard(request, observed) or earlier
    if not guard:
        return False
    view = reach.view_networks(request.view(observed))
    network = guard["network"]
    return has_guard_fired(observed) or (network in view.usage and view.is_down(network))
