"""A node whose join stalls a majority leaves again, by every way in, and never at the cost of quorum."""

import contextlib

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from tests.support.incidents.world import Killed
from tests.support.simulator.failback_site import FAILOVER, list_codes, run
from tests.support.simulator.majority_scenes import open_missed_failover, open_world
from tests.support.simulator.protected_cluster import generate_pillar
from tests.support.simulator.second_fault import Fault, Stalls, list_writers

pytestmark = pytest.mark.slow

CHECK, STEP, STEP_BACK = "salt-run corosync.watch_look", "corosync.step", "corosync.step_back"
CONSOLE = "salt-call --local corosync.failover"
MAJORITY, ALL = ["pve1", "pve2"], ["pve1", "pve2", "pve3"]
#: the most seconds without a write.
LIMIT_S = 30


@contextlib.contextmanager
def open_cut_cable(start="guide/3/generated"):
    """The last node has lost its only link, and the others can write."""
    with open_world(start) as world:
        *others, last = world.running
        world.sim.dead = {("private", last, peer) for peer in others}
        world.settle()
        assert list_writers(world) == others
        yield world


@contextlib.contextmanager
def open_lossy_return():
    """pve3 has missed a failover. Its path to the others loses packets, and no UDP test can show that."""
    with open_missed_failover() as world:
        world.sim.close_test_ports("public")
        world.sim.lose("public", 30, "pve3")
        world.boot("pve3")
        world.settle()
        world.nodes.sleep(600)
        assert list_writers(world) == MAJORITY
        yield world


def lose_public(node="pve3"):
    return lambda world: world.sim.lose("public", 30, node)


def rejoin(world, more=""):
    return world.type(f"salt-call --local corosync.apply rejoin=True {more}", ["pve3"])[0]


def is_stopped(world, node="pve3"):
    return not world.sim.daemons[node].runs


def reboot(world, node="pve3"):
    world.power_off(node)
    world.boot(node)
    world.settle()


@pytest.mark.parametrize("node", ["pve3", None], ids=["one cable", "all cables"])
@pytest.mark.parametrize("command", [CHECK, FAILOVER, "salt-run corosync.apply degraded"])
def test_a_failover_steps_back_if_the_spare_network_turns_lossy(command, node):
    with open_cut_cable() as world:
        world.pillar["watch"] = {"failover": "auto"}
        links = world.sim.daemons["pve1"].links
        Fault(world, STEP, lose_public(node))
        stalls = Stalls(world)
        assert run(world, command)["retcode"] == 1
        assert list_writers(world) == MAJORITY and is_stopped(world)
        assert world.sim.daemons["pve1"].links == links
        for _ in range(3):
            world.nodes.sleep(600)
            run(world, CHECK)
            world.highstate("pve3")
        reboot(world)
        run(world, CHECK)
        assert list_writers(world) == MAJORITY and world.called.count(STEP) > 0
        assert stalls.longest_s <= (LIMIT_S if node else SAFE_LOSS)

        world.sim.repair("private")
        world.sim.repair("public")
        world.settle()
        for _ in range(2):
            world.nodes.sleep(600)
            run(world, CHECK)
        assert list_writers(world) == ALL


def test_the_members_test_their_writes_while_the_master_examines_the_networks():
    with open_cut_cable() as world:
        called = []
        Fault(world, STEP, lose_public())
        notify = world.before_call
        world.before_call = lambda function: (called.append(function), notify(function))
        run(world, FAILOVER)
        assert is_stopped(world) and world.nodes.early_writes.keys() == {*MAJORITY}
        meanwhile = called[called.index("corosync.begin_write") : called.index(STEP_BACK)]
        assert "corosync.facts" in meanwhile and meanwhile.count("corosync.begin_write") == 1


def test_a_failover_over_a_sound_network_stops_no_node():
    with open_cut_cable() as world:
        assert run(world, FAILOVER)["retcode"] == 0
        assert list_writers(world) == ALL and STEP_BACK not in world.called


def test_a_third_network_is_preferred_to_stepping_back():
    with open_cut_cable("guide, migration network/3/bare") as world:
        Fault(world, STEP, lambda world: world.sim.lose("bulk", 30, "pve3"))
        stalls = Stalls(world)
        assert run(world, FAILOVER)["retcode"] == 0
        assert list_writers(world) == ALL and stalls.longest_s <= LIMIT_S


