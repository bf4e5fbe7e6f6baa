"""A planned move of the node names logs in on the new network first, by every way in."""

import contextlib

import pytest
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.run import logins

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.failback_site import FAILBACK, FAILOVER, list_codes, run
from tests.support.simulator.failed_over_site import (
    ask,
    describe,
    failed_over,
    open_site,
    run_highstate,
    set_down,
)
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

PRIVATE, PUBLIC = frozenset({"private"}), frozenset({"public"})
FIREWALL_ON = "[OPTIONS]\nenable: 1\n"
DENIED = "root@pve1: Permission denied (publickey)."
#: an error of one login, and the network on which an automatic failback then leaves the names.
SINGLE_FAILURES = [
    ("ssh: connect to host 10.66.0.2 port 22: Connection timed out", "private"),
    ("exit code 255, no text", "public"),
]
CONSOLE = "salt-call --local corosync.apply"
FAILBACKS = [FAILBACK, f"{FAILBACK} test=True", f"{CONSOLE} nominal names=True"]


@contextlib.contextmanager
def repaired(design="guide/2", network="private"):
    with failed_over(design, network) as (world, before):
        del world.pillar["failback"]
        set_down(world)
        world.nodes.sleep(700)
        yield world, before


def snapshot(world):
    return describe(world), [daemon.local for daemon in world.sim.daemons.values()], repr(world.nodes.reached)


def list_refusing(report):
    """Return the nodes whose SSH has refused a run. The exit checklist has that code only as a warning."""
    return [item["data"]["node"] for item in errors(report["findings"]) if item["code"] == "ssh-refused"]


def list_failures(world, name):
    """Apply the highstate on a node, and return the comments of its failed states."""
    return [row["comment"] for row in world.highstate(name).values() if not row["result"]]


def count_tests(world):
    return sum("rehearsal" in arguments for _function, _nodes, arguments in world.calls)


def find_names(world):
    return {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}


@pytest.mark.parametrize("fault", ["no_login", "no_sshd", "no_ssh"])
@pytest.mark.parametrize("command", FAILBACKS)
def test_a_failback_is_refused_before_anything_changes_and_works_once_ssh_is_mended(command, fault):
    with repaired() as (world, _before):
        setattr(world.sim, fault, PRIVATE)
        away = snapshot(world)

        report = run(world, command)

        assert (report["result"], list_refusing(report)) == ("refused", ["pve1", "pve2"])
        assert snapshot(world) == away
        assert len(world.sim.refused_logins) == (2 if fault == "no_login" else 0)
        setattr(world.sim, fault, frozenset())
        assert run(world, command)["retcode"] == 0


@pytest.mark.parametrize("command", [FAILBACK, f"{CONSOLE} nominal names=True"])
def test_force_moves_the_names_without_the_test(command):
    with repaired() as (world, _before):
        world.sim.no_login = PRIVATE
        assert not list_refusing(run(world, f"{command} force=ssh-refused"))
        assert world.sim.daemons["pve1"].published == world.sim.address("private", "pve1")


def test_force_does_not_let_a_probe_pass():
    with open_site() as world:
        world.sim.no_login = PUBLIC
        assert run(world, "salt-run corosync.probe force=ssh-refused")["retcode"] == 1


@pytest.mark.parametrize("closed", ["pve1", "pve2"])
def test_a_console_tests_its_own_sshd_and_that_of_its_peer(closed):
    with repaired() as (world, _before):
        log_in, address = world.sim.log_in, world.sim.address("private", closed)
        world.sim.log_in = lambda one, to, is_reached: log_in(one, to, is_reached and to != address)
        assert list_refusing(run(world, f"{CONSOLE} nominal names=True")) == [closed]


@pytest.mark.parametrize("command", [f"{FAILOVER} degraded", f"{CONSOLE} degraded degraded=True"])
def test_a_planned_failover_is_refused(command):
    with open_site() as world:
        world.sim.no_login = PUBLIC
        before = snapshot(world)
        assert list_refusing(run(world, command)) == ["pve1", "pve2"]
        assert snapshot(world) == before


@pytest.mark.parametrize("way_in", ["move_primary", "move_primary services=False", "failback", "highstate"])
def test_the_names_do_not_follow_links_that_have_moved_alone(way_in):
    with repaired() as (world, _before):
        world.sim.no_login = PRIVATE
        assert run(world, "salt-run corosync.apply nominal")["retcode"] == 0
        assert not world.sim.refused_logins

        if way_in == "highstate":
            for name in world.running:
                assert not all(row["result"] for row in world.highstate(name).values())
        else:
            assert list_refusing(run(world, f"salt-run corosync.{way_in}")) == ["pve1", "pve2"]

        assert find_names(world) == {"public"}


