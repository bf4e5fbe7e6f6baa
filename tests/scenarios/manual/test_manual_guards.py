"""The table of write guards in docs/dev/design-rules.md. ``test_guarded_changes.py`` has the rollbacks."""

import pytest

pytest.importorskip("salt")

from tests.support.simulator.failback_site import list_links, open_site
from tests.support.simulator.relapse import WAYS, Relapse, prepare

pytestmark = pytest.mark.slow

NODES = {"pve1", "pve2", "pve3"}
ON_MASTER = ("master", "watch")


@pytest.mark.parametrize("way", WAYS)
def test_which_nodes_make_test_writes_and_run_a_guard(way):
    with open_site() as world:
        prepare(world, way)
        guards_by_writer = {}
        execute = world.nodes.corosync_step

        def record_trial(name, txn, step, **call):
            if step.get("trial"):
                guards_by_writer[name] = set(world.nodes.guards)
            return execute(name, txn, step, **call)

        world.nodes.corosync_step = record_trial
        WAYS[way](world)
        assert guards_by_writer == dict.fromkeys(NODES if way in ON_MASTER else ["pve1"], NODES)


@pytest.mark.parametrize("way", WAYS)
def test_only_a_run_on_the_master_rolls_back_after_the_test_writes(way):
    with open_site() as world:
        prepare(world, way)
        relapse = Relapse(world, 5, "all cables")
        WAYS[way](world)
        assert relapse.has_begun
        expected = ("public", set()) if way in ON_MASTER else ("private", NODES)
        assert (list_links(world)[0], set(world.nodes.guards)) == expected
