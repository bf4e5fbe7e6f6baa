"""HA handling for a reboot: move the node's guests away, then disarm HA if it would reset other nodes.

Afterwards HA is armed, and the guests move back. The order matters (pve-ha-manager LRM.pm, Manager.pm): while
HA is disarmed it moves nothing, ignores the maintenance mode, and shuts down no guest with its node.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator

from pve_corosync import commands
from pve_corosync.cluster.ha_evacuation import MAX_FAILURES, STALL_S, Evacuation, is_in_maintenance
from pve_corosync.cluster.loss import predict_loss
from pve_corosync.findings import found
from pve_corosync.members.procedure import Procedure, Stopped, stop_on_findings
from pve_corosync.messages import format_message
from pve_corosync.plan.writer import choose_writer
from pve_corosync.run.ha_guard import HaGuard

#: seconds for HA to move all guests of a node, live and with their disks.
MOVE_S = 3600
#: seconds for HA to end a maintenance: two rounds, after a new manager has waited 120 s for its lock.
END_S = 180
#: seconds for a node to read the log of a failed migration.
ERROR_S = 30


def list_manual_commands(node: str, member: str, disarms: bool, force: Iterable[str]) -> list[str]:
    """Return the commands that perform this sequence manually.

    :param member: the minion of another node. :param disarms: the others would lose quorum, with HA armed.
    """
    lines = [f"salt {member} ha_manager.maintenance {node}"]
    if disarms:
        lines.append(f"salt {member} ha_manager.disarm")
    lines.append(commands.command("reboot", node, force=force))
    if disarms:
        lines.append(f"salt {member} ha_manager.arm")
    return [*lines, f"salt {member} ha_manager.maintenance {node} enable=False"]


def evacuate(run: Procedure, node: str) -> None:
    """Put a node into maintenance mode, and wait until HA has moved its guests away.

    :raises Stopped: a guest remains on the node.
    """
    _set_maintenance(run, node, enable=True)
    evacuation = Evacuation(run.backend.elapsed())
    announced: set[str] = set()

    def describe_pending() -> str:
        responses, failures = run.ask([node], "ha_manager.at_reboot")
        if failures:
            return failures[node]
        evacuation.observe(responses[node], run.backend.elapsed())
        pending = _describe_remaining(responses[node])
        if evacuation.failing:
            raise Stopped(_explain_failure(run, node, evacuation), _format_end_command(run, node))
        if evacuation.is_stalled:
            text = format_message("reboot/stalled", node=node, services=pending, seconds=STALL_S)
            raise Stopped(text, _format_end_command(run, node))
        if pending and pending not in announced:
            announced.add(pending)
            run.backend.report_progress(format_message("reboot/until-empty", node=node, services=pending))
        return pending

    if remaining := run.wait_for(node, format_message("reboot/empty", node=node), MOVE_S, describe_pending):
        raise Stopped(format_message("reboot/not-empty", node=node, services=remaining))


def _describe_remaining(report: dict) -> str:
    """Return what keeps a node from being empty and in maintenance mode, from ``ha_manager.at_reboot``."""
    if services := report["services"]:
        return ", ".join(f"{name} ({state})" for name, state in services.items())
    return "" if is_in_maintenance(report) else format_message("reboot/not-clear")


def _explain_failure(run: Procedure, node: str, evacuation: Evacuation) -> str:
    service = evacuation.failing[0]
    kwargs = {"service": service, "seconds": min(run.backend.elapsed() - evacuation.started_at, MOVE_S)}
    error = run.ask([node], "ha_manager.migration_error", kwargs, ERROR_S)[0].get(node, {}).get("cause")
    key = "reboot/migration-failed" if error else "reboot/migration-failed/no-task"
    return format_message(key, node=node, service=service, count=MAX_FAILURES, error=error)


def _format_end_command(run: Procedure, node: str) -> str:
    """Return the command that ends the maintenance of a node."""
    return f"salt {run.request.minions[node]} ha_manager.maintenance {node} enable=False"


def disarm_if_needed(run: Procedure, node: str, outage: float, guard: HaGuard) -> None:
    """Disarm HA if the others lose quorum without the node; each node records that HA must be rearmed.

    :param outage: seconds that the node may be offline. :raises Stopped: HA stays armed.
    """
    cluster = run.observe_active_layout()
    loss = predict_loss(cluster, cluster.node(node))
    if loss is not None and not loss.losers:
        return
    stop_on_findings(guard.before(outage, cluster))


def put_in_service(run: Procedure, node: str, guard: HaGuard, maintenance: bool) -> None:
    """Arm HA if a run disarmed it, and end the maintenance mode so that the guests move back."""
    if findings := guard.after():
        run.add_findings(*findings)
        stop_on_findings(findings)
    if maintenance:
        _set_maintenance(run, node, enable=False)
        _wait_until_online(run, node)


def _wait_until_online(run: Procedure, node: str) -> None:
    """Wait until HA has ended the maintenance of a node; the command for that is only queued."""

    def describe_pending() -> str:
        responses, failures = run.ask([node], "ha_manager.at_reboot")
        if failures:
            return failures[node]
        state = responses[node].get("state") or "online"  # an earlier release does not report it
        if responses[node]["maintenance"] or state != "online":
            return format_message("reboot/not-online", node=node)
        return ""

    run.backend.report_progress(format_message("reboot/until-online", node=node))
    if pending := run.wait_for(node, format_message("reboot/online", node=node), END_S, describe_pending):
        raise Stopped(pending)


def _set_maintenance(run: Procedure, node: str, enable: bool) -> None:
    others = [name for name in run.request.nodes if name != node]
    member = choose_writer(others, run.observe_cluster())
    text = format_message("reboot/clear" if enable else "reboot/back", node=node)
    run.run_on_node(member, text, "ha_manager.maintenance", {"node": node, "enable": enable, "timeout": 0})


@contextlib.contextmanager
def warn_if_left_in_maintenance(run: Procedure, node: str) -> Iterator[None]:
    """Warn of a remaining maintenance mode and displaced guests after a block, even if it stops."""
    try:
        yield
    except Stopped:
        _warn_of_maintenance(run, node)
        raise
    _warn_of_maintenance(run, node)


def _warn_of_maintenance(run: Procedure, node: str) -> None:
    responses = run.ask([node], "ha_manager.at_reboot", {}, run.settings["gather_timeout"])[0]
    report = responses.get(node, {})
    if report.get("maintenance"):
        run.add_findings(found("reboot-maintenance", node=node, command=_format_end_command(run, node)))
    for service, place in (report.get("staying") or {}).items():
        run.add_findings(found("reboot-stays", node=node, service=service, place=place))


def format_arm_command(run: Procedure) -> str:
    """Return the command that arms HA; "" if HA is not disarmed."""
    disarmed = [name for name, node in run.observe_cluster().answered.items() if node.disarmed]
    return f"salt {run.request.minions[disarmed[0]]} ha_manager.arm" if disarmed else ""
