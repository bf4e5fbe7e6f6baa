"""The phase that moves the node names, against nodes that answer what the test says."""

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.builders.phase_backends import PUBLIC, VRACK, move, moved, names
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, SimulatedCluster, cluster, pillar, run


def test_names_first_then_the_addresses_of_all_nodes_at_once_then_services():
    backend = moved()
    backend.datacenter_cfg = PINNED
    report = move(backend)
    assert (report["result"], report["retcode"]) == ("done", 0), report
    assert backend.published() == PUBLIC
    acts = [row for row in names(backend) if row[0] != "migration_network"]
    assert acts == [
        ("names", ["pve1", "pve2"]),
        ("stage", ["pve1", "pve2"]),  # the test of SSH
        ("try_web_port", ["pve1", "pve2"]),
        ("names", ["pve1", "pve2"]),
        ("publish_address", ["pve1", "pve2"]),
        ("data_network", ["pve1"]),
        ("refresh_services", ["pve1", "pve2"]),
    ]


def test_nothing_is_published_without_a_change():
    backend = moved("nominal")
    assert move(backend)["result"] == "already"
    assert not [row for row in names(backend) if row[0] == "publish_address"]


def test_services_that_were_left_open_are_refreshed_by_the_next_run():
    backend = moved()
    move(backend, services=False)
    assert backend.due == set(NODES)
    report = move(backend)
    assert report["result"] == "done" and not backend.due


def test_a_test_run_reports_the_change_and_makes_none():
    backend = moved()
    report = move(backend, test=True)
    assert (report["result"], report["changes"]["published"]) == ("test", ["pve1", "pve2"])
    assert backend.published() == VRACK and backend.sim.daemons["pve1"].hosts == VRACK
    assert f"  +{PUBLIC['pve1']} pve1" in render.format_report(report)


def test_one_node_that_refuses_keeps_all_as_they_are():
    backend = moved()
    backend.returns["pve_node.names", "pve2"] = "ERROR: 203.0.113.2 is on no interface of this node"
    report = move(backend)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert backend.sim.daemons["pve1"].hosts == VRACK
    assert "pve2: 203.0.113.2 is on no interface" in report["findings"][0]["text"]


def test_an_address_that_does_not_arrive_leaves_the_later_phases_open():
    backend = moved()
    backend.sim.daemons["pve2"].ignores_address = True
    report = move(backend)
    assert report["result"] == "failed"
    assert [(row["code"], row["data"]["node"]) for row in report["findings"]] == [("members-stale", "pve2")]
    assert backend.published() == {"pve1": PUBLIC["pve1"], "pve2": VRACK["pve2"]}
    text = "\n".join(render.format_report(report))
    assert "still open: primary network, certificates, services, replication, exit checklist" in text
    assert format_message("next-work", command="salt-run corosync.move_primary degraded") in text


@pytest.mark.parametrize("count", [2, 3, 7])
def test_the_move_takes_the_same_jobs_and_time_with_any_number_of_nodes(count):
    def measure(count):
        backend = cluster(nodes=[f"pve{number + 1}" for number in range(count)])
        assert run(backend)["retcode"] == 0
        backend.calls.clear()
        start = backend.clock
        assert move(backend)["result"] == "done"
        return [function for function, _nodes in names(backend)], pytest.approx(backend.clock - start)

    assert measure(count) == measure(4)


def test_links_that_are_not_ready_refuse_and_can_be_forced():
    report = move(cluster(dead=()))
    assert (report["result"], report["findings"][0]["code"]) == ("refused", "links-not-ready")
    assert "corosync.apply degraded" in report["findings"][0]["remedy"]
    report = move(cluster(dead=(), force=["links-not-ready"]))
    assert report["result"] == "done"
    assert report["findings"][0]["data"]["forced"]


PINNED = "keyboard: de\nreplication: secure,network=10.66.0.0/24\n"


def test_replication_follows_from_its_network_in_datacenter_cfg_and_returns():
    backend = moved()
    backend.datacenter_cfg = PINNED
    tested = move(backend, test=True)
    leaves = format_message("data-network/replaced", networks=["10.66.0.0/24"])
    would_leave = format_message("data-network/replaced/test", networks=["10.66.0.0/24"])
    assert backend.datacenter_cfg == PINNED and would_leave in tested["summary"]
    assert "  -replication: secure,network=10.66.0.0/24" in render.format_report(tested)
    report = move(backend)
    assert report["summary"].endswith(leaves), report
    assert backend.datacenter_cfg == "keyboard: de\nreplication: secure\n"
    assert move(backend)["result"] == "already"
    back = SimulatedCluster(
        build_request(load_config(pillar())), simulation.Sim({0: "vrack"}, NODES, dead=())
    )
    back.datacenter_cfg, back.replaced = backend.datacenter_cfg, backend.replaced
    report = move(back)
    assert (report["result"], back.datacenter_cfg, back.replaced) == ("done", PINNED, {}), report


def test_a_datacenter_cfg_that_cannot_be_written_fails_the_phase_and_the_next_run_goes_on():
    backend = moved()
    backend.datacenter_cfg = PINNED
    backend.returns["pve_node.data_network", "pve1"] = "ERROR: file-datacenter_cfg is held"
    report = move(backend)
    assert (report["retcode"], backend.published()) == (1, PUBLIC), "all else is done"
    assert "file-datacenter_cfg is held" in report["findings"][0]["text"]
    del backend.returns["pve_node.data_network", "pve1"]
    assert move(backend)["result"] == "done" and backend.datacenter_cfg != PINNED


def test_a_node_that_does_not_report_datacenter_cfg_is_named():
    backend = moved()
    backend.datacenter_cfg = PINNED
    backend.returns["pve_node.migration_network", "pve2"] = "ERROR: /etc/pve is not mounted"
    report = move(backend)
    assert (report["result"], report["retcode"]) == ("done", 0)
    (row,) = report["findings"]
    assert (row["code"], row["severity"], row["data"]["node"]) == ("datacenter-unread", "warning", "pve2")
    assert "/etc/pve is not mounted" in row["text"]
