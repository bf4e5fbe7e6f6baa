"""A time without answers or without mails neither repeats a mail nor holds one back."""

import pytest

from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def check_after(line, *waits):
    for seconds in waits:
        line.world.nodes.sleep(seconds)
        line.check()


def check_without(line, *nodes):
    line.world.stopped_minions.update(nodes)
    line.check()
    line.world.stopped_minions.clear()


@pytest.mark.parametrize("silent", [["pve1", "pve2"], pytest.param(["pve2"], marks=pytest.mark.nightly)])
def test_minions_that_miss_a_check_make_no_outage_news_again(silent):
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private", "public")
        check_after(line, 0, 200)
        assert len(line.world.nodes.mails) == 1
        check_without(line, *silent)
        check_after(line, 60, 200, 3600)
        assert len(line.world.nodes.mails) == 1


@pytest.mark.nightly
def test_minions_that_come_and_go_hold_back_no_mail_on_an_outage():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private", "public")
        check_after(line, 0, 100)
        check_without(line, "pve1", "pve2")
        check_after(line, 100)
        assert len(line.world.nodes.mails) == 1


@pytest.mark.nightly
def test_turning_mails_on_again_sends_none_on_an_old_move():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private")
        assert line.check()["steps"]
        for is_on in (False, True):
            line.world.pillar["watch"]["mail"] = is_on
            check_after(line, 60)
        assert not line.world.nodes.mails
