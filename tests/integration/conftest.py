"""A real master and two real minions with the real code, on simulated nodes (``lab.simulated``)."""

import contextlib
import json
import logging
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import sysconfig
import time

import pytest
import salt.config
import salt.utils.event
import salt.version

from lab.marks import Keeper
from lab.naming import ORDINARY
from lab.patience import patient
from lab.shell import run
from lab.simulated import Lab
from lab.simulated_node import world
from tests.support import forked

REPO = pathlib.Path(__file__).resolve().parents[2]
SIM = REPO / "tests" / "support" / "sim"
PILLAR = {
    "cluster_name": "prod",
    "nodes": {
        "pve1": {
            "nodeid": 7,
            "minion": "pve1.lab.internal",
            "addresses": {"vrack": "10.66.0.1", "public": "198.51.101.10"},
        },
        "pve2": {
            "nodeid": 4,
            "minion": "pve2.lab.internal",
            "addresses": {"vrack": "10.66.0.2", "public": "198.51.102.10"},
        },
    },
    "layouts": {
        "nominal": {"links": {0: {"network": "vrack"}}, "primary": "vrack"},
        "degraded": {
            "links": {0: {"network": "public"}, 1: {"network": "vrack", "priority": 10}},
            "primary": "public",
        },
    },
    "layout": "nominal",
}
PUBLIC = "198.51."
#: files of a root of the user's own, in folders that are called like ours.
TREE = ("tests/one", "states/two", "docs/three", "_modules_of_others/four", "README.md")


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
def booted(request, tmp_path_factory):
    """Master and minions, with the code synced from file_roots, or installed by pip."""
    own, pillar = tmp_path_factory.mktemp("own"), tmp_path_factory.mktemp("pillar")
    for name in TREE:
        (own / "tree" / name).parent.mkdir(parents=True, exist_ok=True)
        (own / "tree" / name).write_text(name)
    (pillar / "top.sls").write_text("base: {'*': [corosync]}\n")
    if request.param == "pip":
        python, site = request.getfixturevalue("installed")
        site = Site(python, python, pillar, [own, SIM, site / "saltext/pve_corosync/sls"])
    else:
        forking = request.getfixturevalue("forking")
        site = Site(sys.executable, forking, pillar, [own, SIM, REPO / "states"])
    site.write_pillar()
    with site:
        yield site


@pytest.fixture
def site(booted):
    """The nominal cluster, healthy; its master remembers nothing."""
    booted.reset()
    return booted


class Site(Lab):
    """What the tests do with master and cluster."""

    def __init__(self, python, runner, pillar, states):
        waits = {"gather_timeout": 3, "step_margin": 2, "outcome_patience": 12, "answer_grace": 2}
        settings = {"pve_corosync": {name: patient(seconds) for name, seconds in waits.items()}}
        super().__init__(
            python=python, runner=runner, pillar=pillar, states=states, settings=settings, naming=ORDINARY
        )

    def reset(self):
        """Bring master, pillar and cluster to where they begin."""
        self.write_pillar()
        shutil.rmtree(self.memory, ignore_errors=True)
        self.begin()

    @property
    def memory(self):
        """The folder in which a master remembers its clusters."""
        return pathlib.Path(self.config["cachedir"], "pve-corosync")

    @property
    def config(self):
        return salt.config.master_config(str(self.folder / "master/master"))

    def write_pillar(self, **changes):
        (self.pillar / "corosync.sls").write_text(json.dumps({"corosync": PILLAR | changes}))

    def run(self, *words):
        """``salt-run`` with JSON output."""
        return Done(self.exec("master", ["salt-run", "--out=json", *words]))

    def text(self, *words, out="corosync_table"):
        """``salt-run`` with what an operator sees."""
        return Done(self.exec("master", ["salt-run", f"--out={out}", *words]))

    def signalled(self, *words):
        """The command of a ``salt-run`` with a Python of its own, which a test can send signals to."""
        return self.command("master", [self.python, self.folder / "master/salt-run.program", *words])

    def salt(self, target, *words):
        """``salt TARGET FUNCTION …`` with JSON output; a node's name stands for its minion id, both ways."""
        target = self.naming.minion(target) if target in self.nodes else target
        command = ["salt", "--out=json", "--static", f"--timeout={patient(10):.0f}", target, *words]
        done = Done(self.exec("master", command))
        with contextlib.suppress(ValueError):  # the test's assertion shows what was printed instead
            nodes = dict(zip(self.minions, self.nodes))
            done.stdout = json.dumps({nodes[minion]: value for minion, value in done.data.items()})
        return done

    def is_in_step(self, node):
        """Return whether a node works on a step: it has a file that its daemon has not taken yet."""
        return world.parsed(self.world.local(node)) != self.world.read()["nodes"][node]["running"]

    def versions(self):
        """The versions of every file and daemon."""
        found = [world.parsed(data) for data in self.files().values()]
        found += [row["running"] for row in self.world.read()["nodes"].values()]
        return {int(conf["totem"]["config_version"]) for conf in found}

    @property
    def shared(self):
        """The cluster file."""
        return self.folder / "pve/corosync.conf"

    def files(self):
        """Everything that a run may write."""
        return {path: path.read_bytes() for path in self.folder.glob("pve*/**/corosync.conf")}

    def fault(self, node, **faults):
        with self.world.change() as state:
            state["nodes"][node] |= faults

    @contextlib.contextmanager
    def silent(self, node):
        """A minion that answers nothing, for the block."""
        os.killpg(self.daemons[node].pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(self.daemons[node].pid, signal.SIGCONT)

    @contextlib.contextmanager
    def heard(self):
        """Give a function that waits for an event of the master and returns its data."""
        config = self.config
        with salt.utils.event.get_master_event(config, config["sock_dir"], listen=True) as bus:
            assert bus.connect_pub(timeout=patient(5))

            def event(tag):
                end = time.monotonic() + patient(20)
                while time.monotonic() < end:
                    data = bus.get_event(wait=1, tag=tag)
                    if data is not None:
                        return data
                pytest.fail(f"no event {tag}")

            yield event

    def units(self, node):
        """The units that systemd has on a node."""
        return self.world.read()["nodes"][node]["units"]


class Done:
    """A command that has ended."""

    def __init__(self, done):
        self.returncode, self.stdout, self.stderr = done.returncode, done.stdout, done.stderr

    def __repr__(self):
        return f"exit code {self.returncode}\n{self.stdout}\n{self.stderr}"

    @property
    def data(self):
        """What it printed as JSON."""
        return json.loads(self.stdout)

    @property
    def codes(self):
        """The codes of the findings in it."""
        return [item["code"] for item in self.data["findings"]]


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
    archive = shutil.make_archive(folder / "main", "gztar", folder, _source(folder).name)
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