def test_a_loss_that_filters_hide_stalls_the_majority_only_once():
    with open_world("minimum/3/generated") as world:
        world.pillar.update(generate_pillar(world, protect=True))
        assert run(world, "salt-run corosync.apply")["retcode"] == 0
        world.sim.limit_echoes("ring0", 100)
        world.sim.close_test_ports("ring0")
        world.sim.dead = {"lan"}
        world.settle()
        world.nodes.sleep(60)
        world.sim.lose("ring0", 5, "pve3")
        world.settle()
        stalls = Stalls(world)
        assert "stepped-back" in list_codes(run(world, FAILOVER))
        assert list_writers(world) == MAJORITY and stalls.longest_s <= LIMIT_S
        stalls.longest_s = 0
        world.follow(world.ask_status()["command"])
        world.highstate("pve3")
        assert list_writers(world) == MAJORITY and stalls.longest_s == 0


@pytest.mark.parametrize("way", ["console", "highstate"])
def test_a_rejoin_steps_back_and_is_repeated_only_after_the_repair(way):
    def start(world):
        if way == "console":
            return rejoin(world)["retcode"] == 0
        return all(row["result"] for row in world.highstate("pve3").values())

    with open_lossy_return() as world:
        world.nodes.service_stop("pve3", "corosync")
        stalls = Stalls(world)
        assert not start(world)
        assert list_writers(world) == MAJORITY and 0 < stalls.longest_s <= LIMIT_S
        stalls.longest_s = 0
        assert not start(world) and stalls.longest_s == 0
        assert "rejoin" not in world.ask_status()["command"]
        world.sim.repair("public")
        start(world)
        assert list_writers(world) == ALL


@pytest.mark.parametrize("is_off", [False, True])
def test_a_console_that_cannot_log_in_to_a_member_relies_on_what_the_other_reaches(is_off):
    with open_lossy_return() as world:
        answers = world.nodes.answers
        world.nodes.answers = lambda name: name != "pve2" and answers(name)
        world.on_change = lambda: is_off and world.power_off("pve2")
        assert rejoin(world)["retcode"] == 1
        assert is_stopped(world) != is_off and world.sim.has_quorum("pve1")


def test_the_stop_helps_although_it_leaves_the_members_pmxcfs_waiting():
    with open_lossy_return() as world:
        world.nodes.waiting_pmxcfs.update(MAJORITY)
        assert "stepped-back" in list_codes(rejoin(world))
        assert is_stopped(world) and not world.nodes.waiting_pmxcfs


def test_a_console_asks_a_member_again_whose_login_has_failed_after_the_stop():
    with open_lossy_return() as world:
        world.nodes.waiting_pmxcfs.add("pve2")
        called = []

        def fail_first_login(function):
            called.append(function)
            world.nodes.returns.pop(("corosync.try_write", "pve2"), None)
            if STEP_BACK in called and called[called.index(STEP_BACK) :].count("corosync.try_write") < 3:
                world.nodes.returns["corosync.try_write", "pve2"] = "timed out"

        world.before_call = fail_first_login
        assert "stepped-back" in list_codes(rejoin(world))
        assert is_stopped(world) and not world.nodes.waiting_pmxcfs


def silence_members(world, is_busy=False):
    """No member answers the test write in time, and pve3's Corosync may answer no query either."""
    world.nodes.returns |= {("corosync.try_write", name): "timed out" for name in MAJORITY}
    world.nodes.synchronizing_nodes.update(["pve3"] * is_busy)


@pytest.mark.parametrize("is_busy", [False, True])
def test_a_console_that_gets_no_answer_in_time_stops_its_own_node(is_busy):
    with open_lossy_return() as world:
        silence_members(world, is_busy)
        called = []
        world.before_call = called.append
        assert "stepped-back" in list_codes(rejoin(world))
        assert list_writers(world) == MAJORITY
        # only a member's test write frees a pmxcfs that still waits for the stopped node
        assert called[called.index(STEP_BACK) :].count("corosync.try_write") == 3 * len(MAJORITY)


