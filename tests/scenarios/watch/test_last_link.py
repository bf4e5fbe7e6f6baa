"""The last working link loses the timers of ``leave_lossy_links``, whoever acts."""

import re

import pytest

from tests.support.incidents import key_comparison
from tests.support.incidents.world import Killed
from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_daemon import read_return_s

pytestmark = pytest.mark.slow

KEY = "leave_lossy_links"
LIFT, RESTORE, WAIT = "watch-lift-timers", "watch-restore-timers", "watch-timers-wait"
STABLE_S = 600
on_minimum = pytest.mark.parametrize("site", ["minimum"], indirect=True)


def vary(name, usual, *further):
    """Parametrize a test; its further cases are nightly."""
    nightly = [pytest.param(value, marks=pytest.mark.nightly) for value in further]
    return pytest.mark.parametrize(name, [usual, *nightly])


@pytest.fixture
def site(request):
    """Link 0 on ring0 has the timers, and the watch is armed. The fallback is ring1, or lan in `minimum`."""
    with build_site(DESIGNS[getattr(request, "param", "recommended")], 3) as site:
        site.pillar |= {KEY: True, "watch": {"failover": "auto"}}
        assert run(site, "apply")["retcode"] == 0 and list_slow(site) == {0}
        yield site


def run(site, command):
    return site.type(f"salt-run corosync.{command}")


def check(site, after_s=0):
    site.backend.sleep(after_s)
    report = run(site, "watch_look")
    assert report["retcode"] == 0, report["findings"]
    return report["result"]


def list_slow(site):
    daemons = [site.sim.daemons[name] for name in site.world.running]
    return {number for daemon in daemons for number, row in daemon.options.items() if read_return_s(row)}


def read_file(site):
    """Return corosync.conf without its version; all copies are equal, and run."""
    (text,) = {text for row in site.sim.daemons.values() for text in (row.text, row.local, row.cluster)}
    return sorted(re.sub(r"config_version: \d+", "", text).splitlines())


def set_down(site, *networks):
    site.sim.dead = set(networks)
    site.world.settle()


def interrupt(site, network):
    dead = set(site.sim.dead)
    set_down(site, network, *dead)
    site.backend.sleep(1)
    set_down(site, *dead)


def lift(site, fallback="ring1"):
    set_down(site, fallback)
    assert check(site) == LIFT and not list_slow(site)


def list_findings(report, code):
    return [item for item in report["findings"] if item["code"] == code]


@vary("failover", "auto", "degraded")
def test_the_watch_lifts_and_restores_the_timers_and_counts_no_failover(site, failover):
    site.pillar["watch"] = {"failover": failover, "hold": 40}
    before, began = read_file(site), site.backend.clock
    lift(site)
    assert site.backend.clock - began < 20
    assert run(site, "apply")["result"] == "already"
    for _ in range(2):
        interrupt(site, "ring0")
        assert site.has_quorum() and check(site, 15) == "watch-backup-dead"
    set_down(site)
    assert check(site) == WAIT and site.world.next_check <= site.world.now + STABLE_S
    assert site.world.messages[site.status()["summary"]][0] == "changed/timers"
    assert check(site, STABLE_S) == RESTORE and read_file(site) == before
    status = site.status()
    assert (status["verdict"]["kind"], status["watch"]["failovers"]) == ("healthy", 0)
    assert check(site) == "watch-healthy" and site.sim.lost == []


EDITS = {
    "token": lambda pillar: pillar.update(token=5000, knet_mtu=1280),
    "a new link": lambda pillar: pillar["layouts"]["nominal"]["links"].update({2: {"network": "lan"}}),
    "a moved link": lambda pillar: pillar["layouts"]["nominal"]["links"][1].update(network="bulk"),
    "priority": lambda pillar: pillar["layouts"]["nominal"]["links"][1].update(priority=9),
    "pong_count": lambda pillar: pillar["layouts"]["nominal"]["links"][0].update(pong_count=5),
    "primary": lambda pillar: pillar["layouts"]["nominal"].update(primary="bulk"),
    "an address": lambda pillar: pillar["nodes"]["pve1"]["addresses"].update(ring1="10.11.0.99"),
    "a new node": lambda pillar: pillar["nodes"].update(
        pve9={
            "nodeid": 99,
            "addresses": {n: f"{a}9" for n, a in pillar["nodes"]["pve1"]["addresses"].items()},
        }
    ),
}


