"""The rule of the watch: where docs/watch.md says that it acts, it may not stay idle."""

from tests.support.incidents.rules import BrokenRule


def is_on_duty(world):
    """Return whether the watch must end an outage as an operator would. Ask this before it checks.

    It leaves to the operator: nodes that a run holds, a stopped daemon, a node that the master cannot ask,
    and a skipped node that stalls writes. The player adds a failover that the operator has begun.
    """
    sim = world.sim
    skipped = world.pillar.get("skip", ())
    if any(world.nodes.report_facts(name)["busy"] for name in world.running):
        return False
    if any(name in world.running and sim.is_disturbed(name) for name in skipped):
        return False
    return all(world.is_connected(name) and sim.daemons[name].runs for name in world.running)


def check_duty(judge):
    """Judge the cluster after the watch has checked it."""
    try:
        judge.check_quorum()
        judge.check_traffic()
    except BrokenRule as broken:
        raise BrokenRule("watch", f"it did not end this: {broken}") from None
