"""What is wrong with one node refuses no failover: each error about it names it, so that it can be skipped.

Every fault that the cases of the rules know is given to one of three nodes without quorum.
"""

import copy

import pytest
from pve_corosync.diagnosis import failover_search

from tests.support.builders import rules_world
from tests.support.builders.clusters import as_cluster, layouts_of
from tests.support.builders.rules_cases import every_case

#: faults that the other two cannot leave behind, and why.
STAYS = {
    "ring_missing": "no daemon takes a link that some nodes do not have",
    "a_dead_link_beside_two_living_ones": "as above",
    "version_negative": "a file with a higher version is counted where its node is skipped, too",
    "version_at_the_end": "as above",
    "another_run": "a run is under way: the next one waits for it",
    "no_cluster_file_while_a_run_is_under_way": "as above",
}
NODES = 3


def without_quorum(world):
    """No link connects anybody."""
    for nodeid, row in enumerate(world["nodes"].values(), 1):
        for links in row["links"].values():
            for link in links.values():
                link["connected"] = False
        if row["quorum"]:
            row["quorum"] |= {"quorate": False, "members": [nodeid], "total": 1, "flags": []}
        if row["pmxcfs"]:
            row["pmxcfs"]["writable"] = False
    return world


def with_faults():
    """Yield ``(case, node, world)``: what the case breaks is broken on this node only."""
    healthy = without_quorum(rules_world.observed())
    for name, (breaker, *_) in every_case().items():
        broken = rules_world.observed()
        breaker(rules_world.layout("degraded", NODES), broken)
        broken = without_quorum(broken)
        for node, row in broken["nodes"].items():
            if row != healthy["nodes"].get(node, row):
                world = copy.deepcopy(healthy)
                world["nodes"][node] = row
                yield name, node, world


@pytest.mark.slow
def test_a_fault_of_one_node_costs_that_node_at_most(monkeypatch):
    # the cases write files of as many nodes as the cluster has
    monkeypatch.setattr(rules_world.conf, "__defaults__", (None, NODES, 5, "prod", None))
    monkeypatch.setattr(rules_world.observed, "__defaults__", (NODES, None))
    layouts = layouts_of(rules_world.pillar(NODES))
    tried, refused = 0, {}
    for case, node, world in with_faults():
        way = failover_search.search_failover(layouts, as_cluster(world), "nominal")
        tried += 1
        if way.layout != "degraded" or {*way.skip} - {node}:
            refused.setdefault(case, (node, way))
    assert tried > 200
    assert refused.keys() == STAYS.keys(), refused
