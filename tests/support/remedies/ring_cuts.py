"""The ring fails in the middle of a task: a failover must work wherever a network would help.

The cut happens in a copy, so that the task goes on in a world that has not seen it.
"""

import itertools

from pve_corosync.findings import errors

from tests.support.world_copy import try_in_copy

#: the commands that the operator types after the cut, each as status names it.
COMMANDS = 3


def try_cut(premises):
    """Return what goes wrong if the network that Corosync sends on fails now; "" if nothing does."""
    return try_in_copy(premises.world, lambda: _cut_ring(premises))


def _cut_ring(premises):
    world, sim = premises.world, premises.sim
    nodes = [name for name in premises.list_quorate() if name in world.present]
    has_lost_card = any(network in world.pillar["nodes"]["pve1"]["addresses"] for network, _node in sim.gone)
    if len(nodes) < 2 or sim.dead or has_lost_card:  # the guide's cluster has two networks
        return ""
    ring = sim.rank_connected(*nodes[:2])[0]
    premises.set_dead(ring)
    for _ in range(COMMANDS):
        if _is_rescued(sim, nodes):
            return ""
        world.nodes.sleep(10)
        verdict = world.ask_status()
        report = world.follow(verdict["command"]) or {"findings": []}
    if _is_rescued(sim, nodes):
        return ""
    codes = [item["code"] for item in errors(report["findings"])]
    return f"no failover ends a cut of {ring}: {verdict['text']} {verdict['command']} {' '.join(codes)}"


def _is_rescued(sim, nodes):
    """Return whether the nodes have quorum, and reach each other by their names."""
    for one, two in itertools.permutations(nodes, 2):
        if not sim.has_quorum(one) or not sim.alive(sim.nets[sim.daemons[two].published], one, two):
            return False
    return True
