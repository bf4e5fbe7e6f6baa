"""What status says of HA: a reset that is coming, a node in maintenance mode, and a disarmed cluster."""

import pytest
from pve_corosync.diagnosis import verdict
from pve_corosync.history import journal
from pve_corosync.messages import format_message
from pve_corosync.verification.ha_release import check_ha_released

from tests.support.builders.clusters import as_cluster, layouts_of
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

NODES = ("pve1", "pve2")
LAYOUTS = layouts_of(pillar(NODES))


def observe(ha, dead=(), loss=0):
    sim = simulation.Sim({0: "vrack"}, NODES, dead=set(dead))
    sim.lose("vrack", loss)
    observed = sim.observed()
    for facts in observed["nodes"].values():
        facts |= {"ha": {"armed": True, "configured": True} | ha, "time": 1000.0}
    return as_cluster(observed)


def list_lines(ha, **faults):
    return verdict.verdict(observe(ha, **faults), LAYOUTS, "nominal")["also"]


@pytest.mark.parametrize(
    "written, key, seconds",
    [(980, "ha/reset", 40), (500, "ha/reset/untimed", 60), (None, "ha/reset/untimed", 60)],
)
def test_a_reset_is_the_first_line_after_the_command(written, key, seconds):
    first = list_lines({"written": written}, dead=["vrack"])[0]
    assert first == format_message(key, nodes=NODES, seconds=seconds)


@pytest.mark.parametrize(("now", "seconds"), [(1017, 33), (400, 50), (4600, 50)])
def test_the_time_to_a_reset_counts_the_wait_of_status_but_no_wrong_clock(now, seconds):
    notes = verdict.verdict(observe({"written": 990}, dead=["vrack"]), LAYOUTS, "nominal", now=now)["also"]
    assert notes[0] == format_message("ha/reset", nodes=NODES, seconds=seconds)


def test_writes_that_stall_in_spite_of_quorum_announce_a_reset():
    line = format_message("ha/reset/stalls", nodes=NODES, seconds=60)
    assert list_lines({}, loss=30)[0] == line
    assert line not in list_lines({"armed": False}, loss=30) + list_lines({}, loss=1)


def test_no_reset_is_announced_with_quorum_or_without_a_watchdog():
    assert "reset" not in str(list_lines({}) + list_lines({"armed": False}, dead=["vrack"]))


def test_a_node_in_maintenance_mode_is_named_with_the_command_that_ends_it():
    text, command = list_lines({"maintenance": ["pve2"]})[:2]
    assert text == format_message("ha/maintenance", node="pve2")
    assert command == "  salt pve1.site.example ha_manager.maintenance pve2 enable=False"


def test_a_disarmed_ha_is_named_with_its_mode():
    cluster = observe({"armed": False, "disarm": {"state": "disarmed", "mode": "freeze"}})
    (finding,) = check_ha_released(LAYOUTS["nominal"], cluster)
    assert "(mode freeze)" in finding["text"]


@pytest.mark.parametrize(
    "nodes, result, advises",
    [("pve1,pve2", "under way", False), ("pve1", "under way", True), ("pve2", "failed", True)],
)
def test_the_end_of_a_maintenance_is_not_advised_while_a_run_reboots_that_node(nodes, result, advises):
    begun = {"event": "begun", "jid": "1", "cluster": "prod", "time": 900.0, "reboot": nodes}
    run = journal.summarize_run([begun], has_ended=False) | {"result": result}
    lines = verdict.verdict(observe({"maintenance": ["pve2"]}), LAYOUTS, "nominal", past=[run])["also"]
    assert any("enable=False" in line for line in lines) == advises