def test_a_failback_logs_in_once_and_a_failover_in_an_outage_not_at_all():
    with repaired() as (world, before):
        assert count_tests(world) == 0
        assert run(world, FAILBACK)["retcode"] == 0
        assert (count_tests(world), describe(world)) == (1, before)
        assert run(world, FAILBACK)["retcode"] == 0
        assert count_tests(world) == 1


def test_a_move_off_a_failed_network_is_not_tested_although_quorum_stays():
    with repaired("recommended/3", "lan") as (world, _before):
        assert count_tests(world) == 0


def test_a_failback_from_a_failed_spare_network_is_not_tested():
    with repaired() as (world, _before):
        world.sim.no_login = PRIVATE
        set_down(world, "public")
        run(world, FAILBACK)
        assert (count_tests(world), find_names(world)) == (0, {"private"})


def test_a_refused_login_keeps_no_node_out_of_the_cluster():
    with open_site("guide/3") as world:
        world.power_off("pve1")
        set_down(world, "private")
        run(world, f"{FAILOVER} skip=pve1")
        set_down(world)
        world.nodes.sleep(700)
        world.boot("pve1")
        log_in, address = world.sim.log_in, world.sim.address("public", "pve1")
        world.sim.log_in = lambda one, to, reached: DENIED if to == address else log_in(one, to, reached)
        assert not world.sim.has_quorum("pve1")

        report = run(world, f"{CONSOLE} degraded=True")

        assert not list_refusing(report)
        assert world.sim.has_quorum("pve1")


def test_a_network_that_is_down_is_not_blamed_on_ssh():
    with failed_over() as (world, _before):
        report = run(world, f"{CONSOLE} nominal names=True")
        assert report["retcode"] == 1 and "ssh-refused" not in list_codes(report)


def test_a_failback_goes_ahead_if_ssh_fails_where_the_names_are_now_too():
    with repaired() as (world, _before):
        world.sim.no_login = PRIVATE | PUBLIC
        assert not list_refusing(run(world, FAILBACK))
        assert find_names(world) == {"private"}


def test_a_skipped_node_does_not_count():
    with repaired("guide/3") as (world, _before):
        world.nodes.no_ssh.add("pve3")
        assert run(world, f"{FAILBACK} skip=pve3")["retcode"] == 0


def test_a_node_that_reports_no_logins_refuses_nothing():
    with repaired() as (world, before):
        stage = world.nodes.corosync_stage
        world.nodes.corosync_stage = lambda name, **call: (
            "ERROR: no space left" if "rehearsal" in call else stage(name, **call)
        )
        assert run(world, FAILBACK)["retcode"] == 0
        assert describe(world) == before


def test_a_port_that_the_failover_opens_in_the_firewall_refuses_nothing():
    with build_world(Sequence("guide", 3, "generated", routed="public")) as world:
        world.nodes.cluster_fw = FIREWALL_ON
        assert not world.sim.admits_peer_ssh("public", "pve1", "pve2")
        assert run(world, f"{FAILOVER} degraded")["retcode"] == 0
        assert find_names(world) == {"public"}


@pytest.mark.parametrize("fault", ["no_login", "no_sshd", "no_ssh"])
def test_a_firewall_that_has_our_rules_is_no_excuse_for_a_failed_login(fault):
    with build_world(Sequence("guide", 3, "generated", routed="public")) as world:
        world.nodes.cluster_fw = FIREWALL_ON
        world.highstate("pve1", "corosync.firewall")
        setattr(world.sim, fault, PUBLIC)
        assert list_refusing(run(world, f"{FAILOVER} degraded")) == world.running


def test_status_names_the_probe_after_a_refusal_until_ssh_has_passed():
    probe = "salt-run corosync.probe nominal"
    with repaired("recommended/3", "lan") as (world, _before):
        world.sim.no_login = frozenset({"lan"})
        assert run(world, FAILBACK)["result"] == "refused"
        assert any(probe in note for note in world.ask_status()["also"])
        world.sim.no_login = frozenset()
        assert run(world, probe)["retcode"] == 0
        assert not any(probe in note for note in world.ask_status()["also"])


def test_highstate_tries_a_refused_automatic_failback_only_once():
    with failed_over() as (world, before):
        set_down(world)
        world.sim.no_login = PRIVATE
        away = describe(world)

        for _ in range(3):
            run_highstate(world)
            world.nodes.sleep(3600)

        assert describe(world) == away
        assert len(world.sim.refused_logins) == 2
        assert [ask(world, name) for name in world.running] == ["given-up"] * 2
        world.sim.no_login = frozenset()
        assert run(world, FAILBACK)["retcode"] == 0
        assert describe(world) == before
        set_down(world, "private")
        run(world, FAILOVER)
        set_down(world)
        run_highstate(world)
        assert describe(world) == before


