"""The watch on a master whose nodes are a model: what is asked, kept, told, started, and said to it."""

import contextlib
import errno
import json
import os
import pathlib

import pytest
from _watched import POLICY, World, plain_pillar
from pve_corosync.adapters import salt_master
from pve_corosync.messages import format_finding, format_message
from pve_corosync.node.upgrade import UNDER_WAY
from pve_corosync.run import failover
from pve_corosync.run.planning import plan_request
from pve_corosync.watch import check
from pve_corosync.watch.store import WatchStore

from _runners import corosync, corosync_fleet
from _runners import corosync_watch as runner


@pytest.fixture
def world(tmp_path, monkeypatch):
    return World(tmp_path, monkeypatch)


def test_a_pause_is_kept_and_ended(world):
    world.sim.dead.add("vrack")
    assert runner.watch(pause=3600)["watch"]["paused_s"] == 3600
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-paused"
    told = runner.watch(resume=True)["watch"]
    assert told["armed"] and told["paused_s"] == 0


def test_the_end_of_a_pause_is_looked_at(world):
    runner.watch_look(minion="pve1.site.example")
    assert world.due() == world.clock + 86400
    runner.watch(pause=60)
    assert world.due() == world.clock + 60
    runner.watch(resume=True)
    assert world.due() == world.clock
    runner.watch(pause=7 * 86400)
    assert world.due() == world.clock + 86400, "the nodes' metrics tell of a watch that looks once a day"
    runner.watch_look(minion="pve1.site.example")
    assert world.due() == world.clock + 86400


@pytest.mark.parametrize("words", [{"pause": -1}, {"pause": "long"}, {"resume": "maybe"}, {"puase": 3}])
def test_wrong_words_are_refused(world, words):
    assert runner.watch(**words)["retcode"] == 2


def test_status_and_fleet_tell_of_a_reactor_that_hears_nobody(world, monkeypatch):
    """What ``corosync_heard`` keeps of each sign of life, as the master's other runners read it."""
    for module in (corosync, corosync_fleet):
        monkeypatch.setattr(module, "__context__", {}, raising=False)

    def seen():
        (row,) = corosync_fleet.fleet()["clusters"]
        report = corosync.status()
        assert report["retcode"] == 0, report["summary"]
        assert report["watch"]["state"] == row["watch"]["state"] == runner.watch()["watch"]["state"]
        return row["watch"]["state"], "watch-unheard" in [item["code"] for item in report["findings"]]

    assert seen() == ("silent", True)
    folder = pathlib.Path(world.state_dir()) / "watch"
    folder.mkdir(exist_ok=True)
    for name in ("pve1", "pve2"):
        (folder / f"{name}.site.example.seen").touch()
        os.utime(folder / f"{name}.site.example.seen", (world.clock, world.clock))
    assert seen() == ("armed", False)


# ---- a look


def test_a_cut_is_looked_at_twice_and_the_whole_way_is_gone(world):
    world.sim.dead.add("vrack")
    report = runner.watch_look(minion="pve2.site.example")
    assert (report["retcode"], report["result"]) == (0, "watch-failover"), report
    assert world.waits == pytest.approx([1, 1])
    assert world.quick == [False, True, True]
    assert world.runs == [("degraded", [])]
    first = ["corosync.ping", "corosync.stage", "corosync.step"]  # the ping is of the substitute
    assert world.ran()[:3] == first, "planned from what the first look saw"
    times = report["times"]
    order = ["process", "dead_since", "first_look", "last_look", "decided", "links", "way"]
    assert sorted(times, key=lambda name: (times[name], order.index(name))) == order
    assert world.tags() == ["watch-second-look", "watch-failover", "ended"]
    end = world.fired[-1][1]
    assert end["ok"] is True and "degraded" in end["steps"]["way"]["report"] and end["cluster"] == "prod"
    told = runner.watch()["watch"]
    assert told["armed"] and told["failovers"] == 1 and told["last"]["ok"] and told["goal"] is None


