"""A node whose disk is full does not keep the watch from rescuing the others."""

import pytest
from pve_corosync.node import files

from tests.support.fakes.disks import FULL_EXT4, fake_disk
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("takes_writes", "outsiders"), [(False, ["pve3"]), (True, [])])
def test_the_watch_skips_a_node_on_a_full_ext4_only_if_root_cannot_write(tmp_path, takes_writes, outsiders):
    with fake_disk(FULL_EXT4, takes_writes):
        folder, error = files.find_unwritable([str(tmp_path)])
    with open_watched_cluster("guide/3") as line:
        facts, judged = line.sim.facts, {"pve3": {"disk": error, "disk_folder": folder}}
        line.sim.facts = lambda name, group: facts(name, group) | judged.get(name, {})
        if not takes_writes:
            line.sim.harm("pve3", "the disk is full")
        line.cut_network("private")
        line.watch(120, lambda: line.sim.has_quorum("pve1"))
        assert line.outsiders == outsiders and line.now < 60
