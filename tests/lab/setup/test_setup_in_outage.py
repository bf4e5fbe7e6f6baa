"""The network has failed before anything is installed. Every command that setup prints must work.

With only ``enable: 1``, Proxmox VE's firewall drops pings and SSH on the public network, but passes a link.
"""

import re

import pytest

from lab.cluster import MASTER, wait_for
from tests.lab.support import installed
from tests.lab.support.firewall import turn_firewall_on
from tests.lab.support.phases import heal, run

pytestmark = [pytest.mark.timeout(3000), pytest.mark.nightly]

RUN = r"salt-run corosync\.(?:failover|failback|apply|restart).*? cluster=\S+"


def read_files(lab):
    return [lab.read(node, "/etc/corosync/corosync.conf") for node in lab.nodes]


@pytest.mark.parametrize("expects_one_vote", [False, True], ids=["untouched", "pvecm-expected-1"])
def test_the_first_command_of_setup_restores_quorum_after_a_card_has_failed(boot, expects_one_vote):
    lab = boot("root")
    turn_firewall_on(lab)
    lab.lose_card("pve2", "vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 60, what="the loss of quorum")
    if expects_one_vote:
        lab.exec("pve1", ["pvecm", "expected", "1"], check=True)
    before = read_files(lab)

    installed.type_pip(lab, installed.PIP)
    screen = installed.type_line(lab, installed.SETUP, timeout=300)
    assert read_files(lab) == before and [*map(lab.quorate, lab.nodes)] == [expects_one_vote, False]
    (first,) = re.findall(RUN, screen)
    probe = re.search(r"salt-run corosync\.probe cluster=\S+", screen)[0]
    positions = [screen.index(text) for text in ("NO QUORUM", first, installed.HIGHSTATE, probe)]
    assert positions == sorted(positions)

    installed.type_line(lab, first, timeout=300)
    assert all(map(lab.writable, lab.nodes))
    installed.type_line(lab, installed.HIGHSTATE, timeout=300)
    assert all(map(lab.writable, lab.nodes))

    heal(lab)
    installed.type_line(lab, probe)
    installed.type_line(lab, run(lab, "corosync.status")[1]["verdict"]["command"], timeout=300)
    assert run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy"


def test_a_removed_node_is_left_out(boot):
    lab = boot("root")
    lab.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
    wait_for(lambda: not lab.quorate("pve1"), 60, what="the loss of quorum")
    lab.exec("pve1", ["pvecm", "expected", "1"], check=True)
    wait_for(lambda: lab.writable("pve1"), 60, what="a writable /etc/pve")
    lab.exec("pve1", ["pvecm", "delnode", "pve2"], check=True)

    installed.type_pip(lab, installed.PIP)
    screen = installed.type_line(lab, installed.SETUP, timeout=300)
    assert "setup-no-member" in screen and "pve2" not in lab.read(MASTER, installed.PILLAR)
    tops = lab.call("pve*", "state.show_top")
    assert tops["pve1"] and not tops["pve2"]
