"""One node is cut off, others keep quorum, and the only other network is routed and does not answer on SSH.

A firewall that drops SSH and pings there still passes a new link. But the network may also be down.
"""

import contextlib
import itertools

import pytest
from pve_corosync.diagnosis import failover_choice
from pve_corosync.messages import format_message
from pve_corosync.run.run import Interrupted

from tests.support.incidents.rules import BrokenRule, list_quorate
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.watch_duty import WATCH
from tests.support.incidents.world import Killed, build_world
from tests.support.remedies.newcomer import open_newcomer
from tests.support.simulator.protected_cluster import generate_pillar
from tests.support.simulator.simulated_firewall import FIREWALL_ON

FAILOVER = "salt-run corosync.failover"
FAILBACK = "salt-run corosync.failback"
ALL = ["pve1", "pve2", "pve3"]
PILLARS = pytest.mark.parametrize("pillar", ["generated", "bare"])


def cut_off(world, name):
    world.sim.dead |= {("private", name, peer) for peer in world.sim.daemons if peer != name}
    world.settle()
    world.nodes.sleep(60)


def find_names(world):
    return {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}


def repair(world):
    world.sim.dead.clear()
    world.settle()
    world.nodes.sleep(600)


def read_links(world):
    return {number: world.sim.nets[row["pve1"]] for number, row in world.sim.daemons["pve1"].links.items()}


def stop_at_change(world, count, error):
    """Have the next run end with an error after so many changes."""
    changes = itertools.count(1)

    def stop():
        if next(changes) == count:
            world.is_killed = error is Killed
            raise error

    world.on_change = stop


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def let_watch(world, minutes):
    world.pillar["watch"] = WATCH | {"at_most": 3}
    for _ in range(minutes):
        world.run("corosync.watch_look")
        world.nodes.sleep(60)


@pytest.fixture
def rent():
    """Return a function that builds three servers. SSH on their public network meets one of three causes."""
    with contextlib.ExitStack() as stack:

        def build(cause, pillar="generated"):
            world = stack.enter_context(build_world(Sequence("guide", 3, pillar, routed="public")))
            world.nodes.cluster_fw = FIREWALL_ON if cause == "Proxmox's firewall" else None
            if cause == "the hoster's firewall":
                world.sim.no_ssh = world.sim.no_echo = frozenset({"public"})
            if cause == "down":
                world.sim.dead.add("public")
            world.nodes.sleep(600)
            return world

        yield build


@pytest.mark.parametrize(
    ("count", "has_firewall", "is_forced"),
    [
        (3, True, False),
        (2, True, True),
        pytest.param(2, True, False, marks=pytest.mark.nightly),
        pytest.param(3, False, False, marks=pytest.mark.nightly),
    ],
)
def test_setup_and_status_name_the_failover_in_the_outage(count, has_firewall, is_forced):
    with open_newcomer(count, has_firewall=has_firewall) as newcomer:
        world = newcomer.premises.world
        cut_off(world, "pve2")
        if is_forced:
            world.sim.expect_votes("pve1", 1)

        command = newcomer.install()["verdicts"]["prod"]["command"]

        assert command.startswith(FAILOVER)
        assert world.ask_status()["command"] == command.replace(" cluster=prod", "")
        assert world.type(command)[0]["retcode"] == 0
        assert list_quorate(world.sim) == [*world.sim.daemons]
        assert find_names(world) == {"public"}


def test_a_failover_does_not_deny_that_degraded_would_work():
    """Until the first highstate, ``degraded`` is passed over because it would apply an edit of the pillar."""
    with open_newcomer(3, has_firewall=True) as newcomer:
        world = newcomer.premises.world
        cut_off(world, "pve2")
        newcomer.install()

        (report,) = world.type(FAILOVER)

        assert report["retcode"] == 0 and report["layout"] != "degraded"
        assert "degraded" not in report["choice"]


@PILLARS
def test_a_bare_failover_passes_proxmoxs_firewall(rent, pillar):
    world = rent("Proxmox's firewall", pillar)
    cut_off(world, "pve2")
    assert world.ask_status()["command"].startswith(FAILOVER)

    assert world.type(FAILOVER)[0]["retcode"] == 0

    assert list_quorate(world.sim) == ALL
    assert find_names(world) == {"public"}


@PILLARS
def test_the_watch_restores_quorum_behind_the_hosters_firewall_and_leaves_the_names(rent, pillar):
    world = rent("the hoster's firewall", pillar)
    cut_off(world, "pve2")

    let_watch(world, minutes=10)

    assert list_quorate(world.sim) == ALL
    assert find_names(world) == {"private"}
    assert world.nodes.mails

    runs = world.watch_runs
    let_watch(world, minutes=5)
    assert world.watch_runs == runs


