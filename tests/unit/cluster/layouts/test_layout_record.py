"""A record names what a failover left by address, so it outlasts edits of the pillar."""

import json

import pytest
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import is_active, locate
from pve_corosync.pillar.config import load_config

from tests.support.simulator.network_designs import ADDRESSES, DESIGNS, build_site


def fail_over(site, network):
    site.sim.dead = {network}
    assert site.type(site.status()["verdict"]["command"])["retcode"] == 0


def edit(site, *replacements):
    """Replace texts in the pillar, in turn."""
    text = json.dumps(site.pillar)
    for old, new in replacements:
        text = text.replace(old, new)
    site.pillar.update(json.loads(text))


def find_enforced(site):
    observed = site.backend.gather()[0]
    config = rebase_config(load_config(site.pillar), observed)
    name = locate(observed, config.layouts).enforced
    assert is_active(observed, config.get_layout(name))
    return name


@pytest.mark.parametrize(
    "replacements, layout",
    [
        ([], "avoid-public-via-private"),
        ([('"public"', '"wan"')], "avoid-wan-via-private"),
        ([('"private"', '"vrack"')], "avoid-public-via-vrack"),
        ([('"public"', '"x"'), ('"private"', '"public"'), ('"x"', '"private"')], "avoid-private-via-public"),
        ([(ADDRESSES["public"].format(""), "203.0.113.")], "avoid-old-public-via-private"),
    ],
    ids=["unchanged", "renamed", "substitute renamed", "names swapped", "renumbered"],
)
def test_a_failover_outlasts_an_edit_of_its_networks(replacements, layout):
    with build_site(DESIGNS["rented"], 2) as site:
        fail_over(site, "public")
        edit(site, *replacements)
        assert find_enforced(site) == layout
        site.highstate()
        assert site.traffic()["names"] == "private"


def test_status_still_waits_for_the_repair_of_a_renamed_network():
    with build_site(DESIGNS["rented"], 2) as site:
        fail_over(site, "public")
        edit(site, ('"public"', '"wan"'))
        report = site.status()
        assert (report["in_force"], report["verdict"]["kind"]) == (["avoid-wan-via-private"], "dead-link")


def test_the_record_of_an_earlier_release_pins_its_layout_by_name():
    with build_site(DESIGNS["rented"], 2) as site:
        fail_over(site, "public")
        for record in site.backend.reached.values():
            del record["left"], record["via"], record["derived"], record["base"], record["causes"]
        assert find_enforced(site) == "avoid-public-via-private"


def test_a_failover_ends_when_its_network_leaves_the_pillar():
    with build_site(DESIGNS["recommended"], 2, "bare") as site:
        fail_over(site, "bulk")
        for row in site.pillar["nodes"].values():
            del row["addresses"]["bulk"]
        assert find_enforced(site) == "nominal"


@pytest.mark.parametrize("design", ["home lab, cable as link 0", "home lab, cable as link 1"])
def test_a_failback_from_any_layout_waits_for_the_repair(design):
    with build_site(DESIGNS[design], 3) as site:
        fail_over(site, "cable")
        moved = site.state()
        report = site.type("salt-run corosync.failback")
        assert report["result"] == "refused" and site.state() == moved
        site.sim.dead = set()
        assert site.type("salt-run corosync.failback")["result"] == "reached"
        assert site.traffic()["migration"] == "cable"
