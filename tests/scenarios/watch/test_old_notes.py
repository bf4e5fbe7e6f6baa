"""What the watch has noted earlier neither undoes a typed failover nor holds back a rescue."""

import shutil

import pytest

from tests.support.simulator.failback_site import list_links
from tests.support.simulator.simulated_machine import Clock
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

HOUR_S = 3600
YEAR_S = 365 * 86400


def check(world):
    return world.run("corosync.watch_look")["result"]


def set_clock_back(monkeypatch, seconds):
    read = Clock.time
    monkeypatch.setattr(Clock, "time", lambda clock: read(clock) - seconds)


@pytest.mark.parametrize("gap", ["pause", "backup", "wrong clock"])
def test_a_typed_failover_stays_although_the_watch_has_missed_the_end_of_its_own(gap, tmp_path):
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        world = line.world
        line.cut_network("private")
        assert check(world) and world.watch_runs
        shutil.copytree(world.cache, tmp_path / "backup")
        check(world)
        line.bring_up("private")
        world.nodes.sleep(60)
        if gap == "pause":
            world.run("corosync.watch", pause="1h")
        assert world.run("corosync.failback")["retcode"] == 0
        if gap != "wrong clock":
            check(world)
        assert world.run("corosync.failover")["retcode"] == 0
        if gap == "backup":
            shutil.copytree(tmp_path / "backup", world.cache, dirs_exist_ok=True)
        elif gap == "wrong clock":
            for record in world.nodes.reached.values():
                record["since"] -= YEAR_S
        for _ in range(2):
            world.nodes.sleep(HOUR_S)
            assert check(world) == "watch-by-hand"
        assert list_links(world)[0] == "public"


@pytest.mark.parametrize(
    ("end", "back_s"), [("resumed", 3 * HOUR_S), ("expired", 3 * HOUR_S), ("expired unseen", YEAR_S)]
)
def test_an_old_date_revives_no_pause(end, back_s, monkeypatch):
    with open_watched_cluster("guide/2") as line:
        world = line.world
        world.run("corosync.watch", pause="1h")
        if end == "resumed":
            world.run("corosync.watch", resume=True)
        world.nodes.sleep(2 * HOUR_S)
        if end == "expired":
            check(world)
        set_clock_back(monkeypatch, back_s)
        line.cut_network("private")
        check(world)
        assert not line.outsiders


def test_a_corrected_clock_ends_no_pause(monkeypatch):
    with open_watched_cluster("guide/2") as line:
        line.world.run("corosync.watch", pause="7d")
        set_clock_back(monkeypatch, 2 * HOUR_S)
        line.cut_network("private")
        assert check(line.world) == "watch-paused"
