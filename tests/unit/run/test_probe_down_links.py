"""``corosync.probe`` where the links of the layout are there and dead."""

import pytest
from pve_corosync.messages import format_message
from pve_corosync.render import tables
from pve_corosync.run import rehearsal

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, cluster

VRACK = {name: simulation.address("vrack", number) for number, name in enumerate(NODES, 1)}
WAY = {"peer": "pve2", "link": 0, "from": VRACK["pve1"], "to": VRACK["pve2"]}


def dead(arrives=True, routes=(), layout="nominal"):
    """The link of ``nominal`` is dead: a firewall drops its packets, or nothing arrives at all."""
    backend = cluster(layout, dead=() if arrives else ("vrack",))
    backend.sim.blocked, backend.sim.daemons["pve1"].routes = {5405}, list(routes)
    return backend


def probe(backend):
    report = rehearsal.probe(backend.request, backend)
    return report, {item["code"]: item for item in report["findings"]}


def test_a_layout_whose_links_are_up_has_nothing_to_test():
    backend = cluster("nominal", dead=())
    report, _ = probe(backend)
    assert (report["result"], backend.calls) == ("already", [])
    assert format_message("test-links/none") in report["summary"]


def test_links_that_are_down_are_tested_beside_corosync():
    backend = dead()
    report, result = probe(backend)
    _function, nodes, call = backend.calls[0]
    assert nodes == list(NODES)
    assert call["links"] == {"0 vrack on UDP 5412": {"port": 5412, "addresses": VRACK}}
    assert report["result"] == "done" and report["tested"]["ports"]
    assert result["port-suspect"]["data"] == {"link": 0, "port": 5405, "nodes": list(NODES)}


def test_a_network_through_which_nothing_comes_is_named():
    report, result = probe(dead(arrives=False))
    assert report["result"] == "failed"
    assert report["summary"] == format_message("probed/down", link="0 vrack on UDP 5412"), (
        "no list of all directions"
    )
    assert "CLOSED both ways" in tables.format_probe_table(report["ways"])[2]
    assert "port-filtered" in result and "port-suspect" not in result


@pytest.mark.parametrize("arrives", [True, False])
def test_a_route_that_leaves_by_another_card_is_reported(arrives):
    """An overlay network took the way with a rule of its own: repairing the network is no help then."""
    _, result = probe(dead(arrives=arrives, routes=[WAY | {"dev": "tailscale0"}]))
    item = result["route-elsewhere"]
    assert item["severity"] == "warning"
    assert (item["data"]["dev"], item["data"]["card"]) == ("tailscale0", "eth0")
    assert "route-elsewhere" not in probe(dead(arrives=arrives, routes=[WAY | {"dev": "eth0"}]))[1]


def test_the_route_of_a_link_that_is_down_is_reported_while_another_layout_is_tested():
    backend = dead(routes=[WAY | {"dev": "tailscale0"}], layout="degraded")
    _, result = probe(backend)
    assert (
        list(backend.calls[0][2]["links"]) == ["0 public", "1 vrack", "2 public"]
        and "route-elsewhere" in result
    )
