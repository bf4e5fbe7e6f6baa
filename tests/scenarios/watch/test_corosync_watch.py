"""The watch on a master whose nodes are a model: what is asked, kept, told, started, and said to it."""

import contextlib
import errno
import json
import os
import pathlib

import pytest
from pve_corosync.adapters import kept_pillar, managed_cluster
from pve_corosync.messages import format_finding, format_message
from pve_corosync.node.upgrade import UNDER_WAY
from pve_corosync.run import name_phase
from pve_corosync.run.planning import plan_request
from pve_corosync.watch import action, check
from pve_corosync.watch.store import WatchStore

from tests.support.incidents.world import CALL_S, COMMAND_S, Master
from tests.support.simulator.simulated_cluster import ARMED, member

POLICY = {"failover": "degraded", "hold": 2, "home": "auto"}
CHECK = "corosync.watch_facts"
THREE = ("pve1", "pve2", "pve3")


@pytest.fixture
def world(request, plain_world):
    world = plain_world(getattr(request, "param", ("pve1", "pve2")))
    world.pillar["watch"] = POLICY
    return world


def look(world):
    return world.run("corosync.watch_look", minion="pve1.site.example")


def watch(world, **arguments):
    return world.run("corosync.watch", **arguments)


def list_tags(world):
    return [tag.rpartition("/")[2] for tag, _ in world.events if "/watch/" in tag]


def count_checks(world):
    return world.called.count(CHECK)


def list_work(world):
    """What was asked of the nodes besides their facts and a timed write."""
    return [name for name in world.called if name != "corosync.time_write" and not name.endswith("facts")]


def count_down(world):
    """The seconds until the next check that no event starts."""
    return round(world.next_check - world.now, 2)


def open_cluster(world):
    """The cluster as another process of the master has it."""
    return managed_cluster.ManagedCluster(Master(world, ""), "prod", None)


def before_call(world, function, action):
    """Do something once, just before the master publishes a function; for a check, the second one."""
    publish = world.publish

    def publish_later(minions, name, *args):
        if name == function and (name != CHECK or CHECK in world.called):
            world.publish = publish
            action()
        return publish(minions, name, *args)

    world.publish = publish_later


def refuse_certificates(world):
    world.pillar["certificates"] = "renew"
    world.nodes.returns["pve_certs.update", "pve1"] = "disk full"


def test_a_pause_is_kept_and_ended(world):
    world.sim.dead.add("vrack")
    assert watch(world, pause=3600)["watch"]["paused_s"] == 3600
    assert look(world)["result"] == "watch-paused"
    told = watch(world, resume=True)["watch"]
    assert told["armed"] and told["paused_s"] == 0


def test_a_pause_that_looks_like_a_time_of_day_says_how_long_it_is(world):
    (report,) = world.type("salt-run corosync.watch pause=22:00")
    assert report["watch"]["paused_s"] == 1320 and "22 min" in report["summary"]


def test_the_end_of_a_pause_is_looked_at(world):
    look(world)
    assert count_down(world) == 3300
    watch(world, pause=60)
    assert count_down(world) == 60
    watch(world, resume=True)
    assert count_down(world) == 0
    watch(world, pause=7 * 86400)
    assert count_down(world) == 3300, "the nodes would take a pause without checks for a dead master"
    look(world)
    assert count_down(world) == 3300


@pytest.mark.parametrize(
    "words", [{"pause": -1}, {"pause": "long"}, {"pause": "8d"}, {"resume": "maybe"}, {"puase": 3}]
)
def test_wrong_words_are_refused(world, words):
    assert watch(world, **words)["retcode"] == 2


def test_status_and_fleet_tell_of_a_reactor_that_hears_nobody(world):
    """What ``corosync_heard`` keeps of each sign of life, as the master's other runners read it."""

    def seen():
        (row,) = world.run("corosync.fleet")["clusters"]
        report = world.run("corosync.status")
        assert report["retcode"] == 0, report["summary"]
        assert report["watch"]["state"] == row["watch"]["state"] == watch(world)["watch"]["state"]
        return row["watch"]["state"], "watch-unheard" in [item["code"] for item in report["findings"]]

    assert seen() == ("silent", True)
    folder = pathlib.Path(world.cache, "pve-corosync") / "watch"
    folder.mkdir(exist_ok=True)
    for name in ("pve1", "pve2"):
        (folder / f"{name}.site.example.seen").touch()
        os.utime(folder / f"{name}.site.example.seen", (world.now, world.now))
    assert seen() == ("armed", False)


