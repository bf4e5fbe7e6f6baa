"""A lasting fault of networks or writes has one mail, whatever its kind, and the subject has the news."""

import copy
import time

import pytest
from pve_corosync.messages import format_message
from pve_corosync.watch.state import DAY_S, HOUR_S

from tests.support.incidents.flap_counts import report_flapping
from tests.support.simulator.failed_over_site import run_highstate
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.simulated_tasks import REPLICATION
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


@pytest.fixture(autouse=True)
def short_checks(monkeypatch):
    monkeypatch.setattr("pve_corosync.watch.check.CHECK_S", 12)


def build_subject(key, **words):
    return "prod: " + format_message(f"mail-subject/{key}", **words)


def set_loss(line, network, percent):
    line.sim.lose(network, percent, "pve2")
    line.settle()


def slow_down_pillar(world):
    def compile_pillar(_minion):
        world.nodes.sleep(4)
        return {"corosync": copy.deepcopy(world.pillar)}

    world.master_fields["pillar"] = compile_pillar


@pytest.mark.parametrize(
    ("setup", "protect", "networks"),
    [
        ("guide/2", True, ["private"]),
        nightly("guide/2", False, ["private"]),
        nightly("recommended/2", False, ["lan"]),
        nightly("recommended/2", False, ["ring0", "ring1"]),
    ],
)
def test_the_mail_on_a_failover_says_first_where_to_when_and_why(setup, protect, networks):
    with open_watched_cluster(setup, protect, primary_hold=5) as line:
        line.cut_network(*networks)
        report = line.check()
        check_after(line, 300)
        message = take_mail(line, is_on_move=True)
        target = line.sim.nets[line.sim.daemons["pve1"].published]
        begun = time.strftime("%H:%M", time.localtime(report["times"]["links"]))
        move = format_message("mail-subject/failover", target=target, time=begun)
        cause = format_message("mail-subject/down", networks=networks)
        assert message["Subject"].strip() == build_subject("because", move=move, causes=[cause])
        first = format_message("mail-move/failover", layout=report["decision"]["layout"])
        assert message.get_content().splitlines()[0] == first


@pytest.mark.parametrize("home", ["ask", nightly("auto")])
def test_a_slow_pillar_is_not_the_news_of_a_repair_or_a_failback(home):
    with open_watched_cluster("guide/2", home=home, healthy_for=60) as line:
        slow_down_pillar(line.world)
        line.cut_network("private")
        check_after(line, 0)
        take_mail(line, is_on_move=True)
        line.bring_up("private")
        check_after(line, 60, 100)
        message = take_mail(line, is_on_move=home == "auto")
        assert ("private" if home == "ask" else "nominal") in message["Subject"]


@pytest.mark.nightly
def test_a_slow_pillar_is_not_the_news_of_a_link_that_is_down():
    with open_watched_cluster("guide/2", protect=True) as line:
        slow_down_pillar(line.world)
        line.cut_network("public")
        check_after(line, 0, HOUR_S)
        assert take_mail(line)["Subject"].strip() == build_subject("down", networks=["public"])


@pytest.mark.parametrize("task", [REPLICATION, nightly("vzdump")])
def test_loss_beside_a_transfer_has_a_mail_after_an_hour_and_at_most_one_a_day(task):
    with open_watched_cluster("guide/2", protect=True, primary_hold=5) as line:
        line.world.nodes.start_task("pve1", task)
        set_loss(line, "private", 10)
        check_after(line, 0, 3000)
        assert not line.world.nodes.mails
        check_after(line, 600)
        assert take_mail(line)["Subject"].strip() == build_subject("unstable", networks=["private"])

        set_loss(line, "private", 0)
        check_after(line, 600)
        set_loss(line, "private", 10)
        check_after(line, 0, 2 * HOUR_S)
        assert not line.world.nodes.mails
        check_after(line, DAY_S, DAY_S)
        assert take_mail(line) and line.is_unchanged


