"""A simulated cluster that has failed over, and what highstate does on it."""

import contextlib

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.network_designs import list_failover_rules
from tests.support.simulator.simulated_minion import Minion

#: a design, and a network of it: one with a link, the names' without a link, and that of migration alone.
OUTAGES = [("guide/2", "private"), ("recommended/3", "lan"), ("guide, migration network/3", "bulk")]


@contextlib.contextmanager
def failed_over(design="guide/2", network="private", arguments=""):
    """Yield a cluster that has left a network, which is still down, and its state before."""
    with build_world(Sequence.parse(f"{design}/generated")) as world:
        before = describe(world)
        set_down(world, network)
        assert world.type(f"salt-run corosync.failover {arguments}")[0]["result"] == "reached"
        assert describe(world) != before
        world.pillar["failback"] = "auto"
        yield world, before


def set_down(world, *networks):
    world.sim.dead = set(networks)
    world.settle()


def describe(world):
    """Return the links and addresses that the nodes use, and the files with networks in them."""
    daemons = world.sim.daemons.values()
    nodes = [
        (
            {n: (row, daemon.priority(n)) for n, row in sorted(daemon.links.items())},
            daemon.published,
            daemon.hosts[daemon.name],
        )
        for daemon in daemons
    ]
    return repr([nodes, world.nodes.datacenter_cfg, list_failover_rules(world.nodes.cluster_fw)])


def run_highstate(world):
    for name in world.running:
        assert [row for row in world.highstate(name).values() if row["result"] is not True] == []


def assert_stays(world, reason):
    before = describe(world)
    assert ask(world) == reason
    run_highstate(world)
    assert describe(world) == before


def open_site(design="guide/2"):
    return build_world(Sequence.parse(f"{design}/generated"))


def ask(world, node="pve1"):
    return Minion(world.nodes, node, world.pillar).call("corosync.failback_due")["waits_for"]
