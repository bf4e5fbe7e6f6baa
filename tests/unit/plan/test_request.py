"""A request is a value: every change returns another one."""

from dataclasses import FrozenInstanceError

import pytest
from pve_corosync.masterless.node_request import build_node_request
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.simulator.simulated_cluster import pillar

THREE = ("pve1", "pve2", "pve3")


def test_a_request_cannot_be_changed():
    with pytest.raises(FrozenInstanceError):
        build_request(load_config(pillar())).strategy = "restart"


def test_skipping_a_node_leaves_the_first_request_as_it_was():
    request = build_request(load_config(pillar(THREE)))
    skipping = request.with_skipped(["pve2"])
    assert (skipping.nodes, skipping.skip) == (["pve1", "pve3"], ["pve2"])
    assert request == build_request(load_config(pillar(THREE)))


def test_a_request_for_another_layout_is_live_and_not_planned():
    request = build_request(load_config(pillar()), "degraded", "restart", until=2e9, why="new switch")
    assert request.purpose == {"until": 2e9, "why": "new switch"}
    assert request.with_layout("nominal") == build_request(load_config(pillar()), "nominal")


def test_a_node_comes_first_in_its_own_request_and_does_not_skip_itself():
    request = build_node_request(pillar(THREE), "pve3.site.example", "pve3", skip=["pve2", "pve3"])
    assert (request.nodes, request.skip) == (["pve3", "pve1"], ["pve2"])
    assert request.with_layout("degraded").node_name == "pve3"
