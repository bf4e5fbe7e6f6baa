"""Real Ceph on three nodes: a rolling reboot under a client's writes, and a refusal while an OSD is down."""

import json
import time

import pytest
from pve_corosync.node import subprocesses

from lab import ceph
from lab.cluster import Lab, wait_for
from tests.lab.support.phases import run
from tests.support.fakes.ceph_standin import check_contract

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.main_release, pytest.mark.timeout(1800)]
#: writes objects of all placement groups, and prints the time after each.
CLIENT = f"""
import rados, time
with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster, cluster.open_ioctx("{ceph.POOL}") as pool:
    for number in range(9000):
        pool.write_full(str(number % 64), b"x" * 4096)
        print(time.time(), flush=True)
        time.sleep(0.2)
"""
#: a write waits while Ceph notices that a daemon is gone, for up to osd_heartbeat_grace and an election.
LONGEST_WRITE_S = 35


@pytest.fixture(scope="module")
def site(lab_prefix):
    with Lab(f"{lab_prefix}-ceph", nodes=3, packages=ceph.PACKAGES) as lab:
        ceph.create(lab)
        wait_for(lambda: run(lab, "corosync.ready", "pve2")[0] == 0, 60, every=5, what="Ceph to settle")
        yield lab


def test_a_client_writes_throughout_a_rolling_reboot(site):
    ceph.ceph(site, "osd", "set-group", "noout", "osd.2")  # the administrator's own flag
    for node in site.nodes:
        site.write(node, "/root/client.py", CLIENT)
        unit = "[Service]\nExecStart=python3 /root/client.py\nStandardOutput=append:/root/writes\n"
        site.write(
            node, "/etc/systemd/system/client.service", unit + "[Install]\nWantedBy=multi-user.target\n"
        )
        site.exec(node, ["systemctl", "enable", "--now", "client"], check=True)
    begin = time.time()
    done = site.salt_run("corosync.reboot", "pve1,pve2,pve3", "force=reboot-replication", timeout=900)
    end = time.time()
    assert done.returncode == 0, done.stdout + done.stderr
    written = [float(line) for node in site.nodes for line in site.read(node, "/root/writes").split()]
    times = sorted([begin, end, *written])
    longest = max(later - earlier for earlier, later in zip(times, times[1:]))
    print(done.stdout, f"{len(written)} writes in {end - begin:.0f} s, longest pause {longest:.1f} s")
    assert longest < LONGEST_WRITE_S
    osds = json.loads(ceph.ceph(site, "osd", "dump", "-f", "json").stdout)["osds"]
    assert [(row["up"], "noout" in row["state"]) for row in osds] == [(1, False), (1, False), (1, True)]


class RealCeph:
    """The methods of the stand-in, on the lab's Ceph."""

    now = staticmethod(time.time)
    sleep = staticmethod(time.sleep)

    def __init__(self, lab):
        self.lab = lab

    def switch(self, kind, node, on):
        unit = f"ceph-{kind}@{ceph.osd_id(node) if kind == 'osd' else node}"
        self.lab.exec(node, ["systemctl", "start" if on else "stop", unit], check=True)

    def run_all(self, commands):
        start = self.lab.command("pve2", ["timeout", "60", "ceph", "--format", "json"])
        return subprocesses.run_all({key: [*start, *words] for key, words in commands.items()}, 20)


def test_real_ceph_keeps_the_contract_of_the_stand_in(site):
    check_contract(RealCeph(site))


def test_a_reboot_is_refused_while_the_osd_of_another_node_is_down(site):
    site.exec("pve3", ["systemctl", "stop", "ceph-osd@2"], check=True)
    for pause in (0, 35):  # at once Ceph itself may still say yes
        time.sleep(pause)
        code, report = run(site, "corosync.reboot", "pve2")
        assert code == 1 and "reboot-ceph" in [item["code"] for item in report["findings"]], report
    assert "unsafe to stop" in str(report["findings"])
