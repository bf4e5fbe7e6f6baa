"""The generator of the pillar has real nodes test their spare networks."""

import pytest
import yaml
from pve_corosync.messages import format_message

from lab.cluster import MASTER

pytestmark = pytest.mark.nightly

#: cards of one name whose cables lead nowhere; the second address is as behind NAT.
SITES = {"pve1": "198.18.5.1/24", "pve2": "192.168.1.50/24"}


def test_cards_that_share_only_their_name_become_no_network(lab):
    try:
        for node, address in SITES.items():
            lab.exec(node, "ip link add site0 up type veth peer name site1".split(), check=True)
            lab.exec(node, "ip link set site1 up".split(), check=True)
            lab.exec(node, ["ip", "address", "add", address, "dev", "site0"], check=True)
        text = lab.exec(MASTER, ["salt-run", "corosync.pillar", "pve*", "protect=True"], check=True).stdout
    finally:
        for node in SITES:
            lab.exec(node, ["ip", "link", "delete", "site0"])
    pillar = yaml.safe_load(text)["corosync"]
    comment = " ".join(line[2:] for line in text.splitlines() if line.startswith("#"))
    second = pillar["layouts"]["nominal"]["links"][1]["network"]
    assert "site0" in comment and "site0" not in pillar["nodes"]["pve1"]["addresses"]
    assert format_message("protect-untested", network=second) not in comment
