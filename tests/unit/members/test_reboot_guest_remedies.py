"""The remedy of each check of the guests before a reboot leads on, with an HA that works in rounds."""

import re

import pytest
from pve_corosync.members import reboot

from tests.support.simulator.rebooting_cluster import RebootingCluster

pytest.importorskip("salt")

from tests.support.remedies.following import find_finding

pytestmark = pytest.mark.slow


def check(site):
    return reboot.report_readiness(site.request, site, site.gather()[0], ["pve1"])


def type_reboot(site, text):
    """Type the reboot that a text prints."""
    node, words = re.search(r"salt-run corosync\.reboot (\w+)(.*)", text).groups()
    force = re.findall(r"force=(\S+)", words)
    return site.reboot(node, force=force, maintenance="maintenance=True" in words)


def add_unmanaged_guest(site, mac="bc:24:11:00:02:00"):
    site.unmanaged["pve1"]["200"] = {"kind": "vm", "name": "db", "runs": True, "onboot": True, "ids": [mac]}


def migrate(site, text):
    vmid, target = re.search(r"qm migrate (\d+) (\w+) --online", text).groups()
    site.unmanaged[target][vmid] = site.unmanaged["pve1"].pop(vmid)


def test_ha_moves_its_guests_first():
    site = RebootingCluster()
    item = find_finding(lambda: check(site), "reboot-guests/ha")
    assert type_reboot(site, item["remedy"])["result"] == "done"
    assert site.reboots == [("pve1", [])]


def test_ha_is_disarmed_on_two_nodes():
    site = RebootingCluster(("pve1", "pve2"))
    item = find_finding(lambda: check(site), "reboot-fence")
    assert type_reboot(site, item["remedy"])["result"] == "done"
    assert site.reboots == [("pve1", [])] and not site.disarmed


@pytest.mark.parametrize("key", ["reboot-guests", "reboot-master/guest"])
def test_a_guest_outside_ha_is_migrated(key):
    site = RebootingCluster()
    add_unmanaged_guest(site, *site.machine_ids[: key == "reboot-master/guest"])
    migrate(site, find_finding(lambda: site.reboot("pve1"), key)["remedy"])
    assert site.reboot("pve1")["result"] == "done"


def test_a_disarmed_ha_is_armed():
    site = RebootingCluster(policy="migrate")
    site.disarmed = True
    item = find_finding(lambda: check(site), "reboot-ha/freeze")
    site.call("pve1", re.search(r"salt \S+ (ha_manager\.\w+)", item["remedy"])[1], {})
    assert check(site)["result"] == "ready"


def test_a_guest_in_the_state_error_is_shut_down_and_disabled():
    site = RebootingCluster()
    site.services["vm:100"].state = "error"
    item = find_finding(lambda: site.reboot("pve1"), "reboot-ha/error")
    guest = site.services[re.search(r"ha-manager set (\S+) --state disabled", item["remedy"])[1]]
    guest.state, guest.runs = "stopped", False
    assert site.reboot("pve1")["result"] == "done"


def test_a_guest_that_cannot_migrate_is_shut_down():
    site = RebootingCluster(policy="migrate")
    site.services["vm:100"].obstacle = "/dev/sdb"
    item = find_finding(lambda: check(site), "reboot-unmovable")
    guest = site.services[item["data"]["guests"][0]]
    guest.state, guest.runs, guest.obstacle = "stopped", False, ""  # only a running guest is checked
    assert check(site)["result"] == "ready"


@pytest.mark.parametrize(
    ("key", "field"), [("reboot-unmovable/rules", "barred"), ("reboot-unread/migration", "unchecked")]
)
def test_a_run_shows_what_a_check_can_only_doubt(key, field):
    site = RebootingCluster(policy="migrate")
    report_ha = site.ha_manager_at_reboot
    site.ha_manager_at_reboot = lambda name: report_ha(name) | {field: ["vm:100"]}
    item = find_finding(lambda: check(site), key)
    assert type_reboot(site, item["remedy"])["result"] == "done"


def test_the_node_of_the_master_gets_a_check_that_passes():
    site = RebootingCluster(policy="migrate")
    site.boot = site.sim.daemons["pve1"].boot
    item = find_finding(lambda: site.reboot("pve1"), "reboot-master")
    assert "salt-run corosync.ready pve1" in item["remedy"]
    assert check(site)["result"] == "ready"


def test_a_move_by_ha_ends_by_itself():
    site = RebootingCluster(policy="migrate")
    site.kept_free.add("pve1")
    site.sleep(10)
    find_finding(lambda: check(site), "reboot-busy/moving")
    site.sleep(30)
    assert check(site)["result"] == "ready"
