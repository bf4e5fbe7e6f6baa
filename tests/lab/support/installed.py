"""What the lab tests of a first installation share."""

import base64
import subprocess

from lab.cluster import MASTER
from lab.patience import patient
from tests.lab.support.phases import flat
from tests.lab.support.reinstalled import reinstall

WIPE_MINION = """
systemctl stop salt-minion
rm -rf /etc/salt/pki/minion /etc/salt/minion.d /var/cache/salt/minion /etc/motd
nft flush ruleset
"""


def type_line(lab, line, env=None):
    """Type a line on the master, insist that it succeeds, and return its screen."""
    done = lab.exec(MASTER, ["sh", "-c", line], timeout=patient(140), env=env)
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
