"""What the watch of 0.13.0 has noted for its mails keeps its effect: none is lost, and none is repeated."""

import json

import pytest
from pve_corosync.watch.state import HOUR_S
from pve_corosync.watch.store import WatchStore

from tests.support.incidents.world import Master
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.timeline import open_watched_cluster
from tests.support.stored import STORED, is_part_of, restore_master

pytestmark = pytest.mark.slow


def read_stored(folder, file="watch.json"):
    return json.loads((STORED / f"16b393c2-{folder}-master/prod/{file}").read_text())


def restore_watch(world, folder):
    """Restore a master, not before the time of its watch's last check; return the stored state."""
    state = read_stored(folder)
    world.nodes.sleep(max(0, state["checked"]["time"] - world.now))
    restore_master(world, f"16b393c2-{folder}")
    return state


@pytest.mark.parametrize("folder", ["move", "outage", "repaired"])
def test_every_field_of_the_watchs_state_is_read(folder):
    with open_watched_cluster("guide/2") as line:
        stored = restore_watch(line.world, folder)
        state = WatchStore(Master(line.world, ""), "prod").load()
        assert is_part_of(stored, json.loads(json.dumps(state.to_dict())))


def test_a_failover_that_has_ended_gets_one_mail_with_the_stored_notes_and_key(monkeypatch):
    with open_watched_cluster("guide/2") as line:
        publish = line.world.publish
        keys = []

        def note_key(minions, function, arguments, *more):
            if function == "corosync.send_mail":
                keys.append(arguments["key"])
            return publish(minions, function, arguments, *more)

        monkeypatch.setattr(line.world, "publish", note_key)
        line.cut_network("private")
        assert line.check()["steps"]
        stored = restore_watch(line.world, "move")["mail"]
        check_after(line, 0, HOUR_S, HOUR_S)
        message = take_mail(line, is_on_move=True)
        assert all(note in message.get_content() for note in stored["notes"])
        assert "public" in message["Subject"] and keys == [stored["move"]]


def test_an_outage_keeps_the_watch_blocked_and_has_no_second_mail():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private", "public")
        restore_watch(line.world, "outage")
        line._note_beacons()
        watch = line.world.run("corosync.watch")["watch"]
        assert (watch["armed"], watch["state"]) == (False, "blocked")
        check_after(line, 0, 200, HOUR_S, HOUR_S)
        assert not line.world.nodes.mails


def test_the_queued_mail_on_a_repair_is_sent_once_and_a_pause_until_0_is_none():
    queued = read_stored("repaired", "watch-mails/1763900151.400.json")
    with open_watched_cluster("guide/2", healthy_for=60) as line:
        line.cut_network("private")
        assert line.check()["steps"]
        line.bring_up("private")
        restore_watch(line.world, "repaired")
        check_after(line, 0, 600, HOUR_S)
        ((_node, message),) = line.world.nodes.mails
        assert message["Subject"].strip() == queued["subject"] and queued["body"] in message.get_content()
        assert line.check()["result"] == "watch-home-ready"


@pytest.mark.parametrize(("is_same_run", "result"), [(True, "watch-healthy"), (False, "watch-by-hand")])
def test_the_watch_fails_back_only_from_the_run_that_it_has_noted(is_same_run, result):
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        line.cut_network("private")
        assert line.world.run("corosync.failover")["retcode"] == 0
        line.bring_up("private")
        noted = restore_watch(line.world, "repaired")["away"]["run"]
        for record in line.world.nodes.reached.values():
            record["run"] = noted if is_same_run else "20261218000000000099"
        check_after(line, 0, 100)
        assert line.check()["result"] == result
