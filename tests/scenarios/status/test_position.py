"""Status, highstate, the watch and a console agree on where a cluster is."""

import pytest

from tests.support.incidents import pillar_edits
from tests.support.incidents.preference import find_preferred
from tests.support.incidents.rules import find_routes
from tests.support.simulator.protected_cluster import (
    cut,
    enforce_links,
    generate_pillar,
    get_version,
    let_watch_act,
    list_name_networks,
    list_stalled,
    open_cluster,
    raise_version,
    run,
    succeed,
)

pytestmark = pytest.mark.slow
both_pillars = pytest.mark.parametrize("protect", [True, False], ids=["protected", "one link"])


@both_pillars
def test_the_watch_fails_over_although_the_pillar_already_wants_degraded(protect):
    with open_cluster(protect=protect) as world:
        world.pillar["layout"] = "degraded"
        assert run(world, "status")["in_force"] == ["nominal"]
        cut(world, "private")
        let_watch_act(world)
        assert list_name_networks(world) == {"public"}
        assert find_preferred(world.sim, "pve1") == "public"


@pytest.mark.parametrize("has_joined", [False, True])
def test_a_new_ring_in_the_pillar_does_not_make_degraded_active(has_joined):
    with open_cluster("recommended/2") as world:
        if has_joined:
            raise_version(world)
        pillar_edits.add_ring(world, "bulk")
        report = run(world, "status")
        assert (report["in_force"], report["verdict"]["kind"]) == ([], "pillar-changed")


@both_pillars
def test_status_and_restart_agree_before_the_return_by_the_pillar_is_applied(protect):
    with open_cluster(protect=protect) as world:
        cut(world, "private")
        succeed(world, "failover")
        world.pillar["layout"] = "degraded"
        assert all(row["result"] for row in enforce_links(world))
        cut(world)
        world.pillar["layout"] = "nominal"
        assert run(world, "status")["in_force"] == [run(world, "restart test=True")["layout"]] == ["degraded"]


@pytest.mark.parametrize("has_joined", [False, True])
def test_status_and_highstate_agree_on_a_failover_that_moved_only_the_names(has_joined):
    with open_cluster() as world:
        del world.pillar["layouts"]["degraded"]["links"][1]["priority"]
        cut(world, "private")
        succeed(world, "failover degraded")
        if has_joined:
            raise_version(world)
        cut(world)
        before = get_version(world)
        assert run(world, "status")["in_force"] == ["degraded"]
        assert all(row["result"] for row in enforce_links(world))
        assert (get_version(world), list_name_networks(world)) == (before, {"public"})


def test_a_failover_that_has_kept_the_links_outlasts_a_new_version():
    with open_cluster("guide/3") as world:
        world.power_off("pve3")
        cut(world, "private")
        let_watch_act(world)
        assert find_preferred(world.sim, "pve1") == "private"
        raise_version(world)
        assert run(world, "status")["in_force"] == ["degraded"]


@pytest.mark.parametrize("left_network", ["works", "is down"])
def test_a_rejoin_counts_no_fallback_on_a_network_that_was_left(left_network):
    rejoin = "salt-call --local corosync.apply rejoin=True"
    with open_cluster("recommended/3", protect=False) as world:
        pillar_edits.add_ring(world, "bulk")
        world.pillar["leave_lossy_links"] = True
        succeed(world, "apply")
        world.power_off("pve3")
        world.settle()
        succeed(world, "failover avoid-ring0 skip=pve3 until=2h why=work")
        world.sim.lose("bulk", 40)
        cut(world, *["ring0"] * (left_network == "is down"))
        world.boot("pve3")
        world.settle()
        world.type(rejoin, ["pve3"])
        assert list_stalled(world) == [] and not world.sim.has_quorum("pve3")
        world.follow(world.ask_status()["command"])
        world.type(rejoin, ["pve3"])
        assert list_stalled(world) == [] and world.sim.has_quorum("pve3")


@pytest.mark.parametrize(
    ("setup", "work", "failed", "traffic"),
    [
        ("recommended/2", "avoid-ring0", "bulk", {"lan"}),
        ("guide/2", "degraded", "public", {"public"}),
    ],
)
def test_during_announced_work_the_watch_leaves_a_second_network_but_never_returns(
    setup, work, failed, traffic
):
    with open_cluster(setup) as world:
        succeed(world, f"failover {work} until=2h why=work")
        planned = run(world, "status")["planned"]
        cut(world, failed)
        let_watch_act(world)
        assert set(find_routes(world.sim, world.running).values()) == traffic
        cut(world)
        let_watch_act(world)
        assert run(world, "status")["planned"]["until"] == planned["until"]


@both_pillars
def test_a_generated_degraded_moves_migration_off_link_0_although_link_1_is_preferred(protect):
    with open_cluster("home lab, cable as link 0/3", protect=False) as world:
        world.pillar["layouts"]["nominal"]["links"][1]["priority"] = 5
        succeed(world, "apply")
        world.pillar.update(generate_pillar(world, protect))
        succeed(world, "apply")
        cut(world, "cable")
        succeed(world, "failover degraded")
        assert set(find_routes(world.sim, world.running).values()) == {"lan"}
