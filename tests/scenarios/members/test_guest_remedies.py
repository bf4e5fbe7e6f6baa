"""The remedy of each finding on lost disks, on HA's moves and on a recovery leads on."""

import pytest

pytest.importorskip("salt")

from pve_corosync import commands
from pve_corosync.render.screen_blocks import format_remedy

from tests.support.remedies.following import find_finding
from tests.support.simulator.guest_cluster import STORAGES, GuestCluster, disk
from tests.support.simulator.guest_commands import list_commands, type_all, type_command

ON_NAS = "rootfs: nas:120/vm-120-disk-0.raw,size=8G\n"
IN_USE = {"synced": None, "is_written": True}


def lose_guest(replicas, is_joined=True, **options):
    """Return a cluster in which guest 200 has lost its disks with pve2."""
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", replicas, **options)
    if is_joined:
        assert cluster.type("rebuild")["result"] == "rebuilt"
    return cluster


def find_in_check(cluster, key):
    """Return a finding of the checklist, which a rebuild of a member runs."""
    return find_finding(lambda: cluster.type("rebuild"), key)


def find_in_preview(cluster, key):
    return find_finding(lambda: cluster.type("rebuild", test=True), key)


def find_in_recovery(cluster, key, **options):
    return find_finding(lambda: cluster.type("recover", "200", **options), key)


def find_advice(cluster, key):
    """Return a finding from the command that prints it."""
    return (find_in_recovery if key.startswith("recover") else find_in_check)(cluster, key)


def assert_no_loss(cluster):
    report = cluster.type("rebuild")
    assert not report["retcode"]
    assert [item for item in report["findings"] if item["code"].startswith("guest-disks")] == []


def assert_runs_on(cluster, node, vmid="200"):
    cluster.wait(60)
    assert cluster.running == {(vmid, node)}


def restore_backup(cluster):
    """Restore guest 200 as 300, and then remove it with ``--purge``, which leaves its replicas."""
    cluster.add_guest("300", "pve1", {"pve1": 0})
    for volume in cluster.list_disks("200"):
        cluster.delete(volume, cluster.configs["200"][0])
    del cluster.configs["200"]
    cluster.replication.clear()


def prefer(cluster, service, node):
    cluster.texts["ha/rules.cfg"] = f"node-affinity: home\n\tresources {service}\n\tnodes {node}\n"


def allow_tank(cluster, nodes):
    cluster.texts["storage.cfg"] = STORAGES.replace("\n\n", f"\n\tnodes {nodes}\n\n", 1)


def make_outdated(cluster, node, function):
    cluster.returns[function, node] = f"'{function}' is not available."


# ---- a copy that is hidden


@pytest.mark.parametrize(
    ("replicas", "key"),
    [
        ({"pve1": 600, "pve5": 60}, "guest-disks-missing/newer"),
        ({"pve1": 600, "pve5": 60}, "recover-unasked"),
        ({"pve5": 60}, "recover-refused/unasked"),
    ],
)
@pytest.mark.parametrize("cause", ["not imported", "no answer"])
def test_a_hidden_copy_is_revealed_and_taken(replicas, key, cause):
    cluster = lose_guest(replicas, ha="error")
    if cause == "not imported":
        cluster.dormant.add(("pve5", "tank"))
    else:
        cluster.returns["pve_guests.volumes", "pve5"] = "zfs hangs"
    item = find_advice(cluster, key)
    cluster.returns.clear()
    type_all(cluster, item["remedy"])
    assert_runs_on(cluster, "pve5")
    assert_no_loss(cluster)


def test_a_copy_that_turns_up_is_offered_by_the_next_check():
    cluster = lose_guest({"pve5": 60}, ha="error")
    cluster.dormant.add(("pve5", "tank"))
    type_all(cluster, find_in_check(cluster, "guest-disks-missing/unasked")["remedy"])
    type_all(cluster, find_in_check(cluster, "guest-disks-missing")["command"])
    assert_runs_on(cluster, "pve5")


