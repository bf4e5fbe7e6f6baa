"""Incidents with a wrong or stale pillar, and with work by hand: see ``incidents/pillar_mistakes.py``."""

import pytest

from tests.support.incidents.drawing import draw_sequence
from tests.support.incidents.pillar_mistakes import SEEDS
from tests.support.incidents.player import play
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.slips import KEYS, list_slips

CI_COUNT = 6
NIGHTLY_COUNT = 60
WEEKLY_COUNT = 500

MENDED = {
    "the names fail, and a node's two networks are swapped": """rented, private migration/4/bare:
        slip 595 in corosync:nodes:NAME:addresses; public fails; operator; expect working""",
    "the consoles of two nodes fail over, and one's networks are swapped": """guide/2/generated:
        slip 6 in corosync:nodes:NAME:addresses; private fails; the master is cut off; operator;
        expect working""",
    "SSH is restricted, and the names move node by node to a renumbered network": """home lab/3/old:
        SSH is restricted; highstate; renumber lan; highstate""",
    "update_certs is typed for the pillar's layout during a failover": """guide/2/generated:
        private fails; operator; update_certs; private returns; operator""",
    "the operator fails back before the watch has completed its failover": """guide/4/bare:
        SSH is restricted; highstate; slip 55 in corosync:nodes:NAME:addresses; highstate; private fails;
        the watch checks; private returns; the pillar is corrected; highstate; operator; renumber private;
        highstate; the pillar is reverted; the watch checks""",
    "a probe fails for a typing error, which is corrected during a failover": """rented/3/bare:
        highstate; slip 432 in corosync:nodes:NAME:addresses; probe; public fails; the watch checks;
        public returns; the pillar is corrected; highstate; operator""",
}


def choose_marks(place):
    return [pytest.mark.nightly] * (place >= CI_COUNT) + [pytest.mark.weekly] * (place >= NIGHTLY_COUNT)


def check(sequence):
    assert not play(sequence), f"python -m tests.support.incidents --screens '{sequence}'"


def test_every_key_of_the_pillar_has_a_slip(design_world):
    pillar = design_world("recommended/3/old").pillar
    assert [key for key in KEYS if not list_slips(pillar, key)] == []


def test_a_drawn_sequence_is_read_as_it_is_written():
    for sequence in map(draw_sequence, SEEDS[:50]):
        assert Sequence.parse(str(sequence)) == sequence


@pytest.mark.slow
@pytest.mark.parametrize("name", MENDED)
def test_a_mended_incident(name):
    check(Sequence.parse(MENDED[name]))


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [pytest.param(seed, marks=choose_marks(n)) for n, seed in enumerate(SEEDS[:WEEKLY_COUNT])]
)
def test_a_drawn_incident(seed):
    check(draw_sequence(seed))
