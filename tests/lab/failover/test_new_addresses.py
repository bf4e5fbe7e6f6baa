"""The runbook's case of nodes that were moved to another subnet, on real daemons."""

import json

import pytest

from lab.cluster import MASTER, Lab, wait_for
from lab.consoles import type_in_turn
from lab.runbook import commands
from lab.seed import MORE_PILLAR
from tests.lab.support.links import addresses, healthy
from tests.lab.support.phases import typed

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.main_release]


def move_from_master(lab):
    return [typed(lab, "Addresses have changed", 0)]


def move_from_consoles(lab):
    pillar = lab.salt_run("--out=json", "pillar.show_pillar", lab.minion("pve1"), check=True).stdout
    for node in lab.nodes:
        lab.exec(node, ["mkdir", "-p", "/srv/pillar"], check=True)
        lab.write(node, "/srv/pillar/corosync.sls", pillar)
        lab.write(node, "/srv/pillar/top.sls", "base: {'*': [corosync]}")
    return type_in_turn(lab, commands("Addresses have changed")[1].split()).values()


@pytest.mark.parametrize("move", [move_from_master, move_from_consoles])
def test_one_edit_and_one_command_move_the_cluster_to_its_new_subnet(lab_prefix, move):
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

        for code, screen in move(lab):
            assert code == 0 and "name-astray" not in screen, screen
        healthy(lab)
        assert addresses(lab) == {0: {*new.values()}}
        members = json.loads(lab.read("pve1", "/etc/pve/.members"))["nodelist"]
        assert {node: row["ip"] for node, row in members.items()} == new