# ---- a look


def test_a_cut_is_looked_at_twice_and_the_whole_way_is_gone(world):
    world.sim.dead.add("vrack")
    report = look(world)
    assert (report["retcode"], report["result"]) == (0, "watch-failover"), report
    assert count_checks(world) == 2
    assert world.watch_runs == [("degraded", [])]
    first = [CHECK, "corosync.ping"] * 2 + ["corosync.stage", "corosync.step"]  # they ping the substitute
    assert world.called[:6] == first, "planned from what the last check saw"
    times = report["times"]
    order = ["first_look", "dead_since", "last_look", "decided", "links", "way"]
    assert times.pop("process") and sorted(times, key=lambda name: (times[name], order.index(name))) == order
    assert times["decided"] - times["dead_since"] == pytest.approx(POLICY["hold"] + 2 * CALL_S)
    assert list_tags(world) == ["watch-second-look", "watch-failover", "ended"]
    end = world.events[-1][1]
    assert end["ok"] is True and end["cluster"] == "prod"
    headline = end["steps"]["way"]["report"].splitlines()[0]
    assert headline.startswith("prod ") and "public" in headline
    told = watch(world)["watch"]
    assert told["armed"] and told["failovers"] == 1 and told["last"]["ok"] and told["goal"] is None


def test_a_planned_failover_stays_until_its_time_is_over(world):
    report = world.run("corosync.apply", "degraded", until="60d", why="OVH ticket 4711", progress=False)
    assert report["result"] == "reached", report
    until = world.nodes.reached["pve1"]["until"]
    for dead in ({"vrack"}, set(), {"vrack"}, set()):
        world.sim.dead = dead
        report = look(world)
        assert report["result"] == "watch-planned" and "OVH ticket 4711" in report["summary"]
        assert count_down(world) == 60  # another end may be given
        world.nodes.sleep(700)
    assert world.watch_runs == []
    world.nodes.sleep(until - 20 - world.now)  # it waits for the end itself
    assert look(world)["result"] == "watch-healing"
    assert world.now == pytest.approx(until + 2 * CALL_S, abs=0.01)
    world.nodes.sleep(600)
    assert look(world)["result"] == "watch-home"
    assert world.watch_runs == [("nominal", [])]
    assert world.nodes.reached["pve1"]["until"] is None


def test_a_healthy_cluster_costs_one_question_and_is_told_once(world):
    for _ in range(3):
        assert look(world)["result"] == "watch-healthy"
    assert count_checks(world) == 3 and list_tags(world) == ["watch-healthy"] and world.watch_runs == []
    world.nodes.sleep(301)
    look(world)
    assert list_tags(world) == ["watch-healthy"] * 2


def test_a_node_whose_answer_has_not_the_shape_of_one_counts_as_silent(world):
    answer = world.nodes.corosync_watch_facts("pve2")
    world.nodes.returns["corosync.watch_facts", "pve2"] = answer | {
        "facts": answer["facts"] | {"runtime": [1]}
    }
    report = look(world)
    assert (report["retcode"], report["result"]) == (0, "watch-silent"), report
    assert "pve2" in report["summary"] and world.watch_runs == []


def test_a_silent_node_is_no_dead_network(world):
    world.sim.dead.add("vrack")
    world.sim.silent.add("pve2")
    report = look(world)
    assert report["result"] == "watch-silent" and world.watch_runs == []


@pytest.mark.parametrize("world", [THREE], indirect=True)
def test_two_of_three_go_without_the_dead_one_that_the_pillar_skips(world):
    world.sim.silent.add("pve3")
    world.sim.dead.add("vrack")
    world.pillar["skip"] = ["pve3"]
    report = look(world)
    assert (report["retcode"], report["result"]) == (0, "watch-failover"), report
    assert not [
        name for name, nodes, _arguments in world.calls if "pve3" in nodes and name in list_work(world)
    ]
    assert world.watch_runs == [("degraded", ["pve3"])]


