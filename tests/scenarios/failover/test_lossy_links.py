"""``leave_lossy_links`` and ``knet_mtu`` by every way in, on a simulated cluster that counts pongs."""

import pytest
from pve_corosync.findings import errors

from tests.support.incidents.drawing import draw_sequence
from tests.support.incidents.lossy_links import FIRST_SEED
from tests.support.incidents.player import play
from tests.support.simulator import protected_cluster
from tests.support.simulator.confirmations import let_confirmation_expire
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

KEY = "leave_lossy_links"
TIMERS = {"knet_ping_interval": "200", "knet_ping_timeout": "500", "knet_pong_count": "100"}
OWN = {"ping_interval": 200, "ping_timeout": 500, "pong_count": 100}


@pytest.fixture
def plain(request):
    """Two links, on ring0 and ring1 unless the test names another design."""
    with build_site(DESIGNS[getattr(request, "param", "recommended")], 3) as site:
        yield site


@pytest.fixture
def site(plain):
    plain.pillar[KEY] = True
    run(plain, "apply")
    return plain


def run(site, command):
    report = site.type(f"salt-run corosync.{command}")
    assert report["retcode"] == 0, report["findings"]
    return report


def list_slow(site):
    """Return the networks of the links that have any of the timers; they have all, and on all nodes."""
    found = set()
    for daemon in site.sim.daemons.values():
        timers = {n: row.items() & TIMERS.items() for n, row in daemon.options.items()}
        assert all(row in (set(), TIMERS.items()) for row in timers.values())
        found.add(tuple(site.sim.nets[daemon.links[n][daemon.name]] for n in sorted(timers) if timers[n]))
    (networks,) = found
    return [*networks]


def set_down(site, *networks):
    site.sim.dead = set(networks)
    site.world.settle()


def find(report, code):
    (item,) = [item for item in report["findings"] if item["code"] == code]
    return item


@pytest.mark.parametrize("way", ["command", "highstate"])
def test_the_key_is_turned_on_and_off_without_dropping_a_link(plain, way):
    for is_on, slow in ((True, ["ring0"]), (False, [])):
        plain.pillar[KEY] = is_on
        assert plain.status()["verdict"]["kind"] == "pillar-changed"
        if way == "command":
            run(plain, "apply")
        else:
            plain.highstate()
        assert list_slow(plain) == slow
        assert plain.status()["verdict"]["kind"] == "healthy"


def test_a_failover_takes_the_timers_from_the_last_link_and_the_failback_returns_them(site):
    set_down(site, "ring1")
    run(site, "failover avoid-ring1")
    assert list_slow(site) == []
    assert "link-no-fallback" not in [item["code"] for item in site.status()["findings"]]
    site.highstate()
    assert list_slow(site) == []
    set_down(site)
    run(site, "failback")
    assert list_slow(site) == ["ring0"]


def test_status_has_the_price_while_the_other_link_is_down_and_a_command_that_ends_it(site):
    set_down(site, "ring1")
    item = find(site.status(), "link-no-fallback")
    assert (item["data"]["link"], item["data"]["seconds"]) == (0, 21)
    assert site.type(item["command"])["retcode"] == 0
    assert list_slow(site) == []
    assert run(site, "apply")["result"] == "already"
    set_down(site)
    site.highstate()
    assert list_slow(site) == ["ring0"]


def test_the_key_waits_for_a_fallback_that_loses_packets(plain):
    plain.sim.lose("ring1", 30)
    plain.pillar[KEY] = True
    run(plain, "apply")
    assert list_slow(plain) == []


def test_a_failover_has_quorum_without_waiting_for_the_count_of_the_last_link(site):
    set_down(site, "ring0", "ring1")
    set_down(site, "ring1")
    began = site.backend.clock
    assert not site.has_quorum()
    run(site, "apply")
    first = next(row for row in site.backend.kept.values())
    assert first["seen"]["quorate"] and site.backend.clock - began < 20


