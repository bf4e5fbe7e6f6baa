"""``failback_after`` on real daemons, without the beacon."""

import json
import time

import pytest

from lab.cluster import wait_for
from lab.stability import StabilityMonitor
from tests.lab.support.highstates import all_unmet, highstate, layout_state
from tests.lab.support.links import DEGRADED, NOMINAL, VRACK, addresses
from tests.lab.support.phases import heal, members, run

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.waits]

AFTER_S = 45
PILLAR = "pillar=" + json.dumps({"corosync": {"failback": "auto", "failback_after": AFTER_S}})


def apply_highstate(lab):
    """Run highstate on all nodes at once, and return the links after it."""
    done = highstate(lab, "pve*", PILLAR)
    print(*(layout_state(rows)["comment"] for rows in done.values()), sep="\n")
    assert all_unmet(done) == {}
    return addresses(lab)


def test_highstate_does_not_return_to_a_network_that_is_back_for_a_moment(lab):
    lab.wait_minions()
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    assert run(lab, "corosync.failover")[0] == 0
    with StabilityMonitor(lab) as monitor:
        since = time.time()
        heal(lab)
        assert apply_highstate(lab) == DEGRADED
        lab.cut("vrack")
        time.sleep(AFTER_S)
        heal(lab)
        assert apply_highstate(lab) == DEGRADED, "only knet's counters have seen the second cut"
        time.sleep(AFTER_S)
        assert monitor.list_problems(since) == []
        print("longest time without a write:", [monitor.find_longest_gap(node, since) for node in lab.nodes])
    assert apply_highstate(lab) == NOMINAL
    assert members(lab, "pve1") == {node: VRACK[node] for node in lab.nodes}
    latest = run(lab, "corosync.journal")[1]["node_runs"][0]
    assert (latest["by"], latest["layout"], latest["result"]) == ("highstate", "nominal", "reached")
