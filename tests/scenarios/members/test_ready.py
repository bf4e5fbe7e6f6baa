"""The runner ``corosync.ready`` on a simulated cluster."""

import pytest

from tests.support.simulator.network_designs import DESIGNS, build_site


@pytest.mark.parametrize(
    "nodes, result, first",
    [("pve2,pve3", "ready", ["pve2", "pve3"]), (["pve1", "pve3"], "not yet", ["pve3"])],
)
def test_the_runner_checks_a_list_of_nodes(nodes, result, first):
    with build_site(DESIGNS["recommended"]) as site:
        site.backend.tasks["pve1"] = ["UPID:pve1:1:vzdump:100:root@pam:"]
        report = site.world.run("corosync.ready", nodes)
    assert (report["result"], report["first"], len(report["nodes"])) == (result, first, 2)