@vary("edit", *EDITS)
def test_lifting_the_timers_applies_no_edit_of_the_pillar(site, edit):
    before = read_file(site), site.state()
    check(site)
    EDITS[edit](site.pillar)
    lift(site)
    timers = re.compile("ping_interval|ping_timeout|pong_count")
    assert read_file(site) == [line for line in before[0] if not timers.search(line)]
    set_down(site)
    check(site)
    assert check(site, STABLE_S) == RESTORE
    assert (read_file(site), site.state()) == before


def test_lifting_the_timers_neither_turns_the_key_off_nor_on(site):
    site.pillar[KEY] = False
    assert check(site) == "watch-healthy" and list_slow(site) == {0}
    run(site, "apply")
    check(site)
    site.pillar[KEY] = True
    assert {check(site), check(site, STABLE_S)} == {"watch-healthy"} and not list_slow(site)


def test_the_watch_restores_timers_that_a_console_has_lifted(site):
    check(site)
    set_down(site, "ring1")
    site.type("salt-call --local corosync.apply", "pve2")
    set_down(site)
    assert [check(site), check(site, STABLE_S)] == [WAIT, RESTORE]


def test_a_flapping_fallback_costs_one_change_and_a_relapse_doubles_the_wait(site):
    lift(site)
    set_down(site)
    for _ in range(3):
        assert check(site, 400) == WAIT
        interrupt(site, "ring1")
    assert [check(site), check(site, STABLE_S)] == [WAIT, RESTORE]
    lift(site)
    set_down(site)
    assert [check(site), check(site, STABLE_S), check(site, STABLE_S)] == [WAIT, WAIT, RESTORE]


def await_confirmation(site):
    site.pillar["token"] = 4000
    run(site, "apply confirm=600")


def edit_local_file(site):
    daemon = site.sim.daemons["pve2"]
    daemon.local = re.sub(r"config_version: \d+", "config_version: 99", daemon.local)


OBSTACLES = {
    "it only reports": lambda site: site.pillar.update(watch={}),
    "it is paused": lambda site: run(site, "watch pause=1h"),
    "a node is off": lambda site: site.world.power_off("pve3"),
    "a change awaits its confirmation": await_confirmation,
    "a file is edited": edit_local_file,
}


@vary("obstacle", *OBSTACLES)
def test_the_watch_keeps_the_timers_while_it_must_not_act(site, obstacle):
    OBSTACLES[obstacle](site)
    set_down(site, "ring1")
    assert LIFT not in (check(site), check(site, 60)) and list_slow(site) == {0}


def test_a_fallback_that_is_back_at_the_second_check_changes_nothing(site, monkeypatch):
    set_down(site, "ring1")
    repaired_at, sleep = site.backend.clock + 6, site.backend.sleep

    def sleep_and_repair(seconds):
        sleep(seconds)
        if site.backend.clock >= repaired_at and site.sim.dead:
            set_down(site)

    monkeypatch.setattr(site.backend, "sleep", sleep_and_repair)
    assert check(site) == "watch-healthy" and list_slow(site) == {0}


@pytest.mark.parametrize(("percent", "slow"), [(0, set()), (30, {0})])
def test_beside_a_lossy_fallback_only_a_sound_link_loses_its_timers(site, percent, slow):
    site.pillar["watch"] = {"failover": "nominal"} if percent else {"failover": "auto"}
    site.sim.lose("ring1", 10)
    site.sim.lose("ring0", percent)
    run(site, "watch_look")
    assert list_slow(site) == slow


def test_a_lossy_port_on_the_fallback_moves_nothing_until_the_other_link_fails(site):
    site.sim.lose("ring1", 20, "pve2")
    assert [check(site), check(site)] == [LIFT, "watch-backup-dead"]
    set_down(site, "ring0")
    assert check(site) == "watch-failover"
    assert site.has_quorum() and not any(map(site.sim.is_disturbed, site.nodes))
    assert site.traffic()["names"] == "lan"


