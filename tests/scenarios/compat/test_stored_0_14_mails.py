"""The watch repeats no mail that the watch of 0.14.0 has sent."""

import json

import pytest
from pve_corosync.watch.state import DAY_S, HOUR_S
from pve_corosync.watch.store import WatchStore

from tests.support.incidents.world import Master
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.timeline import open_watched_cluster
from tests.support.stored import STORED, is_part_of, restore_master

pytestmark = pytest.mark.slow


def restore_watch(world, folder):
    """Restore a master at the time of its watch's last check; return the stored state."""
    state = json.loads((STORED / f"0a10e829-{folder}-master/prod/watch.json").read_text())
    world.nodes.sleep(state["checked"]["time"] - world.now)
    restore_master(world, f"0a10e829-{folder}")
    return state


def load_watch(world):
    return WatchStore(Master(world, ""), "prod").load()


def set_loss(line, percent):
    line.sim.lose("lan", percent, "pve2")
    line.settle()


@pytest.mark.parametrize("folder", ["loss", "writes"])
def test_every_field_of_the_watchs_state_is_read(folder):
    with open_watched_cluster("guide/2") as line:
        stored = restore_watch(line.world, folder)
        assert is_part_of(stored, json.loads(json.dumps(load_watch(line.world).to_dict())))


def test_a_loss_that_ends_and_returns_has_its_next_mail_a_day_after_the_stored_one():
    with open_watched_cluster("recommended/2") as line:
        restore_watch(line.world, "loss")
        line.world.nodes.start_task("pve1")
        check_after(line, 600)
        assert not load_watch(line.world).mail.told

        set_loss(line, 20)
        check_after(line, 0, 2 * HOUR_S)
        assert "unstable:lan" in load_watch(line.world).mail.since and not line.world.nodes.mails
        check_after(line, DAY_S)
        assert "lan" in take_mail(line)["Subject"]


def test_refused_writes_have_no_second_mail_while_they_last():
    with open_watched_cluster("guide/2") as line:
        answers = {"pve1": {"write_hangs": False}, "pve2": {"write_hangs": False, "write_refused": "EIO"}}
        line.world.nodes.corosync_time_write = answers.get
        restore_watch(line.world, "writes")
        check_after(line, 0, 200, HOUR_S, DAY_S)
        assert load_watch(line.world).mail.told == ["read-only"] and not line.world.nodes.mails

        del answers["pve2"]["write_refused"]
        check_after(line, 60)
        answers["pve2"]["write_refused"] = "EIO"
        check_after(line, 0, 200, 200)
        assert "pve2" in take_mail(line)["Subject"]
