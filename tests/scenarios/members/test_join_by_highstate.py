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
def open_cluster(count):
    with build_world(Sequence.parse(f"guide/{count}/generated")) as world:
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
