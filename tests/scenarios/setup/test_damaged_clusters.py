"""Whoever installs on a damaged cluster and types only the screens loses no quorum and goes in no circle."""

import itertools

import pytest

pytest.importorskip("salt")

from tests.support.remedies.damages import DAMAGES
from tests.support.remedies.newcomer import open_newcomer

#: one node is not on the new subnet. All others get quorum, but status keeps asking to repair the old subnet.
KEEP_OLD_LINK = [("new-subnet", "dead"), ("new-subnet", "card")]
FIREWALLS = pytest.mark.parametrize(
    "has_firewall",
    [pytest.param(True, id="firewall"), pytest.param(False, id="open", marks=pytest.mark.nightly)],
)


def play(*damages, has_firewall):
    with open_newcomer(4 if "removed" in damages else 3, has_firewall=has_firewall) as newcomer:
        for damage, node in zip(damages, ("pve3", "pve2")):
            DAMAGES[damage](newcomer.premises, node)
        report = newcomer.install()
        assert [*newcomer.premises.pillar["nodes"]] == ["pve1", "pve2", "pve3"]
        assert report["verdicts"] or all(map(newcomer.sim.has_quorum, newcomer.remaining))
        newcomer.finish(report, ends_well=damages not in KEEP_OLD_LINK)


@pytest.mark.slow
@pytest.mark.parametrize("damage", DAMAGES)
@FIREWALLS
def test_one_damage(damage, has_firewall):
    play(damage, has_firewall=has_firewall)


@pytest.mark.nightly
@pytest.mark.parametrize("damages", [*itertools.combinations(DAMAGES, 2)], ids="+".join)
@FIREWALLS
def test_two_damages(damages, has_firewall):
    play(*damages, has_firewall=has_firewall)
