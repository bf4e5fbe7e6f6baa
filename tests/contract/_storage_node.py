"""The node of ``test_storage.py``. It plays the scenarios on its standard input, and prints what it saw.

It creates pools and kills receivers, so it runs in a virtual machine or in namespaces of its own.
``pvesm`` is always the stand-in, which calls the ``zfs`` on PATH as Proxmox's does.
"""

import contextlib
import json
import os
import random
import subprocess
import sys
import time
import traceback
from pathlib import Path
from unittest import mock

from pve_corosync.node import incoming_vms, storages, transfers
from pve_corosync.node.processes import ProcessTable
from pve_corosync.tools import zfs

STORAGE = "local-zfs"
POOL = "rpool/data"
SIZE = 2**20
BASE = "__replicate_100-0_1000__"
NEXT = "__replicate_100-0_2000__"
#: what a disk can hold, by name; none of it can be compressed.
CONTENTS = {name: random.Random(name).randbytes(SIZE) for name in ("base", "manual", "next", "guest")}
SETTINGS = json.load(sys.stdin)
PVESM = f"{SETTINGS['standins']}/pvesm"


def run(*argv):
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE).stdout


def read_error(*argv, stream=b""):
    """Return the first line of a command's complaint, "" if it succeeds."""
    done = subprocess.run(argv, input=stream, check=False, capture_output=True)
    return done.stderr.decode().splitlines()[0] if done.returncode else ""


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, condition
        time.sleep(0.1)


def find_volumes(kind="zfspool", place=POOL):
    return storages.find_volumes({STORAGE: {"type": kind, "place": place, "nodes": None}})[STORAGE]


def create_device(name):
    run("truncate", "--size=256M", f"/var/{name}")
    return run("losetup", "--find", "--show", f"/var/{name}").decode().strip()


class Disk:
    """A zvol, or the file that stands in for it."""

    def __init__(self, name="vm-100-disk-0"):
        self.volume = f"{STORAGE}:{name}"
        self.dataset = f"{POOL}/{name}"
        self.path = Path(
            f"/dev/zvol/{POOL}" if SETTINGS["is_real"] else f"/var/lib/lab-volumes/{STORAGE}", name
        )

    def create(self):
        if SETTINGS["is_real"]:
            run("zfs", "create", "-s", "-V", str(SIZE), self.dataset)
        else:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            self.path.touch()

    def destroy(self):
        wait_until(lambda: "busy" not in read_error("zfs", "destroy", "-r", self.dataset))  # udev opens it

    def open(self):
        wait_until(self.path.exists)
        return self.path.open("r+b", buffering=0)

    def write(self, content, snapshot=None):
        with self.open() as file:
            file.write(CONTENTS[content])
            os.fsync(file.fileno())
        if snapshot:
            run("zfs", "snapshot", f"{self.dataset}@{snapshot}")
        elif SETTINGS["is_real"]:
            run("zpool", "sync")  # ``written`` lags by up to one transaction group

    def describe(self):
        """Return the name of its content, and its snapshots."""
        with self.open() as file:
            data = file.read()
        content = next((name for name in CONTENTS if CONTENTS[name] == data), "damaged")
        return [content, self.list_snapshots()]

    def list_snapshots(self):
        names = [name.partition("@") for name in storages.read_snapshots().split()]
        return [label for dataset, _, label in names if dataset == self.dataset]

    def find(self):
        return find_volumes().get(self.volume)

    def exists(self):
        return not read_error("zfs", "list", "-H", "-o", "name", self.dataset)

    def is_receiving_after(self, snapshot):
        rows = run("zfs", "list", "-H", "-t", "volume,snapshot", "-o", "name,inconsistent,clones").decode()
        row = f"{self.dataset}@{snapshot}\t0\t{self.dataset}/%recv" if snapshot else f"{self.dataset}\t1\t-"
        return row in rows.splitlines()

    def receive(self, stream):
        return read_error("zfs", "recv", "-F", "--", self.dataset, stream=STREAMS[stream])

    @contextlib.contextmanager
    def strand_receiver(self, stream, arrived):
        """Feed ``pvesm import`` until the middle of a snapshot. Its connection ends with the block.

        :param arrived: the last snapshot that the volume has whole by then, or "".
        """
        command = [PVESM, "import", self.volume, "zfs", "-", "-with-snapshots", "1", "-snapshot", NEXT]
        if stream == "increment":
            command += ["-base", BASE]
        missing = 0.5 if arrived == "manual" else 1.5
        with subprocess.Popen(command, stdin=subprocess.PIPE) as receiver:
            receiver.stdin.write(STREAMS[stream][: -int(missing * SIZE)])
            receiver.stdin.flush()
            wait_until(lambda: self.is_receiving_after(arrived))
            yield


def record_streams():
    """Return the streams of a disk with two replications, and an administrator's snapshot between them."""
    source = Disk("vm-999-disk-0")
    source.create()
    source.write("base", BASE)
    source.write("manual", "manual")
    source.write("next", NEXT)
    streams = {
        "base": run("zfs", "send", "-Rp", f"{source.dataset}@{BASE}"),
        "increment": run("zfs", "send", "-Rp", "-I", BASE, f"{source.dataset}@{NEXT}"),
    }
    run("zfs", "destroy", f"{source.dataset}@{BASE}")
    streams["first copy"] = run("zfs", "send", "-Rp", f"{source.dataset}@{NEXT}")
    source.destroy()
    return streams


