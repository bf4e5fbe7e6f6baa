"""Three simulated nodes whose steps are recorded, and the faults of their networks."""

import contextlib

from pve_corosync import conf
from pve_corosync.cluster.networks.write_guard import RUN_FIRST_S
from pve_corosync.pillar.link_options import rank_links

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

FAILOVER = "salt-run corosync.failover"
FAILBACK = "salt-run corosync.failback"
CONSOLE = "salt-call --local corosync.failover"
FAULTS = {
    "all cables": lambda sim, network: sim.lose(network, 30),
    "one cable": lambda sim, network: sim.lose(network, 20, "pve2"),
    "black hole": lambda sim, network: sim.drop_large(network),
}


@contextlib.contextmanager
def open_site(design="guide", pillar="generated"):
    with build_world(Sequence(design, 3, pillar)) as world:
        world.steps = []  # those that the nodes were told to execute
        execute = world.nodes.corosync_step

        def record_step(name, txn, step, **call):
            world.steps.append(step)
            return execute(name, txn, step, **call)

        world.nodes.corosync_step = record_step
        yield world


def run(world, line):
    return world.type(line, ["pve1"])[0]


def list_codes(report):
    return [item["code"] for item in report["findings"]]


def rank_networks(world, text):
    """Return the networks of a file's links, the preferred one first."""
    links = conf.parse(text).links()
    ranked = rank_links({number: link["options"] for number, link in links.items()})
    return [world.sim.nets[links[number]["addresses"]["pve1"]] for number in ranked]


def is_stable(world):
    sim = world.sim
    return not sim.muted | sim.shunned and all(
        sim.has_quorum(name) and not sim.is_disturbed(name) for name in sim.daemons
    )


def fail_over_and_repair(world, network):
    world.sim.dead.add(network)
    world.settle()
    assert run(world, FAILOVER if network == "private" else f"{FAILOVER} avoid-{network}")["retcode"] == 0
    world.sim.repair(network)
    world.settle()
    world.steps.clear()


def list_links(world):
    return rank_networks(world, world.sim.daemons["pve1"].local)


def leave_alone(world):
    """Let the nodes do what they do without an operator."""
    for _ in range(int(RUN_FIRST_S)):
        world.nodes.sleep(2)
        world.nodes.wake()
        world.fire_timers()