def test_a_console_stops_its_own_node_although_its_links_are_down_just_as_it_looks():
    with open_lossy_return() as world:
        silence_members(world)
        world.nodes.flickering_nodes.add("pve3")
        stalls = Stalls(world)
        assert "stepped-back" in list_codes(rejoin(world))
        assert list_writers(world) == MAJORITY and 0 < stalls.longest_s <= LIMIT_S


@pytest.mark.parametrize(
    "fault, is_busy",
    [
        pytest.param(lambda world: world.power_off("pve2"), False, id="a member goes off"),
        pytest.param(lambda world: world.power_off("pve2"), True, id="the same beside a busy daemon"),
        pytest.param(lambda world: world.nodes.service_stop("pve2", "corosync"), False, id="a daemon stops"),
        pytest.param(
            lambda world: world.sim.dead.update({("public", "pve1", "pve2"), ("public", "pve2", "pve1")}),
            False,
            id="the members lose each other",
        ),
    ],
)
def test_a_console_that_gets_no_answer_keeps_a_vote_that_is_needed(fault, is_busy):
    with open_lossy_return() as world:
        silence_members(world, is_busy)
        world.before_call = lambda function: function == "corosync.wait" and (fault(world), world.settle())
        assert rejoin(world)["retcode"] == 1
        assert world.sim.has_quorum("pve3")


def test_a_console_whose_links_are_down_keeps_a_vote_that_a_stopped_daemon_makes_necessary():
    def stop_member(function):
        if function == "corosync.wait":
            world.nodes.service_stop("pve2", "corosync")
            world.settle()

    with open_lossy_return() as world:
        silence_members(world)
        world.nodes.flickering_nodes.add("pve3")
        world.before_call = stop_member
        assert rejoin(world)["retcode"] == 1
        assert world.sim.has_quorum("pve3")


def test_a_console_that_gets_no_answer_keeps_a_node_that_has_not_met_the_others_yet():
    with open_cut_cable() as world:
        world.has_master = False
        silence_members(world)
        assert world.type(CONSOLE, ["pve3"])[0]["result"] == "waiting"
        assert world.type(CONSOLE, ["pve1"])[0]["retcode"] == 0 and list_writers(world) == ALL


def test_a_console_that_gets_no_answer_stops_no_other_node():
    with open_world("guide/5/generated") as world:
        world.sim.dead = {("private", node, peer) for node in ("pve4", "pve5") for peer in ALL}
        world.settle()
        world.has_master = False
        world.type(CONSOLE, ["pve1"])
        world.nodes.returns |= {("corosync.try_write", name): "timed out" for name in ALL}
        world.on_change = lambda: lose_public("pve4")(world)
        world.type(CONSOLE, ["pve4"])
        assert is_stopped(world, "pve4") and not is_stopped(world, "pve5")
        assert list_writers(world)[:3] == ALL


def test_a_forced_rejoin_is_tried_again_and_steps_back_again():
    with open_lossy_return() as world:
        assert "stepped-back" in list_codes(rejoin(world))
        assert "alone-not-started" in list_codes(rejoin(world))
        assert "stepped-back" in list_codes(rejoin(world, "force=network-unstable"))
        reboot(world)
        assert list_writers(world) == MAJORITY


def test_the_watch_starts_the_node_again_if_the_others_lose_quorum():
    with open_lossy_return() as world:
        world.pillar["watch"] = {"failover": "auto"}
        rejoin(world)
        world.sim.repair("public")
        world.nodes.service_stop("pve2", "corosync")
        world.settle()
        for _ in range(3):
            world.nodes.sleep(10)
            run(world, CHECK)
        assert list_writers(world) == ["pve1", "pve3"]


@pytest.mark.parametrize("has_spare", [False, True])
def test_the_watch_starts_the_node_for_a_member_that_is_cut_off_unless_a_failover_helps(has_spare):
    with open_cut_cable() as world:
        world.pillar["watch"] = {"failover": "auto"}
        Fault(world, STEP, lose_public())
        run(world, FAILOVER)
        cut = {(net, "pve2", peer) for net in ("private", "public") for peer in ("pve1", "pve3")}
        world.sim.dead = {"private"} if has_spare else cut
        world.settle()
        for _ in range(2):
            run(world, CHECK)
        assert list_writers(world) == (MAJORITY if has_spare else ["pve1", "pve3"])