@pytest.mark.parametrize("remedy", ["admit SSH", "repair"])
def test_refusal_and_status_say_what_helps_behind_the_hosters_firewall(rent, remedy):
    world = rent("the hoster's firewall")
    cut_off(world, "pve2")
    note = format_message("dead-link/needs-ssh", network="public", down=["private"])
    users = format_message("user/names")
    refusal = format_message("move-refused/ssh", users=users, node="pve1", new=["198.51.100.3"])

    (report,) = world.type(FAILOVER)

    assert any(refusal in item["text"] for item in report["findings"])
    assert note in world.ask_status()["also"]

    if remedy == "repair":
        repair(world)
    else:
        world.sim.no_ssh = frozenset()
    assert world.type(world.ask_status()["command"])[0]["retcode"] == 0
    assert find_names(world) == {"private" if remedy == "repair" else "public"}
    assert note not in world.ask_status()["also"]


def test_a_failover_that_could_not_move_the_names_keeps_its_links_when_it_is_typed_again(rent):
    world = rent("the hoster's firewall")
    cut_off(world, "pve2")
    (first,) = world.type(FAILOVER)
    assert first["retcode"] and read_links(world) == {0: "private", 1: "public"}

    (second,) = world.type(FAILOVER)

    assert second["layout"] == first["layout"]
    assert read_links(world) == {0: "private", 1: "public"}


@pytest.mark.parametrize(
    ("error", "count"),
    [
        (Interrupted, 2),
        (Killed, 2),
        *(pytest.param(Interrupted, count, marks=pytest.mark.nightly) for count in (1, 3, 4, 5)),
        *(pytest.param(Killed, count, marks=pytest.mark.nightly) for count in (1, 3, 4, 5)),
    ],
)
def test_status_and_a_bare_failover_resume_a_stopped_one_on_its_links(rent, error, count):
    """The first run has passed ``degraded`` over, which looks suitable once the new link is up."""
    world = rent("Proxmox's firewall")
    cut_off(world, "pve2")
    stop_at_change(world, count, error)
    assert world.type(FAILOVER)[0]["result"] == "interrupted"
    world.nodes.sleep(1000)

    assert world.ask_status()["command"] == f"{FAILOVER} avoid-private-via-public"
    assert world.type(FAILOVER)[0]["retcode"] == 0

    assert read_links(world) == {0: "private", 1: "public"}
    assert find_names(world) == {"public"}


def test_a_link_of_the_pillars_layout_is_no_sign_of_a_stopped_failover():
    """The edit gives the link on the cable another number, so no layout is active."""
    with build_world(Sequence("home lab, cable as link 1", 3, "old")) as world:
        links = world.pillar["layouts"]["nominal"]["links"]
        links[2] = links.pop(1)
        world.sim.dead.add("lan")
        world.settle()
        world.nodes.sleep(600)

        assert world.type(f"{FAILOVER} test=True")[0]["layout"] == "degraded"


def protect(world):
    """Give the cluster a second link, so that its failover goes to ``degraded``."""
    world.pillar.update(generate_pillar(world, protect=True))
    world.type("salt-run corosync.apply")
    world.nodes.sleep(600)


@pytest.mark.parametrize(
    ("is_protected", "has_journal"), [(False, True), (False, False), (True, True)], ids=str
)
def test_after_the_repair_status_leads_with_the_failback(rent, is_protected, has_journal):
    world = rent("the hoster's firewall")
    if is_protected:
        protect(world)
    cut_off(world, "pve2")
    assert world.type(FAILOVER)[0]["result"] == "failed"
    repair(world)
    if not has_journal:
        world.clear_cache()

    verdict = world.ask_status()

    assert (verdict["command"], verdict["ok"]) == (FAILBACK, False)
    assert world.type(FAILBACK)[0]["retcode"] == 0
    assert world.ask_status()["kind"] == "healthy"


def test_it_does_so_after_an_interrupted_failover_too(rent):
    world = rent("the hoster's firewall")
    cut_off(world, "pve2")
    stop_at_change(world, 2, Interrupted)
    assert world.type(FAILOVER)[0]["result"] == "interrupted"
    repair(world)

    assert world.ask_status()["command"] == FAILBACK
    assert world.type(FAILBACK)[0]["retcode"] == 0