@pytest.mark.nightly
def test_a_check_that_measures_less_loss_does_not_restart_the_hour():
    with open_watched_cluster("recommended/2") as line:
        line.world.nodes.start_task("pve1")
        for percent, retcode in ((10, 1), (5, 0), (10, 1)):
            set_loss(line, "lan", percent)
            check_after(line, HOUR_S / 2)
            assert line.world.run("corosync.status")["retcode"] == retcode
        assert "lan" in take_mail(line)["Subject"]


@pytest.mark.parametrize(("network", "dip"), [("ring0", 3), nightly("ring0", 0), nightly("lan", 3)])
def test_loss_that_comes_and_goes_has_one_mail_a_day(network, dip):
    with open_watched_cluster("recommended/2", protect=True) as line:
        for pause in (DAY_S, 0):
            for _ in range(3):
                set_loss(line, network, 10)
                check_after(line, 60, HOUR_S + 100)
                set_loss(line, network, dip)
                check_after(line, 60)
            ((_node, message),) = line.world.nodes.mails
            assert message["Subject"].strip() == build_subject("unstable", networks=[network])
            line.world.nodes.mails.clear()
            check_after(line, pause)


@pytest.mark.nightly
def test_loss_that_is_slight_at_times_has_one_mail():
    with open_watched_cluster("recommended/2", protect=True) as line:
        for percent in (10, 5) * 3:
            set_loss(line, "ring0", percent)
            check_after(line, 60, HOUR_S + 100)
        assert len(line.world.nodes.mails) == 1


def test_the_daily_limit_on_loss_holds_back_no_mail_on_a_cut():
    with open_watched_cluster("recommended/2", protect=True) as line:
        set_loss(line, "ring0", 10)
        check_after(line, 60, HOUR_S + 100)
        take_mail(line)
        set_loss(line, "ring0", 0)
        check_after(line, 60)
        line.cut_network("ring0")
        check_after(line, 60, HOUR_S + 100)
        assert take_mail(line)["Subject"].strip() == build_subject("down", networks=["ring0"])


