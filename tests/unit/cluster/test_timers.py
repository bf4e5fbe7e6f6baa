"""The timers have one home: rules and plan ask the same of one cluster."""

import pytest
from pve_corosync.cluster import cluster

from tests.support.builders import pve_form
from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import VRACK

ADDRESSES = VRACK | {"pve4": "10.66.0.4", "pve5": "10.66.0.5"}


def stopped(totem):
    """Five nodes whose corosync does not run, and their layout."""
    rows = {name: {"nodeid": number} for number, name in enumerate(ADDRESSES, 1)}
    text = pve_form.render("prod", rows, {0: {"addresses": ADDRESSES, "options": {}}}, 5, totem).decode()
    layout = {
        "name": "nominal",
        "cluster_name": "prod",
        "nodes": {name: row | {"minion": name} for name, row in rows.items()},
        "links": {0: {"network": "vrack", "addresses": ADDRESSES, "options": {}}},
    }
    facts = {"local": {"version": 5, "text": text}, "runtime": None}
    return layout, {"nodes": {name: dict(facts) for name in ADDRESSES}, "silent": []}


@pytest.mark.parametrize(
    "totem, wanted",
    [
        ({}, (4950, 5940)),
        ({"token": 10000}, (11950, 14340)),
        ({"token_coefficient": 125}, (3375, 4050)),
        ({"token": 10000, "token_coefficient": 0, "consensus": 20000}, (10000, 20000)),
    ],
)
def test_five_stopped_nodes_have_one_token(totem, wanted):
    layout, observed = stopped(totem)
    seen = as_cluster(observed, layout)
    assert (seen.token(), seen.consensus()) == wanted


def test_what_runs_counts_more_than_the_file():
    layout, observed = stopped({"token": 5000})
    assert as_cluster(observed, layout).token() == 6950
    for name, token in (("pve1", 3000), ("pve2", 10000)):
        observed["nodes"][name]["runtime"] = {"version": 5, "nodes": {}, "token": token}
    assert as_cluster(observed, layout).token() == 10000
    assert cluster.token_timeout({"token": "0"}, 2) == 3000