def test_a_planned_failover_stays_until_its_time_is_over(world, monkeypatch):
    monkeypatch.setattr(corosync, "__context__", {}, raising=False)
    monkeypatch.setattr(corosync, "__opts__", {}, raising=False)
    world.age = 1e6
    report = corosync.apply("degraded", until="60d", why="OVH ticket 4711", progress=False)
    assert report["result"] == "reached", report
    until = world.nodes.reached["pve1"]["until"]
    world.jid = "20261127000000000000"
    for dead in ({"vrack"}, set(), {"vrack"}, set()):
        world.sim.dead = dead
        report = runner.watch_look(minion="pve1.site.example")
        assert report["result"] == "watch-planned" and "OVH ticket 4711" in report["summary"]
        assert world.due() == world.clock + 60  # another end may be given
        world.clock += 700
    assert world.runs == []
    world.clock = until - 20  # it waits for the end itself
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healing"
    assert world.clock == until
    world.clock += 600
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-home"
    assert world.runs == [("nominal", [])]
    assert world.nodes.reached["pve1"]["until"] is None


def test_a_healthy_cluster_costs_one_question_and_is_told_once(world):
    for _ in range(3):
        assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healthy"
    assert world.asked == 3 and world.tags() == ["watch-healthy"] and world.runs == []
    world.clock += 301
    runner.watch_look(minion="pve1.site.example")
    assert world.tags() == ["watch-healthy"] * 2


def test_a_node_whose_answer_has_not_the_shape_of_one_counts_as_silent(world, monkeypatch):
    answer = world.answer

    def bad(facts, quick):
        told = answer(facts, quick)
        return told | {"facts": facts | {"runtime": [1]}} if facts["node"] == "pve2" else told

    monkeypatch.setattr(world, "answer", bad)
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["result"]) == (0, "watch-silent"), report
    assert "pve2" in report["summary"] and world.runs == []


def test_a_silent_node_is_no_dead_network(world):
    world.sim.dead.add("vrack")
    world.sim.silent.add("pve2")
    report = runner.watch_look(minion="pve1.site.example")
    assert report["result"] == "watch-silent" and world.runs == []


def test_two_of_three_go_without_the_dead_one_that_the_pillar_skips(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch, nodes=("pve1", "pve2", "pve3"))
    world.sim.silent.add("pve3")
    world.sim.dead.add("vrack")
    world.given["skip"] = ["pve3"]
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["result"]) == (0, "watch-failover"), report
    assert {name for _function, nodes, _kwarg in world.nodes.calls for name in nodes} == {"pve1", "pve2"}
    assert world.runs == [("degraded", ["pve3"])]


@pytest.mark.parametrize("fault", ["silent", "stopped"])
def test_two_of_three_that_lost_quorum_go_without_the_third(tmp_path, monkeypatch, fault):
    world = World(tmp_path, monkeypatch, nodes=("pve1", "pve2", "pve3"))
    world.sim.daemons["pve3"].runs = False
    world.sim.silent = {"pve3"} if fault == "silent" else set()
    assert runner.watch_look(minion="pve1.site.example")["result"] in ("watch-silent", "watch-daemon"), (
        "they have quorum"
    )
    assert world.ran() == []
    world.sim.dead.add("vrack")
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["result"]) == (0, "watch-failover"), report
    assert world.runs == [("degraded", ["pve3"])]
    assert [group for group in world.sim.partitions() if world.sim.quorate(group)] == [["pve1", "pve2"]]
    assert runner.watch_look(minion="pve1.site.example")["result"] in ("watch-silent", "watch-daemon"), (
        "nothing is left"
    )
    assert len(world.runs) == 1


def test_what_follows_the_links_is_gone_on_with_without_the_third(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch, nodes=("pve1", "pve2", "pve3"))
    world.sim.silent.add("pve3")
    world.sim.dead.add("vrack")
    world.refuse_certificates()
    assert runner.watch_look(minion="pve1.site.example")["retcode"] == 1
    world.clock += 20
    world.refuse_certificates("")
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["result"]) == (0, "watch-go-on"), report
    assert world.runs == [("degraded", ["pve3"])] * 2


