"""A run's side of the nodes' guards (``node.write_guard``): arming, reading and releasing them."""

from __future__ import annotations

import json
from typing import Any

from pve_corosync import conf
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.networks.write_guard import has_guard_fired, make_failure_finding
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.plan import phases
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.run.backend import RunBackend
from pve_corosync.run.layout_run import LayoutRun

FUNCTION = "corosync.guard_writes"


def arm_guards(run: LayoutRun, plan: Plan, target: RollbackTarget | None, moves_names: bool) -> None:
    """Have the nodes guard the network that a plan moves the traffic to, unless it flees from another.

    :param moves_names: the node names follow the links, and so must follow a rollback, too.
    """
    tried = [(step, step.trial) for step in plan.steps if step.trial]
    if has_guard_fired(run.observed) or not tried:
        return
    step, trial = tried[-1]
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
    if problems := run.ask(request.nodes, FUNCTION, _encode(guard), run.settings["stage_timeout"])[1]:
        run.add_findings(found("writes-unguarded", nodes=sorted(problems), error=min(problems.values())))


def _list_sockets(plan: Plan, node: str, address: str) -> list[list]:
    """Return ``[address, port]`` of each link that a node has at an address in any step."""
    ports = {
        link_options.port(number, link["options"])
        for step in plan.steps
        for number, link in conf.parse(step.conf).links().items()
        if link["addresses"].get(node) == address
    }
    return [[address, port] for port in sorted(ports)]


def release_guards(backend: RunBackend, observed: Cluster) -> None:
    """End the guards that nodes have reported."""
    if nodes := [name for name, node in observed.answered.items() if node.guard]:
        answers = backend.call_nodes(nodes, FUNCTION, _encode(None), backend.settings["gather_timeout"])
        if problems := phases.values(nodes, answers)[1]:
            backend.warn(format_message("guards-kept", nodes=sorted(problems), error=min(problems.values())))


def _encode(guard: dict[str, Any] | None) -> dict[str, str]:
    return {"request": json.dumps({"guard": guard}).encode().hex()}


def find_guard(request: Request, observed: Cluster) -> dict[str, Any]:
    """Return the record of a guard over the change to the request's layout; empty if no node has one."""
    records = (node.guard for node in observed.answered.values())
    return next((record for record in records if record.get("layout") == request.layout.name), {})


def read_target(guard: dict[str, Any]) -> RollbackTarget | None:
    """Return what ran before the change that a guard was armed for."""
    back = guard.get("back")
    if not back or not (config := parse_pillar(back["pillar"]).config):
        return None
    return RollbackTarget(config, back["layout"], back["is_in_pillar"])


def check_guards(request: Request, observed: Cluster) -> list[Finding]:
    """Return an error if a guard has given up the network that the request moves to."""
    guard = find_guard(request, observed)
    return [make_failure_finding(guard)] if guard and has_guard_fired(observed) else []


def has_guarded_network_failed(request: Request, observed: Cluster, earlier: dict[str, Any]) -> bool:
    """Return whether the network that the request moves to has failed; a run may see that before a guard.

    :param earlier: the record of a guard that may have ended since, as it does in the last step.
    """
    guard = find_guard(request, observed) or earlier
    if not guard:
        return False
    view = reach.view_networks(request.view(observed))
    return has_guard_fired(observed) or (guard["network"] in view.usage and view.is_down(guard["network"]))
