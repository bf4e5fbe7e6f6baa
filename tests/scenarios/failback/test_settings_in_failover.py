"""A totem setting leaves the pillar during a failover to a derived layout."""

import pytest
from pve_corosync import conf

from tests.support.simulator.confirmations import let_confirmation_expire
from tests.support.simulator.network_designs import Design, build_site

pytestmark = pytest.mark.slow

VIA_PUBLIC = "avoid-private-via-public"
VIA_LAN = "avoid-private-via-lan"
FAILBACK = "salt-run corosync.failback"


@pytest.fixture
def site():
    with build_site(Design(("private",), "private", unused=("public", "lan")), pillar="bare") as site:
        yield site


def run(site, function, *args, **kwargs):
    report = site.world.run(f"corosync.{function}", *args, **kwargs)
    assert report["retcode"] == 0, report["findings"]


def read_setting(site, key):
    (value,) = {conf.parse(daemon.local).get(f"totem.{key}") for daemon in site.sim.daemons.values()}
    return value


def fail_over_and_remove(site, key, value):
    """Fail over with a setting, and then take it out of the pillar."""
    site.pillar[key] = value
    run(site, "apply")
    run(site, "failover", VIA_PUBLIC)
    del site.pillar[key]


def edit_by_hand(site, key, value):
    """Change a setting in corosync.conf on all nodes; None removes it."""
    document = conf.parse(site.sim.daemons["pve1"].local)
    if value is None:
        document.remove(f"totem.{key}")
    else:
        document.set(f"totem.{key}", value)
    document.set_version(site.sim.daemons["pve1"].version + 1)
    for daemon in site.sim.daemons.values():
        daemon.local = daemon.cluster = document.text
    site.sim.change(site.nodes)
    site.world.settle()


def lose_substitute(site):
    """Cut the network of the failover, and return the command that status names."""
    site.sim.dead = {site.links()[0]}
    return site.status()["verdict"]["command"]


def test_a_removed_setting_does_not_hinder_the_failback_and_stays_through_it(site):
    fail_over_and_remove(site, "token", 5000)
    assert lose_substitute(site) == FAILBACK
    run(site, "failback")
    assert read_setting(site, "token") == "5000"


@pytest.mark.parametrize(("key", "value"), [("token", 5000), ("knet_mtu", 1500)])
def test_a_setting_that_returns_after_a_second_failover_is_no_edit(site, key, value):
    site.sim.mtus = {"public": 1400}
    fail_over_and_remove(site, key, value)
    run(site, "failover", VIA_LAN)
    site.pillar[key] = value
    assert lose_substitute(site) == FAILBACK


def test_a_setting_that_returns_with_another_value_is_an_edit(site):
    fail_over_and_remove(site, "token", 5000)
    site.pillar["token"] = 8000
    command = lose_substitute(site)
    assert command != FAILBACK and site.type(command)["retcode"] == 0
    assert read_setting(site, "token") == "5000"


@pytest.mark.parametrize("who", ["nodes", "master"])
def test_a_rollback_restores_a_packet_size_that_has_left_the_pillar(site, who):
    site.sim.mtus = {"lan": 1400}
    fail_over_and_remove(site, "knet_mtu", 1500)
    if who == "nodes":
        run(site, "apply", VIA_LAN, confirm=120)
        assert read_setting(site, "knet_mtu") == "1400"
        assert [row["retcode"] for row in let_confirmation_expire(site)] == [0, 0, 0]
    else:
        site.sim.dead = {"private"}
        site.backend.cuts = {len(site.world.run("corosync.plan", VIA_LAN)["steps"]): "lan"}
        assert site.world.run("corosync.apply", VIA_LAN)["back"]["result"] == "reached"
    assert site.links()[0] == "public"
    assert read_setting(site, "knet_mtu") == "1500"


@pytest.mark.parametrize(("key", "old", "new"), [("token", 12000, None), ("knet_mtu", 1500, "1280")])
def test_highstate_keeps_a_manual_change_of_a_setting_that_has_left_the_pillar(site, key, old, new):
    fail_over_and_remove(site, key, old)
    edit_by_hand(site, key, new)
    site.highstate()
    assert read_setting(site, key) == new


@pytest.mark.parametrize("is_named_again", [False, True])
def test_after_a_highstate_the_watch_does_not_restore_the_old_value(site, is_named_again):
    fail_over_and_remove(site, "token", 3000)
    site.highstate()
    edit_by_hand(site, "token", "10000")
    if is_named_again:
        site.pillar["token"] = 10000
    site.pillar["watch"] = {"failover": "auto"}
    site.sim.dead = {"private", "public"}
    site.world.settle()
    run(site, "watch_look")
    assert site.links()[0] == "lan"
    assert read_setting(site, "token") == "10000"
