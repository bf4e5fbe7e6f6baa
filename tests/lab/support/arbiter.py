"""A real arbiter on the lab's master: corosync-qnetd, and a Salt minion for its machine.

The packages are not in the root that all nodes share, as only these tests need them: they are fetched once,
for the Debian of the lab, and installed where they are needed.
"""

import base64
import contextlib
import json

from lab import base, host, shell
from lab.cluster import wait_for
from lab.network import MASTER_ADDRESS
from lab.seed import MASTER, MORE_PILLAR
from tests.lab.support.phases import run

MINION = "arbiter"
DEVICE = {"host": MASTER_ADDRESS, "minion": MINION}
CONFIG = f"""id: {MINION}
master: {MASTER_ADDRESS}
pki_dir: /etc/salt/arbiter/pki
cachedir: /var/cache/salt/arbiter
sock_dir: /run/salt/arbiter
log_file: /var/log/salt/arbiter
pidfile: /run/salt-arbiter.pid
enable_gpu_grains: False
enable_fqdns_grains: False
"""
APT_SETTINGS = "/etc/apt/apt.conf.d/99local-archive"
#: makes the packages in /root/debs the only source of apt.
LOCAL_ARCHIVE = f"""cd /root/debs
for deb in *.deb; do
    dpkg-deb -f "$deb"
    printf 'Filename: ./%s\\nSize: %s\\nSHA256: %.64s\\n\\n' \\
        "$deb" "$(stat -c %s "$deb")" "$(sha256sum "$deb")"
done > Packages
echo 'deb [trusted=yes] file:/root/debs ./' > sources.list
echo 'Dir::Etc::sourcelist "/root/debs/sources.list"; Dir::Etc::sourceparts "/dev/null";' > {APT_SETTINGS}
"""


def packages(suite, name):
    """Return the .deb files of a package and of what the root of a suite lacks for it."""
    root, kept = base.provide(suite), host.CACHE / "debs" / suite / name
    with base.locked():  # another worker may be fetching, and apt does not wait
        if fetched := sorted(kept.glob("archives/*.deb")):
            return fetched
        for folder in ("lists/partial", "archives/partial"):
            (kept / folder).mkdir(parents=True, exist_ok=True)
        places = {
            "Dir::Etc::sourcelist": root / "etc/apt/sources.list",
            "Dir::Etc::sourceparts": "/dev/null",
            "Dir::State::status": root / "var/lib/dpkg/status",
            "Dir::State::lists": kept / "lists",
            "Dir::Cache": kept,
            "APT::Sandbox::User": "root",
        }
        apt = ["apt-get", "-qq", *(f"-o{key}={value}" for key, value in places.items())]
        shell.run([*apt, "update"], timeout=120, check=True)
        words = ["install", "--yes", "--download-only", "--no-install-recommends", name]
        shell.run([*apt, *words], timeout=120, check=True)
    return sorted(kept.glob("archives/*.deb"))


def install(lab, machine, name):
    """Install a package on a machine of the lab, which has no way to Debian's archive."""
    if lab.exec(machine, ["dpkg", "-s", name]).returncode:
        _upload(lab, machine, name)
        lab.exec(
            machine, ["sh", "-c", "dpkg -i /root/debs/*.deb && rm -r /root/debs"], timeout=120, check=True
        )


@contextlib.contextmanager
def offering_qnetd(lab):
    """Take corosync-qnetd off the arbiter's machine, and let its apt find the package in a local folder."""
    lab.exec(MASTER, ["dpkg", "--purge", "corosync-qnetd"], timeout=120, check=True)
    _upload(lab, MASTER, "corosync-qnetd")
    lab.exec(MASTER, ["sh", "-ec", LOCAL_ARCHIVE], check=True)
    try:
        yield
    finally:
        lab.exec(MASTER, ["rm", "-r", "/root/debs", APT_SETTINGS], check=True)


def _upload(lab, machine, name):
    lab.exec(machine, ["mkdir", "-p", "/root/debs"], check=True)
    for path in packages(lab.suite, name):
        command = ["sh", "-c", 'base64 -d > "/root/debs/$1"', "sh", path.name]
        lab.exec(machine, command, check=True, stdin=base64.b64encode(path.read_bytes()).decode())


def wanted(lab, device, nodes=None):
    """Have the pillar name a quorum device, None for no word of it; refresh it on some nodes, or on all."""
    more = {} if device is None else {"corosync": {"device": device}}
    lab.write(MASTER, MORE_PILLAR, json.dumps(more))
    lab.salt("-L", ",".join(nodes or lab.nodes), "saltutil.refresh_pillar", "wait=True")


def start(lab):
    """Install the packages, and start corosync-qnetd and the arbiter's minion."""
    lab.wait_minions()
    install(lab, MASTER, "corosync-qnetd")
    for node in lab.nodes:
        install(lab, node, "corosync-qdevice")
    lab.exec(MASTER, ["mkdir", "-p", "/etc/salt/arbiter"], check=True)
    lab.write(MASTER, "/etc/salt/arbiter/minion", CONFIG)
    lab.exec(MASTER, ["systemctl", "start", "corosync-qnetd"], check=True)
    unit = [
        "systemd-run",
        "--collect",
        "--unit=arbiter",
        "/opt/salt/bin/salt-minion",
        "-c",
        "/etc/salt/arbiter",
    ]
    lab.exec(MASTER, unit, check=True)
    wait_for(lambda: "True" in lab.salt(MINION, "test.ping").stdout, 60, what="the arbiter's minion")


@contextlib.contextmanager
def there(lab):
    """The lab with an arbiter, and with the device in its pillar; the cluster is without one afterwards."""
    try:
        start(lab)
        wanted(lab, DEVICE)
        yield lab
        _without(lab)
    finally:
        lab.write(MASTER, MORE_PILLAR, "{}\n")
        lab.exec(MASTER, ["systemctl", "stop", "arbiter"])
        lab.exec(MASTER, ["salt-key", "-y", "-d", MINION])


def _without(lab):
    """Take the device out, whatever a test has left."""
    lab.exec(MASTER, ["systemctl", "start", "corosync-qnetd"], check=True)
    lab.reset()
    lab.wait_minions()
    wanted(lab, False)
    code, report = run(lab, "corosync.device")
    assert code == 0, report
    wanted(lab, None)