@pytest.mark.parametrize("key", ["guest-disks-missing/storage-replica", "recover-storage"])
def test_a_storage_that_is_gone_is_created_anew(key):
    cluster = lose_guest({"pve1": 60}, ha="error")
    cluster.absent.add(("pve2", "tank"))
    attach, recovery = list_commands(find_advice(cluster, key)["remedy"])
    assert type_command(cluster, *attach)
    cluster.absent.clear()
    assert type_command(cluster, *recovery) == ""
    assert_runs_on(cluster, "pve1")


def test_a_storage_that_has_survived_ends_the_recovery():
    cluster = lose_guest({"pve2": 60})
    cluster.dormant.add(("pve2", "tank"))
    type_all(cluster, find_in_recovery(cluster, "recover-refused/storage")["remedy"])
    assert cluster.type("recover", "200")["result"] == "already"


@pytest.mark.parametrize("is_in_doubt", [True, False], ids=["joined by a rebuild", "joined by hand"])
def test_disks_that_were_not_reported_are_checked_again(is_in_doubt):
    cluster = lose_guest({"pve2": 60})
    cluster.more_facts["pve2"] = {"disks_in_doubt": is_in_doubt}
    cluster.returns["pve_guests.missing_disks", "pve2"] = "a mount hangs"
    item = find_in_check(cluster, "guest-disks-unknown")
    expected = ("pvesm status", "pve2") if is_in_doubt else ("salt-run corosync.rebuild pve2", "")
    assert list_commands(item["remedy"]) == [expected]
    cluster.returns.clear()
    assert_no_loss(cluster)


# ---- disks without a whole copy


def cut_first_copy(cluster):
    cluster.pools["pve1"][disk(200)] = {"synced": None, "is_written": False}
    cluster.pools["pve1"][disk(200, 1)] = {"synced": None, "is_written": False}


def drop_one_copy(cluster):
    cluster.delete(disk(200, 1), "pve1")


def drop_all_copies(cluster):
    cluster.pools["pve1"].clear()


@pytest.mark.parametrize(
    ("fault", "key"),
    [
        (drop_all_copies, "guest-disks-missing/none"),
        (drop_all_copies, "recover-refused/none"),
        (cut_first_copy, "guest-disks-missing/unfinished"),
        (cut_first_copy, "recover-unfinished"),
        (drop_one_copy, "guest-disks-missing/partial"),
        (drop_one_copy, "recover-partial"),
    ],
)
def test_a_restored_guest_replaces_the_old_one(fault, key):
    cluster = lose_guest({"pve1": 60}, disks=2)
    fault(cluster)
    assert "--purge" in find_advice(cluster, key)["remedy"]
    restore_backup(cluster)
    assert_no_loss(cluster)


@pytest.mark.parametrize(
    ("fault", "code"), [(cut_first_copy, "recover-unfinished"), (drop_one_copy, "recover-partial")]
)
def test_what_is_left_is_taken_by_the_force_on_the_screen(fault, code):
    cluster = lose_guest({"pve1": 60}, disks=2)
    fault(cluster)
    force = format_remedy(find_in_recovery(cluster, code), {}).rpartition("force=")[2]
    report = cluster.type("recover", "200", force=[force])
    if fault is drop_one_copy:
        assert disk(200, 1) in report["summary"]
        cluster.configs["200"][2] = f"scsi0: {disk(200)}\n"
    type_all(cluster, report["next"][0])
    assert_runs_on(cluster, "pve1")
    assert_no_loss(cluster)


def keep_first_disk(replicas):
    """Return a cluster in which pve2 still has the first of the two disks of guest 200."""
    cluster = lose_guest(replicas | {"pve2": 60}, disks=2)
    cluster.pools["pve2"][disk(200)]["is_written"] = True
    cluster.delete(disk(200, 1), "pve2")
    return cluster


@pytest.mark.parametrize("key", ["guest-disks-missing/surviving", "recover-refused/surviving"])
def test_a_lost_disk_is_copied_from_a_node_that_has_it(key):
    cluster = keep_first_disk({"pve1": 60, "pve5": 60})
    cluster.delete(disk(200, 1), "pve1")
    remedy = find_advice(cluster, key)["remedy"]
    assert disk(200, 1) in remedy and "pve5" in remedy
    assert disk(200) not in remedy and "pve1" not in remedy
    cluster.send(disk(200, 1), "pve5", "pve2")
    assert cluster.type("recover", "200")["result"] == "already"
    assert_no_loss(cluster)


