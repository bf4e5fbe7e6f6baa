"""Reboots on a cluster with Ceph: the node's own code asks a stand-in that lags and hangs."""

import pytest
from pve_corosync.members import reboot as reboots
from pve_corosync.node import ceph as node_ceph
from pve_corosync.node import files, subprocesses
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.fakes.ceph_standin import add_ceph, check_contract
from tests.support.simulator.simulated_cluster import cluster, pillar

NODES = ("pve1", "pve2", "pve3")


@pytest.fixture
def backend(tmp_path, monkeypatch):
    """Three nodes with Ceph."""
    backend = cluster("nominal", dead=(), nodes=NODES)
    add_ceph(backend, NODES, tmp_path, monkeypatch)
    return backend


def reboot(backend, *nodes, force=(), patience=900):
    return reboots.reboot(
        build_request(load_config(pillar(NODES)), force=force), backend, *nodes, patience=patience
    )


def codes(report):
    return [item["code"] for item in report["findings"]]


def test_the_stand_in_keeps_the_contract(backend):
    check_contract(backend.ceph)


def test_the_next_node_waits_for_ceph_and_only_our_own_flags_are_removed(backend):
    backend.ceph.noout = {"osd.2"}
    assert reboot(backend, *NODES)["result"] == "done"
    flags = [["osd.0", "osd.2"], ["osd.1", "osd.2"], ["osd.2"]]
    assert backend.stops == [(node, 3, row) for node, row in zip(NODES, flags)]
    assert backend.ceph.noout == {"osd.2"} and len(backend.ceph.running("osd")) == 3


@pytest.mark.parametrize("kind", ["osd", "mon"])
@pytest.mark.parametrize("seconds_ago", [0, 10, 25, 600])
def test_a_daemon_that_is_down_elsewhere_refuses_the_reboot_although_ceph_allows_it(
    backend, kind, seconds_ago
):
    backend.ceph.switch(kind, "pve3", False, at=-seconds_ago)
    report = reboot(backend, "pve2", force=["reboot-unread"])
    assert (report["result"], codes(report), backend.stops) == ("refused", ["reboot-ceph"], [])


def test_a_cut_ends_the_wait_for_ceph_with_the_failover(backend, monkeypatch):
    wait = reboots.ceph_reboot.wait_for_daemons

    def cut_and_wait(*arguments):
        backend.sim.dead.add("vrack")
        backend.ceph.switch("osd", "pve2", False, at=-500)
        wait(*arguments)

    monkeypatch.setattr(reboots.ceph_reboot, "wait_for_daemons", cut_and_wait)
    report = reboot(backend, "pve2")
    assert report["findings"][0]["command"].startswith("salt-run corosync.failover"), report["findings"]
    assert backend.clock < 180


@pytest.mark.parametrize("kind", ["mgr", "mon"])
def test_an_unanswered_ceph_check_is_not_known_and_can_be_forced(backend, kind):
    for node in NODES:
        backend.ceph.switch(kind, node, False)
    assert codes(reboot(backend, "pve2")) == ["reboot-unread"]
    assert reboot(backend, "pve2", force=["reboot-unread"])["result"] == "done"
    assert backend.ceph.noout == set()


@pytest.mark.parametrize("same_command", [True, False])
def test_the_next_run_removes_the_flag_of_an_interrupted_one(backend, same_command):
    backend.called = 20.0
    assert reboot(backend, "pve1")["result"] == "failed" and backend.ceph.noout == {"osd.0"}
    backend.called = 1e9
    if same_command:
        backend.earlier = backend.notes
    else:
        backend.sleep(600)
    assert reboot(backend, "pve1" if same_command else "pve2")["result"] == "done"
    assert backend.ceph.noout == set()


@pytest.mark.parametrize(
    "servers, result", [(["pve2"], "refused"), (["pve2", "pve3"], "done"), (["pve3"], "done")]
)
def test_the_only_metadata_server_is_not_rebooted(backend, servers, result):
    for node in servers:
        backend.ceph.switch("mds", node, True, at=-500)
    report = reboot(backend, "pve2")
    assert (report["result"], codes(report)) == (result, ["reboot-ceph"] * (result == "refused"))
    assert backend.ceph.running("mds") == servers


def test_a_node_that_does_not_return_is_reported_with_a_command_for_another_node(backend):
    backend.boots_for = 1e6
    for _attempt in range(2):
        report = reboot(backend, "pve1", patience=60)
        assert (codes(report), backend.ceph.noout) == (["reboot-failed", "ceph-noout"], {"osd.0"})
        other = backend.request.minions["pve2"]
        assert report["findings"][1]["command"] == f"salt {other} cmd.run 'ceph osd unset-group noout osd.0'"
        backend.earlier = list(backend.notes)


@pytest.mark.parametrize("refusal", ["Operation inhibited", ""])
def test_a_node_that_does_not_go_down_keeps_no_flag(backend, refusal):
    backend.returns["systemctl reboot", "pve2"] = refusal
    assert (codes(reboot(backend, "pve2")), backend.ceph.noout) == (["reboot-failed"], set())


def test_the_flag_is_noted_before_it_is_set(tmp_path, monkeypatch):
    """The minion may be killed between the two, and a flag without a note is never removed."""
    notes = []

    def run_ceph(*_args):
        notes.append(node_ceph.read_undo_record())
        return subprocesses.Result(0, "", "", 0.1)

    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(subprocesses, "run", run_ceph)
    node_ceph.set_noout(["osd.1"])
    node_ceph.unset_noout()
    assert notes == [["osd.1"], ["osd.1"]] and node_ceph.read_undo_record() == []


@pytest.mark.parametrize("code, out", [(1, ""), (0, "no JSON")])
def test_a_failure_of_the_command_is_no_python_expression(backend, code, out):
    backend.ceph.run = lambda _words: subprocesses.Result(code, out, "RADOS object not found", 0.1)
    (item,) = reboot(backend, "pve2")["findings"]
    assert item["code"] == "reboot-unread" and "Error(" not in item["text"]
    assert ("RADOS object not found" in item["text"]) == bool(code)
