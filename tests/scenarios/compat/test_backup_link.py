"""A pillar's ``priority: 0`` is no mark of a backup link, whichever release has applied it."""

import pytest

from tests.support.incidents.pillar_edits import add_ring
from tests.support.simulator.failback_site import FAILBACK, FAILOVER, list_links, open_site, run

pytestmark = pytest.mark.slow

#: the keys of the layout record that a release did not write.
UNKNOWN_KEYS = {"0.6.0": ("lowest", "finishing"), "0.7.0": ("lowest",), "today": ()}


def age_records(world, release):
    for record in world.nodes.reached.values():
        for key in UNKNOWN_KEYS[release]:
            del record[key]


@pytest.mark.parametrize("release", UNKNOWN_KEYS)
def test_a_failback_from_a_link_with_priority_0_has_its_backup_link(release):
    with open_site() as world:
        world.pillar["layouts"]["degraded"]["links"][1]["priority"] = 0
        assert run(world, FAILOVER)["retcode"] == 0
        age_records(world, release)
        world.steps.clear()
        assert run(world, FAILBACK)["retcode"] == 0
        assert world.steps[0]["add"] == world.steps[-1]["remove"] == [2] and list_links(world) == ["private"]


@pytest.mark.parametrize("release", ["0.6.0", "today"])
def test_removing_a_link_with_priority_0_from_the_pillar_is_an_edit(release):
    with open_site() as world:
        add_ring(world, "public")
        links = world.pillar["layouts"]["nominal"]["links"]
        links[1]["priority"] = 0
        assert run(world, "salt-run corosync.apply")["retcode"] == 0
        age_records(world, release)
        del links[1]
        verdict = world.ask_status()
        assert verdict["kind"] == "pillar-changed"
        assert run(world, verdict["command"])["retcode"] == 0 and list_links(world) == ["private"]


@pytest.mark.parametrize("release", ["0.7.0", "today"])
def test_a_backup_link_of_an_earlier_release_is_still_recognized(release):
    with open_site() as world:
        run(world, FAILOVER)
        world.pillar["failback"] = "auto"
        world.highstate("pve1")
        age_records(world, release)
        assert world.ask_status()["kind"] == "last-run"
        assert run(world, "salt-run corosync.move_primary test=True")["retcode"] == 0
        assert list_links(world) == ["private", "public"]
        assert run(world, "salt-run corosync.move_primary")["retcode"] == 0
        assert list_links(world) == ["private"]
