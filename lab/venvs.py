"""Virtual environments with Salt that need no root, compiler or python3-venv.

As a program: ``python3 -m lab.venvs FOLDER SUITE [PACKAGE …]``.
"""

from __future__ import annotations

import importlib.util
import shutil
import sys
import tempfile
from pathlib import Path

from lab import requirements
from lab.shell import LabError, run


def build(folder: Path, suite: str, *packages: str) -> None:
    """Make an environment of this Python anew, with these packages and the Salt of a Debian release."""
    python = folder / "bin/python"
    if importlib.util.find_spec("ensurepip"):
        run([sys.executable, "-m", "venv", "--clear", folder], timeout=60)
    else:
        run([sys.executable, "-m", "venv", "--clear", "--without-pip", folder], timeout=60)
        _install_pip(python)
    variables = [f"{name}={value}" for name, value in requirements.build_pip_variables().items()]
    salt = requirements.format_requirement(suite)
    run(["env", *variables, python, requirements.INSTALLER, salt, *packages], timeout=900)


def _install_pip(python: Path) -> None:
    """Take pip from Debian's package. Any user may download that, with package lists of their own."""
    if not shutil.which("apt-get"):
        raise LabError(f"{sys.executable} lacks the module ensurepip: install your system's package of it")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "lists/partial").mkdir(parents=True)
        own_folders = [f"-oDir::State::Lists={name}/lists", f"-oDir::Cache={name}"]
        apt = ["env", "-C", name, "apt-get", "-qq", *own_folders]
        run([*apt, "update"], timeout=300)
        run([*apt, "download", "python3-pip-whl"], timeout=300)
        run(["dpkg-deb", "--extract", *folder.glob("*.deb"), folder], timeout=60)
        (wheel,) = folder.glob("usr/share/python-wheels/pip-*.whl")
        run([python, wheel / "pip", "install", "--quiet", "--no-index", wheel], timeout=60)


if __name__ == "__main__":
    try:
        build(Path(sys.argv[1]), *sys.argv[2:])
    except LabError as error:
        sys.exit(str(error))
