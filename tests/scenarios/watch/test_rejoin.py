"""The watch brings back a node that it has skipped, or whose Corosync has quit on an old file."""

import contextlib
import copy

import pytest

from tests.support.incidents.rules import Judge
from tests.support.simulator.timeline import NEVER, open_watched_cluster

pytestmark = pytest.mark.slow

RINGS = ("ring0", "ring1")


@contextlib.contextmanager
def open_without_pve3(setup="recommended/3", networks=RINGS, **policy):
    """Yield a cluster whose watch has failed over while pve3 was off."""
    with open_watched_cluster(setup, **policy) as line:
        line.world.power_off("pve3")
        line.cut_network(*networks)
        line.watch(60, lambda: not line.outsiders)
        assert [skip for _layout, skip in line.world.watch_runs] == [["pve3"]] and not line.outsiders
        yield line


def boot_pve3(line, *repaired):
    """If a ring is repaired, its Corosync meets the others and quits. Otherwise it runs alone."""
    for name in (*repaired, "pve3"):
        line.bring_up(name)
    assert line.outsiders == ["pve3"] and line.sim.daemons["pve3"].runs == (not repaired)
    line.begin()


def count_rejoins(line):
    return line.world.called.count("corosync.apply")


def list_codes(line):
    return [tag.rpartition("/")[2] for tag, _data in line.world.events if "/watch/" in tag]


@pytest.mark.parametrize("repaired", [RINGS, ()], ids=["its Corosync has quit", "its Corosync runs alone"])
def test_a_skipped_node_is_a_member_after_its_boot_and_the_failback_restores_all(repaired):
    with open_without_pve3(home="auto", healthy_for=120) as line:
        boot_pve3(line, *repaired)
        line.watch(60, lambda: not line.outsiders)
        assert not line.outsiders and count_rejoins(line) == 1
        assert list_codes(line)[-2:] == ["watch-rejoin", "watch-rejoined"]
        for network in RINGS:
            line.bring_up(network)
        line.watch(400)
        Judge(line.world).check_return()
        assert line.reports[-1]["result"] == "watch-healthy" and line.world.ask_status()["kind"] == "healthy"


def test_a_node_that_has_missed_an_upgrade_is_synced_before_it_rejoins():
    with open_without_pve3() as line:
        line.world.miss_upgrade("pve3")
        boot_pve3(line, *RINGS)
        line.watch(60, lambda: not line.outsiders)
        called = line.world.called
        assert not line.outsiders and called.index("saltutil.sync_all") < called.index("corosync.apply")


@pytest.mark.parametrize("failover", ["auto", "degraded"])
def test_the_name_of_a_node_that_has_rejoined_leaves_the_network_that_is_still_down(failover):
    with open_without_pve3("guide/3", ["private"], failover=failover, home="auto", healthy_for=60) as line:
        boot_pve3(line)
        line.watch(120)
        assert not line.outsiders
        Judge(line.world).check_traffic()
        assert line.world.run("corosync.watch")["watch"]["failovers"] == 1
        line.bring_up("private")
        line.watch(400)
        Judge(line.world).check_return()


@pytest.mark.parametrize("failover", ["auto", "degraded"])
def test_the_failback_is_named_and_works_once_the_node_has_rejoined(failover):
    with open_without_pve3("guide/3", ["private"], failover=failover, healthy_for=60) as line:
        boot_pve3(line, "private")
        line.watch(200)
        decision = line.reports[-1]["decision"]
        assert decision["code"] == "watch-home-ready"
        assert line.world.follow(decision["remedy"])["retcode"] == 0
        Judge(line.world).check_return()


def test_a_master_that_has_lost_its_cache_brings_the_node_back_too():
    with open_without_pve3() as line:
        line.world.clear_cache()
        boot_pve3(line, *RINGS)
        line.watch(60)
        assert not line.outsiders


def test_a_node_that_a_change_of_the_timers_has_skipped_comes_back():
    with open_watched_cluster("recommended/3", protect=True) as line:
        line.world.pillar["watch"]["boot_grace"] = 0
        line.cut_power(ring0=10, ring1=NEVER, pve3=120)  # ring0 counts its pongs until after the first check
        line.watch(119)
        assert "watch-lift-timers" in list_codes(line)
        line.watch(240)
        assert not line.outsiders and count_rejoins(line) == 1


def stop_corosync(line):
    line.world.nodes.service_stop("pve3", "corosync")


def skip_in_pillar(line):
    line.world.pillar["skip"] = ["pve3"]


def pause(line):
    line.world.run("corosync.watch", pause=3600)


def disarm(line):
    line.world.pillar["watch"]["failover"] = None


def remove_from_cluster(line):
    line.world.power_off("pve3")
    assert line.world.run("corosync.remove", "pve3")["retcode"] == 0
    line.world.boot("pve3")


def change_facts(line, node, change):
    facts = line.sim.facts
    line.sim.facts = lambda name, group: (change if name == node else dict)(facts(name, group))


def run_pmxcfs_in_local_mode(line):
    local = {"writable": True, "members": {"nodename": "pve3", "version": 0, "nodelist": {}}}
    change_facts(line, "pve3", lambda facts: facts | {"pmxcfs": facts["pmxcfs"] | local})


