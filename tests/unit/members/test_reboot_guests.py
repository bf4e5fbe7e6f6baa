"""A node is rebooted only when its guests are seen to have left, and a run that gives up brings them back."""

import pytest
from pve_corosync.members import reboot
from pve_corosync.messages import format_message

from tests.support.simulator.rebooting_cluster import Guest, RebootingCluster

pytestmark = pytest.mark.slow

BOTH_WAYS = pytest.mark.parametrize("policy, maintenance", [("conditional", True), ("migrate", False)])


def codes(report):
    return [item["code"] for item in report["findings"]]


def is_as_before(site):
    at_home = all(guest.runs and guest.node == "pve1" for guest in site.services.values())
    return at_home and not (site.kept_free or site.in_maintenance or site.queue)


@BOTH_WAYS
def test_the_node_is_empty_before_its_shutdown_begins(policy, maintenance):
    site = RebootingCluster(policy=policy)
    assert site.reboot("pve1", maintenance=maintenance)["result"] == "done"
    assert site.reboots == [("pve1", [])] and is_as_before(site)


@BOTH_WAYS
@pytest.mark.parametrize("service, seconds", [("vm:100", 120), ("ct:101", 80)])
def test_a_guest_that_cannot_migrate_is_refused_and_runs_again_if_that_is_forced(
    policy, maintenance, service, seconds
):
    site = RebootingCluster(policy=policy)
    site.services[service].obstacle = "/dev/sdb"
    assert codes(site.reboot("pve1", maintenance=maintenance)) == ["reboot-unmovable"]
    assert not site.queue
    report = site.reboot("pve1", maintenance=maintenance, force=["reboot-unmovable"])
    assert codes(report) == ["reboot-failed"] and "/dev/sdb" in report["findings"][0]["text"]
    assert site.reboots == [] and is_as_before(site) and site.clock < seconds


@BOTH_WAYS
def test_a_guest_that_stays_for_a_reason_that_nobody_reports_prevents_the_reboot(policy, maintenance):
    site = RebootingCluster(policy=policy)
    site.services["vm:100"].is_pinned = True
    assert codes(site.reboot("pve1", maintenance=maintenance)) == ["reboot-failed"]
    assert site.reboots == [] and is_as_before(site)


@BOTH_WAYS
@pytest.mark.parametrize("is_reported", [True, False], ids=["this release", "an earlier release"])
@pytest.mark.parametrize("is_alone", [True, False])
def test_no_force_reboots_a_running_guest_in_the_state_error(policy, maintenance, is_reported, is_alone):
    site = RebootingCluster(policy=policy)
    if is_alone:
        del site.services["ct:101"]
    site.services["vm:100"].state = "error"
    if not is_reported:
        report_ha = site.ha_manager_at_reboot
        site.ha_manager_at_reboot = lambda name: report_ha(name) | {"failed": None}
    force = ["reboot-unmovable", "reboot-guests", "reboot-unread"]
    report = site.reboot("pve1", maintenance=maintenance, force=force)
    assert (report["result"], codes(report)) == ("refused", ["reboot-ha"])
    assert site.reboots == [] and is_as_before(site)


def test_a_stopped_guest_in_the_state_error_is_no_obstacle():
    site = RebootingCluster()
    site.services["vm:102"] = Guest("pve1", state="error", runs=False)
    assert site.reboot("pve1")["result"] == "done"


def test_the_check_says_that_containers_restart():
    site = RebootingCluster(policy="migrate")
    report = reboot.report_readiness(site.request, site, site.gather()[0], ["pve1"])
    (text,) = [row["text"] for row in report["nodes"]["pve1"]["checks"] if row["what"] == "guests"]
    container = format_message("guest/ct", vmid=101, name="shop")
    assert text.endswith(
        format_message("ready-guests-restart", text="\n", guests=[container]).split("\n")[-1]
    )


@pytest.mark.parametrize("is_queued", [False, True])
@pytest.mark.parametrize("obstacle, result", [("", "done"), ("/dev/sdb", "failed")])
def test_the_operators_maintenance_mode_stays(is_queued, obstacle, result):
    site = RebootingCluster()
    site.services["vm:100"].obstacle = obstacle
    site.ha_manager_maintenance("pve2", "pve1", enable=True, timeout=0)
    site.sleep(0 if is_queued else 60)
    assert site.reboot("pve1", force=["reboot-unmovable"])["result"] == result
    assert site.kept_free == {"pve1"} and not site.queue


def test_a_maintenance_that_the_operator_begins_after_a_failed_run_is_not_the_runs():
    site = RebootingCluster()
    site.returns["systemctl reboot", "pve1"] = "Access denied"
    assert codes(site.reboot("pve1")) == ["reboot-failed"] and is_as_before(site)
    site.returns.clear()
    site.kept_free.add("pve1")
    report = site.reboot("pve1")
    assert (report["result"], codes(report), site.kept_free) == ("done", ["reboot-maintenance"], {"pve1"})


def test_guests_return_only_after_the_storage():
    site = RebootingCluster()
    site.storage_delay = 100
    assert site.reboot("pve1")["result"] == "done"
    assert is_as_before(site) and site.arrivals_without_storage == []


@pytest.mark.parametrize(
    "error", ["pvesm status: no answer in time", "'corosync.storage_states' is not available."]
)
def test_storages_that_are_not_known_are_no_yes(error):
    site = RebootingCluster()
    site.returns["corosync.storage_states", "pve1"] = error
    assert site.reboot("pve1")["result"] != "done"
    assert is_as_before(site) and not site.reboots
    assert site.reboot("pve1", force=["reboot-unread"])["result"] == "done"


def test_guests_stay_away_from_a_node_whose_storage_is_not_back_until_the_run_is_resumed():
    site = RebootingCluster()
    site.storage_delay = 1e6
    for _attempt in range(2):
        report = site.reboot("pve1")
        assert codes(report) == ["reboot-failed", "reboot-maintenance"]
        assert "tank" in report["findings"][0]["text"] and site.list_guests("pve1") == {}
    site.storage_delay = 0
    assert site.reboot("pve1")["result"] == "done"
    assert is_as_before(site) and len(site.reboots) == 1


@pytest.mark.parametrize(
    "runs_at, failed, result, seconds",
    [(50, False, "done", 300), (1e6, False, "refused", 150), (50, True, "refused", 10)],
)
def test_replication_that_has_just_become_due_is_waited_for(runs_at, failed, result, seconds):
    site = RebootingCluster()
    read_facts = site.corosync_ready_facts

    def with_daily_job(name, brief=False):
        job = {"target": "pve2", "failed": failed, "age_s": 86400.0, "due": 2 if site.clock < runs_at else 0}
        return read_facts(name, brief) | {"jobs": {"100-0": job}}

    site.corosync_ready_facts = with_daily_job
    assert site.reboot("pve1")["result"] == result and site.clock < seconds
