"""The sides of a split brain are compared by the nodes that report the index of their ``/etc/pve``."""

import pytest
from pve_corosync.rules import votes

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation

NODES = ("pve1", "pve2", "pve3", "pve4")
INDEXES = {
    "pve2": {"version": 9, "mtime": 1, "files": {}},
    "pve4": {"version": 8, "mtime": 1, "files": {"qemu-server/100.conf": "a"}},
}


@pytest.mark.parametrize(
    ("reporting", "survivor", "lost"),
    [(("pve2", "pve4"), "pve2", {"pve4": ["qemu-server/100.conf"]}), (("pve4",), None, {})],
)
def test_one_index_for_each_side_is_enough_and_is_needed(reporting, survivor, lost):
    observed = simulation.Sim({0: "vrack"}, NODES).observed()
    for name, facts in observed["nodes"].items():
        facts["quorum"]["members"] = [4] if name == "pve4" else [1, 2, 3]
        facts["database"] = INDEXES[name] if name in reporting else None
    (finding,) = votes.apart(as_cluster(observed, simulation.layout({0: "vrack"}, NODES)))
    assert (finding["data"]["survivor"], finding["data"]["lost"]) == (survivor, lost)
