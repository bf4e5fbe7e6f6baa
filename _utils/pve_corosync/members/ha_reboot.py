"""HA handling for a reboot: move the node's guests away, then disarm HA if it would reset other nodes.

Afterwards HA is armed, and the guests move back. The order matters (pve-ha-manager LRM.pm, Manager.pm): while
HA is disarmed it moves nothing, ignores the maintenance mode, and shuts down no guest with its node.
"""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync import commands
from pve_corosync.cluster.ha_evacuation import STALL_S, Evacuation, is_in_maintenance
from pve_corosync.cluster.quorum_loss import predict_loss
from pve_corosync.findings import Finding, found
from pve_corosync.members.procedure import Procedure, Stopped, stop_on_findings
from pve_corosync.messages import format_message
from pve_corosync.run.ha_guard import HaGuard

#: seconds for HA to move all guests off a node, live and with their disks. After that the run stops.
MOVE_S = 3600
#: seconds for HA to end a node's maintenance mode. That takes two rounds of the HA manager, and a new manager
#: may first wait 120 s for its lock. A run that undoes its changes also waits this long for the guests to
#: move back.
END_S = 180
#: seconds for a node to read the log of a failed migration.
ERROR_S = 30


def list_manual_commands(node: str, member: str, disarms: bool, force: Iterable[str]) -> list[str]:
    """Return the commands with which the operator evacuates a node, reboots it, and restores HA by hand.

    :param member: The minion id of another node, which runs the HA commands.
    :param disarms: Whether HA must be disarmed, because it is armed and the other nodes would lose quorum.
    """
    lines = [f"salt {member} ha_manager.maintenance {node}"]
    if disarms:
        lines.append(f"salt {member} ha_manager.disarm")
    lines.append(commands.command("reboot", node, force=force))
    if disarms:
        lines.append(f"salt {member} ha_manager.arm")
    return [*lines, f"salt {member} ha_manager.maintenance {node} enable=False"]


def wait_until_empty(run: Procedure, node: str) -> None:
    """Wait until HA has moved its guests off a node in maintenance mode.

    :raises Stopped: a guest remains on the node.
    """
    evacuation = Evacuation(run.backend.elapsed())
    announced: set[str] = set()

    def describe_pending() -> str:
        responses, failures = run.ask([node], "ha_manager.at_reboot")
        if failures:
            return failures[node]
        evacuation.observe(responses[node], run.backend.elapsed())
        pending = _describe_remaining(responses[node])
        if evacuation.failing:
            raise Stopped(_explain_failure(run, node, evacuation))
        if evacuation.is_stalled:
            raise Stopped(format_message("reboot/stalled", node=node, services=pending, seconds=STALL_S))
        if pending and pending not in announced:
            announced.add(pending)
            run.backend.report_progress(format_message("reboot/until-empty", node=node, services=pending))
        return pending

    if remaining := run.wait_for(node, format_message("reboot/empty", node=node), MOVE_S, describe_pending):
        raise Stopped(format_message("reboot/not-empty", node=node, services=remaining))


def _describe_remaining(report: dict) -> str:
    """Describe the HA services that are still on a node, or say that it is not in maintenance mode yet.

    Return "" if the node is empty and in maintenance mode.

    :param report: The node's result of ``ha_manager.at_reboot``.
    """
    if services := report["services"]:
        return ", ".join(f"{name} ({state})" for name, state in services.items())
    return "" if is_in_maintenance(report) else format_message("reboot/not-clear")


def _explain_failure(run: Procedure, node: str, evacuation: Evacuation) -> str:
    service = evacuation.failing[0]
    kwargs = {"service": service, "seconds": min(run.backend.elapsed() - evacuation.started_at, MOVE_S)}
    error = run.ask([node], "ha_manager.migration_error", kwargs, ERROR_S)[0].get(node, {}).get("cause")
    key = "reboot/migration-failed" if error else "reboot/migration-failed/no-task"
    return format_message(key, node=node, service=service, error=error)


def disarm_if_needed(run: Procedure, node: str, outage: float, guard: HaGuard) -> None:
    """Disarm HA unless the other nodes are known to keep quorum while this node reboots.

    Each node records that HA must be armed again.

    :param outage: The seconds for which the node may be offline.
    :raises Stopped: HA could not be disarmed.
    """
    cluster = run.observe_active_layout()
    loss = predict_loss(cluster, cluster.node(node))
    if loss is not None and not loss.losers:
        return
    stop_on_findings(guard.before(outage, cluster))


def wait_until_online(run: Procedure, node: str) -> None:
    """Wait until HA has ended a node's maintenance mode. The command that ends it only queues a request."""

    def describe_pending() -> str:
        responses, failures = run.ask([node], "ha_manager.at_reboot")
        if failures:
            return failures[node]
        # The state is "" for a node that HA's manager does not list.
        state = responses[node]["state"] or "online"
        if responses[node]["maintenance"] or state != "online":
            return format_message("reboot/not-online", node=node)
        return ""

    run.backend.report_progress(format_message("reboot/until-online", node=node))
    if pending := run.wait_for(node, format_message("reboot/online", node=node), END_S, describe_pending):
        raise Stopped(pending)


def describe_unsettled(run: Procedure, node: str) -> str:
    """Describe the services that HA still has to start on a node, or move back to it.

    The result is one line of text: "" if there are no such services, or the error if the node could not be
    asked.
    """
    responses, failures = run.ask([node], "ha_manager.at_reboot")
    unsettled = (responses.get(node) or {}).get("unsettled", {})
    return failures.get(node) or ", ".join(f"{name} {state}" for name, state in unsettled.items())


def wait_for_guests(run: Procedure, node: str) -> None:
    """Wait until HA has moved a node's guests back after an aborted evacuation.

    A timeout raises no error. It appears as a failed row in the report.
    """
    run.backend.report_progress(format_message("reboot/until-guests", node=node))
    text = format_message("reboot/in-service", node=node)
    run.wait_for(node, text, END_S, lambda: describe_unsettled(run, node))


def set_maintenance(run: Procedure, node: str, enable: bool) -> bool:
    """Ask HA to begin or end a node's maintenance mode, without waiting. Return whether that is a change."""
    text = format_message("reboot/clear" if enable else "reboot/back", node=node)
    call = {"node": node, "enable": enable, "timeout": 0}
    return run.run_on_node(run.choose_other_node(node), text, "ha_manager.maintenance", call)["changed"]


def describe_maintenance(run: Procedure, node: str) -> Finding:
    """Return the warning that a node is still in maintenance mode.

    The command that ends the mode runs on another node, so it also works while this node is offline.
    """
    minion = run.request.minions[run.choose_other_node(node, run.last_seen)]
    command = commands.salt([minion], f"ha_manager.maintenance {node} enable=False")
    return found("reboot-maintenance", node=node, command=command)


def report_displaced_guests(run: Procedure, node: str) -> None:
    """Add findings if a rebooted node is still in maintenance mode, or HA does not move its guests back."""
    responses = run.ask([node], "ha_manager.at_reboot", {}, run.settings["gather_timeout"])[0]
    report = responses.get(node, {})
    if report.get("maintenance"):
        run.add_findings(describe_maintenance(run, node))
    for service, place in (report.get("staying") or {}).items():
        run.add_findings(found("reboot-stays", node=node, service=service, place=place))


def format_arm_command(run: Procedure) -> str:
    """Return the command that arms HA; "" if HA is not disarmed."""
    disarmed = [name for name, node in run.observe_cluster().answered.items() if node.disarmed]
    return f"salt {run.request.minions[disarmed[0]]} ha_manager.arm" if disarmed else ""
