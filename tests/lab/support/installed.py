"""What the lab tests of a first installation share."""

import base64
import re
import subprocess

from lab import package
from lab.cluster import MASTER
from lab.patience import patient
from lab.runbook import commands, read_section
from tests.lab.support.phases import flat
from tests.lab.support.reinstalled import reinstall

PIP, SETUP, HIGHSTATE, PROBE = commands("Four commands", "install.md")
WHEEL = f"{package.FOLDER}/*.whl"
PILLAR = "/srv/pillar/corosync.sls"
WIPE_MINION = """
systemctl stop salt-minion
rm -rf /etc/salt/pki/minion /etc/salt/minion.d /var/cache/salt/minion /etc/motd
nft flush ruleset
"""


def type_line(lab, line, env=None, timeout=140):
    """Type a line on the master, insist that it succeeds, and return its screen."""
    done = lab.exec(MASTER, ["sh", "-c", line], timeout=patient(timeout), env=env)
    print(f"master# {line}", done.stderr, done.stdout, sep="\n")
    assert done.returncode == 0
    return flat(f"{done.stdout} {done.stderr}")


def upload(lab, folder):
    """Copy the content of a folder to /root on the master."""
    archive = subprocess.check_output(["tar", "cz", "-C", folder, "."])
    unpack = "base64 -d | tar xz --no-same-owner -C /root"
    lab.exec(MASTER, ["sh", "-c", unpack], stdin=base64.b64encode(archive).decode(), check=True)


def reinstall_with_minion(lab, node):
    """Leave a node with nothing but a new minion, whose key is accepted."""
    lab.exec(node, ["sh", "-e"], stdin=WIPE_MINION, check=True)
    reinstall(lab, node)
    type_line(lab, f"salt-key -y -d {lab.minion(node)}")
    lab.exec(node, ["systemctl", "start", "salt-minion"], check=True)
    lab.wait_minions()


def type_pip(lab, line, source=WHEEL, **variables):
    """Type a line of the manual with another source in place of the clone."""
    type_line(lab, line.removesuffix(".") + source, package.build_pip_variables() | variables)


def has_timers(lab):
    return [
        "knet_pong_count (u32) = 100" in lab.exec(node, ["corosync-cmapctl", "totem."], check=True).stdout
        for node in lab.nodes
    ]


def has_beacon(lab):
    beacons = lab.call("pve*", "beacons.list", "return_yaml=False")
    return ["corosync" in (beacons[node] or {}) for node in lab.nodes]


def protect(lab):
    """Type the commands after pip, without a pause."""
    conf = lab.read("pve1", "/etc/pve/corosync.conf")
    screen = type_line(lab, f"umask 077; {SETUP}")
    assert "protect-public" in screen and HIGHSTATE in screen and PROBE in screen
    assert lab.read("pve1", "/etc/pve/corosync.conf") == conf
    type_line(lab, f"{HIGHSTATE} && {PROBE}")
    assert has_timers(lab) == [True, True]


def read_yaml(section):
    return re.findall(r"```yaml\n(.*?)```", read_section(section, "uses.md"), re.S)
