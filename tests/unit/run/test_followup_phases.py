"""The phases after the links as sequences, against nodes that answer what the test says."""

from dataclasses import replace

import pytest
from pve_corosync import render
from pve_corosync.api.settings import parse_settings
from pve_corosync.cluster.compat import COMBINES_CALLS
from pve_corosync.findings import finding
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import checks, followup_phases

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, SimulatedCluster, cluster, pillar, run

VRACK = {name: simulation.address("vrack", number) for number, name in enumerate(NODES, 1)}
PUBLIC = {name: simulation.address("public", number) for number, name in enumerate(NODES, 1)}


def moved(layout="degraded", **request):
    """The backend of a phase, after the links and nothing else have moved to a layout."""
    backend = cluster(layout, dead=())
    assert run(backend)["retcode"] == 0
    return SimulatedCluster(build_request(load_config(pillar()), layout, **request), backend.sim)


def names(backend):
    return [(function.split(".")[1], nodes) for function, nodes, _ in backend.calls]


LEFT = {
    "txn": "7",
    "since": 1.0,
    "undo": [{"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}],
}
#: phase -> the function of a node with which it fails.
FAILING = {
    "move_primary": "pve_node.names",
    "update_certs": "pve_certs.update",
    "reload_services": "corosync.refresh_services",
    "replicate": "pvesr.run_all",
}


@pytest.mark.parametrize("do", FAILING)
def test_a_failed_phase_reports_that_a_killed_run_left_ha_released(do):
    backend = moved()
    backend.certified["pve1"] = "10.9.9.9"
    backend.returns = {(FAILING[do], "pve1"): "disk full"}
    report = getattr(followup_phases, do)(backend.request, backend)
    assert report["retcode"] == 1 and "ha-left-released" not in [row["code"] for row in report["findings"]]
    backend.undo["pve1"] = LEFT
    report = getattr(followup_phases, do)(backend.request, backend)
    (item,) = [row for row in report["findings"] if row["code"] == "ha-left-released"]
    assert format_message("ha-left-released/by-run", runs=["7"], open=["arm HA again (pve1)"]) in item["text"]
    assert item["remedy"].endswith(" salt-run corosync.apply degraded")


def test_a_hung_etc_pve_keeps_only_its_node_from_new_certificates():
    backend = moved()
    move(backend)
    backend.sim.harm("pve2", "/etc/pve hangs")
    report = followup_phases.update_certs(backend.request, backend)
    assert (report["result"], [row["nodes"] for row in report["done"]]) == ("done", [{"pve1": "ok"}] * 3)
    (item,) = report["findings"]
    assert (item["code"], item["severity"], item["data"]["node"]) == ("pve-hung", "warning", "pve2")


def test_where_every_etc_pve_hangs_there_are_no_new_certificates():
    backend = moved()
    for name in NODES:
        backend.sim.harm(name, "/etc/pve hangs")
    item = followup_phases.update_certs(backend.request, backend)["findings"][0]
    assert "pve1: /etc/pve did not answer: pmxcfs hangs" in item["text"] and "quor" not in item["text"]
    assert item["remedy"].endswith(" pve1: journalctl -u pve-cluster -n 20")


def renewals(backend):
    return [nodes for function, nodes, _ in backend.calls if function == "pve_certs.update"]


def test_certificates_are_renewed_in_one_call_and_only_once():
    backend = moved()
    move(backend)
    assert followup_phases.update_certs(backend.request, backend)["result"] == "done"
    assert followup_phases.update_certs(backend.request, backend)["result"] == "already"
    assert renewals(backend) == [["pve1", "pve2"]] and backend.certified == PUBLIC


def test_a_foreign_certificate_stays_with_a_warning_unless_a_new_one_is_asked_for():
    backend = moved()
    backend.foreign = {"pve2"}
    move(backend)
    report = followup_phases.update_certs(backend.request, backend)
    (item,) = report["findings"]
    assert (item["code"], item["severity"], item["data"]["node"]) == ("certificate-kept", "warning", "pve2")
    assert report["retcode"] == 0 and renewals(backend) == [["pve1"]]
    followup_phases.update_certs(backend.request, backend, force=True)
    assert backend.certified == PUBLIC


def test_the_pillar_keeps_certificates_and_the_exit_checklist_accepts_them():
    backend = SimulatedCluster(
        build_request(load_config(pillar() | {"certificates": "keep"}), "degraded"), moved().sim
    )
    move(backend)
    report = followup_phases.update_certs(backend.request, backend)
    assert (report["result"], renewals(backend), backend.certified) == ("already", [], VRACK)
    assert checks.verify_layout(backend.request, backend)["retcode"] == 0
    assert checks.verify_layout(build_request(load_config(pillar()), "degraded"), backend)["retcode"] == 1


def test_certificates_wait_for_an_etc_pve_that_answers_again():
    backend = moved()
    backend.sim.harm("pve2", "/etc/pve hangs")
    gather, looks = backend.gather, []

    def later():
        looks.append(1)
        backend.sim.daemons["pve2"].hung = len(looks) < 3
        return gather()

    backend.gather = later
    report = followup_phases.update_certs(backend.request, backend)
    assert len(looks) >= 3 and not [row for row in report["findings"] if "hangs" in row["text"]]


@pytest.mark.parametrize("do", ["update_certs", "replicate"])
def test_a_forced_finding_does_not_fail_the_phases_after_the_links(do, monkeypatch):
    backend = moved()
    move(backend)
    seen, found = backend.gather()
    other = finding("code-differs", "pve2 has other code", data={"node": "pve2"})
    monkeypatch.setattr(backend, "gather", lambda: (seen, [*found, other]))
    refused = getattr(followup_phases, do)(backend.request, backend)
    assert refused["result"] == "refused" and refused["retcode"]
    backend.request = replace(backend.request, force=["code-differs"])
    report = getattr(followup_phases, do)(backend.request, backend)
    assert report["retcode"] == 0, report
    assert "code-differs" in [item["code"] for item in report["findings"]], "and it stays in sight"


def test_a_phase_that_is_done_says_nothing_of_ha():
    backend = moved()
    backend.undo["pve1"] = LEFT
    report = followup_phases.reload_services(backend.request, backend)
    assert report["retcode"] == 0 and report["findings"] == []


def move(backend, **more):
    return followup_phases.move_primary(backend.request, backend, **more)


def test_names_first_then_one_node_after_the_other_behind_a_gate_then_services():
    backend = moved()
    backend.datacenter_cfg = PINNED
    report = move(backend)
    assert (report["result"], report["retcode"]) == ("done", 0), report
    assert backend.published() == PUBLIC
    acts = [row for row in names(backend) if row[0] != "migration_network"]
    assert acts == [
        ("names", ["pve1", "pve2"]),
        ("names", ["pve1", "pve2"]),
        ("restart_pve_cluster", ["pve1"]),
        ("primary_gate", ["pve1", "pve2"]),
        ("restart_pve_cluster", ["pve2"]),
        ("primary_gate", ["pve1", "pve2"]),
        ("data_network", ["pve1"]),
        ("refresh_services", ["pve1", "pve2"]),
    ]


def test_nothing_is_restarted_without_a_change():
    backend = moved("nominal")
    assert move(backend)["result"] == "already"
    assert not [row for row in names(backend) if row[0].startswith("restart")]


def test_services_that_were_left_open_are_refreshed_by_the_next_run():
    backend = moved()
    move(backend, services=False)
    assert backend.due == set(NODES)
    report = move(backend)
    assert report["result"] == "done" and not backend.due


def test_a_test_run_reports_the_change_and_makes_none():
    backend = moved()
    report = move(backend, test=True)
    assert (report["result"], report["changes"]["restart"]) == ("test", ["pve1", "pve2"])
    assert backend.published() == VRACK and backend.sim.daemons["pve1"].hosts == VRACK
    assert f"  +{PUBLIC['pve1']} pve1" in render.format_report(report)


def test_one_node_that_refuses_keeps_all_as_they_are():
    backend = moved()
    backend.returns["pve_node.names", "pve2"] = "ERROR: 203.0.113.2 is on no interface of this node"
    report = move(backend)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert backend.sim.daemons["pve1"].hosts == VRACK
    assert "pve2: 203.0.113.2 is on no interface" in report["findings"][0]["text"]


def test_a_gate_that_stays_shut_stops_before_the_next_node():
    backend = moved()
    backend.stale = {"pve2"}
    report = move(backend)
    assert report["result"] == "failed"
    assert [row["code"] for row in report["findings"]] == ["members-stale"]
    assert backend.published() == {"pve1": PUBLIC["pve1"], "pve2": VRACK["pve2"]}
    text = "\n".join(render.format_report(report))
    assert "still open: primary network, certificates, services, replication, exit checklist" in text
    assert format_message("next-work", command="salt-run corosync.move_primary degraded") in text


def three_with_own_gates():
    backend = cluster(nodes=("pve1", "pve2", "pve3"))
    assert run(backend)["retcode"] == 0
    backend.calls.clear()
    kept = backend.read_kept_facts
    backend.read_kept_facts = lambda name: kept(name) | {COMBINES_CALLS: name not in backend.earlier_nodes}
    backend.earlier_nodes = set()
    return backend


def list_restarts(backend):
    return [row for row in names(backend) if row[0] in ("restart_pve_cluster", "primary_gate")]


def test_each_node_keeps_its_own_gate_and_all_confirm_once():
    backend = three_with_own_gates()
    assert move(backend)["result"] == "done"
    every = ["pve1", "pve2", "pve3"]
    assert list_restarts(backend) == [
        *(("restart_pve_cluster", [name]) for name in every),
        ("primary_gate", every),
    ]
    awaited = [[*call["after"]] for function, _nodes, call in backend.calls if "restart" in function]
    assert awaited == [[], ["pve1"], ["pve1", "pve2"]]


def test_a_node_that_cannot_begin_at_once_restarts_after_all_have_confirmed():
    backend = three_with_own_gates()
    restart = backend.pve_node_restart_pve_cluster

    def restart_late(name, after, **arguments):
        if name == "pve2" and after:
            return {"changed": False, "waits_for": {"ok": False, "missing": ["late"]}}
        return restart(name, after=after, **arguments)

    backend.pve_node_restart_pve_cluster = restart_late
    assert move(backend)["result"] == "done"
    assert list_restarts(backend)[1:4] == [
        ("restart_pve_cluster", ["pve2"]),
        ("primary_gate", ["pve1", "pve2", "pve3"]),
        ("restart_pve_cluster", ["pve2"]),
    ]


def test_beside_a_node_of_an_earlier_release_all_confirm_each_restart():
    backend = three_with_own_gates()
    backend.earlier_nodes = {"pve2"}
    assert move(backend)["result"] == "done"
    assert [row[0] for row in list_restarts(backend)] == ["restart_pve_cluster", "primary_gate"] * 3
    assert not [call for _function, _nodes, call in backend.calls if "after" in call]


@pytest.mark.parametrize(("stale", "moved_count"), [("pve1", 1), ("pve2", 1), ("pve3", 2)])
def test_a_node_whose_own_gate_stays_shut_stops_the_restarts(stale, moved_count):
    backend = three_with_own_gates()
    before = backend.published()
    backend.stale = {stale}
    report = move(backend)
    assert report["result"] == "failed"
    assert [(row["code"], row["data"]["node"]) for row in report["findings"]] == [("members-stale", stale)]
    assert [name for name in before if backend.published()[name] != before[name]] == [*before][:moved_count]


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


def job(**more):
    return {
        "target": "pve2",
        "ok": True,
        "error": "",
        "seconds": 1.0,
        "log": [],
        "path": {"address": PUBLIC["pve2"], "source": "members", "network": None},
        "probe": {
            "ok": True,
            "connection": {"from": PUBLIC["pve1"], "from_port": 51000, "to": PUBLIC["pve2"]},
        },
        "seen": {"addresses": [PUBLIC["pve2"]]},
    } | more


def replicate(reported):
    """``reported`` is what pve1 returns."""
    backend = moved()
    backend.ran["pve1"] = reported
    return followup_phases.replicate(backend.request, backend)


def test_a_successful_job_is_reported_as_done():
    report = replicate({"jobs": {"100-0": job()}})
    assert (report["result"], report["findings"]) == ("done", [])
    assert report["jobs"][0]["data"] == PUBLIC["pve2"]


def test_a_job_that_failed_is_named_with_its_error():
    report = replicate(
        {"jobs": {"100-0": job(ok=False, error="timed out")}, "failed": {"100-0": "timed out"}}
    )
    assert (report["result"], report["retcode"]) == ("failed", 1)
    assert [row["text"] for row in report["findings"]] == [
        format_message("replication-failed", job="100-0", node="pve1", error="timed out")
    ]
    assert report["open"] == ["replication", "exit checklist"]


@pytest.mark.parametrize(
    ("error", "remedy"),
    [
        (
            "No common base snapshot on volume(s) tank:vm-1-disk-0,tank:vm-1-disk-1",
            "zfs list -t all",
        ),
        ("volume 'tank/vm-100-disk-0' already exists", "zfs rename tank/vm-100-disk-0"),
        ("missing replicate feature on volume 'local-lvm:vm-100-disk-1'", "`replicate=0`"),
        ("storage 'tank' is not available on node 'pve2'", "pve2; "),
        ("cannot receive new filesystem stream: out of space", "list -o space"),
        ("something new", "/var/log/pve/replicate/100-0"),
        ("ssh: connect to host 10.77.0.2 port 22: Connection timed out", "10.77.0.0/24"),
        ("failed to get ip for node 'pve2' in network '10.77.0.0/24'", "10.77.0.0/24"),
    ],
)
def test_a_job_that_would_fail_again_gets_the_remedy_for_its_cause(error, remedy):
    way = {"address": PUBLIC["pve2"], "source": "members", "network": "10.77.0.0/24"}
    result = {"jobs": {"100-0": job(ok=False, error=error, path=way)}, "failed": {"100-0": error}}
    (row,) = replicate(result)["findings"]
    assert row["text"] == format_message("replication-failed", job="100-0", node="pve1", error=error)
    assert remedy in row["remedy"]


def test_a_running_job_is_reported_and_is_no_failure():
    result = job(ok=False, running=True, error="still running after 150 s, as process 7")
    report = replicate({"jobs": {"100-0": result}, "running": {"100-0": result["error"]}})
    assert (report["result"], report["retcode"]) == ("done", 0)
    (row,) = report["findings"]
    assert (row["code"], row["severity"]) == ("replication-running", "warning")
    assert "corosync.verify degraded" in row["remedy"]
    went = {"job": "100-0", "source": "pve1", "target": "pve2", "data": PUBLIC["pve2"]}
    assert report["summary"] == format_message("replication/running", **went)


def test_a_replication_network_is_named():
    way = {"address": PUBLIC["pve2"], "source": "members", "network": "10.66.0.0/24"}
    report = replicate({"jobs": {"100-0": job(path=way)}})
    assert (report["result"], report["findings"]) == ("done", [])
    done = {"job": "100-0", "source": "pve1", "target": "pve2", "data": "10.66.0.0/24"}
    assert report["summary"] == format_message("replication/done", **done)


def test_the_wait_for_a_job_is_a_setting_and_an_argument():
    backend = moved()
    backend.settings = parse_settings({"replication_timeout": 300})
    followup_phases.replicate(backend.request, backend)
    followup_phases.replicate(backend.request, backend, timeout=900)
    asked = [kwarg for function, _, kwarg in backend.calls if function == "pvesr.run_all"]
    assert [(row["timeout"], row["budget"]) for row in asked] == [(300, 580), (900, 900)]


def test_no_job_at_all_is_no_failure():
    assert replicate({})["result"] == "already"
