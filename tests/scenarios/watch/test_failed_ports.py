"""A failed test of a link's port orders the spare networks, and never withholds the last failover."""

import contextlib

import pytest

from tests.support.simulator.simulated_firewall import FIREWALL_ON
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def cut_off_beside_silent_spares(design, *spares):
    """Yield a watched cluster whose pve2 has lost its link, while its routed spare networks are down."""
    with open_watched_cluster(f"{design}/3") as line:
        line.world.nodes.cluster_fw = FIREWALL_ON
        line.sim.routed = frozenset(spares)
        line.cut_network(*spares, *(("private", "pve2", peer) for peer in ("pve1", "pve3")))
        yield line


def test_status_puts_the_repair_first_and_its_command_works_afterwards():
    with cut_off_beside_silent_spares("guide", "public") as line:
        world = line.world
        world.pillar["watch"] = False
        before = world.ask_status()
        assert "after_repair" not in before and world.follow(before["command"])["result"] == "refused"

        verdict = world.ask_status()

        assert (verdict["command"], verdict["after_repair"]) == (before["command"], ["public"])
        line.bring_up("public")
        assert world.follow(world.ask_status()["command"])["retcode"] == 0
        assert not line.outsiders


@pytest.mark.parametrize("repaired", ["public", "lan"])
def test_the_watch_keeps_trying_each_network_at_intervals(repaired):
    with cut_off_beside_silent_spares("one link, two spares", "public", "lan") as line:
        line.watch(300)
        assert line.outsiders == ["pve2"]
        assert len({layout for layout, _skip in line.world.watch_runs}) == 2
        assert len(line.world.watch_runs) < 15

        line.bring_up(repaired)
        line.watch(600, lambda: not line.outsiders)

        assert not line.outsiders
