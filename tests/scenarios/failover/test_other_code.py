"""A node with another release than the master: in an outage, and in the advice of either installation."""

import json

import pytest
from pve_corosync import commands

MINION = "pve2.site.example"


@pytest.fixture
def world(plain_world):
    """A cluster whose pve2 has older code."""
    world = plain_world()
    world.master_fields["code"] = {"core": "new"}
    report_facts = world.nodes.report_facts
    codes = {"pve1": {"core": "new"}, "pve2": {"core": "old"}}
    world.nodes.report_facts = lambda name: report_facts(name) | {"code": codes[name]}
    return world


def test_a_failover_that_was_admitted_in_an_outage_moves_the_names_too(world):
    world.pillar["layouts"]["degraded"]["links"] = {0: {"network": "public"}}  # afterwards no link is down
    world.sim.dead = {"vrack"}
    report = world.run("corosync.failover")
    assert (report["result"], report["retcode"]) == ("reached", 0)
    assert world.sim.daemons["pve2"].published == "198.51.100.2"
    assert [item["severity"] for item in report["findings"] if item["code"] == "code-differs"] == ["warning"]


def test_a_planned_failover_is_refused(world):
    report = world.run("corosync.failover")
    assert report["result"] == "refused" and report["findings"][0]["code"] == "code-differs"


def test_a_node_with_other_synced_code_is_advised_to_sync(world):
    assert world.run("corosync.status")["verdict"]["command"] == f"salt {MINION} saltutil.sync_all"


@pytest.mark.parametrize("function", ["corosync.status", "corosync.failover"])
def test_the_nodes_of_a_master_with_the_package_are_synced(world, monkeypatch, function):
    monkeypatch.setattr(commands, "IS_PACKAGE", True)
    shown = json.dumps(world.run(function))
    assert f"salt {MINION} saltutil.sync_all" in shown and "salt-run corosync.about" in shown
    assert "salt-run saltutil.sync_all" not in shown, "the master has not synced its code"
