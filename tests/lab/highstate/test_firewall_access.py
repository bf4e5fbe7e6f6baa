"""Proxmox VE's firewall with only ``enable: 1``, and a formula that manages /etc/hosts, during failovers."""

import contextlib
import itertools
import json
import re
import shlex
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab import shell
from lab.cluster import MASTER, Lab, wait_for
from lab.network import PUBLIC, THIRD, VRACK, address
from tests.lab.support.highstates import all_unmet, changes, highstate
from tests.lab.support.phases import codes, heal, members, run

pytestmark = [pytest.mark.nightly, pytest.mark.main_release, pytest.mark.timeout(1200)]

CLUSTER_FW = "/etc/pve/firewall/cluster.fw"
ON = "[OPTIONS]\nenable: 1\n"
PORTS = (22, 8006)
#: prints the ports that accept a connection, for each address.
KNOCK = f"""
import json, socket, sys
def is_open(address, port):
    with socket.socket() as connection:
        connection.settimeout(float(sys.argv[1]))
        return connection.connect_ex((address, port)) == 0
print(json.dumps([[port for port in {PORTS} if is_open(address, port)] for address in sys.argv[2:]]))
"""


@pytest.fixture(scope="module")
def site(lab_prefix):
    with Lab(f"{lab_prefix}-access", networks=3) as lab:
        yield lab


def knock(lab, network, timeout=5):
    """Return the open ports of each node for a machine in its subnet; on the public network, the router."""
    prefix = ["ip", "netns", "exec", lab.network.hub] if network == PUBLIC else lab.network.add_workstation()
    addresses = [address(node, network) for node in lab.nodes]
    done = shell.run([*prefix, sys.executable, "-c", KNOCK, str(timeout), *addresses], timeout=60)
    return [tuple(ports) for ports in json.loads(done.stdout)]


@contextlib.contextmanager
def keep_neighbour_out(lab):
    """Insist that the neighbour in the public subnets reaches no port throughout the block."""
    tries = []
    is_over = False

    def keep_knocking():
        end = time.monotonic() + 900
        while not is_over and time.monotonic() < end:
            tries.append(knock(lab, PUBLIC, timeout=0.5))
            time.sleep(0.2)

    with ThreadPoolExecutor(1) as pool:
        neighbour = pool.submit(keep_knocking)
        try:
            yield
        finally:
            is_over = True
    neighbour.result()
    print(f"the neighbour tried {len(tries)} times")
    assert len(tries) > 10 and [seen for seen in tries if any(seen)] == []


def move(lab, command, network):
    """Type a command, and insist that it moves the names to a network on which the nodes reach each other."""
    code, report = run(lab, *command.split())
    assert code == 0 and "firewall-opened" not in codes(report, None), report["findings"]
    assert members(lab, "pve1") == {node: address(node, network) for node in lab.nodes}
    for node, peer in itertools.permutations(lab.nodes, 2):
        lab.exec(node, ["bash", "-c", 'exec 3<>"/dev/tcp/$0/8006"', address(peer, network)], check=True)


def manage_hosts(lab, template):
    """Apply a template to /etc/hosts as another formula does; return whether it changed a file."""
    for node in lab.nodes:
        lab.write(node, "/root/hosts.jinja", template)
    words = ["state.single", "file.managed", "name=/etc/hosts", "source=/root/hosts.jinja", "template=jinja"]
    results = lab.call("-t", "60", "pve*", *words, check=True)
    assert all_unmet(results) == {}
    return any(map(changes, results.values()))


def test_a_neighbour_on_the_public_network_never_gains_access(site):
    page = (Path(__file__).parents[3] / "docs/master.md").read_text(encoding="utf-8")
    template = re.search(r"```jinja\n(.*?)```", page, re.DOTALL)[1].replace("example.com", "lab.internal")
    template += "198.51.100.10 master.lab.internal master salt\n"
    manage_hosts(site, template)
    hosts = site.read("pve1", "/etc/hosts")
    assert knock(site, PUBLIC) == [PORTS, PORTS]
    site.write("pve1", CLUSTER_FW, ON)
    wait_for(lambda: knock(site, PUBLIC, 1) == [(), ()], 60, what="pve-firewall to load its rules")
    for node in site.nodes:  # the firewall drops a connection that is older than its rules
        site.exec(node, ["lab-reset", "minion"], check=True)
    site.wait_minions()

    with keep_neighbour_out(site):
        code, preview = run(site, "corosync.failover", "avoid-vrack-via-public", "test=True")
        assert code == 0, preview["findings"]
        move(site, "corosync.failover avoid-vrack-via-public", PUBLIC)
        assert knock(site, VRACK) == [PORTS, PORTS]

        assert not manage_hosts(site, template)
        assert manage_hosts(site, hosts)
        command = run(site, "corosync.status")[1]["verdict"]["command"]
        assert "corosync.move_primary" in command
        site.exec(MASTER, shlex.split(command), timeout=300, check=True)
        assert not manage_hosts(site, template) and site.read("pve1", "/etc/hosts") != hosts

        site.cut(VRACK)
        move(site, "corosync.failover avoid-vrack-via-third", THIRD)
        heal(site)
        move(site, "corosync.failback", VRACK)
    assert (site.read("pve1", CLUSTER_FW), site.read("pve1", "/etc/hosts")) == (ON, hosts)
    assert knock(site, VRACK) == [PORTS, PORTS]


@pytest.mark.weekly
def test_the_older_proxmox_firewall_loads_the_rules_of_the_state(site):
    site.write("pve1", CLUSTER_FW, ON)
    for node in site.nodes:
        site.write(node, f"/etc/pve/nodes/{node}/host.fw", "[OPTIONS]\nnftables: 1\n")
    assert all_unmet(highstate(site, "pve*", "corosync.firewall")) == {}

    def has_rule(node):
        rules = site.exec(node, ["nft", "list", "table", "ip", "pvefw"]).stdout
        return f"saddr {address('pve1', THIRD)} " in rules

    wait_for(lambda: all(map(has_rule, site.nodes)), 60, what="the rules to be loaded")
    assert (knock(site, VRACK), knock(site, PUBLIC, 1)) == ([PORTS, PORTS], [(), ()])
    assert not any(map(changes, highstate(site, "pve*", "corosync.firewall").values()))


def test_the_command_of_status_shuts_the_neighbour_out_after_a_playbook(site):
    site.write("pve1", CLUSTER_FW, ON)
    wait_for(lambda: knock(site, PUBLIC, 1) == [(), ()], 60, what="pve-firewall to load its rules")
    for node in site.nodes:
        site.exec(node, ["lab-reset", "minion"], check=True)
    site.wait_minions()
    move(site, "corosync.failover avoid-vrack-via-public", PUBLIC)

    site.write("pve1", CLUSTER_FW, ON)
    wait_for(lambda: knock(site, PUBLIC, 1) == [PORTS, PORTS], 60, what="the neighbour to get in")
    command = run(site, "corosync.status")[1]["verdict"]["command"]
    assert "pve_firewall.restore_access" in command
    site.exec(MASTER, shlex.split(command), timeout=120, check=True)
    wait_for(lambda: knock(site, PUBLIC, 1) == [(), ()], 60, what="the neighbour to be shut out")

    move(site, "corosync.failback", VRACK)
    assert site.read("pve1", CLUSTER_FW) == ON