@pytest.mark.parametrize("key", ["guest-disks-missing/surviving", "recover-refused/surviving"])
def test_a_hidden_copy_is_revealed_before_a_lost_disk_is_copied(key):
    cluster = keep_first_disk({"pve1": 600, "pve5": 60})
    cluster.dormant.add(("pve5", "tank"))
    type_all(cluster, find_advice(cluster, key)["remedy"])
    assert not cluster.dormant and "pve5" in find_advice(cluster, key)["remedy"]


@pytest.mark.parametrize("key", ["guest-disks-missing/storage", "recover-refused/storage"])
def test_a_replica_comes_before_a_backup_if_one_of_two_storages_is_gone(key):
    cluster = lose_guest({"pve1": 60}, more=f"scsi1: {disk(200, 1, 'thin')},replicate=0\n")
    cluster.pools["pve2"][disk(200, 1, "thin")] = IN_USE
    cluster.absent.add(("pve2", "tank"))
    remedy = find_advice(cluster, key)["remedy"]
    assert disk(200) in remedy and "pve1" in remedy
    cluster.absent.clear()
    cluster.send(disk(200), "pve1", "pve2")
    assert_no_loss(cluster)


# ---- the choice of a copy


def test_the_node_of_the_best_copy_is_allowed_to_use_it():
    cluster = lose_guest({"pve1": 60}, ha="error")
    allow_tank(cluster, "pve2,pve5")
    type_all(cluster, find_in_recovery(cluster, "recover-refused/forbidden")["remedy"])
    assert_runs_on(cluster, "pve1")


def forbid_pve1(cluster):
    allow_tank(cluster, "pve2,pve5")


def export_pve5(cluster):
    cluster.dormant.add(("pve5", "tank"))


@pytest.mark.parametrize(
    ("fault", "key"), [(forbid_pve1, "recover-refused/forbidden"), (export_pve5, "recover-unasked")]
)
def test_no_remedy_takes_another_copy_than_the_chosen_one(fault, key):
    """Replication would overwrite the older copy, which the operator wants."""
    cluster = lose_guest({"pve1": 600, "pve5": 60}, ha="error")
    fault(cluster)
    step, recovery = list_commands(find_in_recovery(cluster, key, to="pve1")["remedy"])
    assert type_command(cluster, *step) == ""
    choice = find_finding(lambda: cluster.type("recover", "200", to="pve1"), "recover-older")
    assert type_command(cluster, *recovery) and not cluster.starts
    type_all(cluster, choice["remedy"].replace("to=NODE", "to=pve1"))
    assert_runs_on(cluster, "pve1")


def test_the_choice_between_copies_keeps_what_was_forced():
    cluster = lose_guest({"pve1": 60, "pve5": 600}, ha="error")
    cluster.pools["pve5"][disk(200)]["is_written"] = True
    cluster.absent.add(("pve2", "tank"))
    item = find_in_recovery(cluster, "recover-older", force=["recover-storage"])
    type_all(cluster, item["remedy"].replace("to=NODE", "to=pve1"))
    assert_runs_on(cluster, "pve1")


def test_a_node_without_a_copy_leads_to_the_one_that_has_it():
    cluster = lose_guest({"pve1": 60}, ha="error")
    ((line, _node),) = list_commands(
        find_in_recovery(cluster, "recover-refused/no-copy", to="pve5")["remedy"]
    )
    assert line == "salt-run corosync.recover 200 test=True"
    assert cluster.type("recover", "200", test=True)["node"] == "pve1"


def test_a_mistyped_id_leads_to_a_list_that_has_the_guests_of_a_reinstalled_node():
    """Only the cluster's list has them: a node lists its own guests, and this one has not joined."""
    cluster = lose_guest({"pve1": 60}, is_joined=False)
    item = find_finding(lambda: cluster.type("recover", "20"), "recover-refused/unknown")
    assert item["remedy"].endswith("pve1: pvesh get /cluster/resources --type vm")
    assert cluster.type("recover", "200")["result"] == "done"


# ---- a guest whose node is offline