@pytest.mark.parametrize("first, second", [("pve1", "pve3"), ("pve3", "pve1")])
def test_a_failover_on_the_consoles_steps_back(first, second):
    with open_cut_cable() as world:
        world.has_master = False
        world.type(CONSOLE, [first])
        world.on_change = lambda: lose_public()(world)
        stalls = Stalls(world)
        assert "stepped-back" in list_codes(world.type(CONSOLE, [second])[0])
        reboot(world)
        assert list_writers(world) == MAJORITY and stalls.longest_s <= LIMIT_S


@pytest.mark.parametrize(
    "fault",
    [
        pytest.param(lambda world: world.power_off("pve2"), id="a member goes off"),
        pytest.param(lambda world: world.stopped_minions.add("pve2"), id="a member is not known to run"),
        pytest.param(
            lambda world: world.sim.dead.update((net, "pve1", "pve2") for net in ("private", "public")),
            id="the members lose each other",
        ),
    ],
)
def test_no_node_is_stopped_whose_vote_may_be_needed(fault):
    with open_cut_cable() as world:
        Fault(world, STEP, lambda world: (lose_public()(world), fault(world)))
        run(world, FAILOVER)
        assert STEP_BACK not in world.called and not is_stopped(world)


def test_a_node_is_started_again_if_its_stop_does_not_help():
    with open_cut_cable() as world:
        Fault(world, STEP, lambda world: setattr(world.sim.daemons["pve1"], "hung", True))
        world.sim.write_seconds = lambda name: 999 if world.sim.daemons["pve1"].hung else 0
        report = run(world, FAILOVER)
        assert world.called.count(STEP_BACK) == 2 and not is_stopped(world)
        assert report["retcode"] == 1 and not world.nodes.report_facts("pve3").get("stepped_back")


@pytest.mark.parametrize("is_arbiter_up", [True, False])
def test_one_of_two_nodes_is_stopped_only_if_the_qdevice_can_vote_for_the_other(is_arbiter_up):
    def strike(world):
        world.sim.lose("public", 30, "pve2")
        world.sim.arbiters["203.0.113.7"].is_up = is_arbiter_up

    with open_world("guide/2/generated") as world:
        world.pillar["device"] = world.sim.add_arbiter("203.0.113.7", "arbiter") | {"prefer": "pve1"}
        assert world.run("corosync.device")["result"] == "done"
        world.sim.dead = {"private"}
        world.settle()
        assert list_writers(world) == ["pve1"]
        Fault(world, STEP, strike)
        run(world, FAILOVER)
        assert is_stopped(world, "pve2") == is_arbiter_up
        assert list_writers(world) == ["pve1"] * is_arbiter_up


@pytest.mark.parametrize("has_two_node", [True, False])
def test_one_of_two_nodes_is_stopped_only_if_the_other_needs_no_second_vote(has_two_node):
    with open_world("guide/2/generated") as world:
        for daemon in world.sim.daemons.values() if has_two_node else ():
            daemon.cluster = daemon.local = daemon.local.replace("provider:", "two_node: 1\n  provider:")
            daemon.start(daemon.local)
        world.settle()
        world.nodes.service_stop("pve2", "corosync")
        world.sim.close_test_ports("private")
        world.sim.lose("private", 30, "pve2")
        world.settle()
        world.type("salt-call --local corosync.apply rejoin=True", ["pve2"])
        assert is_stopped(world, "pve2") == has_two_node
        assert world.sim.has_quorum("pve1")


def test_a_stall_that_begins_after_the_link_change_is_ended_too():
    with open_cut_cable() as world:
        Fault(world, "pve_node.names", lose_public())
        stalls = Stalls(world)
        assert "stepped-back" in list_codes(run(world, FAILOVER))
        assert list_writers(world) == MAJORITY and stalls.longest_s <= SAFE_LOSS


def test_slow_writes_stop_no_node():
    with open_cut_cable() as world:
        Fault(world, STEP, lambda world: setattr(world.sim, "write_seconds", lambda name: 5))
        run(world, FAILOVER)
        assert STEP_BACK not in world.called and all(map(world.sim.has_quorum, ALL))


