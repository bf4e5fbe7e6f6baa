"""Proxmox VE's services on booted nodes: their reloads, and what status says of a sick one."""

import itertools
import json
import shlex

import pytest

from lab.cluster import MASTER, wait_for
from tests.lab.support.highstates import all_unmet, highstate
from tests.lab.support.phases import run, undisturbed

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

SERVICES = ("pve-firewall", "pvestatd", "pvedaemon", "pveproxy")
#: the database on a small file system of its own, which is then filled.
DATABASE = "/var/lib/pve-cluster"
FILL_DISK = f"""
systemctl stop pve-cluster
mkdir -p /run/small && mount -t tmpfs -o size=8m small /run/small && cp -a {DATABASE}/. /run/small
mount --bind /run/small {DATABASE}
systemctl start pve-cluster
until mkdir /etc/pve/ready; do sleep 0.5; done; rmdir /etc/pve/ready
cat /dev/zero > /run/small/rest
for round in $(seq 200); do head -c 8192 /dev/urandom > /etc/pve/filler || break; done
rm /run/small/rest
"""


def list_times(lab, node, service, text, since):
    """Return when a service has logged a line, in seconds of the epoch."""
    command = ["journalctl", "-u", service, f"--since=@{since}", "-o", "short-unix", "--no-pager"]
    lines = lab.exec(node, command, check=True).stdout.splitlines()
    return [float(line.split()[0]) for line in lines if line.endswith(f": {text}")]


def read_pids(lab):
    command = ["systemctl", "show", "-p", "MainPID", "--value", *SERVICES]
    return {node: lab.exec(node, command, check=True).stdout.split() for node in lab.nodes}


def fail_over(lab):
    assert run(lab, "corosync.failover")[0] == 0


def fail_back_by_highstate(lab):
    nodes = highstate(lab, "pve*", "pillar=" + json.dumps({"corosync": {"failback": "auto"}}))
    assert all_unmet(nodes) == {}


def list_reloads(lab, move):
    """Make a move, and return ``{(node, service): when it was reloaded}``. None may be reloaded twice."""
    pids = read_pids(lab)
    since = lab.exec("pve1", ["date", "+%s.%6N"], check=True).stdout.strip()
    move(lab)
    reloads = {}
    for node, service in itertools.product(lab.nodes, SERVICES):
        signals = list_times(lab, node, service, "received signal HUP", since)
        assert len(signals) == len(list_times(lab, node, service, "restarting server", since)) <= 1
        reloads |= {(node, service): time for time in signals}
    assert read_pids(lab) == pids
    return reloads


def test_failover_and_failback_reload_only_the_firewall(lab):
    lab.wait_minions()
    with undisturbed(lab):
        for move in (fail_over, fail_back_by_highstate):
            assert [*list_reloads(lab, move)] == [(node, "pve-firewall") for node in lab.nodes]
    assert run(lab, "corosync.verify")[0] == 0


def test_pveproxy_is_reloaded_after_all_renewals(lab):
    lab.wait_minions()
    reloads = list_reloads(lab, lambda lab: run(lab, "corosync.update_certs", "renew=True"))
    paths = [f"/etc/pve/nodes/{node}/pve-ssl.pem" for node in lab.nodes]
    renewed = max(map(int, lab.exec("pve1", ["stat", "-c", "%Y", *paths], check=True).stdout.split()))
    assert all(reloads[node, "pveproxy"] > renewed for node in lab.nodes)
    assert {service for _node, service in reloads} == {"pve-firewall", "pveproxy"}


def test_all_four_services_are_reloaded_on_request(lab):
    lab.wait_minions()
    reloads = list_reloads(lab, lambda lab: run(lab, "corosync.reload_services", "always=True"))
    assert [*reloads] == [*itertools.product(lab.nodes, SERVICES)]


def test_a_reload_waits_for_that_of_another_caller(lab):
    lab.wait_minions()
    pids = read_pids(lab)
    ours = "salt-call --local pve_node.reload_services everything=True"
    script = f"systemctl reload --no-block {' '.join(SERVICES)}; {ours}"
    lab.exec("pve1", ["sh", "-c", script], check=True, timeout=200)
    assert read_pids(lab) == pids


def follow_status(lab, expected):
    """Insist that status fails and names a command; type it, and wait for a healthy cluster."""
    print(lab.salt_run("corosync.status").stdout)
    code, report = run(lab, "corosync.status")
    command = report["verdict"]["command"]
    assert code == 1 and command.endswith(expected), report["verdict"]
    assert run(lab, "corosync.verify")[0] == 1
    lab.exec(MASTER, shlex.split(command), check=True, timeout=120)
    wait_for(lambda: run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy", 60, what="health")


def test_status_names_the_start_of_a_stopped_proxy(lab):
    lab.wait_minions()
    for node in lab.nodes:
        lab.exec(node, ["systemctl", "stop", "pveproxy"], check=True)
    follow_status(lab, "service.start pveproxy")


@pytest.mark.parametrize(
    "settings", ['LISTEN_IP="10.66.0.2"', 'ALLOW_FROM="10.66.0.1-10.66.0.5"\nDENY_FROM="all"']
)
def test_the_probe_fails_on_a_proxy_that_serves_only_the_private_network(lab, settings):
    def list_closed(*command):
        code, report = run(lab, *command)
        closed = [item["data"]["nodes"] for item in report["findings"] if item["code"] == "web-unreachable"]
        assert code == bool(closed), report
        return closed

    lab.wait_minions()
    try:
        script = "cat > /etc/default/pveproxy; systemctl restart pveproxy; sleep 1"
        lab.exec("pve2", ["sh", "-ec", script], stdin=settings, check=True)
        assert list_closed("corosync.verify") == []
        assert list_closed("corosync.probe") == [["pve2"]]
    finally:
        lab.exec("pve2", ["sh", "-c", "rm /etc/default/pveproxy; systemctl restart pveproxy; sleep 1"])
    assert list_closed("corosync.probe") == []


def test_status_names_the_restart_of_a_pmxcfs_that_a_full_disk_has_stopped(lab):
    def read_metric():
        lines = lab.exec("pve2", ["salt-call", "--local", "corosync.metrics"], check=True).stdout.splitlines()
        return next(line.split()[1] for line in lines if line.strip().startswith("pve_corosync_writable "))

    lab.wait_minions()
    try:
        lab.exec("pve2", ["sh", "-c", FILL_DISK], check=True, timeout=120)
        assert read_metric() == "0"
        follow_status(lab, "service.restart pve-cluster")
        assert read_metric() == "1"
    finally:
        restore = f"systemctl stop pve-cluster; umount {DATABASE} /run/small; systemctl start pve-cluster"
        lab.exec("pve2", ["sh", "-c", restore])