@vary("when", "lift", "outage", "restore")
def test_a_change_that_is_killed_after_its_first_step_is_finished(site, when):
    def kill():
        site.world.on_change, site.world.is_killed = lambda: None, True
        raise Killed

    set_down(site, "ring1")
    if when == "outage":
        interrupt(site, "ring0")
    if when == "restore":
        check(site)
        set_down(site)
        check(site)
        site.backend.sleep(STABLE_S)
    site.world.on_change = kill
    assert run(site, "watch_look")["result"] == "interrupted"
    assert check(site, 10) == (RESTORE if when == "restore" else LIFT)
    assert run(site, "apply")["result"] == "already"


def test_a_change_that_fails_is_reported_and_backs_off(site):
    set_down(site, "ring1")
    site.backend.returns["corosync.stage", "pve2"] = "No space left on device"
    assert list_findings(run(site, "watch_look"), "watch-refused")
    assert check(site) == "watch-backup-dead" and site.world.next_check < site.world.now + 10
    site.backend.returns.clear()
    assert check(site, 10) == LIFT


@vary("failover", "auto", "degraded")
@pytest.mark.parametrize("off", [None, "pve3"])
def test_in_an_outage_the_watch_lifts_the_timers_and_needs_no_failover(site, failover, off):
    site.pillar["watch"] = {"failover": failover, "hold": 30}
    if off:
        site.world.power_off(off)
    set_down(site, "ring1")
    site.status()
    site.backend.sleep(3600)
    interrupt(site, "ring0")
    began = site.backend.clock
    assert check(site) == LIFT and site.backend.clock - began < 15
    assert site.sim.partitions() == [site.world.running] and not list_slow(site)


@on_minimum
def test_the_failover_after_the_lift_leaves_no_edit_pending(site):
    lift(site, "lan")
    assert check(site) == "watch-failover"
    assert site.backend.reached["pve1"]["base"]["leaves_lossy_links"]


def misplace_name(site):
    """Put the name of pve3 on ring0, against the layout."""
    for daemon in site.sim.daemons.values():
        daemon.hosts["pve3"] = site.pillar["nodes"]["pve3"]["addresses"]["ring0"]
    site.sim.daemons["pve3"].published = daemon.hosts["pve3"]


@on_minimum
@pytest.mark.parametrize("is_edited", [False, True])
def test_the_watch_repeats_the_active_layout_only_without_an_edit(site, is_edited):
    misplace_name(site)
    if is_edited:
        site.pillar["token"] = 5000
    set_down(site, "ring0")
    result = check(site)
    assert not any("5000" in line for line in read_file(site))
    if not is_edited:
        assert (result, site.traffic()["names"]) == ("watch-go-on", "lan")
        assert run(site, "watch")["watch"]["failovers"] == 0


@on_minimum
def test_a_repeat_that_has_failed_applies_no_later_edit(site):
    misplace_name(site)
    set_down(site, "ring0")
    site.backend.returns["corosync.exit_facts", "pve2"] = "No space left on device"
    assert list_findings(run(site, "watch_look"), "watch-refused")
    site.backend.returns.clear()
    site.pillar["token"] = 5000
    set_down(site)
    check(site, 60)
    assert not any("5000" in line for line in read_file(site))


def test_the_hold_counts_from_the_fault_of_the_last_link(site):
    """The count is the link's own, so nothing lifts it."""
    site.pillar["layouts"]["nominal"]["links"][0] |= {
        "ping_interval": 200,
        "ping_timeout": 500,
        "pong_count": 90,
    }
    site.pillar["watch"] = {"failover": "degraded", "hold": 30}
    run(site, "apply")
    set_down(site, "ring1")
    check(site)
    site.backend.sleep(3600)
    interrupt(site, "ring0")
    check(site)
    assert site.has_quorum() and site.world.watch_runs == []


@on_minimum
@vary("percent", 6, 0, 30)
@vary("node", None, "pve3")
@pytest.mark.parametrize("who", ["watch", "master", "consoles"])
def test_quorum_returns_on_a_last_link_that_never_reaches_its_count(site, who, node, percent):
    """But not for one node with a bad cable, whose return would stall the writes of the majority."""
    site.world.has_master = who != "consoles"
    site.sim.lose("ring0", percent, node)
    set_down(site, "lan")
    if not percent:
        interrupt(site, ("ring0", node, "pve1") if node else "ring0")
    assert not site.has_quorum()
    if who == "watch":
        report = run(site, "watch_look")
    else:
        verdict = site.world.ask_status("pve1" if who == "consoles" else None)
        report = site.world.follow(verdict["command"] + " patience=0" * (who == "consoles"))
    if node and percent:
        assert site.sim.find_partition("pve1") == ["pve1", "pve2"] and not site.sim.is_disturbed("pve1")
    else:
        assert site.has_quorum() and not list_slow(site), (report["summary"], report.get("findings"))


