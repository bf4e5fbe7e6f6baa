"""The comparison of a running VM's disks with its file, after a disk move has failed."""

import contextlib
import json

import pytest
from pve_corosync.node import moved_disks, processes
from pve_corosync.tools import tasks

from tests.support.fakes.qemu_node import Target, end_task
from tests.support.fakes.transfer_node import AGE

pytestmark = pytest.mark.slow

OLD, NEW = "/dev/zvol/tank/vm-100-disk-0", "/mnt/bulk/images/100/vm-100-disk-0.raw"
RBD = "rbd:ceph/vm-100-disk-0:conf=/etc/pve/ceph.conf:id=admin:keyring=/etc/pve/priv/ceph/ceph.keyring"


def describe_blockdev(**protocol):
    tree = {"throttle-group": "throttle-drive-scsi0", "driver": "throttle", "file": {"driver": "raw"}}
    tree["file"]["file"] = protocol
    return {"device": "", "inserted": {"node-name": "drive-scsi0", "file": f"json:{json.dumps(tree)}"}}


def describe_drive(name):
    return {"device": "drive-scsi0", "inserted": {"node-name": "#block121", "file": name}}


def compare(node, block, path=OLD):
    node.file("run/qemu-server/100.query-block", json.dumps([block, {"device": "", "qdev": "ide2"}]))
    node.tool("pvesm", f"echo '{path}'")
    return node.salt["pve_guests.moved_disks"]()


@pytest.fixture
def node(tmp_path_factory, monkeypatch):
    with contextlib.closing(Target(tmp_path_factory.mktemp("vm"), monkeypatch)) as world:
        drives = "scsi0: tank:vm-100-disk-0,size=8G\ntpmstate0: tank:vm-100-disk-1\nide2: none,media=cdrom\n"
        world.place_vm("pve1", f"{drives}\n[PENDING]\nscsi0: tank:vm-100-disk-2\n")
        world.start_qemu("running", row="")
        yield world


@pytest.mark.parametrize(
    ("block", "path", "used"),
    [
        (describe_drive(OLD), OLD, None),
        (describe_drive(f"zeroinit:{OLD}"), OLD, None),
        (describe_drive(NEW), OLD, NEW),
        (describe_blockdev(driver="host_device", filename=OLD), OLD, None),
        (describe_blockdev(driver="file", filename=NEW), OLD, NEW),
        (describe_blockdev(driver="rbd", pool="ceph", image="vm-100-disk-0"), RBD, None),
        (describe_blockdev(driver="rbd", pool="ssd", image="vm-100-disk-0"), RBD, "rbd:ssd/vm-100-disk-0"),
        (
            describe_blockdev(driver="iscsi", portal="nas", target="iqn.a:b", lun=0),
            "iscsi://nas/iqn.a:b/0",
            None,
        ),
    ],
)
def test_qemus_volume_is_compared_with_the_one_in_the_file(node, block, path, used):
    end_task(node)
    disks = [{"drive": "scsi0", "volume": "tank:vm-100-disk-0", "path": used}] if used else []
    assert compare(node, block, path) == {"100": {"disks": disks, "error": ""}}
    assert node.calls("pvesm") == ["pvesm path tank:vm-100-disk-0"]


@pytest.mark.parametrize(
    "task",
    [{"status": "OK"}, {"status": "WARNINGS: 1"}, {"ago": AGE + 60}, {"kind": "qmclone"}, {"guest": 101}],
)
def test_only_a_move_that_has_failed_since_qemus_start_is_examined(node, task):
    end_task(node, **task)
    assert compare(node, describe_drive(NEW)) == {} and not node.calls("pvesm")


def test_a_wrong_volume_outlasts_the_rotation_of_the_index(node):
    end_task(node, index=f"{tasks.INDEX}.1")
    assert moved_disks.list_suspects(processes.ProcessTable()) == ["100"] and not node.calls()
    first = compare(node, describe_drive(NEW))
    end_task(node, "OK", index=f"{tasks.INDEX}.1")
    assert compare(node, describe_drive(NEW)) == first and first["100"]["disks"]


@pytest.mark.parametrize("fault", ["unknown driver", "no monitor", "no file", "pvesm fails"])
def test_what_cannot_be_compared_is_not_known(node, fault):
    end_task(node)
    compare(node, describe_blockdev(driver="nvme") if fault == "unknown driver" else describe_drive(OLD))
    if fault == "no monitor":
        (node.folder / "100.qmp").unlink()
    elif fault == "no file":
        node.config.unlink()
    elif fault == "pvesm fails":
        node.tool("pvesm", "exit 2")
    row = node.salt["pve_guests.moved_disks"]()["100"]
    assert row["error"] and not row["disks"]
