"""An operator lifts the timers of ``leave_lossy_links``, for the last link or before a rejoin."""

import pytest

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_daemon import read_return_s

pytestmark = pytest.mark.slow

APPLY = "salt-run corosync.apply"
REJOIN = "salt-call --local corosync.apply rejoin=True"


@pytest.fixture
def site():
    with build_site(DESIGNS["recommended"], 3) as site:
        yield site


def set_timers(site, words=""):
    site.pillar["leave_lossy_links"] = True
    assert site.type(f"{APPLY} {words}")["retcode"] == 0 and has_timers(site)


def has_timers(site):
    return bool(read_return_s(site.sim.daemons["pve1"].options[0]))


def mistype_address(site):
    site.pillar["nodes"]["pve1"]["addresses"]["ring0"] += "9"


def boot_beside_lossy_fallback(site):
    """Let pve3 miss the change that sets the timers, so that its Corosync quits at the boot."""
    site.world.power_off("pve3")
    set_timers(site, "skip=pve3")
    site.sim.lose("ring1", 40)
    site.world.boot("pve3")


@pytest.mark.parametrize("typed", [(APPLY,), ("salt-call --local corosync.apply", "pve2")], ids=" on ".join)
def test_a_wrong_address_stops_a_run_only_while_the_fallback_works(site, typed):
    set_timers(site)
    links = site.sim.daemons["pve1"].links
    mistype_address(site)
    assert site.type(*typed)["result"] == "refused"
    site.sim.dead = {"ring1"}
    site.world.settle()
    report = site.type(*typed)
    assert report["result"] == "reached" and not has_timers(site), report["findings"]
    assert "pillar-mismatch" in [item["code"] for item in site.status()["findings"]]
    assert site.sim.daemons["pve1"].links == links


def test_a_dead_fallback_moves_no_name_to_a_guessed_address(site):
    set_timers(site)
    site.pillar["layouts"]["nominal"]["primary"] = "bulk"
    site.pillar["nodes"]["pve1"]["addresses"]["bulk"] += "9"
    site.sim.dead = {"ring1"}
    site.world.settle()
    report = site.type("salt-run corosync.move_primary")
    assert "pillar-mismatch" in [item["code"] for item in report["findings"] if item["severity"] == "error"]
    assert site.traffic()["names"] == "lan"


def test_a_wrong_address_does_not_keep_a_node_out(site):
    boot_beside_lossy_fallback(site)
    mistype_address(site)
    assert site.type(REJOIN, "pve3")["result"] == "refused"
    assert site.type(f"{APPLY} skip=pve3")["result"] == "reached"
    site.type(REJOIN, "pve3")
    assert site.sim.find_partition("pve1") == ["pve1", "pve2", "pve3"]


@pytest.mark.parametrize("is_optional", [False, True])
def test_a_third_link_spares_the_lift_only_if_it_is_a_fallback(site, is_optional):
    site.pillar["layouts"]["nominal"]["links"][2] = {"network": "bulk", "optional": is_optional}
    assert site.type(APPLY)["retcode"] == 0
    boot_beside_lossy_fallback(site)
    assert (site.type(REJOIN, "pve3")["result"] == "refused") == is_optional
    if is_optional:
        assert site.type(f"{APPLY} skip=pve3")["result"] == "reached"
        site.type(REJOIN, "pve3")
    assert site.sim.find_partition("pve1") == ["pve1", "pve2", "pve3"] and has_timers(site) != is_optional
