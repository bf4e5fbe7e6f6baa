"""A real master and two real minions with the real code, on simulated nodes (``lab.simulated``)."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import time

import pytest
import salt.config
import salt.utils.event

from lab.naming import ORDINARY
from lab.patience import patient
from lab.simulated import Lab
from lab.simulated_node import world
from tests.support.package_layout import REPO

SIM = REPO / "tests/support/fakes/sim"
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
                end = time.monotonic() + patient(40)  # a whole failover may lie between two events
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