def test_half_of_the_votes_moves_nothing(tmp_path, monkeypatch):
    """The others may have quorum together, or get it from a master of their own."""
    world = World(tmp_path, monkeypatch, nodes=("pve1", "pve2", "pve3", "pve4"))
    world.sim.silent |= {"pve3", "pve4"}
    world.sim.dead.add("vrack")
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-silent" and world.ran() == []


def test_a_node_that_has_not_joined_yet_is_no_silent_one(world):
    world.given["nodes"]["pve3"] = plain_pillar(("pve1", "pve2", "pve3"))["nodes"]["pve3"]
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healthy"


def test_a_network_that_is_back_at_the_second_look_stops_it(world, monkeypatch):
    world.sim.dead.add("vrack")
    monkeypatch.setattr(check.time, "sleep", lambda seconds: (world.sleep(seconds), world.sim.dead.clear()))
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healthy"
    assert world.runs == []


def test_a_move_that_fails_is_told_with_its_reason_and_tried_again_later(world):
    world.sim.dead.add("vrack")
    world.nodes.stage_says = {"pve1": "disk full"}
    report = runner.watch_look(minion="pve1.site.example")
    assert report["retcode"] == 1 and [item["code"] for item in report["findings"]] == ["watch-refused"]
    assert "disk full" in report["steps"]["links"]["report"] and "corosync.step" not in world.ran()
    note = json.loads((pathlib.Path(world.state_dir()) / "watch/pve2.site.example.json").read_text())
    assert note["due"] == world.clock + 10


def test_the_reactor_is_told_when_the_nodes_were_asked(world, monkeypatch):
    """An answer takes a while, and what changed in it may not have been seen."""
    begun, publish = world.clock, world.publish
    monkeypatch.setattr(world, "publish", lambda *words, **more: (world.sleep(2), publish(*words, **more))[1])
    runner.watch_look(minion="pve1.site.example")
    note = json.loads((pathlib.Path(world.state_dir()) / "watch/pve1.site.example.json").read_text())
    assert (note["looked"], world.clock) == (begun, begun + 2)


def test_a_node_that_is_being_upgraded_is_no_silent_one(world):
    publish = world.publish

    def answered(ids, fun, kwarg, wait, **more):
        said = {"return": UNDER_WAY, "success": False, "retcode": 1}
        return publish(ids, fun, kwarg, wait, **more) | {"pve2.site.example": said}

    world.publish = answered
    report = runner.watch_look(minion="pve1.site.example")
    assert report["result"] == "watch-silent" and world.runs == []
    assert report["summary"] == format_finding("watch-silent", "upgrade", {"nodes": ["pve2"]})[0]


@pytest.mark.parametrize("why", ["watch-silent", "watch-run-under-way", "watch-paused"])
def test_a_look_that_could_tell_nothing_is_made_up_for(world, why):
    """Nothing changes on the nodes when its reason is over: no event would start the look that goes home."""
    world.age = 5000.0
    world.sim.dead.add("vrack")
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-failover"
    world.sim.dead.clear()
    world.clock += 600
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healing"
    assert world.due() == world.clock + 600
    world.clock += 600
    with contextlib.ExitStack() as stack:
        if why == "watch-silent":
            world.sim.silent.add("pve2")
        elif why == "watch-paused":
            runner.watch(pause=60)
        else:
            stack.enter_context(world.site().lock())
        assert runner.watch_look(minion="pve1.site.example")["result"] == why
    assert world.due() == world.clock + 60 * (why == "watch-paused")
    world.sim.silent.clear()
    world.clock += 60
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-home"


def test_a_node_that_is_dead_for_days_is_asked_for_more_and_more_rarely(world):
    world.sim.silent.add("pve2")
    pauses = []
    for _ in range(5):
        runner.watch_look(minion="pve1.site.example")
        pauses.append(world.due() - world.clock)
        world.clock += max(10, pauses[-1])
    assert pauses == [0, 10, 20, 40, 60]


