"""Two clusters whose minion ids match ``pve*`` get one master, one after the other, from a clone."""

import os
import re
import subprocess
import sys
from unittest import mock

import pytest

from lab import package, requirements, seed
from lab.cluster import MASTER, Lab
from lab.patience import patient
from lab.runbook import commands
from lab.stability import StabilityMonitor
from tests.lab.conftest import SUITES
from tests.lab.support.installed import type_line, upload
from tests.lab.support.phases import codes, run

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(3000)]

CLUSTERS = {"prod": ["pve1", "pve2"], "test": ["pve3", "pve4"]}
PIP, SETUP = commands("Four commands", "install.md")[:2]
REMOVE = commands("Uninstall", "upgrade.md")[0]
PUBLISH = "git init -qb main && git add . && git -c user.name=a -c user.email=a@lab.internal commit -qm a"
#: the lines of a terminal.
SCREEN = 40


class TwoClusterLab(Lab):
    """Four nodes on the same networks, of which each pair is a cluster with a key of its own."""

    def up(self, stay=False):
        seed_node = seed._seed_node
        authkeys = {name: os.urandom(256) for name in CLUSTERS}

        def seed_member(disk, node, _nodes, naming, _authkey, *more):
            (name,) = (name for name, nodes in CLUSTERS.items() if node in nodes)
            with mock.patch.object(seed, "CLUSTER_NAME", name):
                seed_node(disk, node, CLUSTERS[name], naming, authkeys[name], *more)

        with mock.patch.object(seed, "_seed_node", seed_member):
            super().up(stay)
        for name, text in seed.INSTALLED.items():
            self.write(CLUSTERS["test"][0], f"/etc/pve/{name}", text)

    def healthy(self, node):
        return self.members(node) in CLUSTERS.values() and self.writable(node)


@pytest.fixture
def lab(lab_prefix, tmp_path_factory):
    """The master has no package yet, prints each job's id, and knows only the minions of ``prod``."""
    wheel = package.build_wheel(tmp_path_factory.mktemp("wheel"))
    options = {"nodes": 4, "wheel": wheel, "bare_user": "salt", "packages": ["git"]}
    with TwoClusterLab(f"{lab_prefix}-two", SUITES[0], **options) as lab:
        for node in CLUSTERS["test"]:
            lab.exec(node, ["systemctl", "stop", "salt-minion"], check=True)
            type_line(lab, f"salt-key -y -d {lab.minion(node)}")
        lab.write(MASTER, "/etc/salt/master.d/output.conf", "show_jid: True\n")
        yield lab


def install_from_clone(lab, folder):
    package.copy_source(folder)
    download = ["download", "-q", "-c", requirements.CONSTRAINTS, "-d", folder / "build", "setuptools"]
    subprocess.run([sys.executable, "-m", "pip", *download], check=True)
    upload(lab, folder)
    type_line(lab, f"cd /root/source && {PUBLISH} && git clone -q . /root/pve-corosync")
    variables = package.build_pip_variables() | {"PIP_FIND_LINKS": "/root/build"}
    type_line(lab, f"cd /root/pve-corosync && {PIP}", variables)


def try_line(lab, line):
    done = lab.exec(MASTER, ["sh", "-c", line], timeout=patient(400), env={"COLUMNS": "300"})
    print(f"master# {line}", done.stderr, done.stdout, sep="\n")
    return done


def refuse_setup(lab):
    """Insist that setup is refused in a few lines and changes nothing; return its screen."""
    done = try_line(lab, SETUP)
    assert done.returncode == 1 and len(done.stdout.split("\n\n")) == 2 and "Traceback" not in done.stderr
    assert lab.exec(MASTER, ["test", "-e", "/opt/pve-corosync"]).returncode
    return done.stdout


def set_up(lab):
    """Type setup and the commands that it prints, with their continuation lines."""
    done = try_line(lab, SETUP)
    assert done.returncode == 0 and "setup-edit" not in done.stdout
    highstate, *_ = printed = re.findall(
        r"(?m)(?:^ *|: )(salt(?:-run)? (?:'|corosync\.probe)(?:.*\\\n)*.*)$", done.stdout
    )
    done = try_line(lab, highstate)
    screens = re.split(r"(?m)^(?=pve\d\S*:$)", done.stdout)[1:]
    assert done.returncode == 0 and screens and all(len(text.splitlines()) <= SCREEN for text in screens)
    assert len(printed) > 1
    for probe in printed[1:]:
        assert try_line(lab, probe).returncode == 0


def test_a_second_cluster_is_set_up_by_the_same_commands_and_neither_loses_quorum(lab, tmp_path):
    install_from_clone(lab, tmp_path)
    key = f"/etc/salt/pki/master/minions/{lab.minion('pve2')}"
    pending = key.replace("minions", "minions_pre")
    lab.exec("pve2", ["systemctl", "stop", "salt-minion"], check=True)
    assert "offline" in refuse_setup(lab)
    type_line(lab, f"mv {key} {pending}")
    assert f"salt-key -a {lab.minion('pve2')}" in refuse_setup(lab)
    type_line(lab, f"salt-key -y -a {lab.minion('pve2')}")
    lab.exec("pve2", ["systemctl", "start", "salt-minion"], check=True)
    with mock.patch.object(lab, "nodes", CLUSTERS["prod"]):
        lab.wait_minions()

    with StabilityMonitor(lab) as monitor:
        set_up(lab)
        for node in CLUSTERS["test"]:
            lab.exec(node, ["systemctl", "start", "salt-minion"], check=True)
        lab.wait_minions()
        set_up(lab)
    assert all(sample.quorate for node in lab.nodes for sample in monitor.samples[node])
    type_line(lab, "rm /etc/salt/master.d/output.conf")
    for name, nodes in CLUSTERS.items():
        code, status = run(lab, "corosync.status", f"cluster={name}")
        assert (code, status["verdict"]["kind"], codes(status, "error")) == (0, "healthy", [])
        assert [row["node"] for row in status["state"]] == nodes
        assert all("ring1_addr" in lab.read(node, "/etc/pve/corosync.conf") for node in nodes)

    assert "force=setup-link-stays" in try_line(lab, REMOVE).stdout
    assert try_line(lab, f"{REMOVE} force=setup-link-stays").returncode == 0
    assert not any("knet_pong_count" in lab.read(node, "/etc/pve/corosync.conf") for node in lab.nodes)
    assert type_line(lab, "find /srv -name '*.sls'") == "" and all(map(lab.healthy, lab.nodes))

    type_line(lab, "systemctl stop salt-master")
    assert "systemctl start salt-master" in try_line(lab, SETUP).stdout
