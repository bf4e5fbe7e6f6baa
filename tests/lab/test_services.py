"""Proxmox VE's services on booted nodes, whose daemons die of a signal while they reload."""

import json

import pytest
from highstates import all_unmet, highstate
from phases import run

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

SERVICES = ("pve-firewall", "pvestatd", "pvedaemon", "pveproxy")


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


def test_each_way_reloads_each_service_once_after_all_certificates(lab):
    lab.wait_minions()
    pids = read_pids(lab)
    for move in (fail_over, fail_back_by_highstate):
        since = lab.exec("pve1", ["date", "+%s.%6N"], check=True).stdout.strip()
        move(lab)
        paths = [f"/etc/pve/nodes/{node}/pve-ssl.pem" for node in lab.nodes]
        renewed = max(map(int, lab.exec("pve1", ["stat", "-c", "%Y", *paths], check=True).stdout.split()))
        for node in lab.nodes:
            for service in SERVICES:
                signals = list_times(lab, node, service, "received signal HUP", since)
                returns = list_times(lab, node, service, "restarting server", since)
                assert len(signals) == len(returns) == 1 and signals[0] > renewed, (node, service)
        assert read_pids(lab) == pids
    assert run(lab, "corosync.verify")[0] == 0


def test_a_reload_waits_for_that_of_somebody_else(lab):
    lab.wait_minions()
    pids = read_pids(lab)
    script = f"systemctl reload --no-block {' '.join(SERVICES)}; salt-call --local pve_node.reload_services"
    lab.exec("pve1", ["sh", "-c", script], check=True, timeout=200)
    assert read_pids(lab) == pids
