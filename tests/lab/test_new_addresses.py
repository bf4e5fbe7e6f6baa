"""The runbook's case of nodes that were moved to another subnet, on real daemons."""

import json

import pytest
from links import addresses, healthy
from phases import typed

from lab.cluster import MASTER, Lab, wait_for
from lab.seed import MORE_PILLAR

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.main_release]


def test_one_edit_and_one_command_move_the_cluster_to_its_new_subnet(lab_prefix):
    with Lab(f"{lab_prefix}-moved") as lab:
        lab.wait_minions()
        new = {node: f"10.77.0.{node[-1]}" for node in lab.nodes}
        for node, address in new.items():
            card = lab.exec(node, ["ip", "-o", "address", "show", "to", "10.66.0.0/24"]).stdout.split()[1]
            lab.exec(node, ["ip", "-4", "address", "flush", "dev", card], check=True)
            lab.exec(node, ["ip", "address", "add", f"{address}/24", "dev", card], check=True)
            lab.exec(node, ["sed", "-i", "s/10.66.0./10.77.0./", "/etc/network/interfaces"])
        wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
        nodes = {node: {"addresses": {"vrack": address}} for node, address in new.items()}
        lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"nodes": nodes}}))

        code, screen = typed(lab, "Addresses have changed", 0)
        assert code == 0, screen
        healthy(lab)
        assert addresses(lab) == {0: {*new.values()}}
        members = json.loads(lab.read("pve1", "/etc/pve/.members"))["nodelist"]
        assert {node: row["ip"] for node, row in members.items()} == new
