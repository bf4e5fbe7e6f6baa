"""Command lines of salt-ssh on a simulated cluster."""

from pve_corosync.adapters import salt_module

from tests.support.simulator.simulated_machine import replaced


def type_over_ssh(world, line):
    """Return the reports of ``salt-ssh [-L] NODES CALL``.

    The simulated nodes run one after the other, so one that waits for the others goes on after them.
    """
    _program, target, *call = (word for word in line.split() if word != "-L")
    nodes = target.split(",")
    minions = tuple(world.pillar["nodes"][name]["minion"] for name in nodes)
    from_wrapper = [
        (salt_module, "over_ssh", lambda: True),
        (salt_module, "list_ssh_targets", lambda: minions),
    ]
    command = f"salt-call {' '.join(call)}"
    with replaced(from_wrapper):
        return [
            world.type(command, [name])[0] if report["result"] == "waiting" else report
            for name, report in zip(nodes, world.type(command, nodes))
        ]
