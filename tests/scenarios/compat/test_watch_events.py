"""With ``ok``, the event ``watch/ended`` names the layout that runs, and has the keys of every release."""

import itertools

import pytest

from tests.support.simulator.network_designs import DESIGNS, Design, build_site

pytestmark = pytest.mark.slow

TIMES = {"process", "first_look", "last_look", "decided", "links", "way"}


def check_until_ended(site):
    """Return the event that ends the watch's next run."""
    site.world.settle()
    site.world.events.clear()
    for _ in range(3):
        site.type("salt-run corosync.watch_look")
        if events := [data for tag, data in site.world.events if tag.endswith("/watch/ended")]:
            return events[0]
        site.backend.sleep(90)
    raise AssertionError("the watch has ended no run")


def test_a_change_of_the_timers_ends_with_the_active_layout_and_the_keys_of_a_failover():
    with build_site(DESIGNS["recommended"], 3) as site:
        site.pillar |= {"leave_lossy_links": True, "watch": {"failover": "auto", "healthy_for": 60}}
        site.type("salt-run corosync.apply")
        site.sim.dead = {"ring1"}
        lifted = check_until_ended(site)
        site.sim.dead = set()
        restored = check_until_ended(site)
    for event in (lifted, restored):
        assert (event["ok"], event["decision"]["do"], event["decision"]["layout"]) == (
            True,
            "timers",
            "nominal",
        )
        assert event["steps"]["way"].keys() == event["steps"]["links"].keys() == {"retcode", "report", "jid"}
    assert lifted["times"].keys() == TIMES | {"dead_since"}
    assert restored["times"].keys() == TIMES


def test_a_run_that_switches_layouts_ends_with_the_layout_that_it_has_reached():
    with build_site(Design(("private",), "private", "bulk", unused=("public",)), 2) as site:
        site.pillar["watch"] = {"failover": "auto"}
        changes = itertools.count(1)

        def cut_substitute():
            if next(changes) == 1:
                site.sim.dead.add("bulk")
                site.world.settle()

        site.sim.dead = {"private"}
        site.world.on_change = cut_substitute
        event = check_until_ended(site)
    assert (event["ok"], event["decision"]["layout"]) == (True, "avoid-bulk+private-via-public")
