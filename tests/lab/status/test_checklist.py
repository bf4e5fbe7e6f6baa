"""The exit checklist finds what is broken on real nodes; that all of it can be true, the story shows."""

import pytest

from lab.cluster import wait_for
from tests.lab.support.links import cut_off
from tests.lab.support.phases import PUBLIC, VRACK, arm_ha, run

HOSTS, CONF, PVE = "/etc/hosts", "/etc/corosync/corosync.conf", "/etc/pve/nodes"
OTHER_KEY = "{} ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAgQC7\n"


def look(lab, wanted):
    """Insist that each of these items is open, and what is seen: ``{item: words}``."""
    code, report = run(lab, "corosync.verify")
    rows = {row["item"]: row for row in report["checklist"]}
    assert code == 1 and not {item: rows[item] for item in wanted if rows[item]["ok"]}, report
    assert not {item: rows[item] for item, words in wanted.items() if words not in rows[item]["seen"]}


@pytest.mark.nightly
def test_each_item_is_found_when_it_is_broken(lab):
    def on(node, *argv):
        lab.exec(node, list(argv), check=True)

    lab.wait_minions()
    arm_ha(lab)
    on("pve2", "systemctl", "stop", "pve-ha-lrm")
    for node in lab.nodes:  # each gets a wrong address for pve2; on pve2 it is that of its own name
        lab.write(node, HOSTS, lab.read(node, HOSTS).replace(VRACK["pve2"], PUBLIC["pve2"]))
        on(node, "systemctl", "restart", "pve-cluster")
    wait_for(lambda: all(map(lab.writable, lab.nodes)), 30, what="/etc/pve after the restarts")
    for node in lab.nodes:
        lab.write("pve1", f"{PVE}/{node}/ssh_known_hosts", OTHER_KEY.format(node))
    assert lab.exec("pve1", ["pvesr", "run", "--id", "100-0"]).returncode != 0
    lab.write("pve1", "/etc/pve/datacenter.cfg", "replication: secure,network=192.0.2.0/24\n")
    on("pve2", "rm", f"{PVE}/pve2/pve-ssl.pem")
    text = lab.read("pve2", CONF).replace("config_version: ", "config_version: 7")
    lab.write("pve2", CONF, text.replace("linknumber: 0\n", "linknumber: 0\n    knet_link_priority: 9\n"))
    on("pve2", "systemctl", "stop", "ssh")
    on("pve1", "corosync-quorumtool", "-e", "3")
    look(
        lab,
        {
            "quorum": "expected votes 3, nodelist 2",
            "options": "pve2: link 0 has",
            "versions": "local file of pve2",
            "same bytes": "local file of pve2",
            "primary": "pve2 is 198.51.102.10, not 10.66.0.2",
            "names": "pve2: pve2 is 198.51.102.10, not 10.66.0.2",
            "PVE's ssh": "pve1: to pve2",
            "replication": "pve1: job 100-0 to pve2",
            "certificates": "pve2: ",
            "known hosts": "pve1",
            "HA": "pve2: pve-ha-lrm inactive",
            "migration network": "192.0.2.0/24",
            "services": "pve1: pve-firewall",
        },
    )

    on("pve2", "systemctl", "stop", "pve-cluster")
    cut_off(lab)
    look(
        lab,
        {
            "links connected": "link 0 pve1->pve2",
            "quorum": "not quorate",
            "one ring": "on pve2",
            "cluster file system": "pve2: not mounted",
        },
    )

    on("pve2", "systemctl", "stop", "salt-minion")
    look(lab, {"answers": "pve2: no answer"})
