"""A skip says how to boot the node if its old file can hang the others."""

import pytest
from pve_corosync.rules.nodes import skipped

from tests.support.simulator.joining_cluster import Joining


@pytest.mark.parametrize(
    ("version", "can_hang"), [("3.1.7-pve3", True), ("3.1.10-pve2~bpo12+1", True), ("3.1.10-pve3", False)]
)
def test_the_package_of_the_remaining_nodes_decides(version, can_hang):
    backend = Joining("quorum")
    cluster = backend.gather()[0].without(["pve2"])  # a freshly installed one has no old file
    cluster = cluster.with_nodes(cluster.node("pve1").with_facts(package={"version": version, "release": ""}))
    item = next(skipped(cluster.toward(backend.request.layout, ["pve2"])))
    assert item["code"] == "node-skipped" and ("systemctl stop corosync" in item["remedy"]) == can_hang