@pytest.mark.parametrize(("typed_on", "asked_on"), [(None, "pve1"), ("pve1", None)])
def test_it_does_so_between_the_master_and_a_console_which_share_no_journal(rent, typed_on, asked_on):
    world = rent("the hoster's firewall")
    protect(world)
    if typed_on:  # a console needs its peers, so only the names' network fails, between two other nodes
        world.sim.dead |= {("private", "pve2", "pve3")}
        world.settle()
    else:
        cut_off(world, "pve2")
    world.has_master = not typed_on
    command = "salt-call --local corosync.failover degraded" if typed_on else FAILOVER
    assert world.type(command, [typed_on])[0]["result"] == "failed"
    repair(world)
    world.has_master = not asked_on

    command = world.ask_status(asked_on)["command"]

    assert command == ("salt-call --local corosync.failback" if asked_on else FAILBACK)
    assert world.type(command, [asked_on])[0]["retcode"] == 0


@pytest.mark.parametrize(
    ("command", "error", "failing", "names"),
    [
        (f"{FAILOVER} avoid-private-via-public", None, ALL, {"private"}),
        (f"{FAILOVER} avoid-private-via-public", None, ["pve1"], {"private", "public"}),
        (FAILOVER, Interrupted, [], {"private"}),
    ],
)
def test_status_does_not_give_up_a_failover_that_the_operator_still_wants(
    rent, command, error, failing, names
):
    """No network has failed: one failover is for work and fails, and the other is only interrupted."""
    world = rent("no firewall")
    if error:
        stop_at_change(world, 4, error)
    for name in failing:
        world.nodes.returns["pve_node.publish_address", name] = "ERROR: no peer answers"
    assert world.type(command)[0]["retcode"]
    assert find_names(world) == names

    assert world.ask_status()["command"] == command


@pytest.mark.parametrize("option", ["", " why=switch"])
def test_a_failover_to_degraded_that_fails_on_working_networks_can_be_continued(rent, option):
    """Its record has no cause, so only the operator's reason shows that it is for work."""
    world = rent("no firewall")
    protect(world)
    world.nodes.returns["pve_node.publish_address", "pve1"] = "ERROR: no peer answers"
    assert world.type(FAILOVER + option)[0]["layout"] == "degraded"

    verdict = world.ask_status()

    commands = [verdict["command"], *(note.strip() for note in verdict["also"] if note.startswith(" "))]
    assert commands == ([FAILOVER + option, FAILBACK] if option else [FAILBACK, FAILOVER])


def test_a_reason_ends_with_the_time_of_its_work(rent):
    world = rent("no firewall")
    protect(world)
    world.nodes.returns["pve_node.publish_address", "pve1"] = "ERROR: no peer answers"
    assert world.type(f"{FAILOVER} why=switch until=1h")[0]["result"] == "failed"
    world.nodes.sleep(7200)
    world.has_master = False

    assert world.ask_status("pve1")["command"] == "salt-call --local corosync.failback"


def test_a_reason_does_not_keep_a_failover_whose_cause_was_a_fault(rent):
    world = rent("the hoster's firewall")
    cut_off(world, "pve2")
    assert world.type(f"{FAILOVER} why=outage")[0]["result"] == "failed"
    repair(world)

    assert world.ask_status()["command"] == FAILBACK


@PILLARS
@pytest.mark.parametrize("actor", ["operator", "watch"])
def test_nothing_changes_if_the_network_is_really_down(rent, pillar, actor):
    world = rent("down", pillar)
    cut_off(world, "pve2")
    files = [daemon.local for daemon in world.sim.daemons.values()]

    if actor == "watch":
        let_watch(world, minutes=10)
    else:
        (report,) = world.type(world.ask_status()["command"])
        assert (report["result"], list_errors(report)) == ("refused", ["port-filtered"])
        assert (report["verdict"]["kind"], report["verdict"]["command"]) == ("cut-off", "")

    assert "pve_probe.links" in world.called
    assert "corosync.step" not in world.called
    assert [daemon.local for daemon in world.sim.daemons.values()] == files
    assert list_quorate(world.sim) == ["pve1", "pve3"]


def test_the_rule_of_advice_finds_a_status_that_denies_a_working_failover(rent, monkeypatch):
    world = rent("Proxmox's firewall")
    cut_off(world, "pve2")
    world.screen_judge.judge_advice()

    monkeypatch.setattr(failover_choice._Choice, "_is_in_vain", lambda _choice, _layout: True)
    with pytest.raises(BrokenRule) as broken:
        world.screen_judge.judge_advice()

    assert broken.value.rule == "advice" and "gives pve2 quorum" in str(broken.value)
    assert list_quorate(world.sim) == ["pve1", "pve3"]


@pytest.mark.nightly
def test_status_has_no_hope_for_a_network_whose_new_link_stays_down(rent):
    world = rent("down")
    world.sim.harm("pve3", "corosync is stopped")
    cut_off(world, "pve2")
    assert world.type(world.ask_status()["command"])[0]["result"] == "failed"

    hope = format_message("failover/silent", networks=["public"], down=["private", "public"])
    assert hope not in world.ask_status()["also"]