def expect_fewer_votes(line):
    change_facts(line, "pve1", lambda facts: facts | {"quorum": facts["quorum"] | {"expected": 2}})


@pytest.mark.parametrize(
    "intervene",
    [
        stop_corosync,
        skip_in_pillar,
        pause,
        disarm,
        remove_from_cluster,
        run_pmxcfs_in_local_mode,
        expect_fewer_votes,
    ],
)
def test_the_watch_starts_no_corosync_against_the_will_of_an_administrator(intervene):
    with open_without_pve3() as line:
        boot_pve3(line, *() if intervene in (stop_corosync, remove_from_cluster) else RINGS)
        intervene(line)
        line.watch(70)
        assert count_rejoins(line) == 0


@pytest.mark.parametrize(("repaired", "rejoins"), [((), 0), (RINGS, 1)], ids=["it runs alone", "it has quit"])
def test_a_node_that_an_operator_has_skipped_is_left_to_the_operator_unless_it_quits(repaired, rejoins):
    with open_watched_cluster("recommended/3") as line:
        line.world.power_off("pve3")
        line.cut_network(*RINGS)
        assert line.world.run("corosync.failover", skip="pve3")["retcode"] == 0
        boot_pve3(line, *repaired)
        line.watch(70)
        assert count_rejoins(line) == rejoins and bool(line.outsiders) != bool(rejoins)


@contextlib.contextmanager
def open_with_restored_node(setup, node):
    """Yield a cluster in which a node has booted a snapshot from before the watch lifted the timers."""
    with open_watched_cluster(setup, protect=True) as line:
        world, daemon = line.world, line.sim.daemons[node]
        on_disk = ("local", "cluster", "hosts", "disk", "etc_pve", "etc_pve_version")
        snapshot = copy.deepcopy({key: getattr(daemon, key) for key in on_disk})
        record = world.nodes.reached.get(node)
        line.cut_network("ring1")
        line.watch(60)
        world.power_off(node)
        line.bring_up("ring1")
        vars(daemon).update(snapshot)
        world.nodes.reached[node] = record
        line.bring_up(node)
        assert daemon.has_quit
        line.begin()
        yield line


@pytest.mark.parametrize(("setup", "node"), [("recommended/3", "pve3"), ("recommended/2", "pve2")])
def test_a_node_that_was_rolled_back_to_a_snapshot_comes_back(setup, node):
    with open_with_restored_node(setup, node) as line:
        line.watch(60, lambda: not line.outsiders)
        assert not line.outsiders and len({row.local for row in line.sim.daemons.values()}) == 1
        assert "watch-rejoined" in list_codes(line)


def test_a_restored_node_does_not_end_the_lowered_votes_of_its_only_peer():
    with open_with_restored_node("recommended/2", "pve2") as line:
        lowered = {"expected": 1, "quorum": 1, "quorate": True}
        change_facts(line, "pve1", lambda facts: facts | {"quorum": facts["quorum"] | lowered})
        line.watch(60)
        assert "watch-rejoin" not in list_codes(line)


def test_a_node_whose_watchdog_runs_out_goes_before_the_rejoin_of_another():
    with open_watched_cluster("recommended/5", protect=True) as line:
        line.world.pillar["watch"]["boot_grace"] = 0
        line.cut_power(ring1=NEVER, pve5=NEVER)
        line.watch(119)
        line.bring_up("pve5")
        line.sim.daemons["pve4"].ha = {"armed": True, "configured": True}
        line.sim.dead |= {("ring0", "pve4", peer) for peer in ("pve1", "pve2", "pve3", "pve5")}
        line.settle()
        line.begin()
        line.watch(200, lambda: "pve4" not in line.outsiders)
        assert "pve4" not in line.outsiders and count_rejoins(line) == 0
        line.watch(300)
        assert not line.outsiders


def test_a_rejoin_that_fails_is_reported_and_tried_again_ever_more_rarely():
    with open_without_pve3() as line:
        boot_pve3(line, *RINGS)
        line.world.nodes.stage_says["pve3"] = "the disk is read-only"
        line.watch(200)
        assert 3 <= count_rejoins(line) <= 5 and line.outsiders == ["pve3"]
        refusals = [data for tag, data in line.world.events if tag.endswith("/watch-refused")]
        assert "the disk is read-only" in refusals[0]["text"]
        line.world.nodes.stage_says.clear()
        line.watch(600, lambda: not line.outsiders)
        assert not line.outsiders
        for function in ("journal", "report"):
            assert line.world.run(f"corosync.{function}")["retcode"] == 0


@pytest.mark.parametrize(
    "is_off", [False, pytest.param(True, marks=pytest.mark.nightly)], ids=["its rejoin fails", "it is off"]
)
def test_root_gets_a_mail_when_a_pair_has_lacked_a_node_for_an_hour(is_off):
    with open_with_restored_node("recommended/2", "pve2") as line:
        line.world.nodes.mails.clear()
        line.world.nodes.stage_says["pve2"] = "the disk is read-only"
        if is_off:
            line.world.power_off("pve2")
        line.watch(4200)
        assert "pve1" in line.outsiders and len(line.world.nodes.mails) == 1
