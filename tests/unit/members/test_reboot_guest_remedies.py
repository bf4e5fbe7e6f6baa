"""The remedy of each check of the guests before a reboot leads on, with an HA that works in rounds."""

import re

import pytest
from pve_corosync.members import reboot

from tests.support.simulator.rebooting_cluster import SHUTDOWN_S, RebootingCluster

pytest.importorskip("salt")

from tests.support.remedies.following import find_finding
from tests.support.screen_rules import COMMAND

pytestmark = pytest.mark.slow


def check(site):
    return reboot.report_readiness(site.request, site, site.gather()[0], ["pve1"])


def type_reboot(site, text):
    """Type the reboot that a text prints."""
    node, words = re.search(r"salt-run corosync\.reboot (\w+)(.*)", text).groups()
    force = re.findall(r"force=(\S+)", words)
    return site.reboot(node, force=force, maintenance="maintenance=True" in words)


def call_ha_manager(site, text):
    """Type the first command of a text, a function of ``ha_manager``, and give HA the time for it."""
    _salt, minion, function, *words = COMMAND.search(text)[0].split()
    assert function.startswith("ha_manager.")
    options = {}
    if function == "ha_manager.maintenance":
        options = {"node": words[0], "enable": "enable=False" not in words, "timeout": 600}
    assert isinstance(site.call(minion.partition(".")[0], function, options), dict)
    site.sleep(60)
    site.wake()


def disable_guest(site, text):
    site.stop_guest(*re.search(r"ha-manager set (\S+) --state (\w+)", text).groups())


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


@pytest.mark.parametrize("mode", ["freeze", "ignore"])
def test_a_disarmed_ha_is_armed(mode):
    site = RebootingCluster(policy="migrate")
    site.disarmed, site.disarm_mode = True, mode
    call_ha_manager(site, find_finding(lambda: check(site), f"reboot-ha/{mode}")["remedy"])
    assert check(site)["result"] == "ready"


def test_a_guest_in_the_state_error_is_disabled_which_shuts_it_down():
    site = RebootingCluster()
    site.services["vm:100"].state = "error"
    disable_guest(site, find_finding(lambda: site.reboot("pve1"), "reboot-ha/error")["remedy"])
    site.sleep(SHUTDOWN_S)
    assert site.reboot("pve1")["result"] == "done"
    assert site.reboots == [("pve1", [])]


def test_a_guest_that_is_still_shutting_down_is_waited_for():
    site = RebootingCluster()
    site.stop_guest("vm:100")
    item = find_finding(lambda: site.reboot("pve1"), "reboot-ha/remains")
    assert site.reboots == []
    call_ha_manager(site, item["remedy"])
    assert site.reboot("pve1")["result"] == "done"
    assert site.reboots == [("pve1", [])]


@pytest.mark.parametrize(
    ("service", "key"), [("vm:100", "reboot-unmovable"), ("ct:101", "reboot-unmovable/container")]
)
def test_a_guest_that_cannot_migrate_is_shut_down(service, key):
    site = RebootingCluster(policy="migrate")
    site.services[service].obstacle = "/dev/sdb"
    site.stop_guest(*find_finding(lambda: check(site), key)["data"]["guests"])
    site.sleep(SHUTDOWN_S)
    assert check(site)["result"] == "ready"


@pytest.mark.parametrize("is_rule_changed", [True, False])
def test_a_guest_that_stays_in_a_maintenance_gets_another_node_or_is_shut_down(is_rule_changed):
    site = RebootingCluster()
    site.services["vm:100"].is_pinned = True
    site.kept_free.add("pve1")
    site.sleep(60)
    (service,) = find_finding(lambda: check(site), "reboot-unmovable/maintenance")["data"]["guests"]
    if is_rule_changed:
        site.services[service].is_pinned = False
    else:
        site.stop_guest(service)
    site.sleep(2 * SHUTDOWN_S)
    assert check(site)["result"] == "ready"


def test_a_new_manager_is_waited_for():
    site = RebootingCluster(policy="migrate")
    site.manager_ended_at = site.clock
    site.sleep(100)
    find_finding(lambda: site.reboot("pve1"), "reboot-ha/stuck")
    site.manager_ended_at = None
    assert site.reboot("pve1")["result"] == "done"


def test_the_maintenance_of_another_node_is_ended():
    site = RebootingCluster(policy="migrate")
    site.kept_free.update(["pve2", "pve3"])
    site.sleep(60)
    call_ha_manager(site, find_finding(lambda: site.reboot("pve1"), "reboot-ha/no-target")["remedy"])
    assert site.reboot("pve1")["result"] == "done"
    assert site.reboots == [("pve1", [])] and site.kept_free == {"pve3"}


@pytest.mark.parametrize("nodes", [("pve1", "pve2"), ("pve1", "pve2", "pve3")])
def test_the_manual_steps_reboot_the_node_and_leave_ha_as_it_was(nodes):
    site = RebootingCluster(nodes)
    for line in check(site)["nodes"]["pve1"]["by_hand"]:
        if line.startswith("salt-run"):
            assert type_reboot(site, line)["result"] == "done"
        else:
            call_ha_manager(site, line)
    assert site.reboots == [("pve1", [])] and not (site.disarmed or site.kept_free)
    assert [*site.list_guests("pve1")] == [*site.services]


def test_a_maintenance_that_outlasts_the_run_is_ended():
    site = RebootingCluster()
    site.storage_delay = 1e6
    item = find_finding(lambda: site.reboot("pve1"), "reboot-maintenance")
    site.storage_delay = 0
    call_ha_manager(site, item["command"])
    report = site.reboot("pve1")
    assert (report["result"], report["findings"], len(site.reboots)) == ("done", [], 1)
    assert [*site.list_guests("pve1")] == [*site.services]


def test_a_guest_that_a_move_has_left_in_the_state_error_is_disabled():
    site = RebootingCluster()
    site.services["ct:101"].starts_on = ("pve1",)
    disable_guest(site, find_finding(lambda: site.reboot("pve1"), "reboot-failed")["text"])
    assert site.reboot("pve1")["result"] == "done"


def test_many_guests_are_moved_by_one_command():
    site = RebootingCluster()
    add_unmanaged_guest(site)
    site.unmanaged["pve1"] = dict.fromkeys(map(str, range(200, 205)), site.unmanaged["pve1"]["200"])
    remedy = find_finding(lambda: site.reboot("pve1"), "reboot-guests")["remedy"]
    source, target = re.search(r"pvesh create /nodes/(\w+)/migrateall --target (\w+)", remedy).groups()
    site.unmanaged[target], site.unmanaged[source] = site.unmanaged[source], {}
    assert site.reboot("pve1")["result"] == "done"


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
