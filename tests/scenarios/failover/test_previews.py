"""No command with ``test=True`` changes the cluster, displaces a run or keeps out a failover."""

import copy
import inspect

import pytest
from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.ha import SAFE_LOSS

from tests.support.incidents.world import Master
from tests.support.simulator.command_scenes import COMMANDS, let_watch_check, open_scene
from tests.support.simulator.simulated_minion import load_folder

pytestmark = pytest.mark.slow

#: ``many`` only starts the previews of ``failover`` and ``failback``, in processes of their own.
PREVIEWS = sorted(
    name.removeprefix("corosync.")
    for name, function in load_folder("_runners")[1].items()
    if name.startswith("corosync.")
    and name != "corosync.many"
    and "test" in inspect.signature(function).parameters
)
#: these have no links to change, so they go on to the names.
LATER_PHASES = [("failover", "nominal"), ("failback", "degraded")]
CASES = [*((name, COMMANDS[name][1]) for name in PREVIEWS), *LATER_PHASES]


def read_state(world):
    """Return the daemons and files of the nodes, and what HA, guests and runs keep there."""
    nodes = world.nodes
    kept = ("undo", "reached", "locks", "busy", "guards", "ready", "certified", "ha_done", "queue", "running")
    daemons = {name: vars(daemon) for name, daemon in world.sim.daemons.items()}
    return copy.deepcopy([daemons, {key: getattr(nodes, key, None) for key in kept}])


@pytest.mark.parametrize(("name", "arguments"), CASES)
def test_a_preview_changes_nothing_and_displaces_no_run(name, arguments):
    with open_scene(name) as scene:
        world, line = scene.world, f"salt-run corosync.{name} {arguments} test=True"
        world.ask_status()
        before = read_state(world)
        assert world.type(line)[0]["retcode"] == 0
        assert read_state(world) == before
        with ManagedCluster(Master(world, ""), None).lock(gives_way=True) as holder:
            for down in (set(), {"vrack"}):
                world.sim.dead = down
                world.settle()
                scene.run_beside(lambda world: world.type(line))
                holder.stop_if_displaced()


@pytest.mark.parametrize(
    ("name", "job", "preview"),
    [("reboot", "corosync.reboot_node", "device"), ("recover", "pve_guests.request_state", "rebuild pve2")],
)
def test_a_run_ends_its_work_beside_a_preview(name, job, preview):
    with open_scene(name) as scene:
        world, publish, reports = scene.world, scene.world.publish, []

        def preview_and_publish(minions, function, *args):
            if function == job:
                reports.extend(
                    scene.run_beside(lambda world: world.type(f"salt-run corosync.{preview} test=True"))
                )
            return publish(minions, function, *args)

        world.publish = preview_and_publish
        assert world.type(scene.line)[0]["result"] == "done"
        assert {report["findings"][0]["code"] for report in reports} == {"run-under-way"}


def test_a_preview_of_a_phase_yields_to_a_failover():
    with open_scene("move_primary") as scene:
        scene.line += " test=True"
        report = scene.play("pve_node.names", let_watch_check)
        assert report["findings"][0]["code"] == "run-under-way" and scene.outage_s < SAFE_LOSS