@pytest.mark.parametrize("fault", ["silent", "stopped"])
@pytest.mark.parametrize("world", [THREE], indirect=True)
def test_two_of_three_that_lost_quorum_go_without_the_third(world, fault):
    world.sim.daemons["pve3"].runs = False
    world.sim.silent = {"pve3"} if fault == "silent" else set()
    assert look(world)["result"] in ("watch-silent", "watch-daemon"), "they have quorum"
    assert set(list_work(world)) <= {"corosync.ping"}
    world.sim.dead.add("vrack")
    report = look(world)
    assert (report["retcode"], report["result"]) == (0, "watch-failover"), report
    assert world.watch_runs == [("degraded", ["pve3"])]
    assert [group for group in world.sim.partitions() if world.sim.quorate(group)] == [["pve1", "pve2"]]
    assert look(world)["result"] in ("watch-silent", "watch-daemon"), "nothing is left"
    assert len(world.watch_runs) == 1


@pytest.mark.parametrize("world", [THREE], indirect=True)
def test_what_follows_the_links_is_gone_on_with_without_the_third(world):
    world.sim.silent.add("pve3")
    world.sim.dead.add("vrack")
    refuse_certificates(world)
    assert look(world)["retcode"] == 1
    world.nodes.sleep(20)
    world.nodes.returns.clear()
    report = look(world)
    assert (report["retcode"], report["result"]) == (0, "watch-go-on"), report
    assert world.watch_runs == [("degraded", ["pve3"])] * 2


@pytest.mark.parametrize("world", [(*THREE, "pve4")], indirect=True)
def test_half_of_the_votes_moves_nothing(world):
    """The others may have quorum together, or get it from a master of their own."""
    world.sim.silent |= {"pve3", "pve4"}
    world.sim.dead.add("vrack")
    assert look(world)["result"] == "watch-silent"
    assert set(list_work(world)) == {"corosync.ping", "corosync.note_watch"}


def test_a_node_that_has_not_joined_yet_is_no_silent_one(world):
    world.pillar["nodes"]["pve3"] = member("pve3", 3)
    assert look(world)["result"] == "watch-healthy"


def test_a_network_that_is_back_at_the_second_look_stops_it(world):
    world.sim.dead.add("vrack")
    before_call(world, CHECK, world.sim.dead.clear)
    assert look(world)["result"] == "watch-healthy"
    assert world.watch_runs == []


def test_a_move_that_fails_is_told_with_its_reason_and_tried_again_later(world):
    world.sim.dead.add("vrack")
    world.nodes.stage_says = {"pve1": "disk full"}
    report = look(world)
    assert report["retcode"] == 1 and [item["code"] for item in report["findings"]] == ["watch-refused"]
    assert "disk full" in report["steps"]["links"]["report"] and "corosync.step" not in list_work(world)
    assert count_down(world) == 10


def test_the_reactor_is_told_when_the_nodes_were_asked(world):
    """An answer takes a while, and what changed in it may not have been seen."""
    asked = world.now + COMMAND_S
    look(world)
    note = json.loads(pathlib.Path(world.cache, "pve-corosync/watch/pve1.site.example.json").read_text())
    assert note["looked"] == asked < world.now


def test_a_node_that_is_being_upgraded_is_no_silent_one(world):
    world.nodes.returns["corosync.watch_facts", "pve2"] = UNDER_WAY
    report = look(world)
    assert report["result"] == "watch-silent" and world.watch_runs == []
    assert report["summary"] == format_finding("watch-silent", "upgrade", {"nodes": ["pve2"]})[0]


@pytest.mark.parametrize("why", ["watch-silent", "watch-run-under-way", "watch-paused"])
def test_a_look_that_could_tell_nothing_is_made_up_for(world, why):
    """Nothing changes on the nodes when its reason is over: no event would start the look that goes home."""
    world.sim.dead.add("vrack")
    assert look(world)["result"] == "watch-failover"
    world.sim.dead.clear()
    world.nodes.sleep(600)
    assert look(world)["result"] == "watch-healing"
    assert count_down(world) == 600 - CALL_S, "the mail on the failover has taken one call"
    world.nodes.sleep(600)
    with contextlib.ExitStack() as stack:
        if why == "watch-silent":
            world.sim.silent.add("pve2")
        elif why == "watch-paused":
            watch(world, pause=60)
        else:
            stack.enter_context(open_cluster(world).lock())
        assert look(world)["result"] == why
    assert world.next_check - world.now == pytest.approx(60 * (why == "watch-paused"), abs=3)
    world.sim.silent.clear()
    world.nodes.sleep(60)
    assert look(world)["result"] == "watch-home"


