"""Which links are tested before a layout is used, and what the test says."""

from pve_corosync.messages import format_message
from pve_corosync.render import tables
from pve_corosync.run import probe

from tests.support.builders import rules_world as world
from tests.support.builders.clusters import as_cluster, as_layout, plan_to
from tests.support.builders.probe_results import NODES, fresh, observed
from tests.support.builders.probe_results import build_responses as told


def test_links_that_every_daemon_has_are_not_tested():
    assert fresh("nominal") == {}
    links = fresh()
    assert {key: link.port for key, link in links.items()} == {"0 public": 5405, "1 vrack": 5406}
    assert links["0 public"].addresses == {name: world.PUBLIC[name] for name in NODES}


def test_a_link_that_one_daemon_lacks_is_tested():
    seen = observed()
    seen["nodes"]["pve2"]["runtime"]["nodes"]["pve2"]["addresses"] = {}
    assert list(probe.fresh(as_layout(world.layout()), as_cluster(seen))) == ["0 vrack"]
    seen["nodes"]["pve2"]["runtime"] = None
    assert list(probe.fresh(as_layout(world.layout()), as_cluster(seen))) == ["0 vrack"]
    assert probe.fresh(as_layout(world.layout()), as_cluster(seen), skip=["pve2"]) == {}


def test_links_that_steps_pass_through_are_tested():
    seen = observed()
    steps = plan_to(world.layout("degraded"), seen).steps
    assert steps
    links = probe.fresh(as_layout(world.layout("degraded")), as_cluster(seen), steps)
    assert {"0 public", "1 vrack"} < set(links)
    passing = set(links) - {"0 public", "1 vrack"}
    assert all(links[key].port == 5405 + links[key].link for key in passing)


def test_the_port_of_the_layout_is_used():
    layout = world.layout("degraded")
    layout["links"][1]["options"]["mcastport"] = "6000"
    links = probe.fresh(as_layout(layout), as_cluster(observed()))
    assert links["1 vrack"].port == 6000 and links["0 public"].port == 5405


def test_all_is_well():
    links = fresh()
    verdict = probe.judge(links, as_cluster(observed()), told(links))
    assert verdict["findings"] == [] and verdict["untested"] == []
    assert verdict["summary"] == format_message("probed", links=["0 public", "1 vrack"])
    assert len(verdict["ways"]) == 4 and all(row["arrives"] for row in verdict["ways"])


def test_a_filtered_port_is_an_error():
    links = fresh()
    verdict = probe.judge(links, as_cluster(observed()), told(links, shut=[("0 public", "pve1", "pve2")]))
    (problem,) = verdict["findings"]
    assert (problem["code"], problem["severity"]) == ("port-filtered", "error")
    assert problem["data"] == {"link": 0, "network": "public", "port": 5405, "nodes": ["pve1", "pve2"]}
    ways = [format_message("from-to", source="pve1", to="pve2")]
    assert format_message("probed/shut", link="0 public", ways=ways) in verdict["summary"]


def test_a_network_that_is_down_anyway_is_borne_where_another_link_carries():
    links, both = fresh(), [("1 vrack", *NODES), ("1 vrack", *reversed(NODES))]
    verdict = probe.judge(links, as_cluster(observed(vrack_up=False)), told(links, shut=both))
    assert [(f["code"], f["severity"]) for f in verdict["findings"]] == [("port-filtered", "warning")]
    # the same while the network is up: its port is filtered
    verdict = probe.judge(links, as_cluster(observed()), told(links, shut=both))
    assert {f["severity"] for f in verdict["findings"]} == {"error"}
    # and with no other way for the two nodes it is not borne
    shut = both + [("0 public", *NODES)]
    verdict = probe.judge(links, as_cluster(observed(vrack_up=False)), told(links, shut=shut))
    assert [f["severity"] for f in verdict["findings"]] == ["error"] * 2


def test_what_could_not_be_tested_is_named():
    links = fresh()
    verdict = probe.judge(links, as_cluster(observed()), told(links, silent=[("1 vrack", "pve2")]))
    (problem,) = verdict["findings"]
    assert problem["code"] == "probe-silent" and "no address" in problem["text"]
    assert verdict["untested"] == ["1 vrack"]
    assert format_message("probed/untested", link="1 vrack") in verdict["summary"]
    verdict = probe.judge(
        links, as_cluster(observed(vrack_up=False)), told(links, silent=[("1 vrack", "pve2")])
    )
    assert verdict["untested"] == []  # its card is gone: that is what the layout is for
    verdict = probe.judge(links, as_cluster(observed()), {})
    assert verdict["untested"] == ["0 public", "1 vrack"] and len(verdict["findings"]) == 4


