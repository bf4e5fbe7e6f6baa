"""Proxmox VE's firewall in a lab, without this project's rules; and what a stranger reaches."""

import re

from lab.cluster import wait_for
from lab.network import MASTER_ADDRESS
from lab.seed import MASTER
from tests.lab.support.phases import PUBLIC

COUNT = f"ip saddr {MASTER_ADDRESS} udp dport 5405-5412 counter"
#: counts the master's packets to Corosync's ports, before and behind all filters.
COUNTERS = f"""table inet counted {{
    chain before {{ type filter hook input priority -200; {COUNT}; }}
    chain behind {{ type filter hook input priority 200; {COUNT}; }}
}}"""
SEND = 'for port in $(seq 5405 5412); do echo hello > "/dev/udp/$1/$port"; done'


def list_open_nodes(lab):
    """Return the nodes whose Corosync ports the master, which is no node, reaches on ``public``."""
    return [node for node in lab.nodes if _count_passed_packets(lab, node)]


def _count_passed_packets(lab, node):
    def count():
        listing = lab.exec(node, ["nft", "list", "table", "inet", "counted"], check=True).stdout
        return [*map(int, re.findall(r"packets (\d+)", listing))]

    lab.exec(node, ["nft", "-f", "-"], stdin=COUNTERS, check=True)
    try:
        lab.exec(MASTER, ["bash", "-c", SEND, "bash", PUBLIC[node]], check=True)
        wait_for(lambda: count()[0] == 8, 10, what=f"the master's packets to arrive at {node}")
        return count()[1]
    finally:
        lab.exec(node, ["nft", "delete", "table", "inet", "counted"], check=True)


def wait_for_firewall(lab):
    def is_loaded():
        states = {lab.exec(node, ["pve-firewall", "status"]).stdout for node in lab.nodes}
        return states == {"Status: enabled/running\n"}

    wait_for(is_loaded, 60, every=2, what="pve-firewall to load its rules")


def turn_firewall_on(lab):
    """Set ``enable: 1``, and restart the minions: the firewall drops a connection older than its rules."""
    lab.write("pve1", "/etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
    wait_for_firewall(lab)
    for node in lab.nodes:
        lab.exec(node, ["lab-reset", "minion"], check=True)
    lab.wait_minions()
