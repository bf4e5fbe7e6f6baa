"""No guest runs on a disk that a replication can still roll back, and no advice deletes its writes."""

import pytest
from pve_corosync.run.guest_disks import add_diverged_copies
from pve_corosync.texts import lasting
from pve_corosync.verification.repairs import describe_failed_job

from tests.support.simulator.guest_cluster import GuestCluster, disk
from tests.support.simulator.guest_commands import list_commands

NO_BASE = f"No common base snapshot on volume(s) {disk(200)}"


def cut_send(has_stream=True):
    """Return a cluster whose node pve2 died while it sent guest 200 to pve1."""
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 60}, ha="error")
    cluster.receives["pve1", disk(200)] = has_stream
    return cluster


def list_codes(report):
    return [item["code"] for item in report["findings"]]


@pytest.mark.parametrize("has_stream", [True, False], ids=["in the stream", "before its first byte"])
def test_a_recovered_guest_keeps_its_writes(has_stream):
    cluster = cut_send(has_stream)
    assert cluster.type("recover", "200", test=True)["result"] == "test" and cluster.receives
    assert cluster.type("recover", "200")["result"] == "done"
    cluster.expire_receives()
    assert cluster.running == {("200", "pve1")} and not cluster.rolled_back


@pytest.mark.parametrize("answer", ["process 7 is still there", {"ended": []}], ids=["error", "no effect"])
def test_the_guest_stays_until_the_receive_is_gone(answer):
    cluster = cut_send()
    cluster.returns["pvesr.end_receives", "pve1"] = answer
    assert cluster.type("recover", "200")["result"] == "failed" and cluster.configs["200"][0] == "pve2"
    cluster.returns.clear()
    assert cluster.type("recover", "200")["result"] == "done" and cluster.running == {("200", "pve1")}


@pytest.mark.parametrize("since", ["", "receiver ended", "receiver ended, files read", "job removed"])
def test_an_early_snapshot_of_a_first_copy_is_taken_only_by_force(since):
    cluster = cut_send()
    cluster.pools["pve1"][disk(200)] = {"synced": None, "is_written": "files read" in since}
    if "receiver ended" in since:
        cluster.receives.clear()
    if "job removed" in since:
        cluster.replication.clear()
    assert "corosync.recover" not in str(cluster.type("rebuild", test=True)["findings"])
    report = cluster.type("recover", "200")
    assert (report["result"], list_codes(report)) == ("refused", ["recover-unfinished"])
    assert cluster.type("recover", "200", force=["recover-unfinished"])["result"] == "done"
    assert not cluster.receives


def test_the_recovery_of_a_guest_that_ha_has_started_ends_the_receive():
    cluster = cut_send()
    cluster.add_guest("200", "pve1", {}, ha="started")
    assert cluster.type("recover", "200", test=True)["result"] == "test" and cluster.receives
    assert [cluster.type("recover", "200")["result"] for _ in range(2)] == ["done", "already"]
    assert cluster.running == {("200", "pve1")} and not cluster.receives


def lose_sender(kind, node):
    """Return a cluster whose node has died while it sent guest 200, which is under HA, to pve1."""
    cluster = GuestCluster(kind)
    assert cluster.type("rebuild")["result"] == "rebuilt"
    cluster.wait(0)
    cluster.add_guest("200", node, {"pve1": 60, node: 60}, ha="started")
    cluster.receives["pve1", disk(200)] = True
    cluster.sim.harm(node, "it is off")
    cluster.running.clear()
    return cluster


def test_the_removal_of_a_dead_node_ends_its_replications_before_it_restores_quorum():
    cluster = lose_sender("no quorum", "pve3")
    assert cluster.type("remove", "pve3", force=["remove-no-quorum"], test=True)["result"] == "test"
    assert cluster.type("remove", "pve3")["result"] == "refused" and cluster.receives
    cluster.returns["pvesr.end_receives", "pve1"] = "process 7 is still there"
    assert cluster.type("remove", "pve3", force=["remove-no-quorum"])["result"] == "failed"
    assert not cluster.sim.has_quorum("pve1")
    cluster.returns.clear()

    assert cluster.type("remove", "pve3", force=["remove-no-quorum"])["retcode"] == 0

    cluster.wait(300)
    cluster.expire_receives()
    assert cluster.running == {("200", "pve1")} and not cluster.rolled_back


def test_a_rebuild_ends_the_replications_of_the_nodes_earlier_installation():
    cluster = cut_send()
    assert cluster.type("rebuild", test=True)["result"] == "test" and cluster.receives
    cluster.type("rebuild")
    assert cluster.is_member("pve2") and not cluster.receives


def test_a_removal_also_protects_a_guest_that_ha_has_recovered_already():
    cluster = lose_sender("no quorum", "pve3")
    cluster.guests = {}
    cluster.add_guest("200", "pve1", {}, ha="started")
    assert cluster.type("remove", "pve3", force=["remove-no-quorum"])["result"] == "removed"
    assert not cluster.receives


@pytest.mark.parametrize(("age", "is_stale"), [(900, False), (90 * 86400, True)])
def test_a_recovery_gives_the_age_of_the_replica_and_needs_force_for_an_old_one(age, is_stale):
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": age}, ha="started")
    cluster.type("rebuild")
    if is_stale:
        report = cluster.type("recover", "200")
        assert (report["result"], list_codes(report)) == ("refused", ["recover-stale"])
        assert lasting(age) in report["findings"][0]["text"] and not cluster.running
    report = cluster.type("recover", "200", force=["recover-stale"] * is_stale)
    assert cluster.running == {("200", "pve1")} and lasting(age) in report["summary"]


def advise_on_lost_base(backend):
    job = {"target": "pve5", "state": NO_BASE}
    cluster = backend.gather()[0]
    cluster = cluster.with_nodes(cluster.node("pve1").with_facts(exit={"jobs": {"200-0": job}}))
    copies = add_diverged_copies(backend, cluster).diverged_copies.get("200-0")
    return describe_failed_job(backend.request.layout, "pve1", "200-0", job, NO_BASE, copies)["remedy"]


@pytest.mark.parametrize(("age", "is_newer"), [(600, True), (86400, False)])
def test_a_copy_without_a_common_snapshot_is_compared_and_kept(age, is_newer):
    backend = GuestCluster()
    backend.add_guest("200", "pve1", {"pve1": 7200, "pve5": age})
    remedy = advise_on_lost_base(backend)
    rename = "zfs rename tank/data/vm-200-disk-0 tank/data/kept-vm-200-disk-0"
    assert list_commands(remedy) == [(rename, "pve5")]
    assert (lasting(age) in remedy) == is_newer


def test_a_copy_that_cannot_be_read_is_left_alone():
    backend = GuestCluster()
    backend.add_guest("200", "pve1", {"pve1": 60, "pve5": 600})
    backend.returns["pve_guests.volumes", "pve5"] = "zfs hangs"
    assert list_commands(advise_on_lost_base(backend))[0][0].startswith("zfs list ")