def test_with_a_node_off_the_warning_names_a_command_that_works(site):
    site.world.power_off("pve3")
    set_down(site, "ring1")
    (item,) = list_findings(site.status(), "link-no-fallback")
    assert site.type(item["command"])["retcode"] == 0 and not list_slow(site)


@on_minimum
@pytest.mark.parametrize(
    ("watch", "route", "causes"),
    [
        ({}, "ring0", ["watch"]),
        ({"failover": "auto"}, "ring0", []),
        ({}, "lan", ["master"]),
        ({"failover": "auto"}, "lan", []),
    ],
    ids=str,
)
def test_status_states_the_price_beforehand_with_a_command_for_the_console(site, watch, route, causes):
    site.pillar["watch"] = watch
    report_facts, nodes = site.backend.report_facts, site.pillar["nodes"]
    site.backend.report_facts = lambda name: (
        report_facts(name) | {"master_source": nodes[name]["addresses"][route]}
    )
    status = site.status()
    tips = [item["data"] for item in list_findings(status, "timers-unattended")]
    assert [tip["cause"] for tip in tips] == causes and status["retcode"] == 0
    for item in list_findings(status, "timers-unattended"):  # the screen shows only the remedy of a tip
        assert "lan" in item["remedy"] and str(item["data"]["seconds"]) in item["remedy"]
    site.world.has_master = False
    set_down(site, "lan")
    for tip in tips:
        (item,) = list_findings(site.type("salt-call --local corosync.status", "pve2"), "link-no-fallback")
        assert item["command"] == tip["console"]
        report = site.type(tip["console"], "pve2")
        assert not list_slow(site), report["findings"]


@pytest.mark.parametrize(
    ("own", "is_protected"),
    [
        ({"ping_interval": 200, "ping_timeout": 1000}, True),
        ({"ping_interval": 500, "ping_timeout": 1000}, False),
        ({"ping_interval": 200, "ping_timeout": 5000}, False),
        ({"ping_interval": 500, "ping_timeout": 5000, "pong_count": 2}, False),
        ({"pong_count": 5}, False),
    ],
    ids=str,
)
def test_a_link_with_timers_of_its_own_is_protected_or_named(site, own, is_protected):
    site.pillar["layouts"]["nominal"]["links"][0] |= own
    assert run(site, "apply")["retcode"] == 0
    status = site.status()
    named = [item["data"]["link"] for item in list_findings(status, "link-unprotected")]
    return_s = read_return_s(site.sim.daemons["pve1"].options[0])
    assert (named, return_s > 10) == ([] if is_protected else [0], is_protected) and return_s < 21
    assert status["retcode"] == 0 and not list_findings(status, "layout-no-fallback")


@vary("seed", *key_comparison.FREE_SEEDS)
def test_under_an_armed_watch_the_key_costs_nothing_but_its_stated_price(seed):
    incident = key_comparison.draw_incident(seed)
    off, on = (key_comparison.measure_gap(incident, has_key) for has_key in (False, True))
    assert on <= off + key_comparison.TOLERANCE_S, incident


def test_a_network_that_passes_the_packet_size_is_not_left_for_a_lossy_one():
    incident = key_comparison.draw_incident(19)
    assert (incident.fallback, incident.fault, incident.mtu) == ("lossy", "large packets are dropped", 1280)
    assert key_comparison.measure_gap(incident, has_key=True) <= 1


@vary("fallback", "just down", "down, and a node is off")
def test_timers_that_are_still_there_at_the_first_fault_go_before_the_second(fallback):
    setup = "minimum/3/generated"
    delay_s = key_comparison.FALLBACKS[fallback][0]
    incident = key_comparison.Incident(fallback, "short faults", setup, delay_s, fault_s=4, percent=0, mtu=0)
    assert key_comparison.measure_gap(incident, has_key=True) < 15
