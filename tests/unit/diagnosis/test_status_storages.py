"""No shared storage is passed over in silence, whatever its type."""

import pytest
from pve_corosync.cluster.networks.external_servers import describe_servers
from pve_corosync.cluster.networks.network_usage import find_unlocated_storages, find_usage
from pve_corosync.diagnosis import status
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import checks, failover
from pve_corosync.tools import storage
from pve_corosync.tools.corosync import OutputError

from tests.support.simulator.storage_site import judge, render, site

PLUGIN = "vendorplugin: flash\n\tvendor_portal 192.0.2.50:4420\n\tshared 1\n\n"
DIRECTORY = "dir: archive\n\tpath /srv/nas/archive\n\tshared 1\n\n"
LVM_ON_ISCSI = (
    "iscsi: san\n\tportal 192.0.2.95\n\tcontent none\n\n"
    "lvm: disks\n\tvgname vg0\n\tbase san:0.0.0.scsi-360001\n\tshared 1\n\n"
)
MOUNTS = "/dev/sda1 / ext4 rw 0 0\nnas:/pve /srv/nas nfs4 rw,clientaddr=10.66.0.1,addr=192.0.2.50 0 0\n"
#: as PVE/CLI/pvesm.pm prints it
STATUS = """\
Name             Type     Status     Total (KiB)      Used (KiB) Available (KiB)        %
flash    vendorplugin   inactive               0               0               0    0.00%
local             dir     active        98497780        12345678        81102552   12.53%
old               nfs   disabled               0               0               0      N/A
"""


def site_with(storage_cfg, **how):
    backend, tree = site(**how)
    backend.sim.storage_cfg = storage_cfg
    backend.sim.ceph_conf = backend.datacenter_cfg = ""
    return backend, tree


def answer_with(backend, name, part):
    """Have one node add something to its exit facts."""
    usual = backend.corosync_exit_facts
    backend.corosync_exit_facts = lambda node, primary: usual(node, primary) | (part if node == name else {})


def list_findings(report, code):
    return [item["data"] for item in report["findings"] if item["code"] == code]


@pytest.mark.parametrize("dead", [(), {"vrack"}])
def test_a_shared_storage_of_an_unknown_type_is_named(dead):
    report = judge(*site_with(PLUGIN + "lvmthin: local-lvm\n\tvgname pve\n", dead=dead))
    assert format_message("users-unknown", storages=["flash"]) in render("status", report)
    assert bool(report["retcode"]) == bool(dead)


@pytest.mark.parametrize(
    ("mounts", "servers"),
    [
        (MOUNTS, ["192.0.2.50"]),
        (MOUNTS.replace("/srv/nas ", "/srv/na "), None),
        (MOUNTS + "/dev/sdb1 /srv/nas/archive xfs rw 0 0\n", None),
    ],
    ids=["below the mount", "a similar name", "a local disk on top"],
)
def test_a_directory_is_on_the_server_of_its_mount(mounts, servers):
    fact = describe_servers("pve1", DIRECTORY, mounts=mounts)
    assert fact["storages"].get("archive", {}).get("servers") == servers
    assert fact["unlocated"] == ([] if servers else ["archive"])


def test_lvm_is_on_the_network_of_its_iscsi_storage_which_may_have_a_second_path():
    backend, tree = site_with(LVM_ON_ISCSI, dead={"third"})
    cluster = backend.gather()[0].toward(backend.request.layout)
    assert find_usage(cluster)["third"].storages == {"san", "disks"}
    assert find_unlocated_storages(cluster) == []
    assert format_message("user/iscsi-storage", storage="disks") in render("status", judge(backend, tree))


@pytest.mark.parametrize(
    ("text", "servers"),
    [
        ("nfs: a\n\tserver 10.0.0.1\n\n\tdisable\n", {"a": ["10.0.0.1"]}),
        ("nfs: a\n\n\tserver 10.0.0.1\n", {"a": []}),
        ("nfs: a\n# note\n \n\tserver 10.0.0.1\n", {"a": ["10.0.0.1"]}),
        ("nfs: a\n\tserver 10.0.0.1\nnfs: b\n\tserver 10.0.0.2\n", {"a": ["10.0.0.1"]}),
    ],
    ids=["stray disable", "stray server", "comment and spaces", "header without an empty line"],
)
def test_only_an_empty_line_ends_a_section(text, servers):
    assert {name: row.servers for name, row in storage.parse_storages(text, "pve1").items()} == servers