def test_a_node_that_is_dead_for_days_is_asked_for_more_and_more_rarely(world):
    world.sim.silent.add("pve2")
    pauses = []
    for _ in range(5):
        look(world)
        pauses.append(world.next_check - world.now)
        world.nodes.sleep(max(10, pauses[-1]) - COMMAND_S - 2 * CALL_S)
    # A pause is as long as the node has been silent, and each check waits 5 s for it.
    assert pauses == pytest.approx([0, 15, 34, 60, 60], abs=1)


def test_a_suspicion_lives_from_look_to_look(world, monkeypatch):
    """A hold that is longer than a process waits: the events of what is wrong still carry it on."""
    monkeypatch.setattr(check, "WAIT_S", 0.5)
    world.sim.dead.add("vrack")
    assert look(world)["result"] == "watch-second-look"
    assert count_down(world) == 0


@pytest.mark.parametrize("way", ["there", "home"])
def test_a_process_that_is_killed_in_an_act_leaves_a_look_that_is_due(world, monkeypatch, way):
    """The links are whole by then, nothing is wrong on any node: no event would end what was begun."""
    world.sim.dead.add("vrack")
    if way == "home":
        look(world)
        world.sim.dead.clear()
        look(world)
        world.nodes.sleep(600)

    def killed(*_words, **_how):
        raise SystemExit(1)

    monkeypatch.setattr(name_phase, "move_primary", killed)
    with pytest.raises(SystemExit):
        look(world)
    assert world.next_check is not None and world.next_check <= world.now + 10


def test_links_without_what_follows_are_gone_on_with(world):
    world.sim.dead.add("vrack")
    refuse_certificates(world)
    report = look(world)
    assert report["retcode"] == 1 and len(world.watch_runs) == 1
    world.nodes.sleep(10)
    world.nodes.returns.clear()
    report = look(world)
    assert (report["retcode"], report["result"]) == (0, "watch-go-on")
    assert watch(world)["watch"]["failovers"] == 1


def test_the_last_try_of_what_follows_names_the_command(world):
    """Nobody tries it again by itself then, and that is what the event says."""
    world.sim.dead.add("vrack")
    refuse_certificates(world)
    told = []
    for _ in range(5):
        (item,) = [row for row in look(world)["findings"] if row["code"] != "watch-certificates"]
        told.append(item["remedy"])
        world.nodes.sleep(600)
    assert all("tries again by itself" in text for text in told[:-1])
    assert told[-1].endswith(" salt-run corosync.failover")


def test_where_the_master_has_other_clusters_the_commands_name_this_one(world, monkeypatch):
    world.pillar["watch"] = {}
    world.sim.dead.add("vrack")
    known = {"pve1": "prod", "pve2": "prod", "web1": "web"}
    monkeypatch.setattr(check.lookup, "read", lambda _folder: known)
    report = look(world)
    wanted = "salt-run corosync.failover cluster=prod"
    assert report["decision"]["remedy"] == world.events[-1][1]["remedy"] == wanted


def test_while_one_process_looks_another_one_ends_at_once(world):
    kept = WatchStore(Master(world, ""), "prod")
    with kept.lock() as free:
        assert free
        assert look(world)["result"] == "already"
    assert count_checks(world) == 0


def test_a_failover_of_an_operator_goes_first(world):
    world.sim.dead.add("vrack")
    with open_cluster(world).lock(has_outage=lambda: True):
        assert look(world)["result"] == "watch-run-under-way"
    assert world.watch_runs == []


@pytest.mark.parametrize(
    ("call", "first", "second"),
    [(CHECK, "watch-failover", "watch-healing"), ("corosync.step", "watch-run-under-way", "watch-failover")],
)
def test_of_two_masters_one_moves_the_cluster(world, tmp_path, call, first, second):
    """The other master comes to it during the hold, or while a run of this one holds the nodes."""
    world.sim.dead.add("vrack")
    results = []

    def look_from_other_master():
        own, world.cache = world.cache, str(tmp_path)
        results.append(look(world)["result"])
        world.cache = own

    before_call(world, call, look_from_other_master)
    results.append(look(world)["result"])
    assert results == [first, second] and len(world.watch_runs) == 1


