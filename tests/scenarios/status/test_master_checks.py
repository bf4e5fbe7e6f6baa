"""Status warns of a master that runs inside its cluster, or whose disk is almost full."""

import os
from unittest import mock

import pytest
from pve_corosync.node import files, hardware

from tests.support.incidents.world import open_plain_world

MAC = "bc:24:11:00:00:01"


def find_warnings(world, code, retcode=0):
    report = world.run("corosync.status")
    assert report["retcode"] == retcode
    return [
        item["data"] for item in report["findings"] if (item["code"], item["severity"]) == (code, "warning")
    ]


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(hardware, "list_machine_ids", lambda: [MAC])
    monkeypatch.setattr(files, "boot_id", lambda: "boot of the master")
    with open_plain_world() as world:
        yield world


def add_guest(world, **more):
    guest = {"kind": "vm", "name": "salt", "runs": True, "onboot": True, "ids": [MAC]} | more
    world.nodes.pve_guests_list = lambda name: {"100": guest} if name == "pve2" else {}


def test_a_master_on_a_node_is_a_warning(world):
    world.sim.daemons["pve2"].boot = "boot of the master"
    assert find_warnings(world, "master-inside") == [{"node": "pve2"}]


@pytest.mark.parametrize(
    ("guest", "is_master"),
    [({}, True), ({"runs": False}, False), ({"ids": ["bc:24:11:00:00:02"]}, False)],
    ids=["the master", "a stopped copy of it", "another guest"],
)
def test_a_master_in_a_guest_is_a_warning(world, guest, is_master):
    add_guest(world, **guest)
    assert find_warnings(world, "master-inside") == [{"guest": "100"}] * is_master


def test_the_guests_are_listed_again_only_after_a_boot_of_the_master(world, monkeypatch):
    add_guest(world)
    assert find_warnings(world, "master-inside") == find_warnings(world, "master-inside") != []
    assert world.called.count("pve_guests.list") == 1
    add_guest(world, runs=False)
    monkeypatch.setattr(files, "boot_id", lambda: "its boot on another machine")
    assert not find_warnings(world, "master-inside")


def test_a_node_that_cannot_list_its_guests_is_asked_again(world):
    add_guest(world)
    world.nodes.returns["pve_guests.list", "pve2"] = "qm list: no answer in time"
    assert not find_warnings(world, "master-inside")
    world.nodes.returns.clear()
    assert find_warnings(world, "master-inside")


def test_no_status_in_an_outage_waits_for_the_guests(world):
    world.sim.dead.add("vrack")
    assert not find_warnings(world, "master-inside", retcode=1) and "pve_guests.list" not in world.called


def test_a_master_whose_disk_is_almost_full_is_a_warning(world):
    def measure(free_blocks):
        state = os.statvfs_result((4096, 4096, 5_000_000, free_blocks, free_blocks, 900, 800, 800, 0, 255))
        with mock.patch.object(os, "statvfs", lambda path: state):
            return [(row["lacks"], row["percent"]) for row in find_warnings(world, "master-disk-low")]

    assert measure(1_000_000) == []
    assert measure(250_000) == [("space", 5)]
