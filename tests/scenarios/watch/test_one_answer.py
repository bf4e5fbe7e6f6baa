"""Status, ``corosync.watch``, the metric and the mails say the same of a cluster."""

import pytest
from pve_corosync.messages import format_message
from pve_corosync.node import runs

from tests.support.incidents.flap_counts import report_flapping
from tests.support.simulator.failed_over_site import run_highstate
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.timeline import NEVER, begins_like, open_watched_cluster

pytestmark = pytest.mark.slow
nightly = pytest.mark.nightly

HOUR_S = 3600


def read_mode(line):
    """Return the mode on which both commands and the metric agree."""
    world = line.world
    line._note_beacons()
    (mode,) = {world.run(function)["watch"]["state"] for function in ("corosync.watch", "corosync.status")}
    assert world.nodes.run_on_node("pve1", runs.is_watch_blocked) == (mode == "blocked")
    return mode


def lacks_quorum(message):
    return format_message("quorum/none") in message["Subject"]


def test_the_watch_is_armed_throughout_its_failover_and_mails_that_and_the_repair():
    with open_watched_cluster("guide/2", protect=True, primary_hold=100) as line:
        line.cut_network("private")
        assert read_mode(line) == "armed"
        line.watch(20)
        assert begins_like(line.world.ask_status()["text"], "watch/holds") and read_mode(line) == "armed"
        line.watch(150)
        check_after(line, HOUR_S, HOUR_S)
        message = take_mail(line, is_on_move=True)
        assert "private" in message["Subject"] and not lacks_quorum(message) and read_mode(line) == "armed"

        line.bring_up("private")
        check_after(line, 60, 300)
        assert not line.world.nodes.mails
        check_after(line, 400)
        assert "  salt-run corosync.failback\n" in take_mail(line).get_content()
        assert line.world.run("corosync.failback")["retcode"] == 0
        check_after(line, 0, HOUR_S)
        assert not line.world.nodes.mails and read_mode(line) == "armed"


@pytest.mark.parametrize(
    ("protect", "failover"), [(True, "auto"), pytest.param(False, "degraded", marks=nightly)]
)
def test_an_outage_that_no_failover_ends_blocks_the_watch_and_sends_one_mail(protect, failover):
    with open_watched_cluster("guide/2", protect, failover=failover) as line:
        line.cut_network("private", "public")
        assert line.world.run("corosync.status")["watch"]["state"] == "blocked"
        line.watch(300, lambda: line.world.nodes.mails)
        assert line.now < 300 and lacks_quorum(take_mail(line, is_on_move=failover != "auto"))
        assert read_mode(line) == "blocked"
        check_after(line, HOUR_S, HOUR_S)
        assert not line.world.nodes.mails
        line.bring_up("public")
        check_after(line, 0, 600)  # a try that has failed is repeated within this time
        assert not lacks_quorum(take_mail(line, is_on_move=True)) and read_mode(line) == "armed"


def test_each_outage_beyond_at_most_is_ended_and_has_its_mail():
    with open_watched_cluster("guide/2", at_most=1, home="auto", healthy_for=60) as line:
        line.cut_network("private")
        check_after(line, 0)
        for _ in range(2):
            line.bring_up("private")
            check_after(line, 0, 100, 200)
            line.world.nodes.mails.clear()
            line.cut_network("private")
            check_after(line, 0, 200)
            assert not line.outsiders and not lacks_quorum(take_mail(line, is_on_move=True))
            assert read_mode(line) == "armed"


@nightly
def test_a_node_without_quorum_has_a_mail_and_so_has_the_loss_of_the_rest():
    with open_watched_cluster("guide/3") as line:
        for node in ("pve3", "pve2"):
            for peer in {*line.world.running} - {node}:
                for network in ("private", "public"):
                    line.cut_network((network, node, peer), (network, peer, node))
            check_after(line, 0, 200, 200)
            assert take_mail(line) and read_mode(line) == "blocked"


@pytest.mark.parametrize("reason", ["pause", "boot"])
def test_the_mail_on_an_outage_waits_for_the_end_of_a_pause_and_of_the_grace(reason):
    with open_watched_cluster("guide/2", boot_grace=900) as line:
        if reason == "pause":
            line.world.run("corosync.watch", pause=900)
            line.cut_network("private", "public")
        else:
            line.cut_power(private=NEVER, public=NEVER)
        check_after(line, 30, 600)
        assert not line.world.nodes.mails
        check_after(line, 300)
        assert lacks_quorum(take_mail(line))


