"""The README shows the pillar that setup writes, and docs/networks.md its failovers."""

import re

import pytest
import yaml

from tests.support import golden
from tests.support.incidents import rules
from tests.support.package_layout import REPO

SETUP = "recommended/3/generated"
FAULTS = {"`ring0`": ["ring0"], "both rings": ["ring0", "ring1"], "`lan`": ["lan"], "`bulk`": ["bulk"]}
TRAFFIC = {"names": "node names", "migration": "migration and replication"}


@pytest.fixture
def install(design_world):
    """A function that returns a new protected cluster, and the text of its pillar."""

    def open_protected(setup=SETUP):
        world = design_world(setup)
        text = world.run("corosync.pillar", "pve*", protect=True)["data"]
        world.pillar.update(yaml.safe_load(text)["corosync"])
        assert world.run("corosync.apply")["retcode"] == 0
        return world, text

    return open_protected


def describe_failover(world, networks):
    """Fail over after a cut; return the cells for the layout and for what has moved."""
    routes, file = rules.find_routes(world.sim, world.running), world.sim.daemons["pve1"].text
    world.sim.dead = set(networks)
    world.settle()
    report = world.run("corosync.failover")
    assert report["retcode"] == 0
    after = rules.find_routes(world.sim, world.running)
    moved = []
    if file != world.sim.daemons["pve1"].text:
        moved.append("Corosync")
    for user, words in TRAFFIC.items():
        if routes[user, "pve1", "pve2"] != after[user, "pve1", "pve2"]:
            moved.append(words)
    return f"`{report['layout']}` | {', '.join(moved)}"


def test_the_installed_pillar_is_the_one_that_setup_writes(install):
    _world, text = install("guide/2/generated")
    written = yaml.safe_load(text.replace("private", "vrack"))["corosync"]
    shown = yaml.safe_load(
        re.search(r"(?s)```yaml\n(.*?)```", (REPO / "README.md").read_text(encoding="utf-8"))[1]
    )
    site = {"cluster_name": None, "nodes": None}
    assert shown["corosync"] | site == written | site


def test_the_failovers_of_the_installed_pillar_are_those_that_run(install):
    rows = ""
    for down, networks in FAULTS.items():
        world, _text = install()
        rows += f"| {down} | {describe_failover(world, networks)} |\n"
    page = REPO / "docs/networks.md"
    table = r"(?m)^\| `ring0` \|.*\n(?:\|.*\n)+"
    assert re.search(table, page.read_text(encoding="utf-8"))
    golden.same(page, re.sub(table, rows, page.read_text(encoding="utf-8")))
