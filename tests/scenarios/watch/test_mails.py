"""An armed watch mails root once for each failover, failback, run that it gives up, and lasting block."""

from unittest import mock

import pytest
from pve_corosync.adapters import notices
from pve_corosync.messages import format_message
from pve_corosync.node import files, watch_timer
from pve_corosync.tools.salt_errors import OWED_ERROR
from pve_corosync.watch import decisions

from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

HOUR_S = 3600
MOVES = ("failover", "home", "given-up", "failing")


def list_mails(world):
    """Return the kind of each mail that root has got: its move, else whether it names a blocker."""
    layouts = {*world.pillar["layouts"], *(layout for layout, _skip in world.watch_runs)}
    kinds = {format_message(f"mail-move/{kind}", layout=layout): kind for kind in MOVES for layout in layouts}
    kinds[format_message("watch-blocked", why="VALUE").partition("VALUE")[0]] = "blocked"
    bodies = [message.get_content() for _node, message in world.nodes.mails]
    return [next((kinds[text] for text in kinds if text in body), "state") for body in bodies]


def read_last_mail(world):
    return world.nodes.mails[-1][1].get_content()


def check_for(world, hours, minion=None):
    """Have the watch check every 20 minutes; return the last report."""
    for _ in range(round(3 * hours)):
        world.run("corosync.watch_look", minion=minion)
        world.nodes.sleep(HOUR_S / 3)
    return world.run("corosync.watch_look", minion=minion)