def test_three_nodes_have_six_ways_a_link():
    names = sorted(world.VRACK)
    links = fresh(nodes=3)
    results = told(links, shut=[("0 public", "pve3", "pve1")], nodes=names)
    verdict = probe.judge(links, as_cluster(observed(nodes=3)), results)
    assert len(verdict["ways"]) == 12
    assert [f["data"]["nodes"] for f in verdict["findings"]] == [["pve3", "pve1"]]
    lines = tables.format_probe_table(verdict["ways"])
    assert lines[0].split() == ["link", "network", "UDP", "directions", "latency", "loss", "MTU"]
    assert lines[2].split() == ["0", "public", "5405", "CLOSED", "pve3->pve1", "0.3", "ms", "-", "1500"]
    assert lines[3].split() == ["1", "vrack", "5406", "open", "both", "ways", "0.3", "ms", "-", "1500"]


def silence(links, *seconds):
    """Answers of two nodes to which nothing came, each with how long it tested."""
    results = told(links, shut=[(key, one, two) for key in links for one in NODES for two in NODES])
    for rows in results.values():
        for node, length in zip(NODES, seconds):
            rows[node]["seconds"] = length
    return results


def test_nodes_that_did_not_test_at_the_same_time_are_untested_and_not_filtered():
    links = fresh()
    results = silence(links, 4.0, 4.0)
    # pve2 began when pve1 had just ended
    verdict = probe.judge(links, as_cluster(observed()), results, {"pve1": 4.1, "pve2": 8.0})
    assert [item["code"] for item in verdict["findings"]] == ["probe-silent"]
    assert format_message("probe-silent/apart", nodes=["pve1", "pve2"]) in verdict["findings"][0]["text"]
    assert verdict["untested"] == list(links) and {way["arrives"] for way in verdict["ways"]} == {None}
    # a second apart: silence is a filter
    verdict = probe.judge(links, as_cluster(observed()), results, {"pve1": 4.1, "pve2": 5.1})
    assert {item["code"] for item in verdict["findings"]} == {"port-filtered"} and not verdict["untested"]


def test_what_arrives_on_one_link_shows_that_both_tested():
    links = fresh()
    results = silence(links, 4.0, 4.0)
    results["1 vrack"] = told(links)["1 vrack"]
    verdict = probe.judge(links, as_cluster(observed()), results, {"pve1": 4.1, "pve2": 9.0})
    assert {item["code"] for item in verdict["findings"]} == {"port-filtered"}
    assert {item["data"]["link"] for item in verdict["findings"]} == {0}


def test_a_dead_link_of_the_layout_is_tested_on_a_port_that_no_link_has():
    layout = world.layout("nominal")
    assert probe.dead(as_layout(layout), as_cluster(observed())) == {}
    links = probe.dead(as_layout(layout), as_cluster(observed(vrack_up=False)))
    assert list(links) == ["0 vrack on UDP 5412"] and links["0 vrack on UDP 5412"].port == 5412
    other = probe.dead(as_layout(layout), as_cluster(observed(vrack_up=False)), others=links.values())
    assert list(other) == ["0 vrack on UDP 5411"]


def test_a_network_that_is_open_beside_a_dead_link_leaves_the_port():
    seen = observed(vrack_up=False)
    links = probe.dead(as_layout(world.layout("nominal")), as_cluster(seen))
    (key,) = links
    verdict = probe.judge(links, as_cluster(seen), told(links))
    (item,) = probe.alive(links, verdict["ways"])
    assert (item["code"], item["data"]["port"]) == ("port-suspect", 5405)
    assert item["text"] == format_message(
        "port-suspect/open", link=0, network="vrack", tested=5412, port=5405
    )
    shut = {(key, "pve1", "pve2"), (key, "pve2", "pve1")}
    verdict = probe.judge(links, as_cluster(seen), told(links, shut))
    assert probe.alive(links, verdict["ways"]) == [] and verdict["findings"]
