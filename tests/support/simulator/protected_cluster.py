"""A simulated cluster on the pillar of ``protect=True``, and what an operator does to it."""

import contextlib

from pve_corosync import conf, pillar_generator
from pve_corosync.plan.plan import Step

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.watch_duty import WATCH
from tests.support.incidents.world import build_world


@contextlib.contextmanager
def open_cluster(setup="guide/2", protect=True):
    """Yield the world of a sound cluster with the pillar of ``protect=True``, or with the plain one.

    :param setup: ``DESIGN/NODES``.
    """
    with build_world(Sequence.parse(f"{setup}/generated")) as world:
        if protect:
            world.pillar.update(generate_pillar(world, protect=True))
            succeed(world, "apply")
        yield world


def generate_pillar(world, protect=False):
    answers = {minion: world.nodes.report_facts(name) for minion, name in world.node_of.items()}
    return pillar_generator.adopt(answers, "pve*", protect=protect)[0]


def run(world, call):
    return world.type(f"salt-run corosync.{call}")[0]


def succeed(world, call):
    report = run(world, call)
    assert report["retcode"] == 0, f"{call}: {report.get('summary')}"
    return report


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def cut(world, *networks):
    """Let exactly these networks be down, for a minute."""
    world.sim.dead = set(networks)
    world.settle()
    world.nodes.sleep(60)


def enforce_links(world):
    """Run a highstate on each node; return the results of ``ring_layout``."""
    return [world.highstate(name)["corosync.ring_layout"] for name in world.running]


def let_watch_act(world):
    world.pillar["watch"] = WATCH
    for _ in range(3):
        run(world, "watch_look")
        world.nodes.sleep(2 * WATCH["healthy_for"])


def raise_version(world):
    """Do to corosync.conf what any join or edit by hand does."""
    file = conf.parse(world.sim.daemons["pve1"].cluster)
    file.set_version(file.version + 1)
    world.sim.take(Step("cluster", file.version, file.text, ""))
    world.settle()


def list_name_networks(world):
    return {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}


def list_stalled(world):
    return [name for name in world.running if world.sim.is_disturbed(name)]


def get_version(world):
    return world.sim.daemons["pve1"].version