@pytest.mark.parametrize("plain", ["recommended", "home lab, cable as link 1"], indirect=True)
def test_a_link_that_counts_is_neither_failed_nor_ready(site):
    set_down(site, site.links()[0])
    set_down(site)
    status = site.status()
    assert (status["verdict"]["kind"], status["verdict"]["command"], status["retcode"]) == (
        "link-counting",
        "",
        0,
    )
    assert find(status, "link-counting")["data"]["seconds"] == 21
    site.pillar["watch"] = {"failover": "auto", "hold": 1, "primary_hold": 5}
    before = site.state()
    for _ in range(2):
        site.type("salt-run corosync.watch_look")
        site.backend.sleep(5)
    assert site.state() == before
    site.backend.sleep(10)
    assert site.status()["verdict"]["kind"] == "healthy"


@pytest.mark.parametrize("percent", [10, 30])
@pytest.mark.parametrize("node", [None, "pve2"])
def test_loss_that_corosync_has_left_needs_only_a_repair(site, percent, node):
    site.sim.lose("ring0", percent, node)
    status = site.status()
    assert status["verdict"]["kind"] == "dead-link" and not status["verdict"]["command"]
    assert find(status, "link-lossy")["data"]["link"] == 0
    assert all(row["writable"] for row in status["state"])


@pytest.mark.parametrize("node", [None, "pve2"])
def test_the_key_is_not_turned_off_while_it_keeps_a_lossy_link_out(site, node):
    site.sim.lose("ring0", 30, node)
    site.pillar[KEY] = False
    report = site.type("salt-run corosync.apply")
    assert report["result"] == "refused" and find(report, "network-unstable")["severity"] == "error"
    for name in site.nodes:
        site.world.highstate(name)
    assert list_slow(site) == ["ring0"] and not site.sim.is_disturbed("pve1")
    site.sim.losses.clear()
    site.backend.sleep(300)
    run(site, "apply")
    assert list_slow(site) == []


def test_loss_on_a_link_that_corosync_has_left_needs_only_a_repair_with_link_mode_active(plain):
    for daemon in plain.sim.daemons.values():
        daemon.cluster = daemon.local.replace("link_mode: passive", "link_mode: active")
        daemon.start(daemon.cluster)
    plain.sim.lose("ring0", 30)
    status = plain.status()
    assert status["verdict"]["kind"] == "dead-link" and not status["verdict"]["command"]
    assert find(status, "link-lossy")["data"]["link"] == 0


@pytest.mark.parametrize("plain", ["home lab, cable as link 1"], indirect=True)
def test_names_on_the_lossy_network_still_need_a_failover(site):
    site.sim.lose("lan", 30)
    verdict = site.status()["verdict"]
    assert verdict["kind"] == "dead-link"
    assert site.type(verdict["command"])["retcode"] == 0
    assert site.traffic()["names"] == "cable" and not list_slow(site)


def test_a_failover_from_the_consoles_leaves_no_working_link_with_the_timers(site):
    site.world.has_master = False
    set_down(site, "ring0", "ring1")
    for name in site.nodes:
        site.type("salt-call --local corosync.apply degraded=True", name)
    assert site.has_quorum()
    assert set(list_slow(site)) <= {"ring0"} and site.links()[0] != "ring0"


@pytest.mark.parametrize("was_on", [False, True])
def test_a_rollback_restores_the_key(plain, was_on):
    plain.pillar[KEY] = was_on
    run(plain, "apply")
    plain.pillar[KEY] = not was_on
    run(plain, "apply confirm=60")
    let_confirmation_expire(plain)
    assert list_slow(plain) == ["ring0"] * was_on


def test_a_rollback_gives_no_timers_to_a_link_whose_fallback_has_failed_meanwhile(site):
    site.pillar[KEY] = False
    run(site, "apply confirm=60")
    set_down(site, "ring1")
    let_confirmation_expire(site)
    assert list_slow(site) == []


