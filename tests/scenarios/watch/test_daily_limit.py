"""``at_most`` spares a cluster that works from further failovers. It never prolongs an outage."""

import pytest

from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def read_watch(line):
    line._note_beacons()
    return line.world.run("corosync.watch")["watch"]


def fail_over_and_back(line, network):
    line.cut_network(network)
    line.watch(60)
    line.bring_up(network)
    line.world.nodes.sleep(900)
    assert line.world.run("corosync.failback")["result"] == "reached"
    check_after(line, 600)


@pytest.mark.parametrize("fault", ["cut", "loss"])
def test_the_watch_ends_the_fourth_outage_of_a_day(fault):
    with open_watched_cluster("guide/2") as line:
        for _ in range(3):
            fail_over_and_back(line, "private")
        assert (read_watch(line)["failovers"], read_watch(line)["state"]) == (3, "armed")
        line.begin()
        if fault == "cut":
            line.cut_network("private")
        else:
            line.sim.lose("private", 50)
            line.settle()
        line.watch(50)
        assert not line.outsiders and not any(map(line.sim.is_disturbed, line.world.running))
        assert read_watch(line)["failovers"] == 4


def test_while_writes_work_the_limit_holds_and_root_gets_the_command():
    with open_watched_cluster("guide/2", protect=True, at_most=1) as line:
        fail_over_and_back(line, "private")
        line.world.nodes.mails.clear()
        line.cut_network("private")
        line.watch(120)
        assert line.is_unchanged and line.reports[-1]["result"] == "watch-too-many"
        check_after(line, 3600)
        assert "salt-run corosync.failover" in take_mail(line).get_content()


def test_a_failover_to_the_pillars_layout_counts_once_however_often_it_is_tried():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private")
        line.watch(60)
        line.bring_up("private")
        line.watch(200)
        line.world.nodes.returns["corosync.refresh_services", "pve1"] = "pve-firewall does not run"
        line.cut_network("public")
        line.watch(600)
        assert not line.outsiders and len(line.world.watch_runs) > 3
        assert read_watch(line)["failovers"] == 2
