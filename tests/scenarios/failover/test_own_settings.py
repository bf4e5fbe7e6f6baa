"""No setting of ours stops a failover, or fails a cluster that it has saved."""

import pytest
from pve_corosync.findings import errors

from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

CONSOLE = "salt-call --local corosync.apply degraded=True"


@pytest.fixture
def site():
    """One link on the private network; the public one is the spare."""
    with build_site(DESIGNS["guide"], 3) as site:
        yield site


@pytest.fixture
def rings():
    """Links on ring0 and ring1, which nothing else uses."""
    with build_site(DESIGNS["recommended"], 3) as site:
        yield site


def run(site, command):
    report = site.type(f"salt-run corosync.{command}")
    assert report["retcode"] == 0, (report.get("summary"), report["findings"])
    return report


def list_refusals(site, command):
    return {item["code"] for item in errors(site.type(f"salt-run corosync.{command}")["findings"])}


def list_warnings(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "warning"]


def pass_highstate(site):
    for name in site.world.running:
        assert [row["comment"] for row in site.world.highstate(name).values() if not row["result"]] == []


def set_down(site, *networks):
    site.sim.dead = set(networks)
    site.world.settle()


def can_write(site):
    return all(site.sim.has_quorum(name) and not site.sim.is_disturbed(name) for name in site.world.running)


def read_size(site):
    (size,) = {site.sim.get_packet_size(name) for name in site.world.running}
    return size


def forbid_stalls(site):
    """Fail at once if any step leaves packets too large for the link that carries them."""

    def check():
        if any(map(site.sim.is_disturbed, site.nodes)):
            pytest.fail("writes hang after a step")

    site.world.on_change = check


def fail_over(site, way):
    if way == "consoles":
        site.world.has_master = False
        site.world.type(CONSOLE, site.nodes)
        site.world.has_master = True
    elif way == "watch":
        site.pillar["watch"] = {"failover": "degraded"}
        run(site, "watch_look")
    else:
        run(site, way)


# ---- a ring that Corosync has left


@pytest.fixture
def bypassed(rings):
    for number, priority in ((0, 20), (1, 10)):
        rings.pillar["layouts"]["nominal"]["links"][number]["priority"] = priority
    rings.pillar["leave_lossy_links"] = True
    run(rings, "apply")
    return rings


@pytest.mark.parametrize(("percent", "node"), [(30, None), (10, "pve2")])
def test_highstate_and_a_third_link_pass_beside_a_ring_that_corosync_has_left(bypassed, percent, node):
    bypassed.sim.lose("ring0", percent, node)
    forbid_stalls(bypassed)
    pass_highstate(bypassed)
    assert not errors(bypassed.status()["findings"])
    bypassed.pillar["layouts"]["nominal"]["links"][2] = {"network": "lan"}
    run(bypassed, "apply")
    assert bypassed.links() == ["ring0", "ring1", "lan"] and can_write(bypassed)


@pytest.mark.parametrize("edit", ["key off", "fallback removed", "renumbered"])
def test_an_edit_that_would_return_the_traffic_to_that_ring_is_refused(bypassed, edit):
    bypassed.sim.lose("ring0", 30)
    links = bypassed.pillar["layouts"]["nominal"]["links"]
    if edit == "key off":
        bypassed.pillar["leave_lossy_links"] = False
    elif edit == "fallback removed":
        del links[1]
    else:
        links[0], links[1] = links[1], links[0]
    assert list_refusals(bypassed, "apply") == {"network-unstable"}


def test_the_drills_of_a_dedicated_ring_need_no_failover_and_change_nothing(bypassed):
    before = bypassed.sim.daemons["pve2"].local
    set_down(bypassed, ("ring0", "pve1", "pve2"), ("ring0", "pve1", "pve3"))
    assert "failover" not in bypassed.status()["verdict"]
    pass_highstate(bypassed)
    set_down(bypassed)
    bypassed.backend.sleep(21)
    bypassed.world.power_off("pve1")
    assert "failover" not in bypassed.status()["verdict"]
    bypassed.world.highstate("pve2")
    assert can_write(bypassed) and bypassed.sim.daemons["pve2"].local == before


# ---- knet_mtu


@pytest.fixture
def narrow(site):
    site.sim.mtus = {"public": 1400}
    site.pillar["knet_mtu"] = 1500
    run(site, "apply")
    forbid_stalls(site)
    return site


@pytest.mark.parametrize("way", ["failover", "failover avoid-private-via-public", "watch", "consoles"])
def test_a_failover_lowers_the_size_and_the_failback_restores_it(narrow, way):
    assert narrow.status()["verdict"]["next"]["ok"]
    set_down(narrow, "private")
    fail_over(narrow, way)
    assert can_write(narrow) and narrow.traffic()["names"] == "public"
    pass_highstate(narrow)
    assert read_size(narrow) == 1400
    set_down(narrow)
    assert narrow.status()["verdict"]["kind"] == "away"
    run(narrow, "failback")
    assert read_size(narrow) == 1500 and narrow.status()["verdict"]["kind"] == "healthy"


