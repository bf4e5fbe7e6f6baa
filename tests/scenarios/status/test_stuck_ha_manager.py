"""A cluster whose HA manager does no work is not healthy, and its runs pass all the same."""

import pytest
from pve_corosync import render

from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

STUCK = {"configured": True, "armed": True, "late_manager": "pve2", "lacks_manager": True}


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"]) as built:
        for daemon in built.sim.daemons.values():
            daemon.ha = dict(STUCK)
        yield built


def list_warnings(report):
    return [item for item in report["findings"] if item["code"] == "ha-manager-stuck"]


def test_status_names_the_managers_log(site):
    for report in (site.status(), site.type("salt-call --local corosync.status", "pve1")):
        (item,) = list_warnings(report)
        assert item["data"] == {"node": "pve2"} and "journalctl -u pve-ha-crm" in item["remedy"]
        assert report["verdict"]["kind"] == "wrong" and item["text"] in report["verdict"]["text"]


def test_status_says_how_to_start_daemons_that_were_stopped_on_purpose(site):
    for daemon in site.sim.daemons.values():
        daemon.ha["armed"] = False
    for report in (site.status(), site.type("salt-call --local corosync.status", "pve1")):
        screen = " ".join(" ".join(render.format_report({"do": "status"} | report)).split())
        assert screen.index("systemctl start pve-ha-lrm") < screen.index("systemctl start pve-ha-crm")


def test_runs_warn_and_pass(site):
    for command, dead in (("verify", set()), ("failover", {"private"}), ("failback", set())):
        site.sim.dead = dead
        report = site.type(f"salt-run corosync.{command}")
        assert report["retcode"] == 0 and list_warnings(report), command


def test_a_status_that_is_old_only_by_another_nodes_clock_is_no_alarm(site):
    site.sim.daemons["pve2"].ha = {"configured": True, "armed": True}
    report = site.status()
    assert report["verdict"]["kind"] == "healthy" and not list_warnings(report)


def test_a_manager_that_has_left_the_cluster_needs_a_successor(site):
    site.sim.daemons["pve1"].ha["late_manager"] = "pve9"
    (item,) = list_warnings(site.status())
    assert item["data"] == {"node": "pve9"} and "pve1" in item["remedy"]
