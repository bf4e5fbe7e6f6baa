"""The order in which the evidence tells layouts with the same links apart."""

import dataclasses

import pytest
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.layouts.position import Position, is_active, locate
from pve_corosync.pillar.config import load_config

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, pillar

RUNNING, OLDER = 5, 3  # versions
LINKS = {0: {"network": "vrack"}, 1: {"network": "public"}}
LAYOUTS = {
    "nominal": {"links": LINKS, "primary": "vrack"},
    "degraded": {"links": LINKS | {1: {"network": "public", "priority": 2}}, "primary": "public"},
}
NAMES_ONLY = {"links": LINKS, "primary": "public"}


def observe(preferred, recorded=None, version=RUNNING, wanted="nominal"):
    seen = simulation.Sim({0: "vrack", 1: "public"}, NODES).observed()
    for facts in seen["nodes"].values():
        facts["runtime"].setdefault("interfaces", {})[preferred] = {"knet_link_priority": "2"}
        if recorded:
            record = LayoutRecord("prod", recorded, wanted, version, 1.0, "root", "r1", 1.0)
            facts["reached"] = dataclasses.replace(record, left={}, via={}, derived=False).to_dict()
    return as_cluster(seen)


def load_layouts(wanted="nominal", **more):
    return load_config(pillar(NODES) | {"layouts": LAYOUTS | more, "layout": wanted}).layouts


@pytest.mark.parametrize("wanted", LAYOUTS)
@pytest.mark.parametrize(
    ("preferred", "recorded", "version", "active"),
    [
        (0, None, None, "nominal"),
        (1, None, None, "degraded"),
        (0, "nominal", RUNNING, "nominal"),
        (0, "degraded", RUNNING, "degraded"),
        (0, "degraded", OLDER, "nominal"),
        (1, "nominal", OLDER, "degraded"),
        (1, "degraded", OLDER, "degraded"),
    ],
)
def test_the_pillars_wish_is_no_evidence(wanted, preferred, recorded, version, active):
    cluster, layouts = observe(preferred, recorded, version), load_layouts(wanted)
    position = locate(cluster, layouts)
    assert (position.active, position.current) == ([active], active)
    assert [name for name in layouts if is_active(cluster, layouts[name])] == [active]


@pytest.mark.parametrize("version", [RUNNING, OLDER])
@pytest.mark.parametrize("recorded", LAYOUTS)
def test_any_record_tells_layouts_apart_that_differ_only_in_the_names(recorded, version):
    position = locate(observe(0, recorded, version), load_layouts(degraded=NAMES_ONLY))
    assert (position.active, position.enforced) == ([recorded], recorded)


@pytest.mark.parametrize("recorded", [None, "nominal"])
@pytest.mark.parametrize("wanted", ["nominal", "twin"])
def test_the_wish_breaks_a_tie_and_both_layouts_stay_active(wanted, recorded):
    position = locate(observe(0, recorded), load_layouts(wanted, twin=LAYOUTS["nominal"]))
    assert (position.active, position.current) == (["nominal", "twin"], wanted)


def test_a_layout_stays_active_while_an_edit_of_its_priorities_waits():
    edited = LAYOUTS["degraded"] | {"primary": "vrack"}
    assert locate(observe(0), load_layouts(nominal=edited)).active == ["nominal"]


def test_without_an_active_layout_a_command_means_the_enforced_one():
    record = observe(0, "degraded").find_newest_note("prod")
    assert Position(load_layouts(), [], record).current == "degraded"
    assert Position(load_layouts(), [], None).current == "nominal"


@pytest.mark.parametrize(
    ("preferred", "recorded", "wanted", "is_off_home", "is_pinned"),
    [
        (0, "nominal", "nominal", False, False),
        (1, "degraded", "nominal", True, True),
        (0, "nominal", "degraded", True, False),
        (1, "degraded", "degraded", False, False),
    ],
)
def test_a_cluster_can_be_off_home_without_a_failover(preferred, recorded, wanted, is_off_home, is_pinned):
    position = locate(observe(preferred, recorded), load_layouts(wanted))
    assert (position.is_off_home, position.pin is not None) == (is_off_home, is_pinned)


def test_a_cluster_that_runs_no_layout_is_not_off_home():
    assert not Position(load_layouts(), [], None).is_off_home
