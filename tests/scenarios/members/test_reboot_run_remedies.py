"""What the report of a reboot that has begun says to do leads on."""

import shlex

import pytest

pytest.importorskip("salt")

from tests.support.fakes.ceph_standin import add_ceph
from tests.support.remedies.following import find_finding
from tests.support.remedies.operator import Operator
from tests.support.remedies.premises import open_premises
from tests.support.screen_rules import ARGUMENT, COMMAND
from tests.support.simulator.rebooting_cluster import RebootingCluster

pytestmark = pytest.mark.slow

DRBD = "drbd: mirror\n\tcontroller 10.60.0.1\n\tresourcegroup two\n"


def test_a_run_goes_on_without_a_lost_storage_which_is_repaired_later():
    with open_premises("3", "plain", has_ha=False) as premises:
        operator, daemon = Operator(premises), premises.sim.daemons["pve1"]
        broken = {f"{daemon.boot}+"}

        def report_storages(name, timeout=None):
            return {"tank": name != "pve1" or daemon.boot not in broken}

        premises.world.nodes.corosync_storage_states = report_storages
        line = "salt-run corosync.reboot pve1,pve2 timeout=120"
        stop = find_finding(lambda: operator.type(line), "reboot-failed")
        again = f"{COMMAND.search(stop['remedy'])[0]} {ARGUMENT.search(stop['text'])[0]}"
        item = find_finding(lambda: operator.type(again), "reboot-lost")
        assert (operator.report["result"], item["data"]["lost"]) == ("done", ["tank"])
        assert [row.boot.count("+") for row in premises.sim.daemons.values()] == [1, 1, 0]
        broken.clear()
        assert operator.type(COMMAND.search(item["remedy"])[0])["verdict"]["kind"] == "healthy"


def test_nodes_with_an_unchecked_storage_are_rebooted_one_at_a_time():
    site = RebootingCluster()
    site.sim.storage_cfg = DRBD
    for name in site.nodes[:2]:
        site.notes.clear()  # the run before has succeeded
        report = site.reboot(name)
        (item,) = report["findings"]
        assert (report["result"], item["code"]) == ("done", "reboot-unchecked")
        assert item["data"]["storages"] == ["mirror"]
    assert site.reboots == [("pve1", []), ("pve2", [])]


@pytest.mark.parametrize("test", [True, False])
def test_a_run_stops_before_its_second_node_while_a_storage_cannot_be_checked(test):
    site = RebootingCluster()
    site.sim.storage_cfg = DRBD
    report = site.reboot(*site.nodes, test=test)
    stop = next(item for item in report["findings"] if item["severity"] == "error")
    assert (report["result"], stop["code"], stop["data"]["node"]) == ("refused", "reboot-unchecked", "pve2")
    assert site.reboots == ([] if test else [("pve1", [])])
    assert COMMAND.search(stop["remedy"])[0] == "salt-run corosync.reboot pve2"


def test_the_flag_of_a_node_that_stays_away_is_removed_on_another(tmp_path, monkeypatch):
    site = RebootingCluster()
    add_ceph(site, site.nodes, tmp_path, monkeypatch)
    site.boots_for = 400.0
    item = find_finding(lambda: site.reboot("pve1"), "ceph-noout/left")
    _salt, minion, _function, command = shlex.split(item["command"])
    assert site.answers(minion.partition(".")[0])
    site.ceph.run(command.split()[1:])
    assert not site.ceph.noout
    assert site.reboot("pve1")["result"] == "done"
    assert len(site.reboots) == 1 and not site.corosync_ready_facts("pve1", brief=True)["noout"]