def lose_owner(replicas, **options):
    cluster = lose_guest(replicas, **options)
    cluster.sim.harm("pve2", "it is off")
    return cluster


def assert_prints_move(cluster, node, **options):
    remedy = find_in_recovery(cluster, "recover-refused/gone", **options)["remedy"]
    assert f" /etc/pve/nodes/{node}/qemu-server/200.conf " in remedy


def test_a_guest_without_a_copy_is_found_when_its_node_returns():
    cluster = lose_guest({"pve2": 60})
    daemon = cluster.sim.daemons["pve2"]
    cluster.sim.silent.add("pve2")
    daemon.runs = False
    find_in_recovery(cluster, "recover-refused/gone-no-copy")
    cluster.sim.silent.clear()
    daemon.start(daemon.local)
    assert cluster.type("recover", "200")["result"] == "already"


def test_no_backup_is_advised_while_a_replica_may_be_hidden():
    cluster = lose_owner({"pve5": 60})
    export_pve5(cluster)
    attach, _recovery = list_commands(find_in_recovery(cluster, "recover-refused/unasked")["remedy"])
    assert type_command(cluster, *attach) == ""
    assert_prints_move(cluster, "pve5")


def test_no_backup_is_advised_because_the_wrong_node_was_chosen():
    cluster = lose_owner({"pve1": 60})
    find_in_recovery(cluster, "recover-refused/no-copy", to="pve5")
    assert_prints_move(cluster, "pve1", test=True)


def test_no_move_is_printed_to_a_node_that_cannot_start_the_guest():
    cluster = lose_owner({"pve1": 60})
    forbid_pve1(cluster)
    assert "mv /etc" not in str(cluster.type("recover", "200")["findings"])
    enable, _recovery = list_commands(find_in_recovery(cluster, "recover-refused/forbidden")["remedy"])
    assert type_command(cluster, *enable) == ""
    assert_prints_move(cluster, "pve1")


def test_a_guest_on_shared_storage_gets_its_move_too():
    cluster = lose_owner({}, disks=0, more="scsi0: nas:200/data.raw\n")
    remedy = find_in_recovery(cluster, "recover-refused/gone")["remedy"]
    old, new = (f"/etc/pve/nodes/{node}/qemu-server/200.conf" for node in ("pve2", "$(hostname)"))
    assert f"mv {old} {new} &&\n  qm start 200" in remedy
    cluster.configs["200"][0] = "pve5"
    assert cluster.type("recover", "200")["result"] == "already"


def test_a_guest_on_shared_storage_is_left_to_ha():
    cluster = lose_owner({}, disks=0, more="scsi0: nas:200/data.raw\n", ha="started")
    assert cluster.type("recover", "200")["findings"] == []


# ---- a recovery that stops, or that HA disturbs


@pytest.mark.parametrize("function", ["pve_guests.request_state", "pve_guests.take", "pvesr.end_receives"])
def test_a_failed_recovery_resumes_with_the_chosen_copy(function):
    cluster = lose_guest({"pve1": 600, "pve5": 60}, ha="error")
    cluster.returns[function, "pve1"] = "got lock request timeout"
    with commands.for_cluster(None, line="salt-run corosync.recover 200 to=pve1 force=recover-older"):
        item = find_in_recovery(cluster, "recover-failed", to="pve1", force=["recover-older"])
    cluster.returns.clear()
    type_all(cluster, item["remedy"])
    assert_runs_on(cluster, "pve1")


def test_the_maintenance_of_the_replicas_node_is_ended_and_awaited():
    cluster = lose_guest({"pve1": 60}, is_joined=False, ha="error")
    cluster.absent.add(("pve5", "tank"))
    cluster.in_maintenance.add("pve1")
    end, recovery = list_commands(find_in_recovery(cluster, "recover-failback/maintenance")["remedy"])
    assert type_command(cluster, *end) == ""
    assert type_command(cluster, *recovery), "the command is only queued"
    cluster.wait(60)
    assert type_command(cluster, *recovery) == ""
    assert_runs_on(cluster, "pve1")


