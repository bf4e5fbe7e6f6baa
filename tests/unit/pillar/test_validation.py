"""The pillar's schema: every problem at once, each with place, value, allowed values and next action."""

import pytest
from pve_corosync.findings import errors
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config

from tests.support.builders.faulty_pillars import CASES, GONE, put
from tests.support.builders.rules_world import codes, pillar, problems


@pytest.mark.parametrize("case", CASES)
def test_each_problem_is_reported_with_its_place_and_value(case):
    data, expected, place, said = CASES[case]
    found = problems(data)
    assert codes(found) == expected
    first = next(item for item in found if item["data"]["place"] == place)
    assert first["text"].startswith(place)
    assert said in first["text"] + " -> " + first["remedy"]
    assert all(item["remedy"] for item in found)
    if refused := errors(found):
        with pytest.raises(reader.LayoutError) as caught:
            load_config(data)
        assert caught.value.findings == refused
        assert all(item["text"] in str(caught.value) for item in refused)


def test_a_good_pillar_has_no_finding():
    for nodes in (1, 2, 3):
        assert problems(pillar(nodes)) == []


def test_all_problems_are_reported_at_once():
    data = pillar()
    data["nodes"]["pve2"] = {"nodeid": 1, "addresses": {"vrack": "10.66.0.1", "public": "x.example"}}
    data["layouts"]["nominal"]["links"]["0"] = {"network": "nope", "priority": 999}
    data["layouts"]["degraded"]["primary"] = "vrak"
    data["layout"] = "other"
    assert codes(problems(data)) == [
        "address-duplicate",
        "address-host-name",
        "layout-unknown",
        "link-number-duplicate",
        "network-unknown",
        "nodeid-duplicate",
        "option-range",
    ]


def test_a_network_of_unusable_addresses_is_no_unknown_network():
    data = pillar()
    for number, node in enumerate(data["nodes"].values(), 1):
        node["addresses"]["vrack"] = f"fe80::{number}%vmbr1"
    assert codes(problems(data)) == ["address-unusable"]


def test_the_same_missing_address_is_reported_once():
    data = put(("nodes", "pve2", "addresses", "vrack"), GONE)
    assert [item["code"] for item in problems(data)] == ["address-missing"]