@pytest.mark.parametrize(
    ("section", "retcode"),
    [
        ("pbs: store\n\tserver 192.0.2.50\n", 0),
        ("dir: store\n\tpath /mnt/usb\n\tcontent iso,backup\n", 0),
        ("zfspool: store\n\tpool tank\n\tcontent rootdir\n", 1),
        ("nfs: store\n\tserver 192.0.2.50\n", 1),
    ],
    ids=["backup server", "backup disk", "containers", "default content"],
)
def test_status_names_any_inactive_storage_and_fails_if_it_is_for_disks(section, retcode):
    backend, tree = site_with(section)
    answer_with(backend, "pve2", {"storages": {"store": False}})
    observed = checks.add_exit_facts(backend.request, backend, backend.gather()[0])
    report = status.build_status("prod", parse_pillar(tree), observed, [])
    assert format_message("storage-inactive", storage="store", nodes=["pve2"]) in report["verdict"]["text"]
    assert report["retcode"] == retcode


def test_an_inactive_storage_fails_status_if_no_node_can_say_what_it_is_for():
    backend, tree = site_with("nfs: store\n\tserver 192.0.2.50\n")
    answer_with(backend, "pve2", {"storages": {"store": False}})
    observed = checks.add_exit_facts(backend.request, backend, backend.gather()[0])
    for node in observed.answered.values():
        del node.servers["for_disks"]
    assert status.build_status("prod", parse_pillar(tree), observed, [])["retcode"] == 1


def test_the_states_of_the_enabled_storages_are_read():
    assert storage.parse_states(STATUS) == {"flash": False, "local": True}
    with pytest.raises(OutputError):
        storage.parse_states("ipcc_send_rec[1] failed: Connection refused\n")


def test_a_failover_succeeds_and_names_the_storage_that_proxmox_reports_as_inactive():
    backend, _tree = site_with(PLUGIN, layout="degraded", dead={"vrack"})
    answer_with(backend, "pve2", {"storages": storage.parse_states(STATUS)})
    screen = ProgressScreen(lambda text: None, lambda: backend.clock)
    report = failover.FailoverRun(
        backend.request, backend, screen, "salt-run corosync.failover", by="root"
    ).run_all()
    assert report["retcode"] == 0
    assert list_findings(report, "storage-inactive") == [{"storage": "flash", "nodes": ["pve2"]}]
    assert format_message("storage-inactive", storage="flash", nodes=["pve2"]) in render("failover", report)


@pytest.mark.parametrize(
    ("part", "codes"),
    [
        ({"storages": {"flash": False}}, ["storage-inactive"]),
        ({"storages": None, "problems": {"storages": "no answer in time"}}, ["storage-unknown"]),
        ({"storages": None}, []),
    ],
    ids=["inactive", "pvesm hangs", "an older release"],
)
def test_status_warns_of_a_storage_and_fails_only_for_an_inactive_one(part, codes):
    backend, tree = site_with(PLUGIN)
    answer_with(backend, "pve2", part)
    observed = checks.add_exit_facts(backend.request, backend, backend.gather()[0])
    report = status.build_status("prod", parse_pillar(tree), observed, [])
    warnings = [item for item in report["findings"] if item["code"].startswith("storage-")]
    assert [item["code"] for item in warnings] == codes
    assert all(item["text"] in render("status", report) for item in warnings)
    assert report["retcode"] == ("storage-inactive" in codes)


@pytest.mark.parametrize(
    ("user", "is_needed"),
    [
        ({}, False),
        ({"storage_cfg": "nfs: nas\n\tserver 10.70.0.50\n"}, True),
        ({"ceph_conf": "[global]\ncluster_network = 10.70.0.0/24\n"}, True),
        ({"arbiter": "10.70.0.60"}, True),
        ({"datacenter": {"migration": {"network": "10.70.0.0/24"}}}, True),
        ({"in_pillar": True}, True),
    ],
    ids=["unused", "NFS", "Ceph", "arbiter", "migration", "failover"],
)
def test_an_address_is_needed_at_boot_if_anything_uses_its_network(user, is_needed):
    backend, tree = site_with("")
    observed = backend.gather()[0]
    node = observed.nodes["pve2"]
    address = tree["nodes"]["pve2"]["addresses"]["public"] if "in_pillar" in user else "10.70.0.2"
    files = {key: value for key, value in user.items() if key not in ("datacenter", "in_pillar")}
    node = node.with_facts(
        addresses=node.facts["addresses"] | {"eno9": ["10.70.0.2/24"]},
        servers=describe_servers("pve2", **files),
        datacenter=user.get("datacenter", {}),
        next_boot=node.next_boot | {"addresses": {address: {"fate": "lost", "cause": "absent", "names": []}}},
    )
    report = status.build_status("prod", parse_pillar(tree), observed.with_nodes(node), [])
    assert [row["nodes"] for row in list_findings(report, "next-start")] == [["pve2"]] * is_needed
    assert report["verdict"]["kind"] == ("next-start" if is_needed else "healthy")
