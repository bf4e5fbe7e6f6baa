"""Status says how well a cluster is protected, by what runs."""

import os
import pathlib
import re

import pytest
import yaml
from pve_corosync import render

from tests.support.package_layout import REPO
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

KEY = "leave_lossy_links"
two_links = pytest.mark.parametrize("site", ["recommended"], indirect=True)


@pytest.fixture
def site(request):
    """A cluster with HA; it has one link unless the test names another design."""
    with build_site(DESIGNS[getattr(request, "param", "guide")], 3) as site:
        for daemon in site.sim.daemons.values():
            daemon.ha = {"armed": True, "configured": True}
        yield site


def apply(site, **keys):
    site.pillar.update(keys)
    assert site.type("salt-run corosync.apply")["retcode"] == 0


def receive_beacons(site):
    folder = pathlib.Path(site.world.cache, "pve-corosync", "watch")
    folder.mkdir(parents=True, exist_ok=True)
    for minion in site.world.node_of:
        (folder / f"{minion}.seen").touch()
        os.utime(folder / f"{minion}.seen", (site.world.now, site.world.now))


def arm_watch(site, **keys):
    site.pillar["watch"] = {"failover": "auto", **keys}
    receive_beacons(site)


def summarize(status):
    assert status["retcode"] == 0
    return tuple(status["protection"][key] for key in ("level", "cut_s", "missing"))


def select(status, *codes):
    return [item for item in status["findings"] if item["code"] in codes]


def show(status):
    return "\n".join(render.format_report(status, 1000))


def test_one_link_has_one_line_and_with_ha_one_tip(site):
    status = site.status()
    assert summarize(status) == ("manual", None, ["link", KEY, "watch"])
    assert status["protection"]["text"] in show(status)
    assert show(status).count("1: {network: public}") == 1 and select(status, "link-alone")
    arm_watch(site)
    assert summarize(site.status()) == ("watch", 10, ["link", KEY])
    site.type("salt-run corosync.watch pause=60")
    assert summarize(site.status()) == ("manual", None, ["link", KEY, "watch"])


def test_without_ha_nothing_is_missing(site):
    for daemon in site.sim.daemons.values():
        daemon.ha = {}
    status = site.status()
    assert summarize(status) == ("manual", None, []) and not select(status, "ha-unprotected")


@two_links
def test_two_links_get_one_tip_for_the_key_and_the_watch(site):
    status = site.status()
    assert summarize(status) == ("second-link", 2, [KEY, "watch"])
    assert [item["data"] for item in select(status, "ha-unprotected")] == [{"missing": [KEY, "watch"]}]


@two_links
def test_the_pillar_of_the_manual_gives_the_whole_protection(site):
    page = (REPO / "README.md").read_text(encoding="utf-8")
    block = re.search(r"```yaml\n(.*?)```", page, re.S)[1]
    shown = yaml.safe_load(block.replace("vrack", "ring0").replace("public", "ring1"))["corosync"]
    for layout in shown["layouts"].values():
        layout["primary"] = "lan"
    own = {key: site.pillar[key] for key in ("cluster_name", "nodes")}
    site.pillar.clear()
    apply(site, **shown | own)
    receive_beacons(site)
    status = site.status()
    assert summarize(status) == ("lossy-links", 1, []) and not select(status, "ha-unprotected")


@two_links
def test_a_link_that_is_down_protects_nothing(site):
    site.pillar["layouts"]["nominal"]["links"][1]["optional"] = True
    site.sim.dead = {"ring1"}
    assert summarize(site.status())[0] == "manual"


def test_a_watch_without_beacon_or_reactor_cannot_act_yet(site):
    site.pillar["watch"] = {"failover": "auto"}
    site.world.master_fields["started"] = lambda: site.world.now
    status = site.status()
    assert status["watch"]["state"] == "silent" and summarize(status)[0] == "manual"
    assert "state.apply corosync.watch" in show(status) and "corosync_master.setup" in show(status)


def test_a_watch_does_not_count_if_the_master_needs_the_only_link(site):
    arm_watch(site)
    report_facts = site.backend.report_facts
    site.backend.report_facts = lambda name: (
        report_facts(name) | {"master_source": site.sim.address("private", name)}
    )
    assert summarize(site.status())[:2] == ("manual", None)


@two_links
@pytest.mark.parametrize(("route", "is_cut_off"), [("ring0", True), ("ring1", True), ("bulk", False)])
def test_status_says_if_a_links_network_would_cut_an_armed_watch_off(site, route, is_cut_off):
    apply(site, **{KEY: True})
    arm_watch(site)
    report_facts = site.backend.report_facts
    site.backend.report_facts = lambda name: (
        report_facts(name) | {"master_source": site.sim.address(route, name)}
    )
    status = site.status()
    assert (route in status["protection"]["text"]) == is_cut_off
    assert (status["protection"]["level"], status["protection"]["missing"]) == ("lossy-links", [])
    assert "timers-unattended" not in [item["code"] for item in status["findings"]]


def test_neither_a_run_nor_its_own_failover_blocks_the_watch(site):
    arm_watch(site)
    site.backend.busy["pve1"], site.backend.locked_at["pve1"] = "a-failover", site.backend.clock
    status = site.status()
    assert (status["verdict"]["kind"], status["watch"]["state"]) == ("busy", "armed")
    site.backend.busy.clear()
    site.sim.dead = {"private"}
    site.type("salt-run corosync.watch_look")
    watch = site.status()["watch"]
    assert watch["last"]["ok"] and watch["state"] == "armed"


@pytest.mark.parametrize(
    ("keys", "hold", "seconds", "warnings"),
    [
        ({"token": 8000}, 5, 21, []),
        ({"token": 12000}, 5, 30, [("ha-slow-failover", "token")]),
        ({}, 40, 44, [("ha-slow-failover", "hold")]),
        ({"token": 20000}, 5, 47, [("ha-slow-token", "token")]),
    ],
)
def test_the_estimate_follows_the_timeouts_and_warns_near_the_reset(site, keys, hold, seconds, warnings):
    apply(site, **keys)
    arm_watch(site, hold=hold)
    status = site.status()
    assert summarize(status)[1] == seconds
    slow = select(status, "ha-slow-failover", "ha-slow-token")
    assert [(item["code"], item["data"]["setting"]) for item in slow] == warnings