@pytest.mark.parametrize("protect", [False, True])
def test_a_failover_and_its_failback_send_one_mail_each_with_the_next_command(protect):
    with open_watched_cluster("guide/3", protect, home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(300)
        assert list_mails(line.world) == ["failover"]
        assert "private" in read_last_mail(line.world) and "corosync.failback" in read_last_mail(line.world)
        line.bring_up("private")
        line.watch(700)
        assert list_mails(line.world) == ["failover", "home"]


def test_a_mail_waits_for_the_run_and_the_check_after_it_and_holds_no_lock():
    with open_watched_cluster("guide/3") as line:
        world, publish, locked = line.world, line.world.publish, []

        def note_lock(minions, function, *args):
            if function == "corosync.send_mail":
                locked.append(files.is_locked(f"{world.cache}/pve-corosync/prod/watch.lock"))
            return publish(minions, function, *args)

        world.publish = note_lock
        line.cut_network("private")
        assert world.run("corosync.watch_look")["steps"] and not locked
        world.run("corosync.watch_look")
        assert locked == [False] and list_mails(world) == ["failover"]


def test_a_second_failover_soon_after_a_typed_failback_has_its_own_mail():
    with open_watched_cluster("guide/3") as line:
        for _ in range(2):
            line.cut_network("private")
            line.watch(60, lambda: len(line.reports) > 1)
            line.bring_up("private")
            assert line.world.run("corosync.failback")["retcode"] == 0
            line.world.run("corosync.watch_look")
        assert list_mails(line.world) == ["failover", "failover"]


@pytest.mark.parametrize(("certificates", "count"), [("keep", 1), ("renew", 2)])
def test_a_skipped_node_that_returns_has_a_mail_only_for_its_new_certificate(certificates, count):
    with open_watched_cluster("guide/3", True) as line:
        line.world.pillar["certificates"] = certificates
        line.world.power_off("pve3")
        line.cut_network("private")
        line.watch(200)
        line.bring_up("pve3")
        line.watch(300)
        assert len(line.world.watch_runs) == 2 and list_mails(line.world) == ["failover"] * count


@pytest.mark.parametrize("certificates", ["renew", "keep"])
def test_mail_event_and_webhook_say_if_certificates_are_new(certificates):
    with open_watched_cluster("recommended/3") as line:
        world = line.world
        world.pillar["certificates"] = certificates
        line.cut_network("lan")
        line.watch(200)
        ((tag, ended),) = [row for row in world.events if row[0].endswith("/watch/ended")]
        assert ended["ok"] and list_mails(world) == ["failover"]
        if certificates == "keep":
            assert not ended["findings"]
            return
        (item,) = ended["findings"]
        assert (item["code"], item["data"]["nodes"]) == ("watch-certificates", ["pve1", "pve2", "pve3"])
        assert item["remedy"] in read_last_mail(world)
        assert item["remedy"] in notices.Notices().compose(ended, tag)


def test_a_failover_that_takes_two_tries_has_one_mail_with_the_certificates_of_both():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.pillar["certificates"] = "renew"
        world.nodes.returns["pve_certs.update", "pve1"] = "disk full"
        line.cut_network("private")
        (first,) = [row for row in world.run("corosync.watch_look")["findings"] if "nodes" in row["data"]]
        del world.nodes.returns["pve_certs.update", "pve1"]
        line.watch(200)
        assert list_mails(world) == ["failover"]
        assert first["data"]["nodes"] == ["pve2", "pve3"] and first["text"] in read_last_mail(world)


@pytest.mark.parametrize(
    ("function", "kind"), [("corosync.refresh_services", "given-up"), ("corosync.stage", "failing")]
)
def test_a_failover_that_does_not_succeed_sends_one_mail(function, kind):
    with open_watched_cluster("guide/2") as line:
        line.world.nodes.returns[function, "pve1"] = "disk full"
        line.cut_network("private")
        line.watch(800)
        assert list_mails(line.world) == [kind]


def test_a_reload_that_waits_for_dpkg_is_not_given_up():
    """That holds even if no apt runs when the run ends, as it may finish during the replication."""
    with open_watched_cluster("guide/2") as line:
        nodes = line.world.nodes
        owed = format_message("reload-owed", service="pve-firewall", programs=["apt (process 7)"])
        nodes.returns["corosync.refresh_services", "pve1"] = f"{OWED_ERROR}: {owed}"
        line.cut_network("private")
        line.watch(400)
        assert list_mails(line.world) == ["failing"] and "apt (process 7)" in read_last_mail(line.world)
        nodes.returns.clear()
        line.watch(decisions.BACK_OFF_S[1] + 100)
        assert list_mails(line.world) == ["failing", "failover"] and "pve1" in nodes.reloads


@pytest.mark.parametrize("policy", [{"mail": False}, {"failover": None}], ids=["mails off", "report only"])
def test_only_an_armed_watch_with_mails_sends_any(policy):
    with open_watched_cluster("guide/2", **policy) as line:
        line.cut_network("private")
        line.watch(100)
        line.world.stopped_minions.add("pve2")
        check_for(line.world, 2)
        assert "corosync.send_mail" not in line.world.called


def test_a_block_sends_a_mail_after_an_hour_and_another_only_for_a_new_reason():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.stopped_minions.add("pve1")
        check_for(world, 2 / 3)
        assert not list_mails(world)
        check_for(world, 3)
        assert list_mails(world) == ["blocked"] and "salt pve1.site.example test.ping" in read_last_mail(
            world
        )

        world.stopped_minions = {"pve1", "pve3"}  # as for a restart
        world.run("corosync.watch_look")
        world.stopped_minions = {"pve1"}
        check_for(world, 2)
        assert list_mails(world) == ["blocked"]

        world.stopped_minions = {"pve3"}
        check_for(world, 2)
        assert list_mails(world) == ["blocked"] * 2 and "pve3" in read_last_mail(world)


def test_a_paused_watch_sends_no_mail_on_a_block():
    with open_watched_cluster("guide/3") as line:
        line.world.stopped_minions.add("pve2")
        line.world.run("corosync.watch_look")
        line.world.run("corosync.watch", pause="1d")
        check_for(line.world, 2)
        assert not list_mails(line.world)


def test_a_cluster_without_another_network_is_blocked_without_a_mail():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        del world.pillar["layouts"]["degraded"]
        for node in world.pillar["nodes"].values():
            node["addresses"] = {"private": node["addresses"]["private"]}
        assert check_for(world, 2)["result"] == "watch-blocked"
        world.stopped_minions.add("pve2")  # its hour begins now
        world.run("corosync.watch_look")
        assert not list_mails(world)


def test_a_fallback_that_is_down_for_an_hour_sends_a_mail():
    with open_watched_cluster("guide/3", True) as line:
        line.cut_network("public")
        line.watch(30)
        check_for(line.world, 2)
        assert list_mails(line.world) == ["blocked"]


def test_a_cluster_that_has_lost_its_pillar_sends_events_and_then_a_mail():
    with open_watched_cluster("guide/3") as line:
        world, start = line.world, len(line.world.events)
        world.pillars.freeze()
        world.master_fields["pillar"] = lambda minion: {}
        assert check_for(world, 2, "pve1.site.example")["retcode"] == 2
        events = world.events[start:]
        assert [data["code"] for _tag, data in events] == ["watch-pillar"] * 7
        assert notices.Notices().compose(events[0][1], events[0][0])
        assert list_mails(world) == ["blocked"]


def test_a_watch_that_was_turned_off_sends_no_mail_when_the_pillar_is_lost():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.pillar["watch"] = False
        assert world.run("corosync.watch_look", minion="pve1.site.example")["result"] == "off"
        world.pillars.freeze()
        world.master_fields["pillar"] = lambda minion: {}
        assert check_for(world, 2, "pve1.site.example")["retcode"] == 2
        assert not list_mails(world)


def test_the_time_in_which_a_watch_was_off_does_not_count_as_blocked():
    with open_watched_cluster("guide/3") as line:
        world, policy = line.world, line.world.pillar["watch"]
        world.stopped_minions.add("pve2")
        world.run("corosync.watch_look")
        world.pillar["watch"] = False
        check_for(world, 1)
        world.pillar["watch"] = policy
        check_for(world, 2 / 3)
        assert not list_mails(world)
        check_for(world, 2 / 3)
        assert list_mails(world) == ["blocked"]


def test_checks_that_keep_failing_send_a_mail():
    with (
        open_watched_cluster("guide/3") as line,
        mock.patch.object(decisions, "decide", side_effect=KeyError),
    ):
        for _ in range(3):
            with pytest.raises(KeyError):
                line.world.run("corosync.watch_look", minion="pve1.site.example")
            line.world.nodes.sleep(HOUR_S)
        assert list_mails(line.world) == ["blocked"]


def test_two_masters_send_one_mail_on_a_block(tmp_path):
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.stopped_minions.add("pve2")
        for cache in [world.cache, str(tmp_path)] * 4:
            world.cache = cache
            world.run("corosync.watch_look")
            world.nodes.sleep(900)
        assert world.called.count("corosync.send_mail") == 2 and list_mails(world) == ["blocked"]


def test_a_node_that_cannot_send_is_passed_over():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.nodes.no_sendmail.add("pve1")
        world.nodes.returns["corosync.send_mail", "pve2"] = "'corosync.send_mail' is not available."
        (item,) = [
            row for row in world.run("corosync.status")["findings"] if row["code"] == "watch-no-sendmail"
        ]
        assert (item["severity"], item["data"]["nodes"]) == ("info", ["pve1"])
        line.cut_network("private")
        line.watch(200)
        assert [node for node, _message in world.nodes.mails] == ["pve3"]


def test_the_timers_learn_which_members_lack_the_timer_or_sendmail():
    def check_and_list_mute():
        line.world.run("corosync.watch_look")
        return [nodes.run_on_node(name, watch_timer.list_members_without_mail) for name in line.world.running]

    with open_watched_cluster("guide/3") as line:
        nodes = line.world.nodes
        ids = {name: row["nodeid"] for name, row in line.world.pillar["nodes"].items()}
        nodes.watch_timers |= {"pve2", "pve3"}
        nodes.no_sendmail.add("pve2")
        assert check_and_list_mute() == check_and_list_mute() == [sorted([ids["pve1"], ids["pve2"]])] * 3
        assert line.world.called.count("corosync.note_members_without_mail") == 1
        nodes.watch_timers.add("pve1")
        assert check_and_list_mute() == [[ids["pve2"]]] * 3


def test_a_mail_that_no_node_takes_waits_for_the_next_check():
    with open_watched_cluster("guide/2") as line:
        world = line.world
        world.nodes.returns |= {("corosync.send_mail", node): "sendmail has failed" for node in world.running}
        line.cut_network("private")
        line.watch(60)
        assert not line.outsiders and not list_mails(world)
        world.nodes.returns.clear()
        line.watch(300)
        assert list_mails(world) == ["failover"]


def test_a_node_says_that_no_check_has_come_unless_it_has_just_booted():
    def list_codes():
        (report,) = line.world.type("salt-call --local corosync.status", ["pve1"])
        assert report["retcode"] == 0
        return [item["code"] for item in report["findings"]]

    with open_watched_cluster("guide/3") as line:
        line.world.has_master = False
        line.world.nodes.sleep(2 * HOUR_S)
        assert "watch-unchecked" not in list_codes()
        line.world.nodes.sleep(2 * HOUR_S)
        assert "watch-unchecked" in list_codes()
        line.world.power_off("pve1")
        line.bring_up("pve1")
        assert "watch-unchecked" not in list_codes()


@pytest.mark.parametrize(
    ("watch", "stays"), [({}, True), ("auto", True), ({"mail": False}, False), (False, False), (None, False)]
)
def test_the_timer_comes_and_goes_with_the_watch_and_its_mails(watch, stays):
    def apply_state():
        return world._get_minion("pve1").highstate(["corosync.watch"])["corosync.watch_timer_managed"]

    with open_watched_cluster("guide/2") as line:
        world = line.world
        assert apply_state()["changes"] and not apply_state()["changes"]
        assert world.nodes.watch_timers == {"pve1"}
        (tip,) = [row for row in world.run("corosync.status")["findings"] if row["code"] == "watch-no-timer"]
        assert tip["command"] == "salt pve2.site.example state.apply corosync.watch"
        world.pillar["watch"] = watch
        assert apply_state()["result"] and bool(world.nodes.watch_timers) == stays