def fail_one_login(sim, error):
    """Let the next login at pve2's private address fail; return a list that is empty once it has."""
    log_in, pending = sim.log_in, [error]
    address = sim.address("private", "pve2")
    sim.log_in = lambda one, to, reached: (
        pending.pop() if pending and to == address else log_in(one, to, reached)
    )
    return pending


@pytest.mark.parametrize(("error", "network"), SINGLE_FAILURES)
def test_highstate_gives_a_failback_up_only_for_a_refusal(error, network):
    with failed_over() as (world, _before):
        set_down(world)
        pending = fail_one_login(world.sim, error)
        for _ in range(2):
            world.nodes.sleep(3600)
            run_highstate(world)
        assert not pending and find_names(world) == {network}


def test_highstate_leaves_a_failed_spare_network_despite_an_earlier_refusal():
    with failed_over() as (world, _before):
        set_down(world)
        fail_one_login(world.sim, DENIED)
        run_highstate(world)
        assert ask(world, "pve1") == "given-up"
        set_down(world, "public")

        run_highstate(world)

        assert find_names(world) == {"private"}


@pytest.mark.parametrize("cause", ["the links have moved alone", "the pillar's layout has changed"])
def test_no_scheduled_highstate_repeats_a_refused_login(cause):
    with open_site("guide/2") as world:
        run_highstate(world)
        world.pillar["layout"] = "degraded"
        if cause == "the links have moved alone":
            assert run(world, "salt-run corosync.apply")["retcode"] == 0
        world.sim.no_login = PUBLIC

        for _ in range(3):
            comments = [list_failures(world, name) for name in world.running]
            world.nodes.sleep(3600)

        assert len(world.sim.refused_logins) == 2 and find_names(world) == {"private"}
        command = f"{FAILOVER} degraded"
        assert all(command in " ".join(failures[0].split()) for failures in comments)
        world.sim.no_login = frozenset()
        assert run(world, command)["retcode"] == 0
        world.pillar["layout"] = "nominal"
        run_highstate(world)
        assert find_names(world) == {"private"}


@pytest.mark.parametrize("design", ["guide/2", "guide/3"])
def test_highstate_logs_in_before_it_applies_an_edit_of_the_primary_network_alone(design):
    with open_site(design) as world:
        run_highstate(world)
        run_highstate(world)  # each node can now prove by itself that the links need no change
        world.pillar["layouts"]["nominal"]["primary"] = "public"
        world.sim.no_login = PUBLIC
        assert all(list_failures(world, name) for name in world.running)
        refused = len(world.sim.refused_logins)

        assert all(list_failures(world, name) for name in world.running)

        assert find_names(world) == {"private"} and len(world.sim.refused_logins) == refused


@pytest.mark.parametrize("edit", ["layout", "primary"])
def test_the_first_highstate_of_a_cluster_remembers_a_refused_login_too(edit):
    with open_site("guide/2") as world:
        if edit == "layout":
            world.pillar["layout"] = "degraded"
        else:
            world.pillar["layouts"]["nominal"]["primary"] = "public"
        world.sim.no_login = PUBLIC
        before = describe(world)

        for _ in range(3):
            assert all(list_failures(world, name) for name in world.running)

        assert len(world.sim.refused_logins) == 2 and describe(world) == before
        world.sim.no_login = frozenset()
        assert run(world, world.ask_status()["command"])["retcode"] == 0
        run_highstate(world)
        assert find_names(world) == {"public"}


def test_a_move_from_a_console_ends_the_refusal_of_highstate():
    with open_site("guide/3") as world:
        run_highstate(world)
        nominal = world.pillar["layouts"]["nominal"]
        nominal["primary"], world.sim.no_login = "public", PUBLIC
        assert list_failures(world, "pve1")
        world.sim.no_login = frozenset()
        assert run(world, f"{CONSOLE} nominal names=True")["retcode"] == 0

        for network in ("private", "public"):
            nominal["primary"] = network
            run_highstate(world)
            assert find_names(world) == {network}


def test_a_refused_highstate_does_not_make_a_failover_by_hand_look_like_an_edit():
    with repaired() as (world, _):
        world.nodes.reached.clear()
        del world.pillar["layouts"]["degraded"]
        verdict = world.ask_status()
        world.sim.no_login = PRIVATE

        assert list_failures(world, "pve1")

        assert world.ask_status() == verdict and verdict["kind"] == "wrong"


