"""What the tests of the firewall rules do to a ``Scenario`` of three nodes."""

import itertools

from pve_corosync.plan.plan import Step
from pve_corosync.tools import firewall_table

from lab.standins.firewall_lib import ruleset
from tests.support.simulator import simulated_firewall, simulation

THREE = ("pve1", "pve2", "pve3")


def apply_state(world, names=THREE):
    """Return the results of the firewall state on some nodes."""
    results = [world._get_minion(name).apply_state("pve_firewall.managed") for name in names]
    assert ruleset.list_errors(world.nodes.cluster_fw or "") == []
    return results


def is_settled(world):
    return not any(row["changes"] for row in apply_state(world))


def has_ssh(world, network="vrack"):
    return all(world.nodes.passes_ssh(network, *pair) for pair in itertools.permutations(THREE, 2))


def edit_by_hand(world, links):
    version = 1 + world.sim.daemons["pve1"].version
    world.sim.take(Step("cluster", version, simulation.conf(links, THREE, version), ""))
    world.settle()


def load_table_of_an_earlier_release(world, peers):
    text = firewall_table.nft_text(firewall_table.nft_wanted(peers, [], "peers"))
    text = "".join(line for line in text.splitlines(keepends=True) if "@contacted" not in line)
    text = text.replace("set contacted", "set unused")
    for daemon in world.sim.daemons.values():
        daemon.disk = daemon.disk | {simulated_firewall.TABLE_FILE: text.encode()}
        daemon.disk |= {simulated_firewall.UNIT_LINK: b""}
    world.settle()