def test_a_rehearsal_and_a_planned_failover_name_the_narrow_network(narrow):
    assert "mtu-too-large" in list_warnings(run(narrow, "probe"))
    assert "mtu-too-large" in list_warnings(run(narrow, "failover degraded"))
    assert read_size(narrow) == 1400


def test_an_untested_network_gets_a_size_that_every_network_carries(narrow):
    narrow.sim.no_echo = frozenset({"public"})
    narrow.sim.close_test_ports("public")
    set_down(narrow, "private")
    run(narrow, "failover")
    pass_highstate(narrow)
    assert read_size(narrow) == 1280


@pytest.mark.parametrize("twist", ["the key is removed", "a node is off", "the pillar names the layout"])
def test_the_size_is_lowered_without_the_key_with_a_node_offline_or_by_the_pillar(narrow, twist):
    command = "failover"
    if twist == "the key is removed":
        del narrow.pillar["knet_mtu"]
    elif twist == "a node is off":
        narrow.world.power_off("pve3")
        command += " skip=pve3"
    else:
        narrow.pillar["layout"] = "degraded"
    set_down(narrow, "private")
    run(narrow, command)
    assert read_size(narrow) == 1400 and narrow.sim.nets[narrow.sim.daemons["pve1"].published] == "public"


@pytest.mark.parametrize("way", ["failover", "consoles"])
def test_a_layout_without_a_fixed_size_drops_it_in_the_first_step(narrow, way):
    narrow.pillar["layouts"]["degraded"]["knet_mtu"] = 0
    set_down(narrow, "private")
    fail_over(narrow, way)
    assert can_write(narrow) and narrow.traffic()["names"] == "public"


def test_the_size_is_lowered_for_a_link_that_was_optional(narrow):
    narrow.pillar["layouts"]["nominal"]["links"][1] = {"network": "public", "optional": True}
    run(narrow, "apply")
    run(narrow, "failover degraded")
    assert read_size(narrow) == 1400


def test_a_limit_above_a_small_size_is_no_reason_to_move_to_a_lossy_network(site):
    site.pillar |= {"knet_mtu": 1000, "watch": {"failover": "auto"}}
    run(site, "apply")
    site.sim.drop_large("private", 1200)
    site.sim.lose("public", 30)
    run(site, "watch_look")
    assert site.links() == ["private"] and can_write(site)


def test_a_size_that_the_spare_carries_stays(site):
    site.pillar["knet_mtu"] = 1450
    run(site, "apply")
    set_down(site, "private")
    run(site, "failover")
    assert read_size(site) == 1450


@pytest.mark.parametrize("way", ["failover", "watch", "consoles"])
def test_a_mistyped_size_is_refused_but_stops_no_failover(site, way):
    site.pillar["knet_mtu"] = 12800
    assert list_refusals(site, "apply") == {"mtu-too-large"}
    set_down(site, "private")
    fail_over(site, way)
    pass_highstate(site)
    assert can_write(site) and read_size(site) == 1500


def test_force_still_sets_the_size_of_the_pillar(site):
    site.pillar["knet_mtu"] = 1600
    (step,) = run(site, "plan force=mtu-too-large")["steps"]
    assert "1600" in step["text"]


def test_the_first_size_waits_until_the_links_are_up(rings):
    set_down(rings, "ring1")
    rings.pillar["knet_mtu"] = 1280
    assert "mtu-postponed" in list_warnings(run(rings, "apply"))
    pass_highstate(rings)
    assert read_size(rings) == 1500
    set_down(rings)
    assert rings.status()["verdict"]["kind"] == "pillar-changed"
    pass_highstate(rings)
    assert read_size(rings) == 1280
    set_down(rings, "ring1")
    rings.pillar["knet_mtu"] = 1400
    run(rings, "apply")
    assert read_size(rings) == 1400


# ---- other refusals, and the forecast


def edit_files(site, old, new):
    for daemon in site.sim.daemons.values():
        daemon.cluster = daemon.local.replace(old, new)
        daemon.start(daemon.cluster)


#: a fault from before the outage, and whether the failover must pass in spite of it.
FAULTS = {
    "a line that only PVE misreads": (lambda site: edit_files(site, "debug: off", "logfile: /a b"), True),
    "a mistyped size": (lambda site: site.pillar["layouts"]["degraded"].update(knet_mtu=12800), True),
    "a comment that pmxcfs takes for the version": (
        lambda site: edit_files(site, "logging {", "# config_version: 99\nlogging {"),
        False,
    ),
    "another cluster's name": (lambda site: site.pillar.update(cluster_name="other"), False),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_the_forecast_says_what_the_failover_then_does(site, fault):
    cause, passes = FAULTS[fault]
    cause(site)
    assert site.status()["verdict"]["next"]["ok"] is passes
    set_down(site, "private")
    report = site.type("salt-run corosync.failover")
    assert (report["result"], can_write(site)) == ("reached" if passes else "refused", passes)


def test_the_forecast_names_the_loss_of_the_only_spare(site):
    site.sim.lose("public", 30)
    assert "30 %" in site.status()["verdict"]["next"]["text"]
