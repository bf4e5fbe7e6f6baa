"""Whoever pastes what a screen says of a dead node's guest gets it back and leaves HA at work."""

import subprocess

import pytest

pytest.importorskip("salt")

from pve_corosync.render.screen_blocks import format_findings
from pve_corosync.texts import lasting

from tests.support.remedies.premises import open_premises
from tests.support.simulator.guest_cluster import GuestCluster, disk
from tests.support.simulator.guest_commands import list_pasted, paste

SHARED = {"disks": 0, "more": "scsi0: nas:200/data.raw\n"}
ON_BOTH = {"pve1": 60, "pve5": 60}


def lose_node(replicas, **options):
    """Return a cluster whose pve2 has just died with guest 200. HA would choose pve5."""
    cluster = GuestCluster()
    assert cluster.type("rebuild")["result"] == "rebuilt"
    cluster.wait(0)
    cluster.add_guest("200", "pve2", replicas, **options)
    cluster.sim.harm("pve2", "it is off")
    cluster.running.clear()
    return cluster


def ask(cluster, command="recover", test=False):
    (item,) = cluster.type(command, "200" if command == "recover" else "pve2", test=test)["findings"]
    return item["remedy"]


def assert_runs_on(cluster, node):
    cluster.wait(300)
    assert (cluster.running, cluster.fencing.aborted_rounds) == ({("200", node)}, 0)


def test_an_old_replica_that_ha_will_start_is_named_with_its_age_and_needs_no_force():
    cluster = lose_node(dict.fromkeys(ON_BOTH, 90 * 86400), ha="started")
    assert lasting(90 * 86400) in ask(cluster)


def test_the_move_to_an_old_replica_is_printed_only_by_force():
    cluster = lose_node({"pve1": 90 * 86400})
    assert "mv " not in str(cluster.type("recover", "200")["findings"])
    assert "mv " in str(cluster.type("recover", "200", force=["recover-stale"])["findings"])


def test_an_early_move_stops_the_manager_until_the_file_is_back():
    cluster = lose_node(ON_BOTH, ha="started")
    cluster.configs["200"][0] = "pve1"
    cluster.wait(300)
    assert cluster.fencing.aborted_rounds and not cluster.running
    cluster.configs["200"][0] = "pve2"
    cluster.wait(30)
    assert cluster.running == {("200", "pve5")}


@pytest.mark.parametrize("command", ["remove", "recover"])
@pytest.mark.parametrize("seconds", [0, 80])
@pytest.mark.parametrize("test", [False, True])
def test_a_guest_that_ha_recovers_gets_no_move_and_its_receive_is_ended(command, seconds, test):
    cluster = lose_node(ON_BOTH, ha="started")
    cluster.receives["pve5", disk(200)] = False
    cluster.wait(seconds)
    remedy = ask(cluster, command, test)
    assert "mv " not in remedy and "corosync.recover" not in remedy
    assert bool(cluster.receives) == ("pvesr.end_receives" in remedy) == test
    if test:
        paste(cluster, remedy)
    assert_runs_on(cluster, "pve5")
    cluster.expire_receives()
    assert not cluster.rolled_back


def test_nothing_is_to_be_typed_for_a_guest_of_ha_on_shared_storage():
    cluster = lose_node({}, ha="started", **SHARED)
    remedy = ask(cluster, "remove")
    assert "mv " not in remedy and not list_pasted(remedy)
    assert_runs_on(cluster, "pve5")


@pytest.mark.parametrize("folder", ["qemu-server", "lxc"])
@pytest.mark.parametrize("state", ["started", "freeze", "error", None])
def test_a_guest_reaches_its_only_replica(state, folder):
    cluster = lose_node({"pve1": 60}, ha=state, folder=folder)
    assert list_pasted(ask(cluster, "remove")) == ["salt-run corosync.recover 200"]
    paste(cluster, ask(cluster), "pve1")
    assert_runs_on(cluster, "pve1")
    assert all(row["state"] == "started" for row in cluster.resources.values())


