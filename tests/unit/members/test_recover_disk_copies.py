"""Which copy of a guest's disks is the newest, and what the screens advise while some cannot be read."""

import pytest

from tests.support.simulator.guest_cluster import STORAGES, GuestCluster, disk
from tests.support.simulator.guest_commands import list_commands, type_all, type_command

ORIGINAL = {"synced": None, "is_written": True}
THREE_MONTHS = 90 * 86400


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def list_advice(cluster, test=False):
    """Return ``{VMID: finding}`` of a rebuild, which for a member is the checklist."""
    findings = cluster.type("rebuild", test=test)["findings"]
    return {item["data"]["guest"]: item for item in findings if item["code"] == "guest-disks-missing"}


def strand_guest(replicas, disks=1, more=""):
    """HA has moved guest 200 from pve5 to pve2, which has none of its disks. pve5 is back with all."""
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", replicas, ha="error", disks=disks, more=more)
    for name in cluster.list_disks("200"):
        cluster.pools["pve5"][name] = cluster.pools["pve5"].get(name, ORIGINAL) | {"is_written": True}
    assert cluster.type("rebuild")["result"] == "rebuilt"
    return cluster


def test_a_replica_whose_job_was_removed_does_not_replace_the_guests_own_disk():
    cluster = strand_guest({"pve1": THREE_MONTHS})
    cluster.replication.clear()
    item = list_advice(cluster)["200"]
    assert item["data"]["replica"] == "pve5" and "command" not in item
    assert list_errors(cluster.type("recover", "200")) == ["recover-older"] and not cluster.running
    type_all(cluster, item["remedy"].replace("to=NODE", "to=pve5"))
    assert cluster.running == {("200", "pve5")}


@pytest.mark.parametrize("age", [THREE_MONTHS, None], ids=["left behind", "never replicated"])
def test_no_printed_command_chooses_between_a_used_disk_and_a_fresh_replica(age):
    cluster = strand_guest({"pve1": 60})
    cluster.pools["pve5"][disk(200)]["synced"] = age and cluster.begun - age
    for item in (list_advice(cluster)["200"], *cluster.type("recover", "200")["findings"]):
        ((line, _node),) = list_commands(item["remedy"])
        assert type_command(cluster, line) and not cluster.starts


@pytest.mark.parametrize("more", ["", f"scsi1: {disk(200, 1, 'thin')}\n"])
def test_a_guest_that_was_never_replicated_returns_to_its_disks(more):
    cluster = strand_guest({}, more=more)
    type_all(cluster, list_advice(cluster)["200"]["command"])
    assert cluster.running == {("200", "pve5")}


@pytest.mark.parametrize("has_replica", [False, True], ids=["on an empty node", "on its replica"])
def test_a_disk_that_is_not_replicated_is_found_on_its_node(has_replica):
    cluster = strand_guest({"pve1": 60, "pve5": 60}, more=f"scsi1: {disk(200, 1, 'thin')},replicate=0\n")
    if has_replica:
        cluster.pools["pve2"] = dict(cluster.pools["pve1"])
        cluster.replication.clear()
    report = cluster.type("recover", "200")
    assert (report["result"], list_errors(report), cluster.running) == ("done", [], {("200", "pve5")})


def test_an_older_copy_is_taken_only_by_name_and_force():
    cluster = strand_guest({"pve1": 60, "pve5": 60})
    assert list_errors(cluster.type("recover", "200", to="pve1")) == ["recover-older"]
    for node in ("pve2", "pve9"):
        assert list_errors(cluster.type("recover", "200", force=["recover-older"], to=node)) == [
            "recover-refused"
        ]
    assert cluster.type("recover", "200", force=["recover-older"], to="pve1")["node"] == "pve1"


def test_a_copy_that_was_used_after_an_earlier_replication_may_be_the_newest():
    cluster = strand_guest({"pve1": 60, "pve5": 600})
    assert list_errors(cluster.type("recover", "200")) == ["recover-older"]


@pytest.mark.parametrize("answer", [None, "zpool hangs"])
def test_a_pool_that_is_not_imported_may_have_the_newest_copy_without_any_job(answer):
    cluster = strand_guest({"pve1": 60})
    cluster.dormant.add(("pve5", "tank"))
    cluster.returns |= {("pve_guests.importable_pools", "pve5"): answer} if answer else {}
    report = cluster.type("recover", "200")
    assert list_errors(report) == ["recover-unasked"]
    assert list_commands(report["findings"][0]["remedy"])[0] == ("zpool import -f tank", "pve5")