def test_a_suspicion_lives_from_look_to_look(world, monkeypatch):
    """A hold that is longer than a process waits: the events of what is wrong still carry it on."""
    monkeypatch.setattr(check, "WAIT_S", 0.5)
    world.sim.dead.add("vrack")
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-second-look"
    assert world.due() == world.clock


@pytest.mark.parametrize("way", ["there", "home"])
def test_a_process_that_is_killed_in_an_act_leaves_a_look_that_is_due(world, monkeypatch, way):
    """The links are whole by then, nothing is wrong on any node: no event would end what was begun."""
    world.age = 5000.0
    world.sim.dead.add("vrack")
    if way == "home":
        runner.watch_look(minion="pve1.site.example")
        world.sim.dead.clear()
        runner.watch_look(minion="pve1.site.example")
        world.clock += 600
        world.jid = "20261127000000000000"

    def killed(*_words, **_how):
        raise SystemExit(1)

    monkeypatch.setattr(failover.followup_phases, "move_primary", killed)
    with pytest.raises(SystemExit):
        runner.watch_look(minion="pve1.site.example")
    assert world.due() is not None and world.due() <= world.clock + 10


def test_links_without_what_follows_are_gone_on_with(world):
    world.sim.dead.add("vrack")
    world.refuse_certificates()
    report = runner.watch_look(minion="pve1.site.example")
    assert report["retcode"] == 1 and len(world.runs) == 1
    world.clock += 10
    world.refuse_certificates("")
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["result"]) == (0, "watch-go-on")
    assert runner.watch()["watch"]["failovers"] == 1


def test_the_last_try_of_what_follows_names_the_command(world):
    """Nobody tries it again by itself then, and that is what the event says."""
    world.sim.dead.add("vrack")
    world.refuse_certificates()
    told = []
    for _ in range(5):
        (item,) = runner.watch_look(minion="pve1.site.example")["findings"]
        told.append(item["remedy"])
        world.clock += 600
    assert all("tries again by itself" in text for text in told[:-1])
    assert told[-1].endswith(" salt-run corosync.failover")


def test_where_the_master_has_other_clusters_the_commands_name_this_one(world, monkeypatch):
    world.given["watch"] = {}
    world.sim.dead.add("vrack")
    known = {"pve1": "prod", "pve2": "prod", "web1": "web"}
    monkeypatch.setattr(check.lookup, "read", lambda _folder: known)
    report = runner.watch_look(minion="pve1.site.example")
    wanted = "salt-run corosync.failover cluster=prod"
    assert report["decision"]["remedy"] == world.fired[-1][1]["remedy"] == wanted


def test_while_one_process_looks_another_one_ends_at_once(world):
    kept = WatchStore(world, "prod")
    with kept.lock() as free:
        assert free
        assert runner.watch_look(minion="pve1.site.example")["result"] == "already"
    assert world.asked == 0


def test_a_run_of_an_operator_goes_first(world):
    world.sim.dead.add("vrack")
    with world.site().lock():
        assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-run-under-way"
    assert world.runs == []


@pytest.mark.parametrize(
    ("when", "first", "second"),
    [("hold", "watch-failover", "watch-by-hand"), ("staged", "watch-run-under-way", "watch-failover")],
)
def test_of_two_masters_one_moves_the_cluster(tmp_path, monkeypatch, when, first, second):  # noqa: PLR0913
    """The other master comes to it during the hold, or while a run of this one holds the nodes."""
    other, world = World(tmp_path / "other", monkeypatch), World(tmp_path / "this", monkeypatch)
    other.sim, other.nodes = world.sim, world.nodes
    world.sim.dead.add("vrack")
    observed, results = world.sim.observed, []

    def held():
        found = observed()
        for name in world.nodes.locks:
            found["nodes"][name]["busy"] = {"txn": "of this master", "by": "x", "since": 0.0}
        return found

    def looks(at):
        monkeypatch.setattr(salt_master, "of", lambda _globals: at)
        results.append(runner.watch_look(minion="pve1.site.example")["result"])

    def meanwhile(seconds=0):
        monkeypatch.setattr(check.time, "sleep", world.sleep)
        world.while_staged = lambda: None
        world.sim.observed = held
        looks(other)
        world.sim.observed = observed
        monkeypatch.setattr(salt_master, "of", lambda _globals: world)
        world.sleep(seconds)

    if when == "hold":
        monkeypatch.setattr(check.time, "sleep", meanwhile)
    else:
        world.while_staged = meanwhile
    looks(world)
    assert results == [first, second] and len(world.runs + other.runs) == 1