def test_a_slow_move_before_the_start_is_prevented():
    cluster = lose_guest({"pve1": 60}, ha="error")
    prefer(cluster, "vm:200", "pve5")
    type_all(cluster, find_in_recovery(cluster, "recover-failback/slow", test=True)["remedy"])
    assert_runs_on(cluster, "pve1")


def test_a_start_that_cannot_be_predicted_is_looked_up():
    cluster = lose_guest({"pve1": 60}, ha="error")
    cluster.texts["datacenter.cfg"] = "crs: ha=static,ha-rebalance-on-start=1\n"
    item = find_in_recovery(cluster, "ha-unpredictable")
    assert list_commands(item["remedy"]) == [("ha-manager status", "")]
    assert cluster.status["vm:200"]["node"] == "pve1"
    assert_runs_on(cluster, "pve1")


# ---- before a join


@pytest.mark.parametrize(
    ("variant", "folder", "more"),
    [
        ("quick", "lxc", ""),
        ("unchecked", "lxc", "mp0: /mnt/pve/nas/app,mp=/app,shared=1\n"),
        ("vm", "qemu-server", "net0: virtio,bridge=vmbr7\n"),
    ],
)
def test_a_guest_is_held_during_the_join_and_released_later(variant, folder, more):
    cluster = GuestCluster()
    cluster.provided["pve1"] |= {"vmbr7", "/mnt/pve/nas/app"}
    cluster.add_guest("120", "pve1", {}, folder, 0, ha="started", more=ON_NAS + more)
    prefer(cluster, *cluster.resources, "pve2")
    hold, release = list_commands(find_in_preview(cluster, f"rebuild-failback/{variant}")["remedy"])
    assert type_command(cluster, *hold) == ""
    report = cluster.type("rebuild")
    assert report["result"] == "rebuilt" and "rebuild-failback" not in str(report["findings"])
    assert_runs_on(cluster, "pve1", "120")
    cluster.provided["pve2"] = cluster.provided["pve1"]
    assert type_command(cluster, *release) == ""
    assert_runs_on(cluster, "pve2", "120")
    assert not cluster.interrupted


def test_a_container_under_an_unknown_rule_is_held_and_given_back_to_ha():
    cluster = GuestCluster()
    cluster.add_guest("120", "pve1", {"pve1": 60}, "lxc", ha="started")
    cluster.texts["ha/rules.cfg"] = "tag-affinity: web\n\ttags web\n"
    remedy = find_in_preview(cluster, "ha-unpredictable/join")["remedy"]
    type_all(cluster, remedy)
    assert cluster.type("rebuild")["result"] == "rebuilt"
    assert_runs_on(cluster, "pve1", "120")
    assert "ct:120" not in cluster.status
    assert type_command(cluster, "ha-manager set ct:120 " + remedy[remedy.rindex("--state") :]) == ""
    assert_runs_on(cluster, "pve1", "120")
    assert cluster.status["ct:120"]["state"] == "started"


@pytest.mark.parametrize(
    ("function", "nodes"), [("pve_guests.describe", ["pve1", "pve5"]), ("pve_guests.volumes", ["pve2"])]
)
def test_the_node_that_cannot_check_the_guests_is_synced(function, nodes):
    cluster = lose_guest({"pve1": 60}, is_joined=False)
    for node in nodes:
        make_outdated(cluster, node, function)
    item = find_in_preview(cluster, "rebuild-unchecked")
    assert [node for _line, node in list_commands(item["remedy"])] == nodes[:1]
    type_all(cluster, item["remedy"])
    report = cluster.type("rebuild")
    assert report["result"] == "rebuilt" and "rebuild-unchecked" not in str(report["findings"])


def test_a_guest_is_recovered_before_the_join_so_that_ha_does_not_start_it_without_disks():
    cluster = lose_guest({"pve1": 60}, is_joined=False, ha="freeze")
    assert find_in_preview(cluster, "rebuild-ha-start")["data"]["guests"] == ["200"]
    type_all(cluster, find_in_preview(cluster, "guest-disks-missing")["command"])
    assert "rebuild-ha-start" not in str(cluster.type("rebuild", test=True)["findings"])
    assert cluster.type("rebuild")["result"] == "rebuilt"
    assert_runs_on(cluster, "pve1")
    assert not cluster.blocked
