"""A node with the QEMU of a VM, which ``fake_qemu`` plays."""

import os
import sys
import time
from pathlib import Path

from pve_corosync.node import files
from pve_corosync.tools import tasks

from tests.support.fakes import fake_qemu
from tests.support.fakes._pve_world import put
from tests.support.fakes.transfer_node import (
    LOGIN,
    NOTHING,
    TransferNode,
    format_row,
)

#: a row of /proc/net/unix, as Linux 6 prints it.
UNIX = "0000000095be33fc: 00000002 00000000 00010000 0001 01 {inode} /run/qemu-server/100.migrate\n"
ERROR = "storage migration failed: unable to open file '/etc/pve/…' - Permission denied"
#: ``qm stop VMID --skiplock --migratedfrom NODE`` (``vm_stop`` in PVE/QemuServer.pm).
QM_STOP = """
cd "$WORLD/root"
[ -e "etc/pve/nodes/$5/qemu-server/$2.conf" ] || { echo "Configuration file does not exist" >&2; exit 2; }
kill "$(cat "run/qemu-server/$2.pid")"
"""


class Target(TransferNode):
    """pve1 with the QEMU of VM 100. Its tunnel from pve2 is silent, and pve2 runs no migration."""

    def __init__(self, path, monkeypatch):
        super().__init__(path, monkeypatch)
        assert self.salt["pvesr.stalled"]() == []  # loads the modules, which set files.root
        monkeypatch.setattr(files, "root", lambda: str(self.root))
        (self.pve / "priv").mkdir()
        self.folder = self.root / "run/qemu-server"
        self.place_vm("pve2")
        self.run_on_peer()
        self.file("own", format_row(22, 40002))
        self.tool("qm", QM_STOP)

    def place_vm(self, node, more=""):
        for path in self.pve.glob("nodes/*/qemu-server/100.conf"):
            path.unlink()
        self.place_guest(node)
        self.config = self.file(f"etc/pve/nodes/{node}/qemu-server/100.conf", f"memory: 64\n{more}")

    def start_qemu(self, states="inmigrate", table="unix", row=UNIX, login=LOGIN, name="kvm", vmid="100"):
        self.file(f"run/qemu-server/{vmid}.states", states)
        self.file(f"run/qemu-server/{vmid}.query-block-exports", "[]")
        put(self.bin / name, f"#!{sys.executable}\n{Path(fake_qemu.__file__).read_text()}", 0o755)
        qemu = self.start([name, str(self.folder), vmid], env=os.environ | login)[0]
        self.inode = int(qemu.stdout.readline())
        self.file(f"proc/net/{table}", row.format(inode=self.inode))
        return qemu

    def was_asked(self):
        return (self.folder / "100.asked").exists()

    def spares(self, qemu):
        """Return whether no function lists the QEMU as hanging, and none ends it."""
        answers = [self.salt[f"pvesr.{name}"]() for name in ("stalled", "end_stalled", "end_orphans")]
        return answers == [[], NOTHING, {"ended": [], "left": []}] and qemu.poll() is None


def end_task(node, status=ERROR, ago=60, kind="qmmove", guest=100, index=tasks.INDEX):
    ended = int(time.time()) - ago
    node.file(index, f"UPID:pve1:00001267:0A:{ended - 9:08X}:{kind}:{guest}:root@pam: {ended:08X} {status}\n")
