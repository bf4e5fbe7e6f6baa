"""cluster.layouts.pinned_layout: which layout highstate holds, by what the last runs noted on the nodes."""

import dataclasses

import pytest
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.pillar.config import load_config

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

NODES = ("pve1", "pve2", "pve3")
NOMINAL, DEGRADED = {0: "vrack"}, {0: "public", 1: "vrack"}
MOVED = LayoutRecord(
    cluster="prod",
    layout="degraded",
    wanted="nominal",
    version=5,
    since=100.0,
    by="root",
    run="r1",
    time=100.0,
)


def world(links=None, **notes):
    """All nodes run these links in version 5; ``notes`` has what some of them noted."""
    seen = simulation.Sim(links or DEGRADED, NODES).observed()
    for name, note in notes.items():
        seen["nodes"][name]["reached"] = note if isinstance(note, (dict, str)) else note.to_dict()
    return seen


def changed(**more):
    return dataclasses.replace(MOVED, **more)


def held(seen, **more):
    away = pinned_layout.find_pin(load_config(pillar(NODES) | more), as_cluster(seen))
    return away and away.layout


NONE = {
    "nobody noted anything": world(),
    "it went back without a note, by hand or by older code": world(NOMINAL, pve1=changed(version=3)),
    "the pillar has the layout no more": world(pve1=changed(layout="gone")),
    "another cluster": world(pve1=changed(cluster="test")),
    "an earlier life of this one": world(pve1=changed(version=80)),
    "garbage": world(pve1="garbage"),
    "nothing in it": world(pve1={}),
    "no more than a format": world(pve1={"format": 1}),
    "another format": world(pve1=MOVED.to_dict() | {"format": 2}),
    "a bad value": world(pve1=MOVED.to_dict() | {"version": "x"}),
}


@pytest.mark.parametrize("note", NONE)
def test_without_a_valid_record_the_pillars_layout_applies(note):
    assert held(NONE[note]) is None


def test_the_record_of_one_node_pins_the_layout():
    """A node that was skipped, unreachable or reinstalled has an older note, or none."""
    older = changed(layout="nominal", version=3, time=900.0)
    for name in NODES:
        assert held(world(**{name: MOVED})) == "degraded"
        others = dict.fromkeys([other for other in NODES if other != name], older)
        assert held(world(**others, **{name: MOVED})) == "degraded"


def test_of_two_notes_the_newer_version_counts_then_the_later_one():
    back = changed(layout="nominal", version=5, time=200.0)
    assert held(world(NOMINAL, pve1=changed(version=4, time=900.0), pve2=back)) is None
    assert held(world(pve1=MOVED, pve2=back)) is None
    assert held(world(pve1=changed(time=300.0), pve2=back)) == "degraded"


def test_a_changed_layout_in_the_pillar_ends_the_pin():
    seen, layouts = world(pve1=MOVED), pillar(NODES)["layouts"]
    more = layouts | {
        "spare": {"links": {0: {"network": "vrack"}, 1: {"network": "public"}}, "primary": "vrack"}
    }
    assert held(seen, layouts=more) == "degraded"
    assert held(seen, layouts=more, layout="spare") is None
    assert held(seen, layout="degraded") is None


def test_drift_does_not_end_the_pin():
    """No layout is active then, and the one of the note is repaired."""
    assert held(world({0: "public"}, pve1=MOVED)) == "degraded"


def test_a_record_holds_a_reason_and_an_end():
    planned = changed(why="OVH ticket 4711", until=5000.0)
    assert LayoutRecord.read(planned.to_dict()) == planned
    assert LayoutRecord.read(planned.to_dict() | {"later": "key"}) == planned, (
        "a key that comes later harms nobody"
    )


# ---- what a run leaves


def noted(layout, before=None, **more):
    config = load_config(pillar(NODES) | more)
    return pinned_layout.build_record(config, layout, 9, "admin", "r2", before)


def test_a_run_notes_where_it_took_the_cluster_and_what_the_pillar_wanted():
    record = noted("degraded")
    assert {key: record[key] for key in ("layout", "wanted", "version", "by", "run")} == {
        "layout": "degraded",
        "wanted": "nominal",
        "version": 9,
        "by": "admin",
        "run": "r2",
    }


def test_the_user_and_time_of_a_move_outlive_later_work_on_the_same_layout():
    record = noted("degraded", changed(why="ticket", until=7.0))
    assert (record["since"], record["by"], record["run"], record["version"]) == (100.0, "root", "r1", 9)
    assert (record["why"], record["until"]) == ("ticket", 7.0)
    record = noted("nominal", MOVED)
    assert (record["since"], record["by"], record["run"]) == (None, "admin", "r2")
