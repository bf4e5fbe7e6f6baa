"""run.proof: whatever a node takes as proved by itself, the look at all nodes finds nothing to do in."""

import copy
import functools
import json
import operator
import string

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.findings import errors
from pve_corosync.highstate import noop_proof
from pve_corosync.masterless import node_request
from pve_corosync.masterless.node_planning import plan_on_node
from pve_corosync.messages import format_message
from pve_corosync.verification import checklist
from pve_corosync.verification.acceptance import check_layout

from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import PUBLIC, VRACK, observed

NODES = 3


@functools.cache
def request(layout=None):
    names = sorted(VRACK)[:NODES]
    pillar = {
        "cluster_name": "prod",
        "nodes": {
            name: {"nodeid": number, "addresses": {"vrack": VRACK[name], "public": PUBLIC[name]}}
            for number, name in enumerate(names, 1)
        },
        "layouts": {
            "nominal": {"links": {0: {"network": "vrack"}}, "primary": "vrack"},
            "both": {"links": {0: {"network": "vrack"}, 1: {"network": "public"}}, "primary": "vrack"},
        },
        "layout": "nominal",
    }
    return node_request.build_node_request(pillar, "pve1", "pve1", layout)


def proved(world, layout=None, noted=...):
    """What pve1 cannot prove; by default with the note of a full check of the healthy cluster."""
    noted = json.loads(json.dumps(noop_proof.build_note(OWN))) if noted is ... else noted
    return noop_proof.list_unproved(world["nodes"]["pve1"], request(layout).layout, "pve1", noted)


def nothing_to_do(world):
    """What ``corosync.apply`` of a node makes of a look at all nodes."""
    wanted, world = request(), as_cluster(world)
    made = plan_on_node(wanted, world)
    items = check_layout(wanted.view(world))[0]
    return not made.steps and not errors(made.findings) and checklist.passed(items)


def places(value, path=()):
    """Every place in plain data: ``[path]``."""
    yield path
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, inner in items:
        yield from places(inner, (*path, key))


def put(facts, path, value):
    facts = copy.deepcopy(facts)
    at = facts
    for key in path[:-1]:
        at = at[key]
    at[path[-1]] = value
    return facts


#: what a run to the pillar's layout has left on the node.
REACHED = pinned_layout.build_record(request().config, "nominal", 5, "root", "r1", None) | {
    "since": 1.0,
    "time": 1.0,
}
HEALTHY = observed(NODES)
OWN = HEALTHY["nodes"]["pve1"]
OWN["reached"] = REACHED
#: the members of a ring agree on its id; a node that claims another one for itself is no node.
AGREED = [("quorum", "ring_id")]
PLACES = sorted((path for path in places(OWN) if path and path not in AGREED), key=str)
WORDS = st.one_of(
    st.text(string.ascii_letters, max_size=3), st.sampled_from([*VRACK.values(), *PUBLIC.values(), "left"])
)


def other(value):
    """Another value of the same type, or none at all: what a tool may tell."""
    kinds = {bool: st.booleans(), int: st.integers(0, 9), float: st.floats(0, 9), str: WORDS}
    empty = {dict: st.just({}), list: st.just([])}
    return st.one_of(st.none(), (kinds | empty).get(type(value), WORDS))


CHANGES = st.sampled_from(PLACES).flatmap(
    lambda path: st.tuples(st.just(path), other(functools.reduce(operator.getitem, path, OWN)))
)


def test_a_healthy_cluster_is_proved_and_nothing_is_to_do():
    assert proved(HEALTHY) == [] and nothing_to_do(HEALTHY)


def test_another_layout_is_not_proved():
    assert proved(HEALTHY, "both") == [
        format_message("unproved-links"),
        format_message("unproved-runtime"),
    ] + [format_message("unproved-link", link=1, node=name) for name in sorted(VRACK)[1:NODES]]


@settings(max_examples=60)
@given(st.lists(CHANGES, min_size=1, max_size=2))
def test_what_is_proved_the_look_at_all_nodes_accepts(changes):
    own = OWN
    for path, value in changes:
        try:
            own = put(own, path, value)
        except (KeyError, TypeError, IndexError):
            continue  # the first change took the place of the second away
    world = {"nodes": dict(HEALTHY["nodes"], pve1=own), "silent": []}
    try:
        found = proved(world)
    except (AttributeError, KeyError, TypeError, ValueError):
        return  # a node's own tools do not tell such facts; the state would fail, and not say "nothing to do"
    if not found:
        assert nothing_to_do(world), changes


@settings(max_examples=50)
@given(st.data())
def test_a_change_at_another_node_that_reaches_this_one_is_seen(data):
    """What the daemons and pmxcfs tell of another node is looked at, each of it."""
    name = data.draw(st.sampled_from(sorted(VRACK)[1:NODES]))
    number = OWN["runtime"]["nodes"][name]["nodeid"]
    path, value = data.draw(
        st.sampled_from(
            [
                (("runtime", "joined", number, "version"), 1),
                (("runtime", "joined", number, "status"), "left"),
                (("runtime", "joined", number), {}),
                (("links", name, 0, "connected"), False),
                (("links", name), {}),
                (("quorum", "members"), [1, number]),
                (("pmxcfs", "members", "nodelist", name, "online"), 0),
                (("pmxcfs", "members", "nodelist", name), {}),
                (("pmxcfs", "members", "cluster", "version"), 1),
            ]
        )
    )
    assert proved({"nodes": {"pve1": put(OWN, path, value)}, "silent": []})


def test_a_full_check_vouches_for_the_versions_of_the_last_membership():
    old = put(OWN, ("runtime", "joined", 2, "version"), 1)
    noted = json.loads(json.dumps(noop_proof.build_note(old)))
    assert proved({"nodes": {"pve1": old}}, noted=noted) == []


@pytest.mark.parametrize(
    "path, value",
    [
        (("quorum", "ring_id"), "1.2a"),
        (("runtime", "joined", 2, "version"), 2),
        (("authkey", "sha256"), "cd" * 32),
        (("datacenter",), {"migration": {"type": "secure"}}),
        (("pmxcfs", "members", "nodelist", "pve2", "ip"), PUBLIC["pve2"]),
    ],
)
def test_a_sign_of_an_absence_or_a_failover_needs_a_full_check_at_the_same_version(path, value):
    assert proved({"nodes": {"pve1": put(OWN, path, value)}}) == [format_message("unproved-note")]


@pytest.mark.parametrize("noted", [None, {}, [], "x", 1, {"authkey": "ab" * 32, "version": 5}])
def test_no_other_note_proves_anything(noted):
    assert proved(HEALTHY, noted=noted) == [format_message("unproved-note")]
