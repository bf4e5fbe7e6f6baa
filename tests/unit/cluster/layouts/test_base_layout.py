"""After which layout the running configuration is named, and what then counts as an edit of the pillar."""

import pytest
from pve_corosync.cluster.layouts.active_layout import rebase_layouts
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.pillar.config import load_config

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, pillar

LINKS = {0: {"network": "vrack"}, 1: {"network": "public"}}
LAYOUTS = {"nominal": {"links": LINKS, "primary": "vrack"}, "degraded": {"links": LINKS, "primary": "public"}}
ONE_LINK = {"links": {0: {"network": "vrack"}}, "primary": "vrack"}


def rebase(edit, recorded="nominal", wanted="nominal"):
    """Return the layouts of an edited pillar, on a cluster that runs both links."""
    seen = simulation.Sim({0: "vrack", 1: "public"}, NODES).observed()
    for facts in seen["nodes"].values() if recorded else ():
        facts["reached"] = LayoutRecord("prod", recorded, wanted, 5, 1.0, "root", "r1", 1.0).to_dict()
    return rebase_layouts(load_config(pillar(NODES) | {"layouts": LAYOUTS} | edit).layouts, as_cluster(seen))


@pytest.mark.parametrize(
    ("recorded", "wanted", "name", "is_edited"),
    [
        ("nominal", "nominal", "nominal", True),
        ("degraded", "nominal", "degraded", False),
        ("degraded", "degraded", "degraded", False),
        ("deleted", "nominal", "degraded", False),
        (None, "nominal", "degraded", False),
    ],
)
def test_a_third_layout_with_the_running_links_counts_only_without_a_record(
    recorded, wanted, name, is_edited
):
    """The pillar's layout has lost its second link, and ``degraded`` still has both."""
    layouts = rebase({"layouts": LAYOUTS | {"nominal": ONE_LINK}}, recorded, wanted)
    assert (layouts.base.name, layouts.is_edited) == (name, is_edited)


@pytest.mark.parametrize(
    ("edit", "applying"),
    [
        ({}, []),
        ({"token": 5000}, ["nominal", "degraded"]),
        ({"layouts": LAYOUTS | {"nominal": ONE_LINK}}, ["nominal"]),
        ({"layouts": LAYOUTS | {"nominal": LAYOUTS["nominal"] | {"token": 5000}}}, ["nominal"]),
        ({"layouts": LAYOUTS | {"degraded": LAYOUTS["degraded"] | {"token": 5000}}}, []),
    ],
    ids=["none", "the token", "a link", "the token of nominal", "degraded has its own token"],
)
def test_which_layouts_apply_an_edit(edit, applying):
    layouts = rebase(edit)
    names = ["nominal", "degraded", "avoid-vrack-via-public"]
    assert [name for name in names if layouts.applies_edit(layouts[name])] == applying
