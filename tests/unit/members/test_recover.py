"""The recovery of a guest from its replica, before and after its node's join."""

import pytest

from tests.support.simulator.guest_cluster import GuestCluster, disk
from tests.support.simulator.guest_commands import type_all
from tests.support.simulator.joining_cluster import Cut


def lose_guest(is_joined=True, replicas=None, **options):
    """Return a cluster in which guest 200 has lost its disks with pve2."""
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 60, "pve5": 600} if replicas is None else replicas, **options)
    if is_joined:
        assert cluster.type("rebuild")["result"] == "rebuilt"
        cluster.wait(30)
    cluster.effects = 0
    return cluster


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def assert_running(cluster):
    assert cluster.running == {("200", "pve1")} and cluster.resources["vm:200"]["state"] == "started"
    assert cluster.status["vm:200"] == {"node": "pve1", "state": "started"} | {"running": 1}


@pytest.mark.parametrize("is_joined", [False, True])
@pytest.mark.parametrize("state", ["freeze", "started", "error"])
def test_a_guest_of_ha_ends_running_on_its_newest_replica(is_joined, state):
    cluster = lose_guest(is_joined, ha=state)
    assert (cluster.type("recover", "200", test=True)["result"], cluster.effects) == ("test", 0)
    report = cluster.type("recover", "200")
    assert (report["result"], report["node"]) == ("done", "pve1")
    assert_running(cluster)
    assert any("vm:200" in line and " s " in line for line in cluster.progress), "it says what it waits for"
    cluster.effects = 0
    assert (cluster.type("recover", "200")["result"], cluster.effects) == ("already", 0)


def test_the_simulated_manager_punishes_a_file_that_moves_too_early():
    cluster = lose_guest(ha="started")
    cluster.pve_guests_request_state("pve1", "200", "disabled")
    cluster.pve_guests_take("pve1", "200", "pve2")
    cluster.wait(cluster.blocked["200"] - cluster.clock)
    assert cluster.status["vm:200"]["state"] == "error"


@pytest.mark.parametrize("is_joined", [False, True])
@pytest.mark.parametrize("cut", range(3))
def test_the_same_command_resumes_and_gives_ha_its_first_state_back(is_joined, cut):
    cluster = lose_guest(is_joined, ha="started")
    cluster.cut = cut
    with pytest.raises(Cut):
        cluster.type("recover", "200")
    cluster.cut = None
    assert cluster.type("recover", "200")["result"] == "done"
    assert_running(cluster)


@pytest.mark.parametrize("requested", ["stopped", "disabled", "ignored"])
def test_a_guest_that_was_not_meant_to_run_stays_stopped(requested):
    cluster = lose_guest(ha="stopped", state=requested)
    assert cluster.type("recover", "200")["result"] == "done"
    cluster.wait(60)
    assert cluster.configs["200"][0] == "pve1" and not cluster.running
    assert cluster.resources["vm:200"]["state"] == requested


def test_any_other_guest_moves_when_its_start_has_ended_and_gets_its_command():
    cluster = lose_guest(folder="lxc")
    end = cluster.blocked["200"] = cluster.clock + 200
    report = cluster.type("recover", "200")
    assert cluster.configs["200"][0] == "pve1" and cluster.clock >= end
    assert "pct start 200" in report["next"][0]


def test_nothing_moves_while_ha_does_not_let_go():
    cluster = lose_guest(ha="started")
    cluster.blocked["200"] = 1e9
    report = cluster.type("recover", "200")
    assert list_errors(report) == ["recover-failed"] and cluster.configs["200"][0] == "pve2"


@pytest.mark.parametrize(("pool", "severity"), [({}, "warning"), (None, "error")])
def test_a_guest_that_ha_would_move_back_before_its_start_is_named(pool, severity):
    cluster = lose_guest(ha="error")
    cluster.pools["pve2"] = pool
    cluster.texts["ha/rules.cfg"] = "node-affinity: home\n\tresources vm:200\n\tnodes pve2\n"
    report = cluster.type("recover", "200", force=["recover-storage"], test=True)
    (item,) = [item for item in report["findings"] if item["code"] == "recover-failback"]
    assert ("force=recover-storage" in item["remedy"]) == (pool is None)
    assert item["severity"] == severity and "ha-manager set vm:200 --failback 0" in item["remedy"]


@pytest.mark.parametrize(("state", "result"), [("migrate", "waiting"), ("error", "failed")])
def test_a_guest_that_does_not_run_in_the_end_is_no_success(state, result):
    cluster = lose_guest(ha="error")
    cluster.run_agent = lambda vmid, row, home: row["state"] == "started" and row.update(state=state)
    report = cluster.type("recover", "200")
    assert (report["result"], report["retcode"]) == (result, 1)
    if state == "error":
        del cluster.run_agent
        assert cluster.type("recover", "200")["result"] == "done"
        assert_running(cluster)


def test_disks_that_come_back_during_the_wait_keep_the_guest_in_place():
    cluster = lose_guest(ha="started")
    request_state = cluster.pve_guests_request_state

    def import_pool_and_request(name, guest, state):
        cluster.pools["pve2"][disk(200)] = {"synced": None, "is_written": True}
        return request_state(name, guest, state)

    cluster.pve_guests_request_state = import_pool_and_request
    assert [cluster.type("recover", "200")["result"] for _ in range(2)] == ["failed", "done"]
    assert cluster.running == {("200", "pve2")}


