"""The door of the watch: a node whose answer has not the shape of one counts as one that gave none."""

import copy

import pytest
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.watch import decisions, watched_cluster
from pve_corosync.watch.state import State

from tests.support.builders.node_answers import VALUES, changed, places, world
from tests.support.builders.watch_world import POLICY, layouts

NODES = ("pve1", "pve2")
MINIONS = {name: f"{name}.site.example" for name in NODES}
LAYOUTS = layouts(NODES)


def told(dead=()):
    """Return ``{node: what corosync.watch_facts returned}``, with everything that a real node tells."""
    rows = {}
    for name, facts in world(dead).items():
        links = {
            peer: {str(number): row["connected"] for number, row in links.items()}
            for peer, links in facts["links"].items()
        }
        counts = {peer: dict.fromkeys(of, 1) for peer, of in links.items()}
        look = {"state": "running", "age": 500.5, "node": name, "nodeid": 1, "quorate": True, "local": 5}
        look |= {"members": list(NODES), "nodes": list(NODES), "version": facts["runtime"]["version"]}
        look |= {"links": links, "downs": counts, "pongs": counts, "silent": {"0": 1.5}}
        look |= {"interval": {"0": 0.5}, "dead_for": {"pve1": {"0": 2.5}}}
        rows[name] = {"facts": facts, "look": look, "ago": 0.1}
    return copy.deepcopy(rows)


#: read only: making it takes longer than what is tested with it.
GOOD = told()


def look(rows):
    """Do what the watch does with answers; return what it decides on."""
    events = {name: {"return": row} for name, row in rows.items()}
    looks, facts = watched_cluster.parse_responses(events)
    cluster = decode_cluster(MINIONS, facts)[0]
    seen = watched_cluster.WatchedCluster(Diagnosis(cluster, LAYOUTS, "nominal"), "nominal", looks)
    decisions.decide(seen, WatchPolicy(**POLICY), LAYOUTS, "nominal", State(), 1_800_000_000.0)
    return seen


@pytest.mark.parametrize("dead", [(), pytest.param(("vrack",), marks=pytest.mark.slow)])
@pytest.mark.parametrize("part", [None, "look", "ago"])
def test_no_changed_value_is_a_traceback_and_none_costs_another_node(part, dead):
    rows = told(dead)
    good = look(rows)
    for path in places(rows["pve2"]):
        for value in VALUES if (path[0] if path else None) == part else ():
            seen = look(rows | {"pve2": changed(rows["pve2"], path, value)})
            assert seen.daemons["pve1"] == good.daemons["pve1"], (path, value)


@pytest.mark.parametrize(
    "bad", [{"runtime": [1]}, {"runtime": {"nodes": [1]}}, {"links": 5}, {"ha": "x"}, {"busy": [1]}]
)
def test_a_node_with_bad_facts_gave_no_answer_and_says_why(bad):
    rows = told()
    good = look(rows)
    rows["pve2"]["facts"] |= bad
    seen = look(rows)
    assert seen.daemons == {"pve1": good.daemons["pve1"]} and seen.diagnosis.active_layouts == ["nominal"]
    events = {name: {"return": row} for name, row in rows.items()}
    observed, found = decode_cluster(MINIONS, watched_cluster.parse_responses(events)[1])
    assert observed.silent == ["pve2"] and next(iter(bad)) in found[0]["text"], found


def test_a_bad_look_is_told_as_such():
    rows = told()
    rows["pve2"]["look"]["links"] = {"pve1": {"9": True}}
    assert "pve2" not in look(rows).daemons
    events = {name: {"return": row} for name, row in rows.items()}
    _, found = decode_cluster(MINIONS, watched_cluster.parse_responses(events)[1])
    (item,) = found
    assert item["text"] == (
        "pve2: its answer cannot be used: look.links.pve1: 9; allowed: a whole number, 0 to 7"
    )


def test_what_a_real_node_tells_passes_unchanged():
    rows = told()
    for row in rows.values():
        assert response_schemas.shaped(response_schemas.WATCHED, row) == row
    for state in ({"state": "busy", "for": 0.0}, {"state": "stopped", "local": None, "why": "x"}):
        assert response_schemas.shaped(response_schemas.LOOK, state) == state