def test_a_guest_reaches_the_newer_of_two_replicas():
    cluster = lose_node({"pve1": 60, "pve5": 600}, ha="started")
    paste(cluster, ask(cluster), "pve1")
    assert_runs_on(cluster, "pve1")


def test_the_move_waits_for_a_manager_that_has_died_with_the_node():
    cluster = lose_node({"pve1": 60}, ha="started")
    cluster.last_round += 120
    paste(cluster, ask(cluster), "pve1")
    assert_runs_on(cluster, "pve1")


def test_a_move_that_comes_too_late_leaves_the_guest_with_ha():
    cluster = lose_node({"pve1": 60, "pve5": 600}, ha="started")
    remedy = ask(cluster)
    cluster.wait(200)
    paste(cluster, remedy, "pve1")
    assert_runs_on(cluster, "pve5")
    assert cluster.status["vm:200"]["state"] == "started"


@pytest.mark.parametrize("cause", ["freeze", "error", "strict rule"])
def test_a_guest_on_shared_storage_that_ha_will_not_recover_gets_its_move(cause):
    cluster = lose_node({}, ha="started" if cause == "strict rule" else cause, **SHARED)
    if cause == "strict rule":
        cluster.texts["ha/rules.cfg"] = "node-affinity: home\n\tresources vm:200\n\tnodes pve2\n\tstrict 1\n"
    cluster.wait(300)
    paste(cluster, ask(cluster), "pve1")
    assert_runs_on(cluster, "pve1")


def test_a_disabled_guest_is_moved_and_stays_off():
    cluster = lose_node(ON_BOTH, ha="stopped", state="disabled")
    paste(cluster, ask(cluster), "pve1")
    cluster.wait(300)
    assert cluster.status["vm:200"] == {"node": "pve1", "state": "stopped"} and not cluster.running


@pytest.mark.parametrize("options", [{}, SHARED])
def test_a_disarmed_ha_is_armed_first(options):
    cluster = lose_node({"pve1": 60}, ha="freeze", **options)
    cluster.texts["ha/manager_status"] = '{"disarm": {"mode": "freeze"}}'
    assert list_pasted(ask(cluster)) == ["salt pve1.site.example ha_manager.arm"]
    cluster.texts.clear()
    paste(cluster, ask(cluster), "pve1")
    assert_runs_on(cluster, "pve1")


def test_a_removal_prints_no_move_if_it_cannot_read_ha():
    cluster = lose_node(ON_BOTH, ha="started")
    cluster.returns |= {("pve_guests.describe", name): "/etc/pve hangs" for name in cluster.numbers}
    assert list_pasted(ask(cluster, "remove")) == ["salt-run corosync.recover 200"]


@pytest.mark.slow
@pytest.mark.parametrize("nodes", ["2", "2Q"])
def test_ha_is_disarmed_before_a_poweroff_that_costs_quorum(nodes):
    with open_premises(nodes, "plain") as premises:
        findings = premises.world.run("corosync.remove", "pve2")["findings"]
    (remedy,) = [item["remedy"] for item in findings if item["code"] == "remove-alive"]
    assert ("ha_manager.disarm" in remedy[: remedy.index("system.poweroff")]) == (nodes == "2")


def test_a_shell_takes_the_lines_of_the_screen():
    lines = format_findings(lose_node({"pve1": 60}, ha="error").type("recover", "200"))
    first = next(number for number, line in enumerate(lines) if "salt-call" in line)
    stubs = [f'{name}() {{ echo {name} "$@"; }}' for name in ("salt-call", "ha-manager", "mv")]
    script = "\n".join([*stubs, "grep() { false; }", *lines[first:]])
    shell = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True, timeout=30)
    assert shell.stdout.splitlines() == [
        "salt-call --local pvesr.end_receives 200",
        "ha-manager set vm:200 --state disabled",
        "ha-manager set vm:200 --state ignored",
        "mv /etc/pve/nodes/pve2/qemu-server/200.conf /etc/pve/nodes/pve1/qemu-server/200.conf",
        "ha-manager set vm:200 --state started",
    ]
