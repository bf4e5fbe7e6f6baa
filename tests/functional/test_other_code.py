"""A node with another release than the master: in an outage, and in the advice of either installation."""

import json

import pytest
from _watched import World
from pve_corosync import commands

from _runners import corosync

MINION = "pve2.site.example"


@pytest.fixture
def world(tmp_path, monkeypatch):
    """A cluster whose pve2 has older code."""
    world = World(tmp_path, monkeypatch, None)
    world.code = {"core": "new"}
    call_nodes = world.call_nodes

    def report_code(ids, fun, *args):
        answers = call_nodes(ids, fun, *args)
        for name, event in answers.items() if fun == "corosync.facts" else ():
            event["return"]["code"] = {"core": "old" if name == "pve2" else "new"}
        return answers

    world.call_nodes = report_code
    monkeypatch.setattr(corosync, "__context__", {}, raising=False)
    monkeypatch.setattr(corosync, "__opts__", world.opts, raising=False)
    return world


def test_a_failover_that_was_admitted_in_an_outage_moves_the_names_too(world):
    world.given["layouts"]["degraded"]["links"] = {0: {"network": "public"}}  # afterwards no link is down
    world.sim.dead = {"vrack"}
    report = corosync.failover()
    assert (report["result"], report["retcode"]) == ("reached", 0)
    assert world.sim.daemons["pve2"].published == "198.51.100.2"
    assert [item["severity"] for item in report["findings"] if item["code"] == "code-differs"] == ["warning"]


def test_a_planned_failover_is_refused(world):
    report = corosync.failover()
    assert report["result"] == "refused" and report["findings"][0]["code"] == "code-differs"


def test_synced_code_is_synced(world):
    assert corosync.status()["verdict"]["command"] == f"salt {MINION} saltutil.sync_all"


@pytest.mark.parametrize("function", [corosync.status, corosync.failover])
def test_a_package_is_installed_and_never_synced(world, monkeypatch, function):
    monkeypatch.setattr(commands, "IS_PACKAGE", True)
    shown = json.dumps(function())
    assert "salt-pip" in shown and f"salt {MINION} service.restart salt-minion" in shown
    assert "sync_all" not in shown
