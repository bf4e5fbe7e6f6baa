"""A VM's offline migration (PVE/QemuMigrate.pm), and ``startall`` (PVE/API2/Nodes.pm)."""

import json
import re
import subprocess
import time
from pathlib import Path

from ha_lib.common import NODE, PVE, found_in, quorate
from ha_lib.guests import get_pid_file

from storage_lib import transfer
from storage_lib.transfer import Failure, Log

LOCK = "lock: migrate\n"
#: seconds after the start of a VM without ``startup: up=``.
START_DELAY_S = 3


def migrate(vmid: str, target: str, log: Log) -> None:
    config = PVE / f"nodes/{NODE}/qemu-server/{vmid}.conf"
    text = config.read_text()
    if LOCK in text:
        raise Failure("VM is locked (migrate)")
    settings = (PVE / "datacenter.cfg").read_text() if (PVE / "datacenter.cfg").exists() else ""
    limit = re.search(r"(?m)^bwlimit:.*migration=(\d+)", settings)
    address = json.loads((PVE / ".members").read_text())["nodelist"][target]["ip"]
    network = address if re.search(r"(?m)^migration:.*insecure", settings) else ""
    ssh = ["/usr/bin/ssh", "-e", "none", "-o", "BatchMode=yes", "-o", f"HostKeyAlias={target}"]
    ssh += ["-o", f"UserKnownHostsFile={PVE}/nodes/{target}/ssh_known_hosts", f"root@{address}"]
    volumes = re.findall(r"(?m)^scsi\d+: ([^,\n]+)", text)
    log(f"starting migration of VM {vmid} to node '{target}' ({address})")
    config.write_text(text + LOCK)
    try:
        rate = int(limit[1]) * 1024 / 1e6 if limit else 0
        names = {volume: transfer.migrate_volume(ssh, volume, rate, network, log) for volume in volumes}
    except Failure:
        config.write_text(text)
        raise
    for old, new in names.items():
        text = text.replace(old, new)
    config.write_text(text + LOCK)
    config.rename(Path(str(config).replace(f"/{NODE}/", f"/{target}/")))
    for volume in volumes:
        subprocess.run(["zfs", "destroy", "-r", transfer.name_dataset(volume)], check=True)
    transfer.check_exit("qm unlock", subprocess.run([*ssh, "qm", "unlock", vmid], check=False).returncode)
    log("migration finished successfully")


def unlock(vmid: str) -> None:
    config = PVE / f"nodes/{NODE}/qemu-server/{vmid}.conf"
    config.write_text(config.read_text().replace(LOCK, ""))


def start_all(log: Log) -> None:
    """Start the VMs that have ``onboot``. It waits for quorum once, and dies if that is gone later."""
    while not quorate():
        time.sleep(1)
    configs = {path.stem: path.read_text() for path in found_in(f"nodes/{NODE}/qemu-server/*.conf")}
    for vmid, text in configs.items():
        if not re.search(r"(?m)^onboot: 1", text):
            continue
        if not quorate():
            raise Failure("cluster not ready - no quorum?")
        pid_file = get_pid_file(f"vm:{vmid}")
        if not pid_file.exists():
            log(f"Starting VM {vmid}")
            pid_file.parent.mkdir(exist_ok=True)
            pid_file.touch()
            delay = re.search(r"(?m)^startup:.*up=(\d+)", text)
            time.sleep(int(delay[1]) if delay else START_DELAY_S)
