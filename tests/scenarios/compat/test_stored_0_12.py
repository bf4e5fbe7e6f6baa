"""What 0.12.0 was the first to store keeps its effect: mails, a blocked watch, and unfinished failovers."""

import json
import re
import shutil
import time

import pytest
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.messages import format_message
from pve_corosync.node import files, foreign_addresses, mail, runs, watch_alarm, watch_timer
from pve_corosync.watch.state import State

from tests.support.incidents.world import Interrupted
from tests.support.package_layout import REPO
from tests.support.simulator.firewall_scenes import apply_state
from tests.support.simulator.timeline import open_watched_cluster
from tests.support.stored import STORED, is_part_of, restore_master

pytestmark = pytest.mark.slow

RECORD = "var/lib/pve-corosync/reached.json"
DAY_S = 86400


def read_stored(path):
    return (STORED / f"d35676fc-{path}").read_text()


def restore_watch(world, folder):
    """Restore a master, not before the time of its watch's last check; return the stored state."""
    state = json.loads(read_stored(f"{folder}-master/prod/watch.json"))
    world.nodes.sleep(max(0, state["checked"]["time"] - world.now))
    restore_master(world, f"d35676fc-{folder}")
    return state


def restore_records(world, folder):
    for name in world.running:
        world.nodes.reached[name] = json.loads(read_stored(f"{folder}/{RECORD}"))


@pytest.mark.parametrize("folder", ["blocked", "mail", "retry", "skipped"])
def test_every_field_of_the_watchs_state_is_read(folder):
    stored = json.loads(read_stored(f"{folder}-master/prod/watch.json"))
    assert is_part_of(stored, json.loads(json.dumps(State.from_dict(stored).to_dict())))


@pytest.mark.parametrize("folder", ["node-halfway", "node-links-kept"])
def test_every_field_of_a_record_is_read(folder):
    stored = json.loads(read_stored(f"{folder}/{RECORD}"))
    assert is_part_of(stored, LayoutRecord.read(stored).to_dict())


def test_a_blocked_watch_is_not_armed_and_mails_its_reason_no_second_time():
    with open_watched_cluster("guide/2") as line:
        world = line.world
        world.stopped_minions.add("pve2")
        restore_watch(world, "blocked")
        assert world.run("corosync.watch")["watch"]["armed"] is False
        for _ in range(3):
            world.run("corosync.watch_look")
            world.nodes.sleep(3700)
        assert not world.nodes.mails


@pytest.mark.parametrize(("age_s", "count"), [(0, 1), (DAY_S, 0)])
def test_a_queued_mail_is_sent_once_within_a_day(age_s, count):
    queued = json.loads(read_stored("mail-master/prod/watch-mails/1763900013.300.json"))
    with open_watched_cluster("guide/2") as line:
        world = line.world
        line.cut_network("private")
        assert world.run("corosync.failover")["retcode"] == 0
        restore_watch(world, "mail")
        world.nodes.sleep(age_s)
        for _ in range(2):
            world.run("corosync.watch_look")
            world.nodes.sleep(600)
        assert [message["Subject"] for _node, message in world.nodes.mails] == [queued["subject"]] * count


def test_the_watch_goes_on_with_its_goal_and_mails_the_stored_notes():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private")
        (note,) = restore_watch(line.world, "retry")["move_notes"]
        line.watch(200)
        ((_node, message),) = line.world.nodes.mails
        assert not line.outsiders and note in message.get_content()


def test_links_that_were_kept_count_as_the_failover_and_follow_when_the_node_is_back():
    with open_watched_cluster("guide/3", protect=True) as line:
        world = line.world
        world.power_off("pve3")
        line.cut_network("private")
        line.watch(150)
        restore_watch(world, "skipped")
        restore_records(world, "node-links-kept")
        assert world.sim.daemons["pve1"].cluster == read_stored("node-links-kept/etc/pve/corosync.conf")
        assert world.run("corosync.status")["in_force"] == ["degraded"]
        line.bring_up("pve3")
        line.watch(line.now + 120)
        assert not line.outsiders and world.run("corosync.verify", "degraded")["retcode"] == 0


def test_a_failover_that_stopped_halfway_is_not_active_and_the_same_command_goes_on(design_world):
    world = design_world("guide/2/generated")

    def interrupt_at_stored_file():
        if world.sim.daemons["pve1"].cluster == read_stored("node-halfway/etc/pve/corosync.conf"):
            world.on_change = lambda: None
            raise Interrupted

    world.on_change = interrupt_at_stored_file
    assert world.run("corosync.failover")["result"] == "interrupted"
    restore_records(world, "node-halfway")
    assert "degraded" not in world.run("corosync.status")["in_force"]
    assert world.run("corosync.failover")["retcode"] == 0
    assert world.run("corosync.status")["in_force"] == ["degraded"]


def test_a_run_that_was_refused_for_a_task_is_not_unfinished(design_world):
    world = design_world("guide/2/generated")
    restore_master(world, "d35676fc-tasks")
    assert world.ask_status()["kind"] == "healthy"


def test_the_firewall_admits_the_recorded_address_of_an_offline_node(design_world):
    world = design_world("guide/3/generated")
    world.pillar["firewall"] = {"management": []}
    world.pillar["nodes"]["pve2"]["addresses"]["public"] = "198.51.100.22"
    record = foreign_addresses.RECORD
    world.sim.write_etc_pve("pve1", record, read_stored(f"node-address/etc/pve/{record}"))
    world.power_off("pve2")
    world.settle()
    apply_state(world, world.running)
    assert world.sim.admits_ssh("198.51.100.2", "pve1") and not world.sim.admits_ssh("198.51.100.22", "pve1")


def test_the_stored_unit_of_the_alarm_still_finds_its_program():
    unit = read_stored("node-alarm/etc/systemd/system/pve-corosync-watch-alarm.service")
    (path,) = set(re.findall(r"extmods/utils/(\S+\.py)", unit))
    assert (REPO / "_utils" / path).samefile(watch_alarm.__file__)


def test_a_node_drops_the_repeat_of_its_stored_mail(monkeypatch, tmp_path):
    shutil.copytree(STORED / "d35676fc-node-alarm", tmp_path, dirs_exist_ok=True)
    last = json.loads(read_stored("node-alarm/run/pve-corosync/mail.json"))
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(time, "time", lambda: last["time"] + 10)
    assert mail.send_once("subject", "body", last["key"], 120) == "repeated"


def test_the_sender_of_a_stored_alarm_mails_the_all_clear(monkeypatch, tmp_path):
    shutil.copytree(STORED / "d35676fc-node-alarm", tmp_path, dirs_exist_ok=True)
    subjects = []
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(mail, "send", lambda subject, _body: subjects.append(subject))
    monkeypatch.setattr(watch_alarm, "_query_membership", lambda: (7, [2, 7]))
    files.write_json(files.path(runs.MARK), {})  # the watch has just checked
    for _ in range(2):
        watch_alarm.mail_if_due(watch_timer.LIMIT_S)
    assert subjects == [format_message("mail/checked", cluster="?")]
    assert watch_timer.list_members_without_mail() == [3]