@pytest.mark.slow
def test_a_pause_holds_for_one_master_and_the_other_one_fails_back(world, tmp_path):
    world.sim.dead.add("vrack")
    look(world)
    watch(world, pause=3600)
    world.sim.dead.clear()
    assert look(world)["result"] == "watch-paused"
    world.cache = str(tmp_path)
    look(world)
    world.nodes.sleep(600)
    assert look(world)["result"] == "watch-home"


@pytest.mark.slow
def test_a_run_finishes_in_spite_of_a_pause_and_touches_neither_ha_nor_the_daemons(world):
    daemons = world.sim.daemons.values()
    for daemon in daemons:
        daemon.ha = ARMED
    starts = [daemon.starts for daemon in daemons]
    world.sim.dead.add("vrack")
    before_call(world, "corosync.step", lambda: watch(world, pause=3600))
    assert look(world)["steps"]["way"]["retcode"] == 0 and look(world)["result"] == "watch-paused"
    assert [daemon.starts for daemon in daemons] == starts and world.nodes.ha_done == []


def test_the_failover_plans_from_the_last_check(world):
    """Someone wrote a file during the hold."""
    world.sim.dead.add("vrack")

    def meanwhile():
        for daemon in world.sim.daemons.values():
            daemon.local = daemon.local.replace("config_version: ", "config_version: 9")

    before_call(world, CHECK, meanwhile)
    assert look(world)["retcode"] == 0
    assert all(daemon.version > 90 for daemon in world.sim.daemons.values())


@pytest.mark.parametrize("layout", ["degraded", "auto"])
def test_a_short_cut_that_ends_during_a_slow_measurement_moves_nothing(world, layout):
    world.pillar["watch"] = POLICY | {"failover": layout}
    world.sim.dead.add("vrack")

    def repair_and_delay():
        world.sim.dead.clear()
        world.nodes.sleep(6)

    before_call(world, "corosync.ping", repair_and_delay)
    assert look(world)["result"] == "watch-healthy" and world.watch_runs == []


def test_a_run_that_began_after_the_look_makes_it_ask_again(world, monkeypatch):
    """An operator was faster: what the look saw is of before that."""
    world.sim.dead.add("vrack")
    orders, carry_out = [], action.FailoverRun

    def carried_out(*words, observation, **more):
        orders.append(observation)
        return carry_out(*words, observation=observation, **more)

    monkeypatch.setattr(action, "FailoverRun", carried_out)

    def planned(request, *words):
        """The journal of another run comes between the look and the run that it starts."""
        (pathlib.Path(open_cluster(world).folder) / "0.jsonl").touch()
        return plan_request(request, *words)

    monkeypatch.setattr(action, "plan_request", planned)
    look(world)
    assert orders[0] is None


def test_a_run_that_was_killed_holds_its_nodes_and_is_gone_on_with(world):
    """The watch's own process died in a run: the nodes' locks of it are no run that is under way."""
    world.sim.dead.add("vrack")
    before_call(world, "corosync.step", lambda: setattr(world, "is_killed", True))
    assert look(world)["result"] == "interrupted" and world.nodes.busy
    world.nodes.sleep(10)
    assert (look(world)["result"], world.sim.partitions()) == ("watch-go-on", [["pve1", "pve2"]])
    assert world.nodes.taken_over, "its locks were taken over"


def test_a_pause_that_comes_during_the_hold_is_heard(world):
    world.sim.dead.add("vrack")
    before_call(world, CHECK, lambda: watch(world, pause=60))
    assert look(world)["result"] == "watch-paused"
    assert 55 < world.next_check - world.now < 60


@pytest.mark.parametrize("minion", ["other", "pve9", ""])
def test_a_minion_that_is_no_node_starts_nothing(world, minion):
    report = world.run("corosync.watch_look", minion=minion)
    assert report["retcode"] == 2 and "minion=" in report["findings"][0]["text"]
    assert count_checks(world) == 0


def test_without_a_pillar_nothing_is_looked_at(world):
    del world.pillar["watch"]
    assert look(world)["result"] == "off" and count_checks(world) == 0
    assert count_down(world) == 600, "no process for each sign of life"
    assert watch(world)["watch"]["state"] == "off"


