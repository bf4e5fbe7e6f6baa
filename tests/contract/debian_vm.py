"""Virtual machines with the kernel and the tools of Debian 13, under software emulation.

Not every machine that runs the tests has bonds, Open vSwitch, ZFS or LVM in its kernel. A virtual machine has
no network, and its disk is thrown away.
"""

import hashlib
import json
import re
import shutil
import tempfile
from dataclasses import dataclass
from pathlib import Path

from lab import host, pve, root
from lab.patience import patient
from lab.shell import run

SUITE = "trixie"
PACKAGES = "linux-image-amd64,python3,kmod,procps"
INIT = """#!/bin/sh
export PATH=/usr/sbin:/usr/bin
mount -o remount,rw /
mount -t tmpfs none /run
mkdir /run/lock
{startup}
python3 /project/program.py </project/input.json
echo o >/proc/sysrq-trigger
sleep 60
"""


@dataclass(frozen=True)
class Image:
    """What a machine has besides the kernel and Python."""

    packages: str
    startup: tuple[str, ...]  #: shell commands


NETWORK = Image(
    "ifupdown2,openvswitch-switch,iproute2,ethtool",
    (
        "modprobe -a bonding 8021q bridge veth openvswitch",
        "/usr/share/openvswitch/scripts/ovs-ctl start --system-id=random",
    ),
)
#: Debian ships ZFS as source, which DKMS compiles during the installation.
STORAGE = Image(
    "linux-headers-amd64,zfs-dkms,zfsutils-linux,lvm2,thin-provisioning-tools,udev",
    ("/usr/lib/systemd/systemd-udevd --daemon", "modprobe -a zfs dm-thin-pool loop"),
)


def provide_root(image):
    """Return the machine's files, which are built once."""
    packages = f"{PACKAGES},{image.packages}"
    digest = hashlib.sha256(f"{SUITE} {packages} {root.MIRROR}".encode()).hexdigest()[:12]
    target = host.CACHE / f"vm-{SUITE}-{digest}"
    if not target.is_dir():
        host.CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=host.CACHE, prefix=".vm-") as scratch:
            Path(scratch).chmod(0o755)  # apt downloads as a user of its own
            options = ["--variant=minbase", f"--keyring={host.KEYRING}", f"--include={packages}"]
            options.append("--components=main,contrib")
            options += [f"--aptopt={line}" for line in root._apt_settings()]
            run(["mmdebstrap", *options, SUITE, f"{scratch}/root", root.MIRROR], timeout=patient(1800))
            Path(scratch, "root").rename(target)
    return target


def run_program(image, program, data, scratch, timeout):
    """Run a Python program as root in the machine; return what it printed after ``RESULT``, as JSON.

    It reads ``data`` as JSON on its standard input, and can import the project's package.
    The stand-ins are in ``/project/standins``.
    ``console.log`` in the scratch folder shows its progress.
    """
    base = provide_root(image)
    files = scratch / "root"
    run(["cp", "-a", "--reflink=auto", base, files], timeout=patient(300))
    shutil.copytree(host.REPO / "_utils/pve_corosync", files / "project/pve_corosync")
    shutil.copytree(pve.STANDINS, files / "project/standins")
    shutil.copy(program, files / "project/program.py")
    (files / "project/input.json").write_text(json.dumps(data))
    (files / "project/init").write_text(INIT.format(startup="\n".join(image.startup)))
    (files / "project/init").chmod(0o755)
    disk = scratch / "disk"
    run(["mke2fs", "-q", "-t", "ext4", "-d", files, disk, "3G"], timeout=patient(300))
    shutil.rmtree(files)
    console = scratch / "console.log"
    command = ["qemu-system-x86_64", "-accel", "tcg", "-m", "1024", "-nic", "none", "-no-reboot"]
    command += ["-display", "none", "-serial", f"file:{console}"]
    command += ["-kernel", next(base.glob("boot/vmlinuz-*")), "-initrd", next(base.glob("boot/initrd.img-*"))]
    command += ["-drive", f"file={disk},if=virtio,format=raw"]
    command += ["-append", "root=/dev/vda console=ttyS0 loglevel=1 panic=-1 init=/project/init"]
    try:
        run(command, timeout=timeout)
    finally:
        disk.unlink()
    return parse_results(console.read_text(errors="replace"))


def parse_results(printed):
    results = [json.loads(text) for text in re.findall(r"RESULT (.*)", printed)]
    assert results, printed[-3000:]
    return results
