"""Highstate moves the names only when it has read the records of all members."""

import pytest
from pve_corosync.messages import format_message

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_minion import DENIED, Minion, PeerSsh


@pytest.mark.parametrize(("seconds", "is_moved"), [(5, True), (600, False)], ids=["a restart", "for good"])
def test_a_member_that_refuses_ssh_is_asked_again(monkeypatch, seconds, is_moved):
    with build_site(DESIGNS["recommended"], count=2) as site:
        site.pillar["layouts"]["nominal"]["primary"] = "bulk"
        ask, end = PeerSsh.ask, site.backend.clock + seconds
        monkeypatch.setattr(PeerSsh, "ask", lambda *call: DENIED if site.backend.clock < end else ask(*call))
        state = Minion(site.backend, "pve1", site.pillar).apply_state("pve_node.primary")
        assert (state["result"], "hosts" in state["changes"]) == (is_moved, is_moved), state
        refusal = format_message("record-unreadable/peers", node="pve1", nodes=["pve2"])
        assert (refusal in " ".join(state["comment"].split())) != is_moved
