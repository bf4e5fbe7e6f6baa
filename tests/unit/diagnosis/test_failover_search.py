"""failover_search: which layout brings the quorum back, and without whom; what a typed run says of it."""

import pytest
from pve_corosync.diagnosis import failover_search
from pve_corosync.messages import format_message

from tests.support.builders.clusters import as_cluster, layouts_of
from tests.support.simulator.simulation import OTHER_KEY, version_of

pytestmark = pytest.mark.slow

THREE = ["pve1", "pve2", "pve3"]
FIVE = ["pve1", "pve2", "pve3", "pve4", "pve5"]


@pytest.fixture
def cut(plain_world):
    def build(nodes=THREE, links=None, dead=("vrack",), **fault):
        """The vRack is down, and the last node has a fault of its own."""
        world = plain_world(nodes, links, dead=dead)
        vars(world.sim.daemons[nodes[-1]]).update(fault)
        return world

    return build


def search(world, observed=None):
    return failover_search.search_failover(
        layouts_of(world.pillar), as_cluster(observed or world.sim), "nominal"
    )


def quorate(sim):
    return [group for group in sim.partitions() if sim.quorate(group)]


# ---- a fault of one node is a price ------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ("corosync is stopped", "corosync-stopped"),
        ("corosync has failed", "corosync-stopped"),
        ("corosync hangs", "runtime-unreadable"),
        ("the key is missing", "authkey-missing"),
        ("the key is another one", "authkey-differs"),
        ("the disk is full", "disk-full"),
        ("the minion is silent", "node-silent"),
        ("it is off", "node-silent"),
        ("no address on the second network", "address-absent"),
    ],
)
def test_the_others_fail_over_without_a_node_that_has_a_fault_of_its_own(cut, fault, code):
    world = cut()
    world.sim.harm("pve3", fault)
    found = search(world)
    assert (found.layout, found.strategy, found.skip) == ("degraded", "live", ("pve3",))
    assert found.skip_reasons["pve3"].code == code
    verdict = world.ask_status()
    assert verdict["command"] == "salt-run corosync.failover skip=pve3"
    world.follow(verdict["command"])
    assert quorate(world.sim) == [["pve1", "pve2"]]


@pytest.mark.parametrize("fault", ["/etc/pve is not mounted", "/etc/pve hangs"])
def test_a_node_without_etc_pve_is_not_skipped(cut, fault):
    """Without quorum the local files are written first; its cluster file follows."""
    world = cut()
    world.sim.harm("pve3", fault)
    assert search(world).skip == ()
    world.follow(world.ask_status()["command"])
    assert quorate(world.sim) == [THREE]


def test_a_reload_is_preferred_to_a_restart_of_all_daemons(cut):
    assert search(cut(runs=False)).strategy == "live"
    all_stopped = cut(dead=())
    for daemon in all_stopped.sim.daemons.values():
        daemon.runs = False
    assert search(all_stopped).strategy == "restart"


def test_the_failover_that_skips_fewer_nodes_wins(cut):
    world = cut(FIVE, key=OTHER_KEY)
    world.sim.silent.add("pve1")
    found = search(world)
    assert sorted(found.skip) == ["pve1", "pve5"]
    assert {node: reason.code for node, reason in found.skip_reasons.items()} == {
        "pve1": "node-silent",
        "pve5": "authkey-differs",
    }


def test_without_votes_there_is_no_failover_and_the_reason_is_a_code(cut):
    found = search(cut(nodes=THREE[:2], key=None))
    assert (found.layout, found.skip, found.skip_reasons) == ("", (), {})
    assert [reason.code for reason in found.reasons["degraded"]] == ["authkey-missing"]
    found = search(cut(links={0: "vrack", 1: "public"}, dead=("vrack", "public")))
    assert {reason.code for reason in found.reasons["degraded"]} == {"nothing-to-add"}


def test_a_wrong_address_of_the_pillar_is_named_and_keeps_no_node_away(cut):
    """The card of pve3 is gone, and its other address is wrong."""
    world = cut(dead=card("pve3"))
    world.pillar["nodes"]["pve3"]["addresses"]["public"] = "198.51.100.99"
    status = world.run("corosync.status")
    keys = [item["data"]["key"] for item in status["findings"] if item["code"] == "pillar-mismatch"]
    assert keys == ["corosync:nodes:pve3:addresses:public"]
    assert world.follow(status["verdict"]["command"])["result"] == "reached"
    assert world.sim.has_quorum("pve3")


def card(name):
    """What is dead if a node has lost its card on the vRack."""
    return [("vrack", name, other) for other in THREE if other != name]


# ---- never quorum on two sides -----------------------------------------------------------------------------


@pytest.mark.parametrize("key", ["two_node: 1", "expected_votes: 2", "last_man_standing: 1"])
def test_no_node_is_skipped_if_a_minority_can_have_quorum(cut, key):
    world = cut(key=None)
    for daemon in world.sim.daemons.values():
        text = daemon.local.replace(
            "provider: corosync_votequorum\n", f"provider: corosync_votequorum\n  {key}\n"
        )
        daemon.local = daemon.cluster = daemon.text = text
    assert search(world).skip == () and not search(world).layout


def test_no_node_is_skipped_after_pvecm_expected(cut):
    world = cut(key=None)
    seen = world.sim.observed()
    seen["nodes"]["pve1"]["quorum"]["expected"] = 1
    assert not search(world, seen).layout


def test_a_node_that_has_quorum_is_never_skipped(cut):
    """pve1 and pve2 have it, and pve2 takes no reload: without it pve1 would change sides for a moment."""
    world = cut(dead={("vrack", "pve3", "pve1"), ("vrack", "pve3", "pve2")})
    world.sim.daemons["pve2"].key = None
    assert quorate(world.sim) == [["pve1", "pve2"]]
    found = search(world)
    assert not found.layout
    assert [reason.code for reason in found.reasons["degraded"]] == ["authkey-missing"]


def test_no_node_is_left_between_two_sides(cut):
    """pve5 has a full disk, and meets pve1 on the vRack: beside it no membership of all others is stable."""
    pairs = {("vrack", one, two) for one in FIVE for two in FIVE if one < two} - {("vrack", "pve1", "pve5")}
    world = cut(FIVE, dead=pairs, full=True)
    assert sorted(search(world).skip) == ["pve1", "pve5"]
    world.follow(world.ask_status()["command"])
    assert quorate(world.sim) == [["pve2", "pve3", "pve4"]]


# ---- what is typed -----------------------------------------------------------------------------------------


def test_a_failover_typed_without_skip_writes_nothing_and_names_the_command_that_works(cut):
    world = cut(key=None)
    before = {name: daemon.local for name, daemon in world.sim.daemons.items()}
    report = world.run("corosync.apply", "degraded")
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert {
        name: daemon.local for name, daemon in world.sim.daemons.items()
    } == before and not world.nodes.locks
    assert report["verdict"]["command"] == world.ask_status()["command"]
    price = format_message("price", node="pve3", why=format_message("price/authkey-missing"))
    assert price in report["verdict"]["text"]
    assert report["verdict"]["also"] == [format_message("failover/price", nodes=["pve3"])]


def test_each_node_does_its_part_of_the_same_failover(cut):
    world = cut(key=None)
    report = world.follow("salt-call --local corosync.apply nominal", ["pve1"])
    assert report["verdict"]["command"] == "salt-call --local corosync.failover degraded skip=pve3"
    world.follow(report["verdict"]["command"])
    assert quorate(world.sim) == [["pve1", "pve2"]]
    assert version_of(world.sim.daemons["pve3"].local) == 5
