"""What status, a recovery and the journal show once a cluster has failed over."""

import pytest
from pve_corosync import render
from pve_corosync.render.history_screens import align_times

from tests.support.simulator.failback_site import FAILOVER, list_links, open_site, run

pytestmark = pytest.mark.slow


@pytest.fixture
def world():
    with open_site("guide, migration network", "bare") as world:
        world.sim.dead.add("private")
        world.settle()
        yield world


def test_a_command_on_members_names_the_active_layout(world):
    layout = run(world, FAILOVER)["layout"]
    assert layout != "nominal"
    for line in ("recover 200", "remove pve3 test=True", "reboot pve3 test=True"):
        assert run(world, f"salt-run corosync.{line}")["layout"] == layout, line
    assert "recover 200" in "\n".join(render.format_report(run(world, "salt-run corosync.journal")))


def test_a_node_that_is_off_comes_before_the_failback(world):
    run(world, FAILOVER)
    assert "corosync.failback" in world.ask_status()["command"]
    world.power_off("pve3")
    world.settle()
    verdict = world.ask_status()
    assert verdict["kind"] == "silent" and "pve3" in verdict["text"], verdict
    assert "failback" not in verdict["command"] and "private" in " ".join(verdict["also"]), verdict


def test_the_journal_of_a_run_whose_substitute_is_cut(world):
    world.pillar["certificates"] = "renew"
    await_job, cut = world.nodes.await_job, []

    def cut_during_renewal(names, function, *more):
        if function == "pve_certs.update" and not cut:
            cut.append(next(name for name in list_links(world) if name != "private"))
            world.sim.dead.add(cut[0])
            world.settle()
        await_job(names, function, *more)

    world.nodes.await_job = cut_during_renewal
    report = run(world, f"salt-run corosync.journal {run(world, FAILOVER)['jid']}")
    entries = align_times(report["runs"][0]["notes"])
    (outage,) = [entry for entry in entries if entry["event"] == "outage"]
    assert outage["at"] - entries[0]["at"] == pytest.approx(outage["time"] - entries[0]["time"], abs=0.1)
    text = outage["findings"][0]["text"]
    assert cut[0] in text and "private" not in text
    act = next(entry for entry in entries if entry["event"] == f"{entry.get('text')} ended")
    screen = " ".join(" ".join(render.format_report(report)).split())
    assert act["event"] in screen and f"{act['event']}: {act['text']}" not in screen
