"""A network fails beside an edit of the pillar that nobody has applied. The watch fails over without it."""

import itertools

import pytest

from tests.support.incidents import watch_duty
from tests.support.incidents.player import Player
from tests.support.incidents.sequence import DESIGNS, Sequence

pytestmark = pytest.mark.slow

PROTECTED = "the pillar is protected; operator"
#: the clusters, with the events before the edit. A failback only leaves a layout record.
CLUSTERS = [
    "guide/2/generated: failback",
    "guide/3/bare: failback",
    f"guide/2/generated: {PROTECTED}",
    "rented, private migration/2/generated: failback",
    f"home lab/3/bare: {PROTECTED}",
    "home lab, cable as link 0/2/old: failback",
    f"minimum/3/old: {PROTECTED}",
    "minimum, migration network/2/generated: failback",
    "recommended/2/generated: failback",
    "minimum/2/old",
    "minimum/2/old: the pillar wants degraded; operator",
]
NETWORK_EDITS = ("add_ring", "drop_ring", "drop_backup", "move_names", "renumber", "rename", "remove")
CI_PAIRS = [
    (CLUSTERS[0], "token", "private"),
    (CLUSTERS[2], "drop_ring public", "private"),
    (CLUSTERS[2], "move_names public", "private"),
    (CLUSTERS[4], "drop_ring cable", "cable"),
]


def list_pairs():
    """Yield each edit with each failure. An edit that does not fit the cluster changes nothing."""
    for cluster in CLUSTERS:
        networks = DESIGNS[Sequence.parse(cluster).design].networks
        edits = [f"{edit} {network}" for edit in NETWORK_EDITS for network in networks]
        for edit, cut in itertools.product([*edits, "prepare_ring new", "token"], networks):
            marks = [] if (cluster, edit, cut) in CI_PAIRS else [pytest.mark.nightly]
            yield pytest.param(cluster, edit, cut, marks=marks)


def list_linked(uses):
    return {network for user, network in uses if user == "a link"}


@pytest.mark.parametrize(("cluster", "edit", "cut"), list(list_pairs()))
def test_the_watch_leaves_the_failed_network_and_applies_no_edit(design_world, cluster, edit, cut):
    world = design_world(cluster)
    sequence = Sequence.parse(cluster)
    player = Player(world, sequence, lambda *_: None)
    for event in sequence.events:
        player.happen(event)
    before = player.judge.list_uses()
    if edit == "token":
        world.pillar["token"] = 5000
    else:
        player.happen(f"{edit} unapplied")

    player.happen(f"{cut} fails")
    world.pillar["watch"] = watch_duty.WATCH
    for _ in range(2):
        world.nodes.sleep(60)
        world.type("salt-run corosync.watch_look")

    watch_duty.check_duty(player.judge)
    player.judge.check_restraint(before, {cut})
    if list_linked(before) - {cut}:
        assert list_linked(player.judge.list_uses()) <= list_linked(before)
    assert not any("token:" in daemon.local for daemon in world.sim.daemons.values())