def test_facts_that_are_no_longer_true_are_asked_for_again(world, monkeypatch):
    """Someone wrote a file during the hold: the quick second look says so, and all facts are asked for."""
    world.sim.dead.add("vrack")

    def meanwhile(seconds):
        world.sleep(seconds)
        for daemon in world.sim.daemons.values():
            daemon.local = daemon.local.replace("config_version: ", "config_version: 9")

    monkeypatch.setattr(check.time, "sleep", meanwhile)
    runner.watch_look(minion="pve1.site.example")
    assert world.quick[:3] == [False, True, False]


def test_a_run_that_began_after_the_look_makes_it_ask_again(world, monkeypatch):
    """An operator was faster: what the look saw is of before that."""
    world.sim.dead.add("vrack")
    orders, carry_out = [], check.run_failover

    def carried_out(*words, observation, **more):
        orders.append(observation)
        return carry_out(*words, observation=observation, **more)

    monkeypatch.setattr(check, "run_failover", carried_out)

    def planned(request, *words):
        """The journal of another run comes between the look and the run that it starts."""
        if world.waits:
            (pathlib.Path(world.site().folder) / "0.jsonl").touch()
        return plan_request(request, *words)

    monkeypatch.setattr(check, "plan_request", planned)
    runner.watch_look(minion="pve1.site.example")
    assert orders[0] is None


def test_a_run_that_was_killed_holds_its_nodes_and_is_gone_on_with(world):
    """The watch's own process died in a run: the nodes' locks of it are no run that is under way."""
    world.sim.dead.add("vrack")
    site, kept = world.site(), WatchStore(world, "prod")
    kept.pause(0.0)
    site.jid = "20261125"
    site.write_journal("begun")
    observed = world.sim.observed
    held = {"txn": "20261125", "by": "x", "since": 0.0}

    def seen():
        told = observed()
        for facts in told["nodes"].values() if not world.ran() else ():
            facts["busy"] = dict(held)
        return told

    world.sim.observed = seen
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-failover"
    assert world.nodes.taken_over, "its locks were taken over"


def test_a_pause_that_comes_during_the_hold_is_heard(world, monkeypatch):
    world.sim.dead.add("vrack")
    monkeypatch.setattr(check.time, "sleep", lambda _seconds: runner.watch(pause=60))
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-paused"
    assert world.due() == world.clock + 60


@pytest.mark.parametrize("minion", ["other", "pve9", ""])
def test_a_minion_that_is_no_node_starts_nothing(world, minion):
    report = runner.watch_look(minion=minion)
    assert report["retcode"] == 2 and "minion=" in report["findings"][0]["text"]
    assert world.asked == 0


def test_without_a_pillar_nothing_is_looked_at(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch, policy=None)
    assert runner.watch_look(minion="pve1.site.example")["result"] == "off" and world.asked == 0
    assert world.due() == world.clock + 600, "no process for each sign of life"
    assert runner.watch()["watch"]["state"] == "off"


