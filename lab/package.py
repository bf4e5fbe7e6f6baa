"""This project as a package on the machines of a lab, installed as docs/install.md describes."""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from lab import host
from lab.shell import run
from lab.state import MASTER

if TYPE_CHECKING:
    from lab.cluster import Lab

#: where the disk of each machine has the wheel.
FOLDER = "/root/wheel"


def build_wheel(folder: Path) -> Path:
    """Build the wheel in a folder, from a copy: a build leaves files beside its sources."""
    source = folder / "source"
    ignored = shutil.ignore_patterns(".*", "__pycache__", "tests", "lab", "artifacts", "build", "*.egg-info")
    shutil.copytree(host.REPO, source, symlinks=True, ignore=ignored)
    run([sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "-w", folder, source], timeout=300)
    (wheel,) = folder.glob("*.whl")
    return wheel


def install(lab: Lab) -> None:
    """Install the wheel on all machines, have the master serve its states, and restart Salt."""
    for machine in lab.record.machines():
        command = ["/opt/salt/bin/pip", "install", "-q", "--no-index", "--no-deps", "-f", FOLDER]
        lab.exec(machine, [*command, "saltext.pve-corosync"], timeout=120, check=True)
    about = json.loads(lab.salt_run("--out=json", "corosync.about", check=True).stdout)
    roots = {"file_roots": {"base": ["/srv/salt", about["states"]]}}
    lab.exec(MASTER, ["mkdir", "-p", "/etc/salt/master.d"], check=True)
    lab.write(MASTER, "/etc/salt/master.d/package.conf", json.dumps(roots))
    lab.exec(MASTER, ["systemctl", "restart", "salt-master"], check=True)
    for node in lab.nodes:
        lab.exec(node, ["systemctl", "restart", "salt-minion"], check=True)
    lab.wait_minions()
