"""A node joins by its highstate while the rest of the cluster goes on: with backups, or with a dead node."""

import contextlib

import pytest

from tests.support.incidents import rules
from tests.support.incidents.reinstallation import add_reactor, reinstall
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

pytestmark = pytest.mark.slow

CONTAINER, VM = "pve1/lxc/109.conf", "pve1/qemu-server/200.conf"
#: as ``pvecm.guests`` returns them. A snapshot adds a section to the file, and so does a container's backup.
GUESTS = {CONTAINER: "1", VM: "2"}


@contextlib.contextmanager
def open_cluster(count, design="guide"):
    with build_world(Sequence.parse(f"{design}/{count}/generated")) as world:
        add_reactor(world)
        yield world


def run_highstate(world, name):
    """Return whether all states of a node succeed, and their comments in one line."""
    states = world.highstate(name).values()
    return all(row["result"] for row in states), " ".join(" ".join(row["comment"] for row in states).split())


def reinstall_with_change(world, name, guests):
    """Reinstall a node; the cluster has other ``guests`` from the moment at which it joins."""
    world.nodes.guests = GUESTS
    reinstall(world, name)
    join = world.nodes.pvecm_add

    def join_meanwhile(*args, **options):
        world.nodes.guests = guests
        return join(*args, **options)

    world.nodes.pvecm_add = join_meanwhile


@pytest.mark.parametrize(
    "guests", [GUESTS | {CONTAINER: "3"}, GUESTS | {"pve3/lxc/110.conf": "3"}], ids=["backup", "new guest"]
)
def test_work_on_guests_during_the_join_fails_no_highstate(guests):
    with open_cluster(3) as world:
        reinstall_with_change(world, "pve2", guests)
        is_good, comment = run_highstate(world, "pve2")
        assert is_good and "109.conf" not in comment, comment
        assert world.ask_status()["kind"] == "healthy"


def test_a_guest_that_vanishes_during_the_join_fails_it():
    with open_cluster(3) as world:
        reinstall_with_change(world, "pve2", {VM: "2"})
        report = world.run("corosync.rebuild", "pve2")
        failures = [
            (item["code"], item["data"]) for item in report["findings"] if item["severity"] == "error"
        ]
        assert (report["retcode"], failures) == (1, [("rebuild-guests", {"paths": [CONTAINER]})])


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("way", ["highstate", "command", "after a removal"])
def test_a_node_joins_during_a_failover_that_keeps_the_dead_network_as_link_0(count, way):
    """``protect=True`` writes such layouts."""
    with open_cluster(count) as world:
        nominal, degraded = (world.pillar["layouts"][name] for name in ("nominal", "degraded"))
        first, second = ({"network": layout["primary"]} for layout in (nominal, degraded))
        nominal["links"], degraded["links"] = {0: first, 1: second}, {0: first, 1: second | {"priority": 2}}
        assert world.run("corosync.apply")["retcode"] == 0
        world.sim.dead = {"private"}
        world.settle()
        assert world.run("corosync.failover")["retcode"] == 0
        reinstall(world, "pve2")
        if way == "after a removal":
            assert world.run("corosync.remove", "pve2", force="remove-no-quorum")["retcode"] == 0
        if way == "command":
            assert world.run("corosync.rebuild", "pve2")["retcode"] == 0
        else:
            is_good, comment = run_highstate(world, "pve2")
            assert is_good, comment
        assert world.run("corosync.status")["in_force"] == ["degraded"]
        again = world.run("corosync.rebuild", "pve2")
        assert (again["retcode"], again["layout"]) == (0, "degraded")
        world.sim.dead = set()
        world.settle()
        assert all(run_highstate(world, name)[0] for name in world.sim.daemons)
        assert {world.sim.nets[row.published] for row in world.sim.daemons.values()} == {"public"}
        assert world.run("corosync.failback")["retcode"] == 0
        assert world.ask_status()["kind"] == "healthy"


def test_a_repeated_rebuild_keeps_a_failover_that_has_moved_only_the_names():
    with open_cluster(2, "recommended") as world:
        layouts = world.pillar["layouts"]
        layouts["degraded"] = layouts["nominal"] | {"primary": "ring1"}
        assert world.run("corosync.failover", "degraded")["retcode"] == 0
        reinstall(world, "pve2")
        for _ in range(2):
            report = world.run("corosync.rebuild", "pve2")
            assert (report["retcode"], report["layout"]) == (0, "degraded")
        assert {world.sim.nets[row.published] for row in world.sim.daemons.values()} == {"ring1"}


@pytest.mark.parametrize(
    ("reachable", "chosen"),
    [(["ring0", "ring1", "lan"], "lan"), (["ring0", "ring1"], "ring0"), (["ring1"], "ring1"), ([], "lan")],
)
def test_a_node_joins_by_an_address_that_it_reaches(reachable, chosen):
    with open_cluster(2, "recommended") as world:
        reinstall(world, "pve2")
        world.nodes.open = {(world.sim.address(network, "pve1"), 22) for network in reachable}
        summary = world.run("corosync.rebuild", "pve2", test=True)["summary"]
        assert f"through pve1 ({world.sim.address(chosen, 'pve1')})" in summary


def replace_hardware(world, dead, new):
    """Leave a cluster that lists a dead node and has never heard of a new one, which is in the pillar."""
    world.power_off(new)
    world.settle()
    assert world.nodes.pvecm_delnode("pve1", name=new)["changed"]
    world.power_off(dead)
    reinstall(world, new)


def forget_node(world, name):
    del world.node_of[world.pillar["nodes"].pop(name)["minion"]], world.sim.daemons[name]
    world.pillar.pop("skip", None)
    world.sim.silent.discard(name)


def test_a_new_node_joins_beside_an_offline_one_by_the_advice_of_the_refusal():
    with open_cluster(4) as world:
        replace_hardware(world, dead="pve3", new="pve4")
        is_good, comment = run_highstate(world, "pve4")
        assert not is_good and "pve3" in comment and "corosync:skip" in comment
        assert rules.list_quorate(world.sim) == ["pve1", "pve2"]

        world.pillar["skip"] = ["pve3"]
        world.nodes.sleep(300)
        is_good, comment = run_highstate(world, "pve4")
        assert is_good, comment
        assert world.run("corosync.remove", "pve3")["result"] == "removed"
        forget_node(world, "pve3")
        assert world.ask_status()["kind"] == "healthy"

        world.sim.dead = {"private"}
        assert world.run("corosync.failover")["retcode"] == 0
        world.sim.dead = set()
        assert world.run("corosync.failback")["retcode"] == 0
        assert rules.list_quorate(world.sim) == ["pve1", "pve2", "pve4"]


def test_the_survivor_of_two_is_advised_to_remove_the_offline_node_first():
    with open_cluster(3) as world:
        replace_hardware(world, dead="pve2", new="pve3")
        (item,) = [
            row for row in world.run("corosync.rebuild", "pve3")["findings"] if row["severity"] == "error"
        ]
        assert item["code"] == "rebuild-silent" and "salt-run corosync.remove pve2" in item["text"]
        report = world.run("corosync.remove", "pve2", force="remove-no-quorum")
        assert report["result"] == "removed", report["findings"]
        forget_node(world, "pve2")
        assert world.run("corosync.rebuild", "pve3")["result"] == "rebuilt"
