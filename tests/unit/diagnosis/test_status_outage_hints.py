"""No hint leads onto a network that is down, and a member of Corosync is not called off."""

import itertools

import pytest
from pve_corosync.messages import format_finding, format_message

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulation import address


def list_hints(report):
    return [item["remedy"] for item in report["findings"] if item["severity"] != "info"]


@pytest.mark.parametrize("pillar", ["generated", "old", "bare"])
def test_a_node_that_was_skipped_follows_the_others(pillar):
    values = {"node": "pve1", "primary": address("public", 1), "rows": []}
    _text, move_name = format_finding("names-differ", "", values)
    with build_site(DESIGNS["guide"], 3, pillar) as site:
        late = site.sim.daemons["pve3"]
        site.sim.harm("pve3", "it is off")
        site.sim.dead = {"private"}
        site.type(site.status()["verdict"]["command"])
        site.sim.silent, late.off = set(), False
        for file in (late.local, site.sim.daemons["pve1"].local):  # as it boots, and after its rejoin
            late.start(file)
            site.sim.settle()
            hints = list_hints(site.status())
            assert move_name in hints
            assert not [hint for hint in hints if "10.66.0." in hint or "layouts:avoid-" in hint]
        site.type(site.status()["verdict"]["command"])
        assert site.has_quorum() and set(site.traffic().values()) == {"public"}


@pytest.mark.parametrize("viewers", [["pve1"], ["pve1", "pve2"]])
def test_names_that_were_moved_by_hand_are_not_sent_back_while_their_network_is_down(viewers):
    with build_site(DESIGNS["minimum"], 2) as site:
        for name in viewers:
            site.sim.daemons[name].hosts["pve2"] = address("ring0", 2)

        def is_sent_back():
            return any("move_primary" in hint or "192.168.7." in hint for hint in list_hints(site.status()))

        assert is_sent_back()
        site.sim.dead = {"lan"}
        assert not is_sent_back()


def judge_halves(**faults):
    """Return the verdict on four nodes, of which only pve1 and pve2, and pve3 and pve4, see each other."""
    with build_site(DESIGNS["guide"], 4) as site:
        site.sim.dead = set(itertools.product(["private"], site.nodes[:2], site.nodes[2:]))
        for name, fault in faults.items():
            site.sim.harm(name, fault)
        return site.status()["verdict"]


def test_an_unreachable_minion_of_a_member_is_not_reported_as_offline():
    verdict = judge_halves(pve2="the minion is silent", pve4="the minion is silent")
    assert format_message("blocked/member", nodes=["pve2", "pve4"]) in verdict["text"]
    assert " off" not in verdict["text"]
    assert verdict["command"] == "salt -L pve2.site.example,pve4.site.example test.ping"


def test_only_the_node_that_no_link_reaches_may_be_off():
    verdict = judge_halves(pve2="the minion is silent", pve4="it is off")
    assert format_message("blocked/off", nodes=["pve4"]) in verdict["text"]
