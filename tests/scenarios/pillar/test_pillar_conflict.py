"""A node's own pillar refuses a run, and its preview, only if highstate would undo that run."""

from types import SimpleNamespace

import pytest
from pve_corosync.run.run import Run

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.node_pillars import override_pillar
from tests.support.simulator.second_fault import Fault

pytestmark = pytest.mark.slow

DERIVED = "failover avoid-private-via-public"


@pytest.fixture
def world():
    with build_world(Sequence.parse("guide/3/generated")) as built:
        yield built


def preview_and_run(world, call):
    return [world.type(f"salt-run corosync.{call} test={test}")[0] for test in (True, False)]


@pytest.mark.parametrize(
    ("call", "path", "value"),
    [
        ("apply", "layout", "degraded"),
        ("apply", "nodes:pve4", {"nodeid": 4, "addresses": {"private": "10.0.0.4", "public": "192.0.2.4"}}),
        ("restart", "token", 5000),
        ("remove pve3", "nodes:pve1:nodeid", 9),
        ("failover", "failback", "auto"),
        ("failover", "nodes:pve3:addresses:public", "192.0.2.3"),
        ("failover", "layouts:degraded:primary", "private"),
        (DERIVED, "layouts:nominal:links:1", {"network": "public"}),
    ],
)
def test_a_key_that_highstate_applies_refuses_the_run(world, call, path, value):
    before = world.sim.daemons["pve1"].text
    override_pillar(world, "pve2", path, value)
    for report in preview_and_run(world, call):
        conflicts = [item["data"] for item in report["findings"] if item["code"] == "pillar-conflict"]
        assert (report["retcode"], conflicts) == (1, [{"nodes": ["pve2"], "keys": [f"corosync:{path}"]}])
    assert world.sim.daemons["pve1"].text == before


@pytest.mark.parametrize(
    ("call", "path", "value"),
    [
        ("restart", "firewall:management", ["192.0.2.7"]),
        ("apply", "nodes:pve3:addresses:public", "192.0.2.3"),
        ("failover", "certificates", "renew"),
        ("failover", "failback", "ask"),
        ("failover", "layouts:nominal:links:1", {"network": "public"}),
        ("failover until=2h", "failback", "auto"),
        (DERIVED, "fast_ping", {}),
    ],
)
def test_any_other_key_refuses_nothing_and_highstate_keeps_the_result(world, call, path, value):
    override_pillar(world, "pve2", path, value)
    assert [report["retcode"] for report in preview_and_run(world, call)] == [0, 0]
    daemon = world.sim.daemons["pve2"]
    reached = daemon.text, daemon.published
    world.nodes.sleep(700)
    world.highstate("pve2")
    assert (daemon.text, daemon.published) == reached


def test_an_outage_refuses_only_the_failback(world):
    override_pillar(world, "pve2", "token", 5000)
    for dead, call, retcode in (({"private"}, "failover", 0), (set(), "failback", 1)):
        world.sim.dead = dead
        world.settle()
        assert [report["retcode"] for report in preview_and_run(world, call)] == [retcode] * 2
    assert [report["retcode"] for report in preview_and_run(world, "failback force=pillar-conflict")] == [
        0,
        0,
    ]


def test_a_conflict_that_appears_after_the_first_step_does_not_leave_a_change_half_done():
    """A ring fails as well, so the run makes a second plan."""

    def strike(world):
        world.sim.dead.add("ring0")
        override_pillar(world, "pve2", "token", 5000)

    with build_world(Sequence.parse("recommended/3/generated")) as world:
        world.pillar["layouts"]["nominal"]["links"][1] = {"network": "bulk"}
        Fault(world, "corosync.step", strike)
        report = world.type("salt-run corosync.apply")[0]
    assert report["result"] == "reached" and "first" in report
    assert "pillar-differs" in [item["code"] for item in report["findings"]]


def test_no_pillar_undoes_a_reboot(world):
    override_pillar(world, "pve2", "token", 5000)
    reports = [world.run("corosync.ready", "pve2"), *preview_and_run(world, "reboot pve2")]
    assert [report["retcode"] for report in reports] == [0, 0, 0]


@pytest.mark.parametrize("events", [{}, {"pve2": {"return": {"pillar": {}}}}])
def test_a_differing_pillar_that_cannot_be_read_refuses_the_run(world, monkeypatch, events):
    nodes = SimpleNamespace(call_nodes=lambda *_call, **_how: events)
    ask = Run.ask

    def ask_without_pillars(run, names, function, *call, **how):
        asker = SimpleNamespace(backend=nodes, settings=run.settings)
        return ask(asker if function == "corosync.fleet_facts" else run, names, function, *call, **how)

    monkeypatch.setattr(Run, "ask", ask_without_pillars)
    override_pillar(world, "pve2", "token", 5000)
    report = world.type("salt-run corosync.failover")[0]
    conflicts = [item["data"] for item in report["findings"] if item["code"] == "pillar-conflict"]
    assert (report["retcode"], conflicts) == (1, [{"nodes": ["pve2"], "keys": []}])
    assert world.type("salt-run corosync.failover force=pillar-conflict")[0]["retcode"] == 0
