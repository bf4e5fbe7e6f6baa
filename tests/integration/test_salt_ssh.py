"""salt-ssh: the extension on the master, a real sshd on loopback, and a simulated node without Salt."""

import json
import os
import pathlib
import pwd
import re
import shlex
import shutil
import socket
import subprocess
import sys

import pytest
import salt.config
import salt.version
from pve_corosync.setup.deployment import MasterDisk, build_deployment

from lab.patience import patient
from lab.runbook import read_section
from lab.shell import wait_for
from lab.simulated import free_ports
from tests.support.salt_site import PUBLIC

PAGE = read_section("salt-ssh", "master.md")
#: salt-ssh, where a node told of something bad.
AGGREGATE = 20
SALT_SSH = "from salt.scripts import salt_ssh; salt_ssh()"
NEEDS_LINE = salt.version.__version__.startswith("3006")


class Door:
    """A master with nothing but its files, and one node behind sshd."""

    def __init__(self, folder, python, site, port):
        self.folder, self.python, self.site = folder, python, site
        self.conf = folder / "conf"
        self.conf.mkdir()
        target = {
            "host": "127.0.0.1",
            "port": port,
            "user": pwd.getpwuid(os.geteuid()).pw_name,
            "priv": str(folder / "key"),
            "thin_dir": str(folder / "thin"),
            "minion_opts": {"pve_corosync": {"root": site.world.root("pve1")}},
        }
        (self.conf / "roster").write_text(json.dumps({site.naming.minion("pve1"): target}))
        # Salt 3008 packs an installed extension by itself
        self.master(**({"thin_extra_mods": "pve_corosync"} if NEEDS_LINE else {}))

    def master(self, **more):
        site = pathlib.Path(self.python).parents[1].glob("lib/*/site-packages/saltext/pve_corosync/sls")
        config = {
            "root_dir": str(self.folder / "master"),
            "cachedir": str(self.folder / "cache"),
            "pki_dir": str(self.folder / "pki"),
            "log_file": str(self.folder / "ssh.log"),
            "pillar_roots": {"base": [str(self.site.pillar)]},
            "file_roots": {"base": [str(next(site))]},
            "ssh_options": ["UserKnownHostsFile=/dev/null", "StrictHostKeyChecking=no", "LogLevel=ERROR"],
        }
        (self.conf / "master").write_text(json.dumps(config | more))

    def set_up(self):
        """Give the master the files of setup, in which the package is one archive."""
        path = self.conf / "master"
        disk = MasterDisk(salt.config.master_config(str(path)))
        assert disk.link.is_relative_to(self.folder) and disk.modules.is_relative_to(self.folder)
        disk.write(build_deployment({}))
        self.master(**json.loads(path.read_text()) | {"file_roots": {"base": [str(disk.link / "states")]}})

    def run(self, *words, code=0):
        """Return what salt-ssh printed."""
        env = {key: value for key, value in os.environ.items() if not key.startswith("PYTHON")}
        done = subprocess.run(
            [self.python, "-c", SALT_SSH, "-c", str(self.conf), *words],
            capture_output=True,
            text=True,
            timeout=patient(80),
            check=False,
            env=env | {"PATH": os.defpath + ":/usr/sbin:/sbin", "COLUMNS": "80"},
        )
        assert done.returncode == code, (words, done.returncode, done.stdout[-3000:], done.stderr[-3000:])
        return done.stdout


@pytest.fixture
def door(site, installed_beside_salt, tmp_path):
    keygen = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f"]
    for name in ("key", "host"):
        subprocess.run([*keygen, str(tmp_path / name)], check=True)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/python3").symlink_to(sys._base_executable)  # a Python without Salt and without us
    path = f"{tmp_path}/bin:{site.folder}/pve1/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    (port,) = free_ports(1)
    (tmp_path / "sshd_config").write_text(
        f"Port {port}\nListenAddress 127.0.0.1\n"
        f"HostKey {tmp_path}/host\nAuthorizedKeysFile {tmp_path}/key.pub\n"
        f"PidFile none\nStrictModes no\nUsePAM no\nPermitRootLogin yes\nSubsystem sftp internal-sftp\n"
        f'SetEnv "PATH={path}" HOME={tmp_path}\n'
    )
    pathlib.Path("/run/sshd").mkdir(exist_ok=True)
    program = shutil.which("sshd", path="/usr/sbin:/sbin")
    with open(tmp_path / "sshd.log", "w", encoding="utf-8") as log:
        sshd = subprocess.Popen([program, "-D", "-e", "-f", str(tmp_path / "sshd_config")], stderr=log)

    def answers():
        with socket.socket() as link:
            return link.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_for(answers, 5, what="sshd")
        yield Door(tmp_path, installed_beside_salt, site, port)
    finally:
        sshd.terminate()
        sshd.wait()


def unfold(screen):
    return " ".join(screen.replace("\\\n", " ").split())


@pytest.mark.nightly
@pytest.mark.parametrize("installation", ["by-hand", "setup"])
def test_the_page_is_followed_from_no_quorum_to_the_way_out(door, installation):
    """Each command of docs/master.md, as it stands there; the first screen names the one that helps."""
    if installation == "setup":
        door.set_up()
    text = re.sub(r"\bpve\d\b", lambda name: door.site.naming.minion(name[0]), PAGE)  # as the page says
    lines = [shlex.split(line) for line in re.findall(r"^ {4,}salt-ssh (.*)$", text, re.M)]
    page = {next(word for word in words if re.fullmatch(r"[a-z]+\.[a-z]+", word)): words for words in lines}
    assert set(page) == {"corosync.status", "corosync.failover", "state.apply"}
    preview, failover = (words for words in lines if "corosync.failover" in words)
    door.site.cut("vrack")
    check, in_outage = (words for words in lines if "corosync.status" in words)
    assert check == ["-i", "-t", *in_outage], "the check before an outage runs our code on the node"
    seen = door.run(*check, code=AGGREGATE)
    assert "prod has NO QUORUM: vrack is down between pve1 and pve2." in seen, seen
    way = "salt-ssh " + shlex.join(failover)
    assert f"Fail over to public, on every node: {way}" in unfold(seen), seen
    assert "salt-call" not in seen and "salt-run" not in seen, "there is no minion to orchestrate"
    assert max(map(len, seen.splitlines())) <= 80, seen
    seen = door.run(*preview)
    assert "add link 2 on public" in seen and "salt-call" not in seen, seen
    seen = door.run(*page["state.apply"], code=AGGREGATE)
    assert "corosync.ring_layout" in seen and "prod has NO QUORUM" in seen, seen
    seen = door.run(*failover, "patience=0", code=AGGREGATE)
    assert "add link 2 on public" in seen, seen
    assert PUBLIC.encode() in door.site.world.local("pve1"), f"the node did not do its part: {seen}"
