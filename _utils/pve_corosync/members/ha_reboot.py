"""HA around the reboot of a node: its guests leave first, then HA is disarmed if it would reset the others.

Afterwards HA is armed, and the guests come back. The order matters (pve-ha-manager LRM.pm, Manager.pm): while
HA is disarmed it moves nothing, ignores the maintenance mode, and shuts down no guest with its node.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator

from pve_corosync import commands
from pve_corosync.cluster.loss import without
from pve_corosync.findings import found
from pve_corosync.judge import situation
from pve_corosync.members.procedure import Procedure, Stopped, stop_at
from pve_corosync.messages import phrase
from pve_corosync.run.ha_guard import HaGuard

#: seconds for HA to move all guests of a node, live and with their disks.
MOVE_S = 3600
#: seconds for HA to end a maintenance: two rounds, after a new manager has waited 120 s for its lock.
END_S = 180


def by_hand(node: str, member: str, disarms: bool, force: Iterable[str]) -> list[str]:
    """Return the same sequence as commands.

    :param member: the minion of another node. :param disarms: the others would lose quorum, with HA armed.
    """
    lines = [f"salt {member} ha_manager.maintenance {node}"]
    if disarms:
        lines.append(f"salt {member} ha_manager.disarm")
    lines.append(commands.command("reboot", node, force=force))
    if disarms:
        lines.append(f"salt {member} ha_manager.arm")
    return [*lines, f"salt {member} ha_manager.maintenance {node} enable=False"]


def empty(run: Procedure, node: str) -> None:
    """Have HA move its guests off a node, and keep it free.

    :raises Stopped: one stays there.
    """
    _tell_ha(run, node, enable=True)
    if here := run.wait_for(node, phrase("reboot/empty", node=node), MOVE_S, lambda: _still_there(run, node)):
        raise Stopped(phrase("reboot/not-empty", node=node, services=here))


def _still_there(run: Procedure, node: str) -> str:
    good, bad = run.ask([node], "ha_manager.at_reboot")
    if bad:
        return bad[node]
    if services := good[node]["services"]:
        return ", ".join(f"{name} ({state})" for name, state in services.items())
    return "" if good[node]["maintenance"] else phrase("reboot/not-clear")


def release(run: Procedure, node: str, outage: float, guard: HaGuard) -> None:
    """Disarm HA if the others lose quorum without a node; each node notes that it has to be armed again.

    :param outage: seconds that the node may be away. :raises Stopped: it stays armed.
    """
    cluster = run.cluster_in_force()
    loss = without(cluster, cluster.node(node))
    if loss is not None and not loss.losers:
        return
    stop_at(guard.before(outage, cluster))


def put_in_service(run: Procedure, node: str, guard: HaGuard, maintenance: bool) -> None:
    """Arm HA if a run has disarmed it, and have it begin to move back what it has moved away."""
    if findings := guard.after():
        run.add_findings(*findings)
        stop_at(findings)
    if maintenance:
        _tell_ha(run, node, enable=False)
        _wait_until_online(run, node)


def _wait_until_online(run: Procedure, node: str) -> None:
    """Wait until HA has ended the maintenance of a node; the command for that is only queued."""

    def missing() -> str:
        good, bad = run.ask([node], "ha_manager.at_reboot")
        if bad:
            return bad[node]
        state = good[node].get("state") or "online"  # an earlier release does not report it
        if good[node]["maintenance"] or state != "online":
            return phrase("reboot/not-online", node=node)
        return ""

    run.ports.say(phrase("reboot/until-online", node=node))
    if left := run.wait_for(node, phrase("reboot/online", node=node), END_S, missing):
        raise Stopped(left)


def _tell_ha(run: Procedure, node: str, enable: bool) -> None:
    others = [name for name in run.request.nodes if name != node]
    member = situation.choose_writer(others, run.cluster_now())
    text = phrase("reboot/clear" if enable else "reboot/back", node=node)
    run.on(member, text, "ha_manager.maintenance", {"node": node, "enable": enable, "timeout": 0})


@contextlib.contextmanager
def naming_maintenance(run: Procedure, node: str) -> Iterator[None]:
    """Report at the end of a block, also if the work stops in it, that HA keeps a node free still."""
    try:
        yield
    except Stopped:
        _warn_of_maintenance(run, node)
        raise
    _warn_of_maintenance(run, node)


def _warn_of_maintenance(run: Procedure, node: str) -> None:
    good = run.ask([node], "ha_manager.at_reboot", {}, run.settings["gather_timeout"])[0]
    if good.get(node, {}).get("maintenance"):
        command = f"salt {run.request.minions[node]} ha_manager.maintenance {node} enable=False"
        run.add_findings(found("reboot-maintenance", node=node, command=command))


def arm_command(run: Procedure) -> str:
    """Return what arms HA, "" if it is armed."""
    off = [name for name, node in run.cluster_now().answered.items() if node.disarmed]
    return f"salt {run.request.minions[off[0]]} ha_manager.arm" if off else ""
