"""Proxmox VE's own commands, which screens print for an arbiter without a minion, lead to a QDevice."""

import re

import pytest
from pve_corosync import conf
from pve_corosync.plan.plan import Step

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.remedies.pvecm_qdevice import follow_manual_setup
from tests.support.simulator.simulated_qdevice import LMS_SECTION

pytestmark = pytest.mark.slow

DEVICE = "salt-run corosync.device"


def follow_by_hand(premises, line, key):
    follow_remedy(premises, line, key, lambda item: follow_manual_setup(premises, item["remedy"]))
    assert all(map(premises.sim.is_served, premises.sim.daemons))
    assert premises.world.ask_status()["kind"] == "healthy"


def test_the_first_qdevice_is_set_up(open_cluster):
    premises = open_cluster("2")
    premises.pillar["device"] = {"host": premises.device["host"]}
    follow_by_hand(premises, DEVICE, "device-refused/minion")
    assert premises.world.run("corosync.device")["result"] == "already"
    assert premises.world.run("corosync.device", test=True)["result"] == "test"


@pytest.mark.parametrize("preferred", ["pve1", pytest.param("pve2", marks=pytest.mark.nightly)])
def test_the_preferred_node_is_set_in_the_file_because_pvecm_cannot(open_cluster, preferred):
    premises = open_cluster("2")
    sim = premises.sim
    premises.pillar["device"] = {"host": premises.device["host"], "prefer": preferred}
    setup = find_finding(lambda: premises.world.run("corosync.device"), "device-refused/minion")
    follow_manual_setup(premises, setup["remedy"])

    def edit_file(item):
        file = conf.parse(sim.daemons["pve1"].cluster)
        file.set("quorum.device.net.tie_breaker", re.search(r"tie_breaker: (\d+)", item["remedy"])[1])
        file.set_version(file.version + 1)
        sim.take(Step("cluster", file.version, file.text, ""))
        for name in re.findall(r"pve\d", item["remedy"]):
            sim.start_qdevice(name)

    follow_remedy(premises, DEVICE, "device-refused/prefer", edit_file)
    premises.set_dead("private")
    assert premises.list_quorate() == [preferred]


def test_the_qdevice_moves_to_another_arbiter(open_cluster):
    premises = open_cluster("2Q")
    host = premises.spare_device["host"]
    premises.sim.arbiters[host].install()
    premises.pillar["device"] = {"host": host}
    follow_by_hand(premises, DEVICE, "device-refused/minion-repair")
    assert premises.sim.daemons["pve1"].qdevice["arbiter"] == host


@pytest.mark.parametrize("cluster", ["2Q", "3"])
def test_a_rebuilt_node_gets_the_qdevice(open_cluster, cluster):
    premises = open_cluster(cluster)
    if cluster == "3":
        premises.sim.add_qdevice(section=LMS_SECTION)
    premises.pillar.pop("device", None)
    premises.reinstall("pve2")
    item = find_finding(lambda: premises.world.run("corosync.rebuild", "pve2"), "rebuild-qdevice")
    follow_manual_setup(premises, item["remedy"])
    assert all(map(premises.sim.is_served, premises.sim.daemons))
    assert premises.world.ask_status()["kind"] == "healthy"


def test_a_rebuilt_node_gets_the_qdevice_by_the_refusal_of_device(open_cluster):
    premises = open_cluster("2Q")
    del premises.pillar["device"]["minion"]
    premises.reinstall("pve2")
    premises.world.run("corosync.rebuild", "pve2")
    follow_by_hand(premises, DEVICE, "device-refused/minion-repair")
