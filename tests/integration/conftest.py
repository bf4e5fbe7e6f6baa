"""Fixtures with a real master and real minions on simulated nodes, and with the installed package."""

import json
import logging
import os
import pathlib
import shutil
import subprocess
import sys
import sysconfig
import tempfile

import pytest
import salt.config
import salt.utils.event
import salt.version
from saltfactories.plugins.event_listener import EventListener

from lab.marks import Keeper
from lab.patience import patient
from lab.shell import run
from tests.support import forked
from tests.support.factory_site import FactorySite
from tests.support.package_layout import REPO
from tests.support.salt_site import PILLAR, PUBLIC, SIM, TREE, Done, Site  # noqa: F401


@pytest.fixture(scope="session", autouse=True)
def kept():
    """Whatever a test starts ends with this run, however that ends."""
    keeper = Keeper()
    os.environ.update(keeper.environment)
    yield
    for name in keeper.environment:
        del os.environ[name]
    keeper.close()


@pytest.fixture(scope="session")
def event_listener():
    """The listener of pytest-salt-factories, on loopback instead of all addresses."""
    listener = EventListener()
    listener.host, listener.address = "127.0.0.1", f"tcp://127.0.0.1:{listener.port}"
    with listener:
        yield listener


@pytest.fixture(scope="session")
def salt_factories_config():
    """The daemons have sockets, whose paths must be short: pytest's own folders are too deep."""
    with tempfile.TemporaryDirectory() as folder:
        yield {"code_dir": str(REPO), "start_timeout": patient(60), "root_dir": folder}


@pytest.fixture(scope="session")
def forking(tmp_path_factory):
    """What stands for Python in the command lines of `salt` and `salt-run`: a fork that has imported Salt."""
    with forked.launcher(tmp_path_factory.mktemp("forked")) as program:
        yield program


@pytest.fixture
def alone(tmp_path, forking):
    """A function that configures a master without any daemon, and gives the one that runs its runners."""
    program = tmp_path / "salt-run"
    program.write_text("from salt.scripts import salt_run; salt_run()\n")
    (tmp_path / "cache/proc").mkdir(parents=True)

    def configured(**settings):
        cache = {"cachedir": f"{tmp_path}/cache", "extension_modules": f"{tmp_path}/cache/extmods"}
        config = {"id": "master", "root_dir": str(tmp_path)} | cache | settings
        (tmp_path / "master").write_text(json.dumps(config))
        return lambda name: Done(run([forking, program, "-c", tmp_path, "--out=json", name], check=False))

    return configured


@pytest.fixture(
    scope="session", params=["synced", pytest.param("pip", marks=[pytest.mark.nightly, pytest.mark.weekly])]
)
def booted(request, salt_factories, tmp_path_factory):
    """Master and minions, with the code synced from file_roots, or installed by pip."""
    own, pillar = tmp_path_factory.mktemp("own"), tmp_path_factory.mktemp("pillar")
    for name in TREE:
        (own / "tree" / name).parent.mkdir(parents=True, exist_ok=True)
        (own / "tree" / name).write_text(name)
    (pillar / "top.sls").write_text("base: {'*': [corosync]}\n")
    if request.param == "pip":
        python, site = request.getfixturevalue("installed")
        states = [own, SIM, site / "saltext/pve_corosync/sls"]
        site = FactorySite(salt_factories, python, python, pillar, states)
    else:
        forking = request.getfixturevalue("forking")
        site = FactorySite(salt_factories, sys.executable, forking, pillar, [own, SIM, REPO / "states"])
    site.write_pillar()
    with site:
        yield site


@pytest.fixture
def site(booted):
    """The nominal cluster, healthy; its master remembers nothing."""
    booted.reset()
    return booted


@pytest.fixture
def salt_run_cli(site):
    """``salt-run`` on the master of ``site``."""
    return site.salt_run_cli


@pytest.fixture
def salt_cli(site):
    """``salt`` on the master of ``site``."""
    return site.salt_cli


@pytest.fixture(scope="session")
def wheel(tmp_path_factory):
    return _wheel(tmp_path_factory.mktemp("wheel"))


@pytest.fixture(scope="session")
def installed(tmp_path_factory, wheel):
    """A Python with this Salt and with this project installed by pip: ``(python, site-packages)``."""
    python, site = python_with_salt(tmp_path_factory.mktemp("installed"))
    _pip("--python", python, "install", "--no-deps", wheel)
    return python, site


@pytest.fixture(scope="session")
def installed_beside_salt(tmp_path_factory, wheel):
    """A Python with Salt and this project in one ``site-packages``, as after ``salt-pip install``."""
    python, site = python_with_salt(tmp_path_factory.mktemp("beside-salt"))
    shutil.copytree(pathlib.Path(salt.__file__).parent, site / "salt")  # Salt would resolve a link
    _pip("--python", python, "install", "--no-deps", wheel)
    return python


@pytest.fixture(scope="session")
def editable(tmp_path_factory):
    """A Python with this Salt and this project installed by ``pip install -e``: ``(python, checkout)``."""
    python, _ = python_with_salt(tmp_path_factory.mktemp("editable"))
    source = _source(tmp_path_factory.mktemp("checkout"))
    _pip("--python", python, "install", "--no-deps", "-e", source)
    return python, source


def python_with_salt(folder):
    """Make a Python that has what this one has: ``(python, site-packages)``."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(folder)], check=True)
    site = folder / f"lib/python{sysconfig.get_python_version()}/site-packages"
    (site / "salt.pth").write_text(sysconfig.get_path("purelib") + "\n")
    return str(folder / "bin/python"), site


def _pip(*words):
    command = [sys.executable, "-m", "pip", "-q", "--disable-pip-version-check", *map(str, words)]
    subprocess.run(command, check=True, timeout=patient(80))


def _wheel(folder):
    """Build the wheel as pip does from the archive of a Git server, without touching the tree."""
    source = _source(folder)
    # as after `salt-pip install --no-deps .` in a clone, and a pull that has deleted this module
    leftover = source / "build/lib/saltext/pve_corosync/sls/_modules/deleted.py"
    leftover.parent.mkdir(parents=True)
    leftover.touch()
    archive = shutil.make_archive(folder / "main", "gztar", folder, source.name)
    _pip("wheel", "--no-deps", "-w", folder / "dist", archive)
    return next((folder / "dist").glob("*.whl"))


def _source(folder):
    """Copy the tree as git has it, with what is edited and not committed yet."""
    copy = folder / "source"
    subprocess.run(["git", "-C", str(REPO), "checkout-index", "--all", f"--prefix={copy}/"], check=True)
    kinds = ("_modules", "_states", "_runners", "_utils", "_output", "_beacons", "_grains", "_wrapper")
    for kind in (*kinds, "saltext"):
        for path in (REPO / kind).rglob("*.py"):
            target = copy / path.relative_to(REPO)
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(path.read_bytes())
    return copy


def pytest_report_header():
    return f"salt {salt.version.__version__}"


def pytest_sessionfinish():
    # Salt's handlers write to streams that pytest has closed by then; logging would print a page for each.
    logging.raiseExceptions = False