def test_a_pillar_that_is_wrong_is_told_by_an_event_once(world):
    world.pillar["watch"] = POLICY | {"failover": "degarded", "hold": "long"}
    for _ in range(2):
        report = look(world)
        assert (report["retcode"], report["result"]) == (2, "refused") and count_checks(world) == 0
    assert list_tags(world) == ["watch-pillar"]
    told = world.events[0][1]
    assert (
        "degarded" in told["text"]
        and told["text"].endswith(format_message("more", text="", count=1))
        and told["cluster"] == "prod"
    )
    assert count_down(world) == 600, "no process for each sign of life"
    world.pillar["watch"] = POLICY
    assert look(world)["result"] == "watch-healthy"
    assert list_tags(world) == ["watch-pillar", "watch-healthy"]


def test_a_full_disk_is_told_and_leaves_nothing_behind(world, monkeypatch):
    """Nobody reads what this process prints: without its state it may not act, and nobody would know why."""
    look(world)
    world.calls.clear()
    world.sim.dead.add("vrack")
    before = sorted(pathlib.Path(world.cache, "pve-corosync").rglob("*"))

    def full(_file):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    report = look(world)
    assert (report["retcode"], report["result"]) == (1, "refused") and list_work(world) == ["corosync.ping"]
    assert list_tags(world)[-1] == "master-failed"
    told = world.events[-1][1]
    assert "No space left" in told["text"] and told["cluster"] == "prod" and told["remedy"]
    assert sorted(pathlib.Path(world.cache, "pve-corosync").rglob("*")) == before


def test_a_lock_that_cannot_be_opened_is_told(world):
    """As one that root has made, on a master that runs as another user."""
    (pathlib.Path(open_cluster(world).folder) / "watch.lock").mkdir(parents=True)
    assert look(world)["retcode"] == 1
    assert list_tags(world) == ["master-failed"] and "watch.lock" in world.events[0][1]["text"]


BROKEN = {"_errors": ["Rendering SLS 'nodes' failed: line 7"]}


def test_a_pillar_that_cannot_be_compiled_is_told_by_an_event(world):
    """A typing error disarms the watch: the key that would say which cluster that is, is not there then."""
    look(world)
    world.master_fields["pillar"] = lambda minion: BROKEN
    world.nodes.returns = {("corosync.fleet_facts", name): ... for name in world.running}  # no last good one
    next(pathlib.Path(world.cache).rglob(kept_pillar.FILE)).unlink()
    for _ in range(2):
        assert look(world)["result"] == "refused" and count_checks(world) == 1
    assert list_tags(world) == ["watch-healthy", "watch-pillar"]
    assert "Rendering SLS 'nodes' failed" in world.events[-1][1]["text"]


def test_a_tab_in_the_pillar_disarms_nothing_as_long_as_the_nodes_have_the_last_good_one(world):
    look(world)
    world.master_fields["pillar"] = lambda minion: BROKEN
    world.sim.dead = {"vrack"}
    report = look(world)
    assert (report["retcode"], report["decision"]["layout"]) == (0, "degraded"), report


def test_the_pillar_of_one_node_that_cannot_be_compiled_stops_nothing(world):
    look(world)
    whole = {"corosync": world.pillar}
    world.master_fields["pillar"] = lambda minion: BROKEN if minion.startswith("pve1") else whole
    assert look(world)["result"] == "watch-healthy" and count_checks(world) == 2


def test_a_pillar_that_goes_by_grains_that_the_master_lost_is_told_by_an_event(world):
    """After an upgrade of the master the watch would be off, and nobody would know."""
    look(world)
    world.master_fields["pillar"] = lambda minion: {}
    world.master_fields["without_grains"] = list
    for _ in range(2):
        assert look(world)["result"] == "refused" and count_checks(world) == 1
    assert list_tags(world) == ["watch-healthy", "watch-pillar"]
    assert "saltutil.refresh_grains" in world.events[-1][1]["remedy"]


def test_an_odd_state_on_the_disk_is_a_new_one(world):
    folder = pathlib.Path(world.cache, "pve-corosync") / "prod"
    folder.mkdir(parents=True)
    (folder / "watch.json").write_text("{")
    assert look(world)["result"] == "watch-healthy"