@pytest.mark.nightly
def test_single_lost_pings_have_a_mail_and_hold_back_none_on_a_later_failure():
    with open_watched_cluster("guide/2") as line:
        counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
        report_flapping(line.world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
        check_after(line, 0, HOUR_S, HOUR_S)
        assert take_mail(line)["Subject"].strip() == build_subject("unstable", networks=["private"])
        line.cut_network("private", "public")
        check_after(line, 0, 200)
        assert format_message("quorum/none") in take_mail(line)["Subject"]


@pytest.mark.parametrize(("fault", "amount"), [("lose", 40), nightly("delay", 800)])
def test_a_link_that_corosync_has_left_has_one_mail(fault, amount):
    with open_watched_cluster("recommended/2", protect=True) as line:
        getattr(line.sim, fault)("ring0", amount)
        line.settle()
        check_after(line, 0, 3000)
        assert line.sim.up("pve1", "pve2") == {1} and not line.world.nodes.mails
        check_after(line, 600, 2 * DAY_S)
        assert take_mail(line)["Subject"].strip() == build_subject("unstable", networks=["ring0"])
        assert line.is_unchanged


@pytest.mark.nightly
@pytest.mark.parametrize("network", ["ring0", "ring1", "lan"])
@pytest.mark.parametrize(
    ("fault", "amount"), [("lose", 5), ("lose", 20), ("delay", 600), ("drop_large", 1000)]
)
def test_a_fault_has_a_mail_exactly_if_status_fails(network, fault, amount):
    with open_watched_cluster("recommended/2", primary_hold=5) as line:
        getattr(line.sim, fault)(network, amount)
        line.settle()
        check_after(line, 0, 10, HOUR_S, HOUR_S)
        subjects = [message["Subject"] for _node, message in line.world.nodes.mails]
        assert len(subjects) == line.world.run("corosync.status")["retcode"]
        assert all(network in subject for subject in subjects)


def test_writes_that_hang_have_a_mail_within_minutes_and_at_most_one_a_day():
    with open_watched_cluster("guide/2") as line:
        line.sim.slow_down("pve1", "pve2", seconds=600)
        check_after(line, 0)
        assert not line.world.nodes.mails and line.world.next_check <= line.world.now + 180
        check_after(line, 180)
        assert take_mail(line)["Subject"].strip() == build_subject("writes", nodes=["pve1", "pve2"])

        line.sim.slow_down()
        check_after(line, HOUR_S)
        line.sim.slow_down("pve1", "pve2", seconds=600)
        check_after(line, 0, 2 * HOUR_S)
        assert not line.world.nodes.mails
        check_after(line, DAY_S, DAY_S)
        assert take_mail(line) and line.is_unchanged


@pytest.mark.nightly
def test_a_corosync_that_keeps_pausing_has_one_mail():
    with open_watched_cluster("guide/3") as line:
        line.sim.keep_pausing("pve3", lambda: line.world.nodes.clock)
        check_after(line, 120, *[607] * 12)
        ((_node, message),) = line.world.nodes.mails
        assert format_message("mail-subject/pauses") in message["Subject"]


@pytest.mark.nightly
def test_a_paused_watch_sends_no_mail_on_writes_that_hang():
    with open_watched_cluster("guide/2") as line:
        line.world.run("corosync.watch", pause="2h")
        line.sim.slow_down("pve1", seconds=600)
        check_after(line, 0, HOUR_S)
        assert not line.world.nodes.mails
        check_after(line, HOUR_S)
        assert "pve1" in take_mail(line)["Subject"]


@pytest.mark.nightly
def test_loss_during_announced_work_has_no_mail():
    with open_watched_cluster("guide/2", protect=True) as line:
        assert line.world.run("corosync.failover", until="5h", why="new switch")["retcode"] == 0
        set_loss(line, "private", 40)
        check_after(line, 0, HOUR_S, HOUR_S)
        assert not line.world.nodes.mails


@pytest.mark.parametrize("is_typed", [False, nightly(True)])
def test_a_repair_has_a_mail_if_no_highstate_has_failed_back_an_hour_later(is_typed):
    with open_watched_cluster("guide/2", healthy_for=60) as line:
        world = line.world
        world.pillar |= {"failback": "auto", "failback_after": 600}
        line.cut_network("private")
        if is_typed:
            world.run("corosync.failover")
        check_after(line, 0)
        world.nodes.mails.clear()
        line.bring_up("private")
        check_after(line, 60, 100, 3000)
        assert not world.nodes.mails
        check_after(line, 600)
        assert take_mail(line)["Subject"].strip() == build_subject("repaired", networks=["private"])
        assert world.messages[world.ask_status()["text"]][0] == "away/uncounted"

        run_highstate(world)
        check_after(line, 60)
        assert world.messages[world.ask_status()["text"]][0] == "away/unproven"
        check_after(line, 600)
        run_highstate(world)
        check_after(line, HOUR_S)
        assert world.ask_status()["kind"] == "healthy" and not world.nodes.mails


@pytest.mark.nightly
def test_writes_that_fail_have_a_mail_each_time():
    with open_watched_cluster("guide/2") as line:
        answers = {"pve1": {"write_hangs": False}, "pve2": {"write_hangs": False}}
        line.world.nodes.corosync_time_write = answers.get
        for _ in range(2):
            answers["pve2"]["write_refused"] = "EIO"
            check_after(line, 0, 180, 180)
            assert take_mail(line)["Subject"].strip() == build_subject("writes", nodes=["pve2"])
            del answers["pve2"]["write_refused"]
            check_after(line, 60)


@pytest.mark.parametrize("is_repaired", [False, True])
def test_a_network_that_the_pillar_gives_up_is_called_up_only_if_it_is(is_repaired):
    with open_watched_cluster("guide/2", home="ask", healthy_for=60) as line:
        del line.world.pillar["layouts"]["degraded"]
        line.cut_network("private")
        check_after(line, 0)
        take_mail(line, is_on_move=True)
        line.world.pillar["layouts"] = {"nominal": {"links": {0: {"network": "public"}}, "primary": "public"}}
        if is_repaired:
            line.bring_up("private")

        check_after(line, 400, 400, 400)

        if is_repaired:
            subject = build_subject("repaired", networks=["private"])
        else:
            subject = f"{build_subject('down', networks=['private'])}; {format_message('mail-subject/ready')}"
        assert take_mail(line)["Subject"].strip() == subject