def test_a_new_link_with_a_pong_count_of_its_own_is_not_waited_for(plain):
    plain.pillar["layouts"]["nominal"]["links"][2] = {"network": "lan", "priority": 20, **OWN}
    began = plain.backend.clock
    run(plain, "apply")
    assert list_slow(plain) == ["lan"] and plain.backend.clock - began < 20


def test_a_step_waits_for_a_link_that_is_counting(site):
    set_down(site, "ring0")
    set_down(site)
    site.pillar["token"] = 4000
    run(site, "apply")
    assert site.sim.up("pve1", "pve2") == {0, 1}


def test_the_generator_offers_the_key_and_recognizes_it(site):
    site.adopt()
    assert site.pillar[KEY] is True
    assert site.pillar["layouts"]["nominal"]["links"][0] == {"network": "ring0"}


def test_the_packet_size_is_set_refused_rolled_back_and_left_alone(plain):
    def read_sizes():
        return {plain.sim.get_packet_size(name) for name in plain.nodes}

    plain.pillar["knet_mtu"] = 1280
    run(plain, "apply confirm=60")
    assert read_sizes() == {1280}
    let_confirmation_expire(plain)
    assert read_sizes() == {1500}
    plain.highstate()
    assert read_sizes() == {1280}
    plain.pillar["knet_mtu"] = 1501
    assert {item["code"] for item in errors(plain.type("salt-run corosync.apply")["findings"])} == {
        "mtu-too-large"
    }
    del plain.pillar["knet_mtu"]
    assert run(plain, "apply")["result"] == "already" and read_sizes() == {1280}
    plain.pillar["knet_mtu"] = 0
    run(plain, "apply")
    assert read_sizes() == {1500}


def test_a_network_that_drops_the_packet_size_can_still_be_left(plain):
    plain.pillar["knet_mtu"] = 1400
    run(plain, "apply")
    plain.sim.drop_large("ring0", 1000)
    run(plain, "failover")
    assert plain.links()[0] == "ring1"


def test_a_reboot_ends_when_the_links_have_counted(site):
    run(site, "reboot pve2")
    assert site.sim.up("pve1", "pve2") == {0, 1}


@pytest.mark.parametrize("plain", ["guide"], indirect=True)
def test_status_warns_if_the_key_has_no_effect(plain):
    plain.pillar[KEY] = True
    status = plain.status()
    assert status["verdict"]["kind"] == "healthy" and find(status, "layout-no-fallback")


#: the first five are played in CI.
SEEDS = [FIRST_SEED + number for number in range(60)]


@pytest.mark.parametrize(
    "seed", [*SEEDS[:5], *(pytest.param(seed, marks=pytest.mark.nightly) for seed in SEEDS[5:])]
)
def test_a_drawn_incident_with_the_key_keeps_every_rule(seed):
    assert play(draw_sequence(seed)) is None, f"python -m tests.support.incidents --screens {seed}"


@pytest.mark.parametrize("skip", ["", "skip=pve2"])
def test_announced_work_waits_for_a_link_whose_loss_filters_hide(site, skip):
    site.sim.no_echo = site.sim.no_test_ports = {"ring0"}
    site.sim.down_share = 0.7
    site.sim.lose("ring0", 10, "pve2")
    site.world.settle()
    work = f"failover avoid-ring1 until=2h why=work {skip}"
    report = site.type(f"salt-run corosync.{work}")
    assert [item["code"] for item in errors(report["findings"])] == ["link-unproven"]
    assert (report["result"], list_slow(site)) == ("refused", ["ring0"])
    site.sim.losses = {}
    site.world.settle()
    assert run(site, work)["result"] == "reached"


def test_status_leads_to_the_pillars_new_layout_instead_of_removing_the_strict_pings():
    with protected_cluster.open_cluster() as world:
        world.pillar["layout"] = "degraded"
        verdict = protected_cluster.run(world, "status")["verdict"]
        assert (verdict["kind"], verdict["command"]) == ("away", "salt-run corosync.failover degraded")