def test_a_later_stall_of_a_member_stops_no_other_node():
    with open_cut_cable() as world:
        Fault(world, "pve_node.names", lose_public("pve1"))
        assert run(world, FAILOVER)["retcode"] == 1
        assert STEP_BACK not in world.called


def test_a_node_is_started_again_if_a_member_goes_off_in_the_rollback():
    def strike(world):
        world.power_off("pve2")
        world.sim.repair("public")

    with open_cut_cable() as world:
        Fault(world, STEP, lose_public(None))
        Fault(world, STEP_BACK, lambda world: Fault(world, "corosync.stage", strike))
        assert run(world, FAILOVER)["retcode"] == 1
        assert list_writers(world) == ["pve1", "pve3"]


def fail_over_on_a_member(world, strike):
    """The spare network turns lossy as pve1 follows pve3 onto it, and ``strike`` precedes the stop."""
    world.has_master = False
    world.type(CONSOLE, ["pve3"])
    world.on_change = lambda: lose_public()(world)
    step_back = world.nodes.corosync_step_back

    def strike_and_stop(name, request):
        world.nodes.corosync_step_back, world.on_change = step_back, lambda: None
        strike(world)
        return step_back(name, request)

    world.nodes.corosync_step_back = strike_and_stop
    return world.type(CONSOLE, ["pve1"])[0]


def test_a_console_lifts_its_block_for_a_node_whose_vote_is_needed_again():
    with open_cut_cable() as world:
        report = fail_over_on_a_member(
            world, lambda world: (world.power_off("pve2"), world.sim.repair("public"))
        )
        assert world.nodes.blocks and "stepped-back" in list_codes(report)
        assert list_writers(world) == ["pve1", "pve3"] and world.nodes.clock < world.nodes.blocked_until


def test_a_console_that_cannot_roll_back_blocks_only_until_the_stop(monkeypatch):
    """The block would end after 30 s, so writes under it would not show that the stop has helped."""
    monkeypatch.setattr("pve_corosync.masterless.apply.find_rollback_target", lambda *_: None)
    with open_cut_cable() as world:
        writers = []
        fail_over_on_a_member(world, lambda world: writers.extend(list_writers(world)))
        assert writers == list_writers(world) == MAJORITY and is_stopped(world)
        assert not world.sim.muted and world.nodes.clock < world.nodes.blocked_until


def test_a_console_that_cannot_roll_back_starts_the_node_if_the_members_own_path_is_lossy(monkeypatch):
    monkeypatch.setattr("pve_corosync.masterless.apply.find_rollback_target", lambda *_: None)
    with open_cut_cable() as world:
        report = fail_over_on_a_member(world, lose_public(None))
        assert report["findings"][0]["data"]["outcome"] == "in-vain" and not is_stopped(world)


def test_one_of_two_stopped_nodes_does_not_repeat_its_join_at_boot():
    with open_world("guide/5/generated") as world:
        world.sim.dead = {("private", node, peer) for node in ("pve4", "pve5") for peer in ALL}
        world.settle()
        world.has_master = False
        world.type(CONSOLE, ["pve1"])
        world.on_change = lambda: lose_public("pve4")(world)
        assert "stepped-back" in list_codes(world.type(CONSOLE, ["pve4"])[0])
        reboot(world, "pve4")
        assert list_writers(world) == ALL


def test_a_rejoin_that_cannot_step_back_reports_no_success():
    with open_lossy_return() as world:
        for name in ALL:
            world.nodes.returns["corosync.try_write", name] = "'corosync.try_write' is not available."
        report = rejoin(world)
        assert not list_writers(world) and not is_stopped(world)
        assert report["retcode"] == 1 and "step-failed" in list_codes(report)


def test_slow_writes_fail_no_rejoin():
    with open_lossy_return() as world:
        world.sim.repair("public")
        world.sim.write_seconds = lambda name: 5
        assert rejoin(world)["retcode"] == 0 and not is_stopped(world)


def kill_after_the_stop(world):
    """Kill the master's run at its first call after the stop."""

    def kill(_function):
        if STEP_BACK in world.called:
            world.before_call, world.is_killed = lambda function: None, True
            raise Killed

    world.before_call = kill


