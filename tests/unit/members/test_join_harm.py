"""What a rebuild finds before the join, on which Proxmox VE would act within a minute."""

import pytest
from pve_corosync.cluster.responses import extract_error

from tests.support.simulator.guest_cluster import STORAGES, GuestCluster, disk
from tests.support.simulator.simulation import address

RULE = "node-affinity: home\n\tresources ct:101,vm:101\n\tnodes {}\n"
GROUP = "group: home\n\tnodes {}\n"


def select(report, code):
    return [item for item in report["findings"] if item["code"] == code]


def with_marked_job(kind="quorum", mark="full"):
    cluster = GuestCluster(kind)
    cluster.add_guest("200", cluster.node, {"pve1": 600})
    cluster.replication["200-0"]["remove_job"] = mark
    return cluster


@pytest.mark.parametrize("test", [False, True])
@pytest.mark.parametrize("own_pool", [{}, None, "zfs hangs"])
def test_a_join_that_would_delete_the_only_copy_is_refused(test, own_pool):
    cluster = with_marked_job()
    cluster.returns["pve_guests.volumes", "pve2"] = own_pool or {"tank": own_pool}
    report = cluster.type("rebuild", test=test)
    cluster.wait(60)
    assert disk(200) in cluster.pools["pve1"]
    assert (report["result"], cluster.effects) == ("refused", 0)
    (item,) = select(report, "rebuild-job-removal")
    assert "pvesr delete 200-0 --force" in item["remedy"]


def test_force_joins_and_the_replica_goes():
    cluster = with_marked_job()
    assert cluster.type("rebuild", force=["rebuild-job-removal"])["result"] == "rebuilt"
    cluster.wait(60)
    assert cluster.pools["pve1"] == {}


@pytest.mark.parametrize("why", ["dropped", "keeps the replica", "disks survived", "recovered"])
def test_a_deleted_job_that_leaves_a_copy_stops_no_join(why):
    cluster = with_marked_job(mark="local" if why == "keeps the replica" else "full")
    if why == "dropped":
        cluster.replication.clear()
    elif why == "disks survived":
        cluster.pools["pve2"] = dict(cluster.pools["pve1"])
    elif why == "recovered":
        assert cluster.type("recover", "200")["result"] == "done"
    assert cluster.type("rebuild")["result"] == "rebuilt"
    cluster.wait(60)
    assert any(disk(200) in pool for pool in cluster.pools.values())


def test_the_survivor_of_two_nodes_is_shown_how_to_get_quorum_for_the_remedy():
    cluster = with_marked_job("no quorum")
    cluster.open = {(address("vrack", 3), 22)}  # the new installation answers
    for report in (cluster.type("rebuild"), cluster.type("recover", "200")):
        (item,) = select(report, "rebuild-no-quorum")
        assert report["result"] == "refused"
        assert "corosync.remove pve3 force=remove-no-quorum" in item["remedy"]
    report = cluster.type("remove", force=["remove-no-quorum"])
    assert report["result"] == "removed" and not select(report, "remove-in-pillar")
    assert cluster.type("recover", "200")["result"] == "done"
    assert cluster.type("rebuild")["result"] == "rebuilt"
    cluster.wait(60)
    assert disk(200) in cluster.pools["pve1"]


def with_running_guest(files, folder="lxc", **options):
    """HA runs guest 101 on pve1, and pve2 lacks its pool."""
    cluster = GuestCluster()
    cluster.add_guest("101", "pve1", {"pve1": 60}, folder, ha="started", **options)
    cluster.pools["pve2"] = None
    cluster.texts = {f"ha/{name}.cfg": text for name, text in files.items()}
    return cluster


@pytest.mark.parametrize(
    ("files", "options", "command"),
    [
        ({"rules": RULE.format("pve1:1,pve2:2")}, {}, "ha-manager set ct:101 --failback 0"),
        ({"rules": RULE.format("pve2")}, {}, "ha-manager set ct:101 --failback 0"),
        ({"groups": GROUP.format("pve2:5,pve1")}, {"group": "home"}, "groupset home --nofailback 1"),
        (
            {
                "rules": "node-affinity: a\n\tresources vm:7\n\tnodes pve2\n\n"
                "resource-affinity: b\n\tresources vm:7,ct:101\n\taffinity positive\n"
            },
            {},
            "--failback 0",
        ),
    ],
)
def test_a_join_that_would_stop_a_container_is_refused(files, options, command):
    cluster = with_running_guest(files, **options)
    report = cluster.type("rebuild")
    (item,) = select(report, "rebuild-failback")
    assert (report["result"], cluster.effects) == ("refused", 0)
    assert "tank/data" in item["text"] and command in item["remedy"]
    cluster.pools["pve2"] = {}
    assert cluster.type("rebuild")["result"] == "refused", "the move would copy the whole disk"