@pytest.mark.parametrize(("setup", "network"), [("recommended/2", "ring1"), ("guide/2", "public")])
def test_a_link_has_one_mail_once_it_has_been_down_for_an_hour(setup, network):
    with open_watched_cluster(setup, protect=True) as line:
        line.cut_network(network)
        check_after(line, 0, 3000)
        line.bring_up(network)
        check_after(line, 60)
        line.cut_network(network)
        check_after(line, 0, 3000)
        assert not line.world.nodes.mails and line.world.next_check <= line.world.now + 600
        check_after(line, 600, 60, HOUR_S)
        assert network in take_mail(line)["Subject"]


@nightly
def test_a_mail_names_its_network_although_status_has_other_news():
    with open_watched_cluster("recommended/2") as line:
        line.world.pillars.freeze()
        line.world.pillar["tokn"] = 5000
        line.cut_network("ring1")
        check_after(line, 0, HOUR_S)
        message = take_mail(line)
        assert "ring1" in message["Subject"] and "ring1" in message.get_content()


@nightly
def test_single_lost_pings_are_no_outage_and_an_optional_link_sends_no_mail():
    with open_watched_cluster("guide/2") as line:
        counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
        report_flapping(line.world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
        check_after(line, 0, HOUR_S / 2)
        assert not line.world.nodes.mails and read_mode(line) == "armed"
    with open_watched_cluster("recommended/2") as line:
        links = line.world.pillar["layouts"]["nominal"]["links"]
        links[1] = {"network": "ring1", "optional": True}
        line.cut_network("ring1")
        check_after(line, 0, HOUR_S, 60)
        assert not line.world.nodes.mails


def test_announced_work_sends_no_mail_and_holds_back_none_on_an_outage():
    with open_watched_cluster("guide/2", protect=True) as line:
        assert line.world.run("corosync.failover", until="5h", why="new switch")["retcode"] == 0
        line.cut_network("private")
        check_after(line, 0, HOUR_S, 60)
        line.bring_up("private")
        check_after(line, 60, HOUR_S)
        assert not line.world.nodes.mails
        line.cut_network("private", "public")
        check_after(line, 0, 200)
        assert lacks_quorum(take_mail(line))


@nightly
@pytest.mark.parametrize("was_down", [True, False])
def test_a_typed_failover_has_a_mail_only_if_there_was_something_to_repair(was_down):
    with open_watched_cluster("guide/2", home="auto") as line:
        if was_down:
            line.cut_network("private")
        assert line.world.run("corosync.failover")["retcode"] == 0
        check_after(line, 0)
        line.bring_up("private")
        check_after(line, 60, 300)
        assert not line.world.nodes.mails
        check_after(line, 400)
        if was_down:
            assert "corosync.failback" in take_mail(line).get_content()
        check_after(line, HOUR_S)
        assert not line.world.nodes.mails


@nightly
def test_a_repair_is_news_again_only_after_a_mail_on_the_relapse():
    with open_watched_cluster("guide/2", protect=True, healthy_for=60) as line:
        counts = []
        for down_s in (60, 60, HOUR_S):
            line.cut_network("private")
            check_after(line, 0, down_s)
            line.bring_up("private")
            check_after(line, 60, 100)
            counts.append(len(line.world.nodes.mails))
        assert counts == [2, 2, 4]


@nightly
def test_a_repair_has_no_mail_if_highstate_fails_back():
    with open_watched_cluster("guide/2") as line:
        line.world.pillar["failback"] = "auto"
        line.cut_network("private")
        check_after(line, 0)
        take_mail(line, is_on_move=True)
        line.bring_up("private")
        check_after(line, 60, HOUR_S)
        for _ in range(2):  # the first one starts the wait
            run_highstate(line.world)
            check_after(line, 700)
        check_after(line, HOUR_S)
        assert not line.world.nodes.mails


@nightly
def test_a_second_master_repeats_no_mail(tmp_path):
    with open_watched_cluster("guide/2", protect=True) as line:
        caches = [line.world.cache, str(tmp_path)]
        for network, seconds in (("private", HOUR_S), ("public", 200)):
            line.cut_network(network)
            for cache, wait in zip(caches * 2, (0, 0, seconds, 0)):
                line.world.cache = cache
                check_after(line, wait)
        assert [lacks_quorum(message) for _node, message in line.world.nodes.mails] == [False, True]


@nightly
def test_a_failed_rehearsal_blocks_the_watch_for_every_command():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("public")
        assert line.world.run("corosync.probe")["retcode"]
        line.bring_up("public")
        check_after(line, 0)
        assert read_mode(line) == "blocked"
        assert line.world.run("corosync.probe")["retcode"] == 0
        check_after(line, 0)
        assert read_mode(line) == "armed"