def end_receive():
    ((receiver, transfer),) = transfers.find_imports(ProcessTable()).items()
    transfers.end_receive(receiver, transfer["volume"])


def use_replica(disk):
    disk.receive("base")
    yield "untouched", disk.find()
    disk.write("guest")
    yield "written", disk.find()
    run("zfs", "snapshot", f"{disk.dataset}@later")
    yield "snapshotted", disk.find()
    yield "absent pool", find_volumes(place="absent/data")


def lose_connection(disk):
    disk.receive("base")
    with contextlib.ExitStack() as guest, disk.strand_receiver("increment", BASE):
        yield "inventory", disk.find()
        yield "next send", disk.receive("increment")
        yield "deleting the base", read_error("zfs", "destroy", f"{disk.dataset}@{BASE}")
        guest.enter_context(disk.open())
        disk.write("guest", "later")
    yield "disk", disk.describe()


def end_under_guest(disk, arrived):
    disk.receive("base")
    with contextlib.ExitStack() as guest, disk.strand_receiver("increment", arrived):
        yield "before", disk.find()
        guest.enter_context(disk.open())
        disk.write("guest")
        end_receive()
        yield "after", disk.find()
    yield "disk", disk.describe()


def end_and_repeat(disk, arrived):
    disk.receive("base")
    with disk.strand_receiver("increment", arrived):
        end_receive()
        yield "next send", disk.receive("increment")
    yield "disk", disk.describe()


def interrupt_first_copy(disk, arrived, is_ended):
    with disk.strand_receiver("first copy", arrived):
        yield "inventory", disk.find()
        if is_ended:
            end_receive()
    yield "disk", disk.describe() if disk.exists() else None


def repeat_migration(disk, is_ended):
    """A migration is cut off before its first data, so its repeat takes the same name."""
    options = "-with-snapshots 0 -snapshot __migration__ -delete-snapshot __migration__ -allow-rename 1"
    command = [PVESM, "import", disk.volume, "zfs", "-", *options.split()]
    login = {"SSH_CONNECTION": "10.66.0.1 40000 10.66.0.2 22", "SSH_TTY": ""}
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=os.environ | login):
        wait_until(lambda: any("recv" in argv for argv in ProcessTable().read_commands("zfs").values()))
        yield "repeat", disk.receive("base")
        if SETTINGS["is_real"]:
            run("udevadm", "settle")  # udev holds a new volume open, which would keep it from being destroyed
        if is_ended:
            end_receive()
    yield "disk", disk.describe() if disk.exists() else None


def roll_back_under_qemu(disk):
    """A migration's QEMU has the replica open, and its last writes are still in the page cache."""
    disk.receive("base")
    snapshot = zfs.find_rollback_snapshot(storages.read_snapshots(), disk.dataset, before=1500)
    yield "untouched", incoming_vms._is_written(snapshot)
    disk.write("guest")
    yield "written", incoming_vms._is_written(snapshot)
    with disk.open() as file, mock.patch.object(incoming_vms, "_is_waiting"):
        file.write(CONTENTS["next"])
        incoming_vms.roll_back(mock.Mock(), "100", snapshot)
    yield "rolled back", incoming_vms._is_written(snapshot)
    yield "disk", disk.describe()


def use_subvolume(_disk):
    subvolume = Disk("subvol-101-disk-0")
    run("zfs", "create", subvolume.dataset)
    run("zfs", "snapshot", f"{subvolume.dataset}@{BASE}")
    yield "untouched", subvolume.find()
    Path("/", subvolume.dataset, "file").write_bytes(CONTENTS["guest"])
    run("zpool", "sync")
    yield "written", subvolume.find()


def export_pool(_disk):
    run("zpool", "create", "tank", create_device("tank"))
    yield "imported", [storages.list_importable_pools(), find_volumes(place="tank")]
    run("zpool", "export", "tank")
    yield "exported", [storages.list_importable_pools(), find_volumes(place="tank")]


def create_logical_volumes(_disk):
    yield "no group", find_volumes("lvm", "pve")
    run("vgcreate", "pve", create_device("pve"))
    yield "empty group", find_volumes("lvm", "pve")
    run("lvcreate", "--size=4M", "--name=vm-100-disk-0", "pve")
    yield "thick", find_volumes("lvm", "pve")
    yield "no thin pool", find_volumes("lvmthin", "pve/data")
    run("lvcreate", "--size=32M", "--thinpool=data", "--virtualsize=4M", "--name=vm-101-disk-0", "pve")
    yield "thin", find_volumes("lvmthin", "pve/data").get(f"{STORAGE}:vm-101-disk-0")
    run("vgchange", "--activate=n", "pve")
    yield "inactive", find_volumes("lvmthin", "pve/data").get(f"{STORAGE}:vm-101-disk-0")


def play(scenario, *arguments):
    disk = Disk()
    seen = {}
    try:
        seen.update(globals()[scenario](disk, *arguments))
    except Exception:  # the other scenarios still count
        seen["error"] = traceback.format_exc()
    disk.destroy()
    return seen


if SETTINGS["is_real"]:
    run("zpool", "create", "rpool", create_device("rpool"))
    run("zfs", "create", POOL)
STREAMS = record_streams()
for call in SETTINGS["scenarios"]:
    print("RESULT", json.dumps(play(*call)), flush=True)
