"""Simulated clusters and past runs, and the verdict on them."""

from pve_corosync.diagnosis import verdict

from tests.support.builders.clusters import as_cluster, layouts_of
from tests.support.package_layout import REPO
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

GOLDEN_FILE = REPO / "tests/unit/messages/words/verdict.txt"
TWO, THREE = ("pve1", "pve2"), ("pve1", "pve2", "pve3")
AT = 1763900000.0


def all_layouts(nodes, more=None):
    given = pillar(nodes)
    given["layouts"] |= more or {}
    return layouts_of(given)


def judge(sim, nodes=TWO, more_layouts=None, observed=None, **more):
    known = all_layouts(nodes, more_layouts)
    observed = sim.observed() if observed is None else observed
    observed |= {"refusals": more.pop("refusals", {})}
    return verdict.verdict(as_cluster(observed), known, "nominal", **{"now": AT} | more)


def sim(links=None, nodes=TWO, **more):
    return simulation.Sim(links or {0: "vrack"}, nodes, **more)


def run(layout, result, hour=0.0, **more):
    end = AT - 3600 * hour
    row = {"jid": "7", "layout": layout, "result": result, "begun_at": end - 60, "ended_at": end, "codes": []}
    return row | {"by": "root"} | more


def off(*names, links=None, nodes=THREE, **more):
    """These nodes have no power: neither corosync nor a minion."""
    world = sim(links, nodes, silent=names, **more)
    for name in names:
        world.daemons[name].runs = False
    return world


def format_heading(test):
    """Return the heading of a test's section in the golden file."""
    return test.removeprefix("test_").replace("_", " ")