def test_a_refused_login_replaces_no_record_that_cannot_be_read():
    with repaired() as (world, _):
        world.nodes.reached.clear()
        path = "/var/lib/pve-corosync/reached.json"
        damaged = {"damaged": [{"path": path, "backup": f"{path}.damaged-0", "in_place": True}]}
        report_facts = world.nodes.report_facts
        world.nodes.report_facts = lambda name: report_facts(name) | damaged
        world.sim.no_login = PRIVATE

        assert path in list_failures(world, "pve1")[0]

        assert not world.nodes.reached and not world.sim.refused_logins


@pytest.mark.parametrize("is_remedy_typed", [False, True])
def test_a_refused_move_to_the_spare_network_holds_back_no_automatic_failback(is_remedy_typed):
    with open_site("guide/2") as world:
        before = describe(world)
        world.pillar |= {"failback": "auto", "failback_after": "2h"}
        set_down(world, "private")
        assert run(world, "salt-run corosync.apply degraded")["retcode"] == 0
        set_down(world)
        world.nodes.sleep(700)
        world.sim.no_login = PUBLIC
        assert list_failures(world, "pve1")
        world.sim.no_login = frozenset()
        if is_remedy_typed:
            assert run(world, f"{FAILOVER} degraded")["retcode"] == 0

        for _ in range(2):
            comments = [list_failures(world, name) for name in world.running]
            world.nodes.sleep(3 * 3600)

        assert describe(world) == before and not any(comments)


def test_highstate_tries_a_refused_move_again_after_a_run_of_the_operator():
    with open_site("guide/2") as world:
        run_highstate(world)
        world.pillar["layout"], world.sim.no_login = "degraded", PUBLIC
        assert list_failures(world, "pve1")
        world.pillar["layout"], world.sim.no_login = "nominal", frozenset()
        assert run(world, FAILBACK)["retcode"] == 0

        world.pillar["layout"] = "degraded"
        run_highstate(world)

        assert find_names(world) == {"public"}


@contextlib.contextmanager
def open_given_up_failback(failover="auto"):
    """Yield the timeline of a cluster on which SSH has refused the watch's failback."""
    with open_watched_cluster("guide/2", failover=failover, home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(300)
        line.world.nodes.mails.clear()
        line.sim.no_login = PRIVATE
        line.bring_up("private")
        line.watch(4 * 3600)
        yield line


def test_the_watch_gives_a_refused_failback_up_and_mails_once():
    with open_given_up_failback() as line:
        assert find_names(line.world) == {"public"}
        assert len(line.sim.refused_logins) == 2
        ((_node, mail),) = line.world.nodes.mails
        text = " ".join(mail.get_content().split())
        assert format_message("mail-move/given-up", layout="nominal") in text
        assert all(words in text for words in ("Permission denied", "fail2ban-client banned", FAILBACK))


@pytest.mark.parametrize(("error", "network"), SINGLE_FAILURES)
def test_the_watch_gives_a_failback_up_only_for_a_refusal(error, network):
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(300)
        pending = fail_one_login(line.sim, error)
        line.bring_up("private")
        line.watch(1800)
        assert not pending and find_names(line.world) == {network}


def test_the_watch_mails_a_closed_port_once_and_fails_back_when_it_opens():
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(300)
        line.world.nodes.mails.clear()
        line.sim.no_sshd = PRIVATE
        line.bring_up("private")
        line.watch(600)
        ((_node, mail),) = line.world.nodes.mails
        assert "Connection refused" in mail.get_content() and find_names(line.world) == {"public"}
        line.sim.no_sshd = frozenset()
        line.watch(1300)
        assert find_names(line.world) == {"private"}


def test_the_watch_fails_back_again_after_its_next_failover():
    with open_given_up_failback() as line:
        line.sim.no_login = frozenset()
        assert run(line.world, FAILBACK)["retcode"] == 0
        line.cut_network("private")
        line.watch(300)
        assert find_names(line.world) == {"public"}
        line.bring_up("private")
        line.watch(2 * 3600)
        assert find_names(line.world) == {"private"}


@pytest.mark.parametrize(("failover", "fault"), [("auto", "down"), ("degraded", "lossy")])
def test_the_watch_still_leaves_a_failed_spare_network(failover, fault):
    with open_given_up_failback(failover) as line:
        if fault == "down":
            line.cut_network("public")
        else:
            line.begin()
            line.sim.lose("public", 40)
        line.watch(900)
        assert find_names(line.world) == {"private"}


def test_a_fault_that_only_the_watch_has_seen_is_enough_to_leave_the_test_out(monkeypatch):
    monkeypatch.setattr(logins, "_is_planned_move", lambda _cluster: True)
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private")
        line.watch(300)
        assert (count_tests(line.world), find_names(line.world)) == (0, {"public"})