@pytest.mark.parametrize("node", ["pve3", None], ids=["one cable", "all cables"])
def test_a_run_that_is_killed_after_the_stop_leaves_the_majority_writing(node):
    with open_cut_cable() as world:
        world.pillar["watch"] = {"failover": "auto"}
        Fault(world, STEP, lose_public(node))
        kill_after_the_stop(world)
        stalls = Stalls(world)
        assert run(world, FAILOVER)["result"] == "interrupted"
        for _ in range(2):
            run(world, CHECK)
        assert list_writers(world) == MAJORITY and stalls.longest_s <= SAFE_LOSS

        world.sim.repair("private")
        world.sim.repair("public")
        world.settle()
        for _ in range(3):
            world.nodes.sleep(600)
            run(world, CHECK)
        assert list_writers(world) == ALL


@pytest.mark.parametrize("way", ["watch", "status", "highstate"])
def test_a_node_whose_killed_run_should_have_started_it_again_is_started(way):
    def strike(world):
        world.power_off("pve2")
        world.sim.repair("public")

    with open_cut_cable() as world:
        world.pillar["watch"] = {"failover": "auto"} if way == "watch" else {}
        Fault(world, STEP, lose_public())
        Fault(world, STEP_BACK, strike)
        kill_after_the_stop(world)
        assert run(world, FAILOVER)["result"] == "interrupted"
        world.settle()
        assert is_stopped(world) and not list_writers(world)
        stalls = Stalls(world)
        if way == "watch":
            for _ in range(2):
                run(world, CHECK)
        elif way == "status":
            world.follow(world.ask_status()["command"])
        else:
            world.highstate("pve3")
        assert list_writers(world) == ["pve1", "pve3"] and stalls.longest_s <= LIMIT_S


@contextlib.contextmanager
def open_two_returns(*lossy):
    """Corosync is stopped on two of five nodes. No UDP test can show the loss on the paths of some."""
    with open_world("guide/5/generated") as world:
        world.has_master = False
        world.sim.close_test_ports("private")
        for name in ("pve4", "pve5"):
            world.nodes.service_stop(name, "corosync")
        for name in lossy:
            world.sim.lose("private", 30, name)
        world.settle()
        yield world


def rejoin_beside(world, first, second, function):
    """Rejoin on one console, and on a second one when the first calls a function; return both reports."""
    reports = {}

    def type_on(name):
        reports[name] = world.type("salt-call --local corosync.apply rejoin=True", [name])[0]

    def interrupt(called):
        if called == function:
            world.before_call = lambda function: None
            type_on(second)

    world.before_call = interrupt
    type_on(first)
    return reports


@pytest.mark.parametrize(
    "lossy, moment",
    [
        (["pve4"], "corosync.stage"),
        (["pve4"], "corosync.wait"),
        (["pve4"], STEP_BACK),
        (["pve5"], "corosync.wait"),
        (["pve4", "pve5"], "corosync.stage"),
    ],
)
def test_of_two_consoles_that_rejoin_at_once_those_with_a_lossy_path_step_back(lossy, moment):
    with open_two_returns(*lossy) as world:
        reports = rejoin_beside(world, "pve4", "pve5", moment)
        assert all("stepped-back" in list_codes(reports[name]) for name in lossy)
        assert list_writers(world) == [name for name in world.running if name not in lossy]


@pytest.mark.parametrize("is_first", [True, False])
def test_two_lossy_nodes_that_rejoin_seconds_apart_both_stay_out(is_first):
    """The simulator runs one console at a time, so pve5 only starts and stops as its console would."""

    def play_other_console(function):
        if is_first and function == "corosync.try_write" and world.nodes.clock < stops_at:
            world.nodes.service_start("pve5", "corosync")
        elif world.nodes.clock >= stops_at:
            world.nodes.service_stop("pve5", "corosync")
        world.settle()

    with open_two_returns("pve4", "pve5") as world:
        if not is_first:
            world.nodes.service_start("pve5", "corosync")
            world.settle()
        stops_at, world.before_call = world.nodes.clock + (40 if is_first else 15), play_other_console
        report = world.type("salt-call --local corosync.apply rejoin=True", ["pve4"])[0]
        assert "stepped-back" in list_codes(report) and list_writers(world) == ALL
