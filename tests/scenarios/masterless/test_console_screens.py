"""What a console shows when its run was refused, or has failed."""

import pytest

from tests.support.incidents.player import Player
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

pytestmark = pytest.mark.slow


def apply_after(incident, node, words):
    """Play the events of an incident, and return the report of ``corosync.apply`` on a node's console."""
    sequence = Sequence.parse(incident)
    with build_world(sequence) as world:
        player = Player(world, sequence, lambda text, reports=(): None)
        for event in sequence.events:
            player.happen(event)
        return world.type(f"salt-call --local corosync.apply {words}", [node])[-1]


@pytest.mark.parametrize(
    "incident",
    [
        """home lab, cable as link 1/3/generated: leave_lossy_links is on; operator; pve2 goes off;
        cable fails; operator; the master is cut off; lan fails between pve2 and pve3; pve2 boots""",
        """guide, migration network/3/old/uncabled=public: bulk fails between pve1 and pve2;
        private loses 40 %; pve2 goes off; operator; pve2 boots""",
    ],
    ids=["cut", "loss"],
)
def test_a_start_that_a_network_makes_unsafe_is_not_advised_by_hand(incident):
    report = apply_after(incident, "pve2", "rejoin=True")
    (refusal,) = [item for item in report["findings"] if item["code"] == "alone-not-started"]
    assert report["result"] == "refused"
    assert "systemctl start corosync" not in refusal["remedy"]


def test_a_node_whose_lock_has_hung_stalls_under_a_verdict_too():
    incident = "guide/2/old: the master is cut off; private loses 40 %; public fails after change 1; operator"
    report = apply_after(incident, "pve1", "degraded degraded=True")
    assert "pve-hung" in [item["code"] for item in report["findings"]]
    assert report["verdict"]["kind"] == "unstable"
    assert [row["node"] for row in report["state"] if row.get("stalls")] == ["pve1"]


def test_a_node_that_has_missed_a_failover_knows_the_layouts_that_derive_from_it():
    incident = """home lab, spare card/3/generated: the pillar is protected; operator; lan fails;
        pve3 loses cable, the network of its minion; operator; lan returns; highstate on pve3"""
    report = apply_after(incident, "pve3", "avoid-cable-via-bulk degraded=True")
    assert (report["result"], report.get("layout")) == ("reached", "avoid-cable-via-bulk")
