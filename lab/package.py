"""This project as a package on the master of a lab, installed as docs/master.md describes."""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any, Protocol

from lab import host, runbook
from lab.patience import patient
from lab.shell import run
from lab.state import MASTER

#: where the disk of the master has the wheel.
FOLDER = "/root/wheel"
#: replaces the package of a copied checkout with the files that its own setup serves.
_PACK = """
import pathlib, shutil, sys
package = pathlib.Path(sys.argv[1], "_utils/pve_corosync")
sys.path.insert(0, str(package.parent))
from pve_corosync.node.files import read_package
from pve_corosync.setup.packing import pack_package
packed = pack_package(read_package(str(package)))
shutil.rmtree(package)
for name, data in packed.items():
    (package / name).parent.mkdir(parents=True, exist_ok=True)
    (package / name).write_bytes(data)
"""


class Machines(Protocol):
    """What the installation needs of ``lab.cluster.Lab``."""

    def exec(self, node: str, argv: list[str], **options: Any) -> CompletedProcess: ...

    def write(self, node: str, path: str, text: str) -> None: ...

    def wait_first_answer(self) -> None: ...


def copy_source(folder: Path, checkout: Path = host.REPO) -> Path:
    """Copy what a build needs into a folder: a build leaves files beside its sources."""
    ignored = shutil.ignore_patterns(
        ".*", "__pycache__", "tests", "benchmarks", "lab", "artifacts", "build", "*.egg-info"
    )
    return shutil.copytree(checkout, folder / "source", symlinks=True, ignore=ignored)


def copy_as_served(folder: Path, checkout: Path = host.REPO) -> Path:
    """Copy a checkout into a folder, with its package in the form that nodes get after setup."""
    source = copy_source(folder, checkout)
    if (source / "_utils/pve_corosync/setup/packing.py").exists():  # since 0.14.0
        run([sys.executable, "-B", "-c", _PACK, source], timeout=300)
    return source


def build_wheel(folder: Path, checkout: Path = host.REPO) -> Path:
    """Build the wheel of a checkout in a folder."""
    source = copy_source(folder, checkout)
    run([sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "-w", folder, source], timeout=300)
    (wheel,) = folder.glob("*.whl")
    return wheel


def build_pip_variables() -> dict[str, str]:
    """Return the environment for pip on a machine that reaches no index."""
    return {"PIP_NO_INDEX": "1", "PIP_QUIET": "1"}


def install(lab: Machines) -> None:
    """Type the first four steps by hand, after which the master and the nodes have the code."""

    def type_line(line: str) -> None:
        lab.exec(MASTER, ["sh", "-c", line], timeout=300, check=True, env=build_pip_variables())

    pip, restart, sync, *_ = runbook.commands("By hand", "master.md")
    type_line(f"{pip.removesuffix('.')}{FOLDER}/*.whl")
    command = ["salt-run", "--out=json", "corosync.about"]
    about = json.loads(lab.exec(MASTER, command, timeout=180, check=True).stdout)
    # the page types `salt` without a timeout, and a busy minion answers late
    settings = {"file_roots": {"base": ["/srv/salt", about["states"]]}, "gather_job_timeout": int(patient(5))}
    lab.write(MASTER, "/etc/salt/master.d/package.conf", json.dumps(settings))
    type_line(restart.replace("REACTORS", about["reactors"]))
    lab.wait_first_answer()
    type_line(sync)