def silence_zfs(cluster):
    cluster.returns["pve_guests.volumes", "pve5"] = "zfs hangs"


def silence_minion(cluster):
    cluster.sim.silent.add("pve5")


def export_replica(cluster):
    cluster.pools["pve5"] = None


def export_original(cluster):
    cluster.pools["pve2"] = None


def drop_second_disk(cluster):
    for name in ("pve1", "pve5"):
        del cluster.pools[name][disk(200, 1)]


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        (silence_zfs, "recover-unasked"),
        (silence_minion, "recover-unasked"),
        (export_replica, "recover-unasked"),
        (export_original, "recover-storage"),
        (drop_second_disk, "recover-partial"),
    ],
)
def test_in_doubt_nothing_moves_unforced(fault, code):
    cluster = lose_guest(disks=2, ha="error")
    fault(cluster)
    assert (list_errors(cluster.type("recover", "200")), cluster.effects) == ([code], 0)
    assert cluster.type("recover", "200", force=[code])["result"] == "done"
    assert cluster.configs["200"][0] == "pve1"
    assert cluster.resources["vm:200"]["state"] == ("disabled" if code == "recover-partial" else "started")


@pytest.mark.parametrize("why", ["no replica", "surviving disk", "silent node", "disarmed", "no such guest"])
def test_some_refusals_cannot_be_forced(why):
    cluster = lose_guest(replicas={} if why == "no replica" else None, disks=2, ha="error")
    if why == "surviving disk":
        cluster.pools["pve2"][disk(200)] = {"synced": None, "is_written": True}
    elif why == "silent node":
        cluster.sim.silent.add("pve2")
    elif why == "disarmed":
        cluster.texts["ha/manager_status"] = '{"disarm": {"mode": "freeze"}}'
    force = ["recover-refused", "recover-unasked", "recover-storage", "recover-partial"]
    report = cluster.type("recover", "999" if why == "no such guest" else "200", force=force)
    assert (report["result"], list_errors(report), cluster.effects) == ("refused", ["recover-refused"], 0)


def test_the_node_on_which_the_guest_ran_last_wins_over_a_replica_of_the_same_snapshot():
    """HA has recovered the guest onto a node without a replica, and its first node is back."""
    cluster = lose_guest(replicas={"pve1": 60, "pve5": 60}, ha="error")
    cluster.pools["pve5"][disk(200)]["is_written"] = True
    assert cluster.type("recover", "200")["node"] == "pve5"


def test_a_disarmed_ha_is_armed_for_a_recovery():
    cluster = lose_guest(ha="error")
    cluster.texts["ha/manager_status"] = '{"disarm": {"mode": "freeze"}}'
    (item,) = cluster.type("recover", "200")["findings"]
    assert item["remedy"].endswith("ha_manager.arm")
    del cluster.texts["ha/manager_status"]
    assert cluster.type("recover", "200")["result"] == "done"


def test_a_guest_is_moved_without_its_lost_disk_by_the_printed_command():
    cluster = lose_guest(disks=2)
    drop_second_disk(cluster)
    (item,) = [row for row in cluster.type("rebuild")["findings"] if row["code"] == "guest-disks-missing"]
    type_all(cluster, item["remedy"])
    assert cluster.configs["200"][0] == "pve1"


def lose_owner(replicas):
    """Return a cluster with quorum, in which guest 200 belongs to pve2, which is off."""
    cluster = lose_guest(replicas=replicas)
    cluster.sim.harm("pve2", "it is off")
    return cluster


def test_the_guest_of_an_offline_node_is_not_moved_but_its_move_to_the_newest_copy_is_printed():
    cluster = lose_owner({"pve1": 600, "pve5": 60})
    report = cluster.type("recover", "200")
    assert (list_errors(report), cluster.effects) == (["recover-refused"], 0)
    move = "mv /etc/pve/nodes/pve2/qemu-server/200.conf /etc/pve/nodes/pve5/qemu-server/200.conf"
    assert f"pvesr.end_receives 200 &&\n  {move} &&\n  qm start 200" in report["findings"][0]["remedy"]


def test_no_move_is_printed_until_the_operator_has_chosen_between_copies():
    cluster = lose_owner({"pve1": 60, "pve5": 60})
    for name in ("pve1", "pve5"):
        cluster.pools[name][disk(200)]["is_written"] = True
    report = cluster.type("recover", "200")
    assert list_errors(report) == ["recover-refused", "recover-older"]
    assert "mv /etc" not in report["findings"][0]["remedy"]

    report = cluster.type("recover", "200", to="pve5", force=["recover-older"])
    assert "/etc/pve/nodes/pve5/qemu-server/200.conf" in report["findings"][0]["remedy"]
    assert cluster.effects == 0


@pytest.mark.parametrize("why", ["no replica", "only its minion is silent"])
def test_no_move_is_printed_without_a_copy_or_off_a_member(why):
    cluster = lose_owner({}) if why == "no replica" else lose_guest()
    cluster.sim.silent.add("pve2")
    (item,) = cluster.type("recover", "200")["findings"]
    assert item["code"] == "recover-refused" and "mv /etc" not in item["remedy"]