@pytest.mark.parametrize(
    ("files", "options"),
    [
        ({}, {}),
        ({"rules": RULE.format("pve1,pve2")}, {}),
        ({"rules": RULE.format("pve5:3,pve2:2")}, {}),
        ({"rules": RULE.format("pve2") + "\tdisable 1\n"}, {}),
        ({"rules": RULE.format("pve2")}, {"failback": 0}),
        ({"rules": RULE.format("pve2")}, {"state": "stopped"}),
        ({"groups": GROUP.format("pve2") + "\tnofailback 1\n"}, {"group": "home"}),
        ({"groups": GROUP.format("pve2")}, {}),
    ],
)
def test_a_container_that_stays_where_it_is_stops_no_join(files, options):
    report = with_running_guest(files, **options).type("rebuild")
    assert report["result"] == "rebuilt" and not select(report, "rebuild-failback")


def test_a_pool_that_the_node_may_not_use_is_lacking_too():
    cluster = with_running_guest({"rules": RULE.format("pve2")})
    cluster.pools["pve2"] = {}
    cluster.texts["storage.cfg"] = STORAGES.replace("\n\n", "\n\tnodes pve1,pve5\n\n")
    assert cluster.type("rebuild")["result"] == "refused"


def test_a_vm_that_cannot_migrate_is_a_warning():
    cluster = with_running_guest({"rules": RULE.format("pve2")}, "qemu-server")
    report = cluster.type("rebuild")
    assert report["result"] == "rebuilt"
    assert [item["severity"] for item in select(report, "rebuild-failback")] == ["warning"]


@pytest.mark.parametrize(("network", "result"), [("vrack", "refused"), ("public", "rebuilt")])
def test_a_missing_address_is_named_and_refuses_only_if_the_join_needs_it(network, result):
    cluster = GuestCluster()
    cluster.sim.gone.add((network, "pve2"))
    for report in (cluster.type("rebuild", test=True), cluster.type("rebuild")):
        (item,) = select(report, "rebuild-address")
        assert item["data"]["value"] == address(network, 4)
    assert report["result"] == result and address(network, 4) in report["summary"]
    cluster.sim.gone.clear()
    report = cluster.type("rebuild")
    assert not report["retcode"] and not select(report, "rebuild-address")


def test_an_address_that_pvecm_misses_is_not_blamed_on_missing_code():
    error = "pvecm add: link1: cannot use IP '10.30.0.14', not found on local node!"
    assert extract_error({"return": error, "retcode": 1}) == error


def test_the_preview_lists_the_guests_with_their_replicas():
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 600, "pve5": 60}, ha="freeze")
    cluster.add_guest("201", "pve2", {})
    cluster.add_guest("202", "pve2", {}, disks=0)
    report = cluster.type("rebuild", test=True)
    first, second = select(report, "guest-disks-missing")
    assert (report["result"], cluster.effects) == ("test", 0)
    assert (first["data"]["replica"], first["command"]) == ("pve5", "salt-run corosync.recover 200")
    assert second["data"]["replica"] is None and "202" in report["summary"]
    assert [item["data"] for item in select(report, "rebuild-ha-start")] == [{"guests": ["200"]}]


@pytest.mark.parametrize(("owner", "result"), [("pve2", "refused"), ("pve1", "rebuilt")])
def test_guests_that_cannot_be_checked_refuse_only_if_they_are_the_nodes_own(owner, result):
    cluster = GuestCluster()
    cluster.add_guest("200", owner, {"pve5": 60})
    cluster.returns |= {("pve_guests.describe", name): "/etc/pve hangs" for name in cluster.numbers}
    report = cluster.type("rebuild")
    assert report["result"] == result and select(report, "rebuild-unchecked")


@pytest.mark.parametrize("failure", ["'pve_guests.describe' is not available.", {"guests": 7}])
def test_another_member_reports_the_guests_if_the_first_cannot(failure):
    cluster = with_marked_job()
    cluster.returns["pve_guests.describe", "pve1"] = failure
    report = cluster.type("rebuild")
    assert select(report, "rebuild-job-removal") and not select(report, "rebuild-unchecked")
    cluster.replication.clear()
    assert cluster.type("rebuild")["result"] == "rebuilt"