@pytest.mark.parametrize("why", ["it has no such pool", "it is off, and must not use the storage"])
def test_a_node_that_cannot_hold_a_copy_is_no_reason_to_refuse(why):
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 60}, ha="error")
    if why == "it has no such pool":
        cluster.absent.add(("pve5", "tank"))
    else:
        cluster.sim.silent.add("pve5")
        cluster.texts["storage.cfg"] = STORAGES.replace("\n\n", "\n\tnodes pve1,pve2\n\n", 1)
    assert cluster.type("recover", "200")["result"] == "done"


@pytest.mark.parametrize("is_joined", [False, True])
@pytest.mark.parametrize("storage", ["tank", "thin", "bulk", "plain"])
def test_a_storage_that_has_survived_gets_the_step_for_its_type(storage, is_joined):
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {}, disks=0, more=f"scsi0: {disk(200, 0, storage)}\n")
    cluster.pools["pve2"][disk(200, 0, storage)] = ORIGINAL
    cluster.dormant.add(("pve2", storage))
    type_all(cluster, list_advice(cluster, test=not is_joined)["200"]["remedy"])
    assert list_advice(cluster) == {}


@pytest.mark.parametrize("option", ["disable 1", "nodes pve1"])
def test_disks_on_a_storage_that_their_node_must_not_use_are_not_given_up(option):
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 60, "pve2": 60})
    cluster.pools["pve2"][disk(200)]["is_written"] = True
    cluster.texts["storage.cfg"] = STORAGES.replace("\n\n", f"\n\t{option}\n\n", 1)
    assert list_errors(cluster.type("recover", "200", force=["recover-storage"])) == ["recover-refused"]
    type_all(cluster, list_advice(cluster)["200"]["remedy"])
    assert list_advice(cluster) == {}


def test_an_empty_folder_on_another_node_may_be_a_bare_mount_point():
    storage = "plain"
    cluster = strand_guest({}, disks=0, more=f"scsi0: {disk(200, 0, storage)}\n")
    cluster.pools["pve1"][disk(100, 0, storage)] = cluster.pools["pve2"][disk(101, 0, storage)] = ORIGINAL
    assert list_advice(cluster)["200"]["command"]
    cluster.dormant.add(("pve5", storage))
    assert "pve5" in list_advice(cluster)["200"]["text"]


def test_a_boot_disk_dies_and_the_pool_survives():
    """1200 has old replicas, as its jobs were disabled. Only 1001 had a disk on the boot disk."""
    cluster = GuestCluster()
    cluster.add_guest("1200", "pve2", {"pve2": 20000, "pve1": 20000, "pve5": 22000}, ha="freeze")
    cluster.replication.clear()
    cluster.add_guest("1001", "pve2", {}, more=f"scsi1: {disk(1001, 1, 'thin')}\nscsi2: nas:1001/data.raw\n")
    cluster.add_guest("1101", "pve2", {}, disks=2)
    cluster.pools["pve2"] |= dict.fromkeys([disk(1001), disk(1101), disk(1101, 1)], ORIGINAL)
    cluster.pools["pve2"][disk(1200)]["is_written"] = True
    cluster.dormant.add(("pve2", "tank"))
    advice = list_advice(cluster, test=True)
    assert {list_commands(item["remedy"])[0] for item in advice.values()} == {
        ("zpool import -f tank", "pve2")
    }
    assert list_errors(cluster.type("recover", "1200")) == ["recover-storage"]
    type_all(cluster, advice["1101"]["remedy"])
    (item,) = list_advice(cluster).values()
    cluster.wait(30)
    assert cluster.running == {("1200", "pve2")}
    assert (item["data"]["guest"], item["data"]["disks"]) == ("1001", [disk(1001, 1, "thin")])
    assert disk(1001) in item["text"] and "nas:1001/data.raw" in item["text"]
    assert list_commands(item["remedy"]) == []


@pytest.mark.parametrize(
    ("answer", "is_refused"), [(["tank-OLD-4711"], True), ("zpool hangs", True), (["other-OLD-4711"], False)]
)
def test_a_pool_that_the_installer_has_renamed_may_have_the_newest_copy(answer, is_refused):
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 60}, ha="error")
    cluster.returns["pve_guests.importable_pools", "pve2"] = answer
    assert list_errors(cluster.type("recover", "200")) == ["recover-storage"] * is_refused
    cluster.type("recover", "200", force=["recover-storage"])
    assert cluster.running == {("200", "pve1")}


def test_a_member_that_is_not_in_the_pillar_may_have_the_newest_copy():
    cluster = strand_guest({"pve1": THREE_MONTHS})
    gather = cluster.gather
    cluster.gather = lambda: (gather()[0].without(["pve5"]), [])
    assert list_errors(cluster.type("recover", "200")) == ["recover-unasked"]
