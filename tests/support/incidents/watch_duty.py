"""The rules of the watch.

watch Where docs/watch.md says that it acts, it may not stay idle.
mode  After a check, status and ``corosync.watch`` show the same mode.
mail  If it leaves a cluster without quorum for five minutes, root has a mail that says so. The same
      holds if it leaves traffic for an hour on a network that loses packets beside a backup.
"""

import re

from pve_corosync.messages import format_message

from tests.support.incidents.rules import BrokenRule
from tests.support.simulator.timeline import Timeline

WATCH = {"failover": "auto", "home": "auto", "healthy_for": 60, "at_most": 100}
#: the default of ``boot_grace``.
GRACE_S = 300
MAIL_S = 300
LOSS_MAIL_S = 3600


def is_booting(world):
    """Return whether all running nodes are within the grace."""
    return all(world.nodes.clock - world.sim.daemons[name].booted < GRACE_S for name in world.running)


def may_await_late_port(world):
    """Return whether some nodes are within the grace, and all older ones have quorum."""
    older = [name for name in world.running if world.nodes.clock - world.sim.daemons[name].booted >= GRACE_S]
    return older != world.running and all(map(world.sim.has_quorum, older))


def is_on_duty(world):
    """Return whether the watch must end an outage as an operator would. Ask this before it checks.

    It leaves to the operator: nodes that a run holds, a stopped daemon, a node that the master cannot ask,
    and a skipped node that stalls writes. The player adds a failover that the operator has begun. After a
    boot of all nodes, it waits.
    """
    sim = world.sim
    skipped = world.pillar.get("skip", ())
    if is_booting(world) or any(world.nodes.report_facts(name)["busy"] for name in world.running):
        return False
    if any(name in world.running and sim.is_disturbed(name) for name in skipped):
        return False
    return all(world.is_connected(name) and sim.daemons[name].runs for name in world.running)


def has_stopped_for_outage(world, report):
    """Return whether a check has begun a run that failed, and a network now keeps nodes from writing."""
    sim = world.sim
    can_write = all(sim.has_quorum(name) and not sim.network_seconds(name) for name in world.running)
    return bool(report.get("steps") and report["retcode"]) and not can_write


def check_next_run(called):
    """After a run that a failed network has stopped, the next check is enough to begin the next one.

    :param called: the functions that the watch has called since.
    """
    before = called[: called.index("corosync.stage")] if "corosync.stage" in called else []
    if (checks := before.count("corosync.watch_facts")) > 1:
        raise BrokenRule("watch", f"after its run had stopped for an outage, it checked {checks} times")


def check_mode(world):
    Timeline(world)._note_beacons()
    rows = [world.run(function).get("watch") for function in ("corosync.watch", "corosync.status")]
    if all(rows) and len({(row["state"], row["armed"]) for row in rows}) > 1:
        raise BrokenRule("mode", f"corosync.watch says {rows[0]['text']!r}, and status {rows[1]['text']!r}")


def is_left_without_quorum(world, report):
    """Return whether a check has begun no run, although it has reached a cluster without quorum."""
    is_reached = "decision" in report and any(map(world.is_connected, world.running))
    return is_reached and not report.get("steps") and not any(map(world.sim.has_quorum, world.running))


def check_mail(world):
    subjects = [message["Subject"] for _node, message in world.nodes.mails]
    if not subjects or format_message("quorum/none") not in subjects[-1]:
        raise BrokenRule("mail", f"there has been no quorum for {MAIL_S} s, and root has only {subjects}")


def check_loss_mail(world, network):
    """Root knows of a fault of a network; a mail on a failover to it does not count."""
    subjects = [message["Subject"] for _node, message in world.nodes.mails]
    as_target = format_message("mail-subject/failover", target=network, time="")
    if not any(network in re.findall(r"[\w-]+", subject.replace(as_target, "")) for subject in subjects):
        raise BrokenRule("mail", f"{network} has lost packets for an hour, and root has only {subjects}")


def check_duty(judge):
    """Judge the cluster after the watch has checked it."""
    try:
        judge.check_quorum()
        judge.check_traffic()
    except BrokenRule as broken:
        raise BrokenRule("watch", f"it did not end this: {broken}") from None
