"""Proxmox VE's firewall in a lab, without this project's rules."""

from lab.cluster import wait_for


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
