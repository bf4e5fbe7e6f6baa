"""A displaced or interrupted run leaves jobs and reboots at work, and the next one waits for them."""

import itertools
import math

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.history.leftovers import LEFTOVER_S
from pve_corosync.run import leftovers
from pve_corosync.run.run import Interrupted

from tests.support.simulator.command_scenes import let_watch_check, open_scene
from tests.support.simulator.rebooting_cluster import RebootingCluster
from tests.support.simulator.simulated_minion import load_folder
from tests.support.simulator.simulated_waits import Job

pytestmark = pytest.mark.slow


def list_name_networks(world):
    return {world.sim.nets[address] for address in world.nodes.published().values()}


def follow_status_to_health(world):
    for _ in range(4):
        verdict = world.ask_status()
        if verdict["kind"] == "healthy":
            return
        report = world.type(verdict["command"])[0]
        assert not report["retcode"], (verdict["command"], report["summary"])
    pytest.fail(verdict["text"])


def test_every_function_of_this_project_is_waited_for_unless_it_is_known_to_be_harmless():
    ignored = {name for name in load_folder("_modules")[1] if not leftovers.is_awaited(name)}
    assert ignored == {*leftovers.HARMLESS_JOBS}


@pytest.mark.parametrize(
    ("name", "job"),
    [("rebuild", "pvecm.add"), ("recover", "pve_guests.take"), ("device", "corosync.device_stop")],
)
def test_quorum_comes_first_and_the_names_move_after_the_job(name, job):
    with open_scene(name) as scene:
        world = scene.world
        scene.play(job, let_watch_check, after_effect=True)
        assert not world.nodes.overlaps
        assert scene.outage_s < SAFE_LOSS and list_name_networks(world) == {"public"}
        assert "corosync.step" not in world.called[world.called.index("saltutil.running") :]


@pytest.mark.parametrize(
    ("function", "is_awaited"),
    [
        ("cmd.run", False),
        ("pvesr.run_all", False),
        (["test.ping", "cmd.run"], False),
        pytest.param("pvecm.add", True, marks=pytest.mark.nightly),
    ],
)
def test_a_job_that_never_ends_does_not_keep_the_names_on_the_failed_network(function, is_awaited):
    with open_scene("probe") as scene:
        world = scene.world
        world.nodes.returns["saltutil.running", "pve2"] = [{"fun": function, "jid": "1"}]
        scene.play("corosync.stage", let_watch_check)
        assert "saltutil.running" in world.called and list_name_networks(world) == {"public"}
        assert (world.nodes.clock - scene.cut_at > LEFTOVER_S) == is_awaited


def test_a_node_that_misses_some_calls_still_counts_as_busy():
    with open_scene("rebuild") as scene:
        nodes, count = scene.world.nodes, itertools.count(1)
        list_jobs = nodes.saltutil_running
        nodes.saltutil_running = lambda name: ... if name == "pve2" and next(count) % 3 else list_jobs(name)
        scene.play("pvecm.add", let_watch_check, after_effect=True)
        assert not nodes.overlaps and list_name_networks(scene.world) == {"public"}


def test_a_rebuild_that_is_repeated_after_ctrl_c_waits_for_its_join():
    with open_scene("rebuild") as scene:
        world, await_job_end = scene.world, scene.world.nodes.await_job_end

        def press_ctrl_c():
            del world.nodes.await_job_end
            raise Interrupted

        world.nodes.await_job_end = lambda *call: await_job_end(*call[:-1], press_ctrl_c)
        assert world.type(scene.line)[0]["result"] == "interrupted"
        assert [job.function for job in world.nodes.abandoned_jobs] == ["pvecm.add"]
        assert world.type(scene.line)[0]["result"] == "already" and not world.nodes.overlaps


# ---- HA stays disarmed while one of two nodes shuts down


@pytest.fixture
def reboot():
    with open_scene("reboot", RebootingCluster(("pve1", "pve2"))) as scene:
        scene.line += " force=reboot-quorum"
        yield scene


def test_the_failover_arms_ha_and_moves_the_names_when_the_node_is_back(reboot):
    world, nodes = reboot.world, reboot.world.nodes
    nodes.shuts_down_for = 40
    reboot.play("corosync.reboot_node", let_watch_check, after_effect=True)
    assert reboot.outage_s < SAFE_LOSS and len(nodes.reboots) == 1
    assert not nodes.disarmed and list_name_networks(world) == {"public"}
    assert world.run("corosync.journal")["runs"][0]["result"] == "reached"


def test_ha_stays_disarmed_while_the_shutdown_hangs(reboot):
    world = reboot.world
    world.nodes.shuts_down_for = math.inf
    reboot.play("corosync.reboot_node", let_watch_check, after_effect=True)
    assert reboot.outage_s < SAFE_LOSS and world.nodes.disarmed
    assert "ha-not-in-service" in world.run("corosync.journal")["runs"][0]["codes"]
    assert world.messages[world.ask_status()["text"]][0] == "ha/reboot"


def test_a_reboot_that_systemd_has_refused_is_not_waited_for(reboot):
    nodes = reboot.world.nodes
    nodes.returns["systemctl reboot", "pve1"] = "Access denied"
    reboot.play("corosync.reboot_node", let_watch_check, after_effect=True)
    assert not nodes.disarmed and nodes.clock - reboot.cut_at < leftovers.BEGINS_S


def test_no_late_job_disarms_ha_after_the_failover_has_armed_it(reboot):
    nodes = reboot.world.nodes

    def fail_over(world):
        nodes.abandoned_jobs.append(Job("pve2", "ha_manager.disarm", {}))
        let_watch_check(world)

    reboot.play("corosync.keep_undo", fail_over, after_effect=True)
    assert not (nodes.abandoned_jobs or nodes.overlaps or nodes.disarmed)


# ---- a join that the failover has left out


@pytest.mark.parametrize("is_repaired", [True, False])
@pytest.mark.parametrize("effects", [3, *(pytest.param(n, marks=pytest.mark.nightly) for n in (1, 2, 4, 5))])
def test_status_leads_to_the_end_of_a_join_that_stood_still_during_the_failover(effects, is_repaired):
    with open_scene("rebuild") as scene:
        world, nodes, count = scene.world, scene.world.nodes, itertools.count()
        add = nodes.pvecm_add

        def cut_midway():
            if next(count) == effects:
                world.sim.dead.add("vrack")
                world.settle()
                scene.run_beside(let_watch_check)

        def add_slowly(*args, **options):
            nodes.effect = cut_midway
            return add(*args, **options)

        nodes.pvecm_add = add_slowly
        assert world.type(scene.line)[0]["result"] == "failed" and world.watch_runs
        for _ in range(0 if is_repaired else 3):
            verdict = world.ask_status()
            if not verdict.get("after_repair"):
                report = world.type(verdict["command"])[0]
                assert not report["retcode"], (verdict["command"], report["summary"])
        assert is_repaired or list_name_networks(world) == {"public"}
        world.sim.repair("vrack")
        world.settle()
        if is_repaired and effects == 3:  # as its own report has advised
            assert world.type(scene.line)[0]["findings"][0]["code"] == "layout-not-in-force"
        follow_status_to_health(world)
