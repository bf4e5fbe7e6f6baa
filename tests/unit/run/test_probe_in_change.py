"""run.probe in a run: it tests the ports of the links that it adds, where there is time for it."""

import pytest
from pve_corosync.findings import refusal
from pve_corosync.run import probe
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.planning import plan_request

from tests.support.builders.dead_links import DEAD, explain
from tests.support.simulator.simulated_cluster import cluster, run

PUBLIC_SHUT = {("0 public", "pve1", "pve2")}


def probes(backend):
    return [call for call in backend.calls if call[0] == "pve_probe.links"]


def test_a_planned_run_tests_the_ports_before_anything_is_staged():
    backend = cluster(dead=())
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("reached", 0), report
    assert [call[0] for call in backend.calls[:3]] == [
        "corosync.time_write",
        "pve_probe.links",
        "corosync.stage",
    ]
    _function, nodes, kwarg = backend.calls[1]
    assert nodes == ["pve1", "pve2"] and kwarg["links"]["0 public"]["port"] == 5405
    (result,) = [item for item in report["before"] if item["code"] == "link-probed"]
    assert result["severity"] == "info" and "0 public" in result["text"]


def test_a_filtered_port_refuses_before_anything_is_written_and_can_be_forced():
    backend = cluster(dead=())
    backend.shut = PUBLIC_SHUT
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert {call[0] for call in backend.calls} == {
        "corosync.time_write",
        "pve_probe.links",
    } and not backend.locks
    assert "nothing was changed" in report["summary"]
    problem = report["findings"][0]
    assert (problem["code"], problem["data"]["nodes"]) == ("port-filtered", ["pve1", "pve2"])
    assert "salt pve2.site.example state.apply corosync.firewall" in problem["remedy"]

    backend = cluster(dead=(), force=["port-filtered"])
    backend.shut = PUBLIC_SHUT
    report = run(backend)
    assert report["result"] == "reached"
    assert [item["data"].get("forced") for item in report["before"] if item["severity"] == "error"] == [True]


def test_nodes_that_do_not_report_do_not_hold_up_the_run():
    backend = cluster(dead=())
    backend.pve_probe_links = lambda name, txn, links: "'pve_probe.links' is not available."
    report = run(backend)
    assert report["result"] == "reached"
    assert "probe-silent" in [item["code"] for item in report["before"]]


def test_a_network_that_dies_meanwhile_is_no_filter_and_the_run_goes_on():
    backend = cluster(dead=())
    arrives = backend.pve_probe_links

    def dying(name, txn, links):
        backend.sim.dead, backend.shut = {"vrack"}, {("1 vrack", "pve1", "pve2"), ("1 vrack", "pve2", "pve1")}
        return arrives(name, txn, links)

    backend.pve_probe_links = dying
    report = run(backend)
    assert (report["result"], report["retcode"], report["path"]) == ("reached", 0, "degraded"), report
    assert "port-filtered" in [item["code"] for item in report["first"]["findings"]]
    assert len(probes(backend)) == 1


@pytest.mark.parametrize(("nodes", "testers"), [(3, {"pve1", "pve2"}), (2, set())])
def test_a_node_whose_corosync_has_the_port_is_not_waited_for(nodes, testers):
    """As after a step that only some nodes have reloaded."""
    names = [f"pve{number}" for number in range(1, nodes + 1)]
    backend = cluster(dead=(), nodes=names)
    plan = plan_request(backend.request, backend.gather()[0])
    backend.sim.take(plan.steps[0], reloads=names[-1:])
    (number,) = plan.steps[0].add
    findings = probe.before(LayoutRun(backend.request, backend), plan, backend.gather()[0])[0]
    ((_function, _nodes, kwarg),) = probes(backend)
    assert kwarg["links"][f"{number} public"]["addresses"].keys() == testers
    assert [item["code"] for item in findings] == ["link-probed"]


def test_no_time_is_lost_before_quorum():
    backend = cluster()
    assert run(backend)["result"] == "reached"
    assert probes(backend) == []


@pytest.mark.parametrize(
    "outcome",
    [
        "disk full",
        {"number": 1, "ok": False, "error": "disk full", "seen": {}},
        {"number": 1, "ok": False, "seen": {"connected": {"0": {"pve2": True}}, "quorate": False}},
    ],
)
def test_a_step_that_failed_for_another_reason_needs_no_test(outcome):
    backend = cluster()
    assert explain(backend, outcome) == [] and probes(backend) == []


def test_a_link_that_did_not_connect_is_tested_where_its_port_is_free():
    backend = cluster()
    backend.shut = PUBLIC_SHUT
    found = explain(backend, DEAD)
    assert [item["code"] for item in found] == ["port-filtered"]


def test_a_link_that_corosync_has_is_named_with_the_rule_to_add():
    backend = cluster(dead=("vrack", "public"), links={0: "public", 1: "vrack"})
    found = explain(backend, DEAD)
    assert probes(backend) == []
    assert [(item["code"], item["data"]["nodes"]) for item in found] == [
        ("port-suspect", ["pve2", "pve1"]),
        ("port-suspect", ["pve1", "pve2"]),
    ]
    for item in found:
        assert item["data"]["port"] == 5405
        assert f"salt {item['data']['nodes'][1]}.site.example state.apply corosync.firewall" in item["remedy"]


def test_a_network_that_is_still_down_is_one_finding():
    """Back to the vRack too early: the links of both steps are tested, in both directions."""
    backend = cluster("nominal", dead=("vrack",), links={0: "public"})
    ways = [("pve1", "pve2"), ("pve2", "pve1")]
    backend.shut = {(f"{number} vrack", *way) for number in range(4) for way in ways}
    report = run(backend)
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (report["result"], item["code"], item["data"]["nodes"]) == (
        "refused",
        "port-filtered",
        ["pve1", "pve2"],
    )
    assert report["summary"] == refusal([item]) and not backend.locks


def test_a_second_plan_that_is_refused_says_that_nothing_was_changed_if_nothing_was():
    """The vRack dies during the port test, and a minion is silent right after it."""
    backend = cluster(dead=())
    arrives, note = backend.pve_probe_links, backend.write_journal

    def dying(name, txn, links):
        backend.sim.dead, backend.shut = {"vrack"}, {("1 vrack", "pve1", "pve2"), ("1 vrack", "pve2", "pve1")}
        return arrives(name, txn, links)

    def noted(event, tag="run", **data):
        if event == "planning again":
            backend.sim.harm("pve2", "the minion is silent")
        note(event, tag, **data)

    backend.pve_probe_links, backend.write_journal = dying, noted
    report = run(backend)
    assert (report["result"], report["done"], "first" in report) == ("refused", [], True), report
