"""If a node could rejoin while the others lose packets, status names first what brings the writes back."""

import pytest

from tests.support.simulator.majority_scenes import open_missed_failover, open_world
from tests.support.simulator.second_fault import Stalls, list_writers

pytestmark = pytest.mark.slow

MAJORITY, ALL = ["pve1", "pve2"], ["pve1", "pve2", "pve3"]
#: the most seconds without a write.
LIMIT_S = 30


def test_status_names_the_rejoin_if_no_failover_can_leave_the_loss():
    with open_missed_failover() as world:
        world.sim.lose("public", 5)
        world.boot("pve3")
        world.settle()

        assert "rejoin=True" in world.ask_status()["command"]


def test_a_stop_by_hand_frees_a_majority_whose_other_network_is_down_between_two_nodes():
    with open_world("minimum/3/generated") as world:
        world.sim.dead = {("lan", "pve2", "pve3")}
        world.sim.lose("ring0", 30)
        world.settle()
        *_, note, stop = world.ask_status()["also"]
        assert "can fail over if you stop Corosync on pve3" in note
        world.type(stop.strip())
        assert list_writers(world) == []

        assert world.follow(world.ask_status()["command"])["retcode"] == 0
        assert list_writers(world) == MAJORITY


@pytest.mark.parametrize(("design", "network"), [("guide", "private"), ("minimum", "ring0")])
def test_status_names_the_failover_of_a_stalled_majority_before_a_rejoin(design, network):
    with open_world(f"{design}/3/generated") as world:
        world.sim.daemons["pve3"].runs = False
        world.sim.lose(network, 30)
        world.settle()
        assert list_writers(world) == []
        for report in world.type("salt-call --local corosync.status", ALL):  # pve3 times no write
            assert "corosync.failover" in report["verdict"]["command"]

        stalls = Stalls(world)
        assert world.follow(world.ask_status()["command"])["retcode"] == 0
        assert list_writers(world) == MAJORITY and stalls.longest_s < LIMIT_S
        assert world.follow(world.ask_status()["command"])["retcode"] == 0
        assert list_writers(world) == ALL
