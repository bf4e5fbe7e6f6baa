"""A failed disk move, its printed remedy, and a migration's export, on a real QEMU in software emulation.

The test plays ``qm``, with the monitor commands of PVE/QemuServer/BlockJob.pm.
"""

import contextlib
import json
import shlex
import shutil
import socket
import subprocess

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.node import incoming_vms, processes
from pve_corosync.verification.receives import check_moved_disks

from tests.support.fakes._pve_world import until
from tests.support.fakes.qemu_node import Target, end_task

QEMU, IMG, IO = "qemu-system-x86_64", "qemu-img", "qemu-io"
pytestmark = pytest.mark.nightly


class Vm:
    """VM 100, whose disk is on the storage ``a`` at first."""

    def __init__(self, node, option, image_format, *more):
        self.node, self.option, self.format = node, option, image_format
        self.name_in_file("a")
        disk = f"file={self.allocate('a')},if=none,id=drive-scsi0,format={image_format}"
        if option == "-blockdev":
            top = {"driver": "throttle", "node-name": "drive-scsi0", "throttle-group": "limits"}
            disk = json.dumps(top | {"file": self.describe("a")})
        node.folder.mkdir(parents=True)
        argv = f"{QEMU} -accel tcg -m 32 -nodefaults -display none -object throttle-group,id=limits".split()
        argv += [
            "-pidfile",
            node.folder / "100.pid",
            "-qmp",
            f"unix:{node.folder}/100.qmp,server=on,wait=off",
        ]
        argv += [option, disk, "-device", "virtio-scsi-pci", "-device", "scsi-hd,drive=drive-scsi0,id=scsi0"]
        self.process = subprocess.Popen([*argv, *more], start_new_session=True)
        node.children.append(self.process)
        (node.root / f"proc/{self.process.pid}").symlink_to(f"/proc/{self.process.pid}")
        assert until((node.folder / "100.qmp").exists)
        self.call("query-status")

    def locate(self, storage):
        return self.node.root / f"{storage}/vm-100-disk-0.{self.format}"

    def allocate(self, storage):
        self.locate(storage).parent.mkdir()
        subprocess.run([IMG, "create", "-q", "-f", self.format, self.locate(storage), "4M"], check=True)
        return str(self.locate(storage))

    def describe(self, storage):
        file = {"driver": "file", "filename": str(self.locate(storage))}
        return {"driver": self.format, "node-name": storage, "file": file}

    def name_in_file(self, storage):
        self.node.place_vm("pve1", f"scsi0: {storage}:100/{self.locate(storage).name}\n")
        self.node.tool("pvesm", f"echo {self.locate(storage)}")

    def call(self, command, arguments=None):
        requests = [
            {"execute": "qmp_capabilities"},
            {"execute": command, "arguments": arguments or {}, "id": 1},
        ]
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(30)
            monitor.connect(str(self.node.folder / "100.qmp"))
            monitor.sendall("".join(map(json.dumps, requests)).encode())
            with monitor.makefile("rb") as lines:
                return next(row for row in map(json.loads, lines) if "id" in row)["return"]

    def mirror(self, source, target):
        job = {"job-id": "move", "device": "drive-scsi0", "sync": "full"}
        path = self.allocate(target)
        if self.option == "-drive":
            self.call("drive-mirror", job | {"target": path, "mode": "existing", "format": self.format})
        else:
            self.call("blockdev-add", self.describe(target))
            self.call("blockdev-mirror", job | {"target": target, "replaces": source})
        assert until(lambda: self.call("query-block-jobs")[0]["ready"])
        self.call("block-job-complete", {"device": "move"})
        assert until(lambda: not self.call("query-block-jobs"))

    def write(self, offset):
        self.call("human-monitor-command", {"command-line": f'qemu-io -d scsi0 "write -P 66 {offset} 64k"'})

    def list_commands(self):
        node = Node("pve1", {"moved_disks": self.node.salt["pve_guests.moved_disks"]()})
        return [item["command"] for item in check_moved_disks(Cluster({"pve1": node}), "pve1")]


@pytest.fixture
def node(tmp_path_factory, monkeypatch):
    with contextlib.closing(Target(tmp_path_factory.mktemp("vm"), monkeypatch)) as world:
        yield world


@pytest.mark.parametrize("option", ["-drive", "-blockdev"])
@pytest.mark.parametrize("image_format", ["raw", "qcow2"])
def test_the_printed_remedy_saves_what_a_vm_has_written_to_a_deleted_volume(node, option, image_format):
    vm = Vm(node, option, image_format)
    end_task(node)
    assert vm.list_commands() == []
    vm.mirror("a", "b")
    shutil.rmtree(vm.locate("b").parent)
    vm.write("0")

    (command,) = vm.list_commands()
    *preparation, move = shlex.split(command)[-1].split(" && ")
    for step in preparation:
        subprocess.run(shlex.split(step), check=True)
    assert move == "qm disk move 100 scsi0 STORAGE"
    vm.mirror("b", "c")
    vm.name_in_file("c")

    assert vm.list_commands() == []
    vm.write("64k")
    vm.process.terminate()
    vm.process.wait()
    subprocess.run([IO, "-f", image_format, "-c", "read -q -P 66 0 128k", vm.locate("c")], check=True)


@pytest.mark.parametrize("option", ["-drive", "-blockdev"])
def test_the_disk_that_a_migration_writes_is_known_by_its_export(node, option):
    vm = Vm(node, option, "raw", "-incoming", f"unix:{node.root}/migrate")
    process = processes.find_process(vm.process.pid)
    assert incoming_vms.find_half_written(process, "100") == {}
    vm.call("nbd-server-start", {"addr": {"type": "unix", "data": {"path": f"{node.root}/nbd"}}})
    top = vm.call("query-block")[0]["inserted"]["node-name"]
    vm.call("block-export-add", {"id": "drive-scsi0", "node-name": top, "writable": True, "type": "nbd"})
    assert incoming_vms.find_half_written(process, "100") == {"a:100/vm-100-disk-0.raw": ""}
