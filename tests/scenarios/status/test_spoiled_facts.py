"""One node's spoiled facts lose at most that node, whichever key is spoiled."""

import random

import pytest
from pve_corosync.cluster import response_schemas

from tests.support.builders import node_answers
from tests.support.simulator.network_designs import DESIGNS, build_site

FACTS = node_answers.list_declared_facts()
#: drawn values for each key, besides a text and a valid example.
DRAWS = 2


@pytest.fixture(scope="module", params=["healthy", pytest.param("outage", marks=pytest.mark.nightly)])
def site(request):
    with build_site(DESIGNS["guide"]) as site:
        site.world.master_fields["code"] = {"core": "the master's", "modules": None}
        if request.param == "outage":
            site.sim.dead.add("private")
            site.world.settle()
        yield site


def spoil_pve2(site, monkeypatch, key, value):
    report_facts = type(site.backend).report_facts

    def report_spoiled_facts(name):
        facts = report_facts(site.backend, name)
        return facts | {key: value} if name == "pve2" else facts

    monkeypatch.setattr(site.backend, "report_facts", report_spoiled_facts)


def draw_values(key):
    """Return a text, a valid example, and that example with seeded wrong values at any place."""
    draw = random.Random(key)
    example = node_answers.build_example(FACTS[key])
    places = list(node_answers.places(example))
    spoiled = [
        node_answers.changed(example, draw.choice(places), draw.choice(node_answers.VALUES))
        for _ in range(DRAWS)
    ]
    return ["x", example, *spoiled]


@pytest.mark.slow
@pytest.mark.parametrize("key", FACTS)
def test_a_spoiled_fact_loses_at_most_its_node(site, monkeypatch, key):
    for value in draw_values(key):
        spoil_pve2(site, monkeypatch, key, value)
        report = site.status()
        lost = [item["data"]["node"] for item in report["findings"] if item["code"] == "node-error"]
        is_valid = not response_schemas.checked({key: value}, {key: FACTS[key]})[1]
        assert lost == ["pve2"] or (is_valid and not lost), value
        assert {"pve1", "pve3"} <= {row["node"] for row in report["state"] if row["quorate"] is not None}, (
            value
        )


@pytest.mark.parametrize("key", ["code", "exit", "busy"])
def test_a_failover_can_skip_the_node_with_a_spoiled_fact(monkeypatch, key):
    with build_site(DESIGNS["guide"]) as site:
        site.world.master_fields["code"] = {"core": "the master's", "modules": None}
        spoil_pve2(site, monkeypatch, key, {"by": "a run without a name"} if key == "busy" else "x")
        site.sim.dead.add("private")
        site.world.settle()
        report = site.world.run("corosync.failover", skip=["pve2"])
        rows = site.status()["state"]
        assert [row["node"] for row in rows if row["quorate"]] == ["pve1", "pve3"], report["summary"]