def test_a_pillar_that_is_wrong_is_told_by_an_event_once(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch, policy=POLICY | {"failover": "degarded", "hold": "long"})
    for _ in range(2):
        report = runner.watch_look(minion="pve1.site.example")
        assert (report["retcode"], report["result"]) == (2, "refused") and world.asked == 0
    assert world.tags() == ["watch-pillar"]
    told = world.fired[0][1]
    assert (
        "degarded" in told["text"]
        and told["text"].endswith(format_message("more", text="", count=1))
        and told["cluster"] == "prod"
    )
    assert world.due("pve1") == world.clock + 600, "no process for each sign of life"
    world.given["watch"] = POLICY
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healthy"
    assert world.tags() == ["watch-pillar", "watch-healthy"]


def test_a_full_disk_is_told_and_leaves_nothing_behind(world, monkeypatch):
    """Nobody reads what this process prints: without its state it may not act, and nobody would know why."""
    runner.watch_look(minion="pve1.site.example")
    world.sim.dead.add("vrack")
    before = sorted(pathlib.Path(world.state_dir()).rglob("*"))

    def full(_file):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["result"]) == (1, "refused") and world.ran() == []
    assert world.tags()[-1] == "master-failed"
    told = world.fired[-1][1]
    assert "No space left" in told["text"] and told["cluster"] == "prod" and told["remedy"]
    assert sorted(pathlib.Path(world.state_dir()).rglob("*")) == before


def test_a_lock_that_cannot_be_opened_is_told(world):
    """As one that root has made, on a master that runs as another user."""
    (pathlib.Path(world.site().folder) / "watch.lock").mkdir(parents=True)
    assert runner.watch_look(minion="pve1.site.example")["retcode"] == 1
    assert world.tags() == ["master-failed"] and "watch.lock" in world.fired[0][1]["text"]


BROKEN = {"_errors": ["Rendering SLS 'nodes' failed: line 7"]}


def test_a_pillar_that_cannot_be_compiled_is_told_by_an_event(world, monkeypatch):
    """A typing error disarms the watch: the key that would say which cluster that is, is not there then."""
    runner.watch_look(minion="pve1.site.example")
    monkeypatch.setattr(world, "pillar", lambda minion: BROKEN)
    for _ in range(2):
        assert runner.watch_look(minion="pve1.site.example")["result"] == "refused" and world.asked == 1
    assert world.tags() == ["watch-healthy", "watch-pillar"]
    assert "Rendering SLS 'nodes' failed" in world.fired[-1][1]["text"]


def test_a_tab_in_the_pillar_disarms_nothing_as_long_as_the_nodes_have_the_last_good_one(world, monkeypatch):
    runner.watch_look(minion="pve1.site.example")
    world.kept = world.given
    monkeypatch.setattr(world, "pillar", lambda minion: BROKEN)
    world.sim.dead = {"vrack"}
    report = runner.watch_look(minion="pve1.site.example")
    assert (report["retcode"], report["decision"]["layout"]) == (0, "degraded"), report


def test_the_pillar_of_one_node_that_cannot_be_compiled_stops_nothing(world, monkeypatch):
    runner.watch_look(minion="pve1.site.example")
    whole = world.pillar
    monkeypatch.setattr(world, "pillar", lambda minion: BROKEN if minion == "pve1" else whole(minion))
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healthy" and world.asked == 2


def test_a_pillar_that_goes_by_grains_that_the_master_lost_is_told_by_an_event(world, monkeypatch):
    """After an upgrade of the master the watch would be off, and nobody would know."""
    runner.watch_look(minion="pve1.site.example")
    monkeypatch.setattr(world, "pillar", lambda minion: {})
    world.without_grains = lambda minions: list(minions)
    for _ in range(2):
        assert runner.watch_look(minion="pve1.site.example")["result"] == "refused" and world.asked == 1
    assert world.tags() == ["watch-healthy", "watch-pillar"]
    assert "saltutil.refresh_grains" in world.fired[-1][1]["remedy"]


def test_an_odd_state_on_the_disk_is_a_new_one(world):
    folder = pathlib.Path(world.state_dir()) / "prod"
    folder.mkdir(parents=True)
    (folder / "watch.json").write_text("{")
    assert runner.watch_look(minion="pve1.site.example")["result"] == "watch-healthy"
