"""Names that lead to addresses which no node has: not believed by the adoption, and no healthy cluster."""

import pytest
from pve_corosync.diagnosis import status
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.rules import all_rules
from pve_corosync.verification import checklist

from tests.support.builders import reported
from tests.support.builders.adoption import adopted
from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import PUBLIC, VRACK, layout, observed, pillar

OLD = {"pve1": "192.0.2.119", "pve2": "192.0.2.120", "pve3": "192.0.2.121"}


def moved(world, old=OLD, members=True, hosts=True):
    """The nodes got new addresses; hosts files, or what pmxcfs made of them when it started, are old."""
    for row in world["nodes"].values():
        if hosts:
            row["names"] = {name: [old[name]] for name in row["names"]}
        for name, entry in row["pmxcfs"]["members"]["nodelist"].items():
            entry["ip"] = old[name] if members else None
    return world


def test_the_generator_makes_no_network_of_stray_names():
    made, head = adopted(moved(observed()))
    assert made["layouts"]["nominal"]["primary"] == "eno2"
    assert set(made["nodes"]["pve1"]["addresses"]) == {"eno1", "eno2"}
    assert "pve1 192.0.2.119" in head and "salt-run corosync.move_primary" in head


@pytest.mark.parametrize("seen", [{}, {"members": False}, {"hosts": False}], ids=["both", "hosts", "members"])
def test_the_status_names_the_command_that_moves_them(seen):
    report = status.build_status("prod", parse_pillar(pillar()), as_cluster(moved(observed(), **seen)), [])
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "wrong")
    assert format_message("node-at", node="pve1", address="192.0.2.119") in report["verdict"]["text"]
    assert report["verdict"]["command"] == "salt-run corosync.move_primary nominal"


def test_another_nodes_old_hosts_file_is_no_alarm():
    """PVE asks /etc/pve/.members (PVE/Cluster.pm, remote_node_ip); and the exit checklist says the same."""
    world = observed()
    world["nodes"]["pve1"]["names"]["pve2"] = [OLD["pve2"]]
    report = status.build_status("prod", parse_pillar(pillar()), as_cluster(world), [])
    assert (report["retcode"], report["verdict"]["kind"]) == (0, "healthy")
    for name, row in world["nodes"].items():
        row["exit"] = {"problems": {}, "node": name, "resolved": row["names"]}
    (names,) = checklist.checklist(as_cluster(world, layout()), ["names"])
    assert names["ok"], names


@pytest.mark.parametrize("own", [[OLD["pve2"]], [PUBLIC["pve2"]], ["127.0.1.1"], []])
def test_the_own_name_of_a_node_is_an_alarm_as_its_pmxcfs_starts_with_it(own):
    """cloud-init writes /etc/hosts: after a reboot nothing reaches the node, or pmxcfs does not start."""
    world = observed()
    world["nodes"]["pve2"]["names"]["pve2"] = own
    report = status.build_status("prod", parse_pillar(pillar()), as_cluster(world), [])
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "wrong")
    for name, row in world["nodes"].items():
        row["exit"] = {"problems": {}, "node": name, "resolved": row["names"]}
    (names,) = checklist.checklist(as_cluster(world, layout()), ["names"])
    assert not names["ok"]


def astray(goal, world):
    return [item for item in all_rules.check(as_cluster(world, goal)) if item["code"] == "name-astray"]


def test_names_on_another_network_of_the_nodes_are_not_stray():
    assert astray(layout(), moved(observed(), PUBLIC)) == []


def test_a_lost_card_is_no_wrong_name():
    """The names are as the layout wants them, and the address comes back with the card."""
    world = observed()
    for row in world["nodes"].values():
        del row["addresses"]["eno2"]
    assert astray(layout(), world) == []
    (item,) = astray(layout("degraded"), world)
    assert item["data"]["nodes"] == {name: VRACK[name] for name in ("pve1", "pve2")}, "the names did not move"


def test_addresses_behind_a_nat_are_what_the_pillar_says():
    """No interface has them, and the other nodes reach them."""
    given = pillar()
    for name, row in given["nodes"].items():
        row["addresses"]["outside"] = OLD[name]
    given["layouts"]["nominal"]["primary"] = "outside"
    report = status.build_status("prod", parse_pillar(given), as_cluster(moved(observed())), [])
    assert (report["retcode"], report["verdict"]["kind"]) == (0, "unverified"), "no ping has tested them"


def test_nothing_is_concluded_about_a_node_that_reported_no_addresses():
    world = moved(observed())
    for row in world["nodes"].values():
        row["addresses"] = None
    assert reported.says(astray(layout(), world)) == []
