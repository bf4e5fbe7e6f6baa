"""A network is cut during each command that holds the cluster's lock, and the outage ends in time."""

import ast
import contextlib
import threading
import traceback
from unittest import mock

import pytest
from pve_corosync.adapters import cluster_store
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.node import files

from tests.support import device_cluster
from tests.support.guest_cluster import GuestCluster
from tests.support.incidents.world import Nodes, open_world
from tests.support.leaving_cluster import THREE, leaving
from tests.support.rebooting_cluster import RebootingCluster
from tests.support.simulated_cluster import cluster
from tests.support.simulated_machine import Clock, replaced
from tests.support.simulated_minion import REPO

pytestmark = pytest.mark.slow


def build_healthy():
    return cluster("nominal", dead=(), nodes=THREE)


def build_failed_over():
    return cluster("nominal", dead=(), nodes=THREE, links={0: "public", 1: "vrack"})


def build_rebooting():
    site = RebootingCluster()
    site.boots_for = 20.0
    return site


class ReadOnlyWithoutQuorum(GuestCluster):
    def pve_guests_take(self, name, guest, source):
        return super().pve_guests_take(name, guest, source) if self.writable(name) else "no quorum"


def build_stranded_guest():
    site = ReadOnlyWithoutQuorum()
    site.add_guest("200", "pve2", {"pve1": 60}, ha="error")
    assert site.type("rebuild")["result"] == "rebuilt"
    return site


def build_unwanted_device():
    site = device_cluster.cluster()
    assert device_cluster.carry_out(site)["result"] == "done"
    assert device_cluster.carry_out(site, device=False, test=True)["result"] == "test"
    return site


#: ``{runner function: (its cluster, its arguments)}``
YIELDING = {
    "device": (build_unwanted_device, ""),
    "probe": (build_healthy, "degraded"),
    "reboot": (build_rebooting, "pve1 maintenance=True"),
    "rebuild": (GuestCluster, "pve2"),
    "recover": (build_stranded_guest, "200"),
    "remove": (leaving, "pve3"),
    "restart": (build_healthy, ""),
}
#: these keep the lock, because they end an outage or stop for it.
KEEPING = {
    "apply": (build_failed_over, "nominal"),
    "failback": (build_failed_over, ""),
    "failover": (build_healthy, "degraded"),
    **dict.fromkeys(("move_primary", "reload_services", "replicate", "update_certs"), (build_healthy, "")),
}
COMMANDS = YIELDING | KEEPING


class Scene:
    """One command, and a second process that begins when the network is cut.

    That process is a thread. The two take turns: it runs until it waits for the lock, and goes on when the
    command has ended.
    """

    def __init__(self, world, name):
        self.world = world
        self.line = f"salt-run corosync.{name} {COMMANDS[name][1]}"
        self.cut_at = None
        self.is_waiting = threading.Event()
        self.has_command_ended = threading.Event()
        self.outage_s = None
        self.errors = []

    def play(self, moment, rescue):
        """Cut the network at the command's first call to a function; return the command's report."""
        world, publish = self.world, self.world.publish
        thread = threading.Thread(target=self._rescue, args=(rescue,), daemon=True)

        def cut_and_publish(minions, function, *args):
            if self.cut_at is None and function == moment and self._is_locked(cluster_store.LOCK):
                self.cut_at = world.nodes.clock
                world.sim.dead.add("vrack")
                world.settle()
                thread.start()
                assert self.is_waiting.wait(60)
            answers = publish(minions, function, *args)
            if self.cut_at is not None and self.outage_s is None and self._can_write():
                self.outage_s = world.nodes.clock - self.cut_at
            return answers

        clock = Clock(world.nodes)
        clock.sleep = self._wait_for_lock
        with mock.patch.object(world, "publish", cut_and_publish), replaced([(cluster_store, "time", clock)]):
            report = world.type(self.line)[0]
            self.has_command_ended.set()
            assert self.cut_at is not None
            thread.join(60)
            assert not self.errors, self.errors[0]
            if self.outage_s is None:
                rescue(world)
        return report

    def _rescue(self, rescue):
        try:
            rescue(self.world)
        except Exception:
            self.errors.append(traceback.format_exc())
        finally:
            self.is_waiting.set()

    def _wait_for_lock(self, seconds):
        if self._is_locked(cluster_store.PREEMPTION_LOCK):
            self.is_waiting.set()
            assert self.has_command_ended.wait(60)

    def _is_locked(self, name):
        return files.is_locked(f"{self.world.cache}/pve-corosync/prod/{name}")

    def _can_write(self):
        sim = self.world.sim
        return any(sim.has_quorum(name) for name in sim.daemons if sim.daemons[name].runs) and (
            len(max(sim.partitions(), key=len)) > 1
        )


@contextlib.contextmanager
def open_scene(name):
    site = COMMANDS[name][0]()
    pillar = site.request.config.raw_pillar | {"watch": {"failover": "auto"}}
    with open_world(site.sim, pillar) as world:
        world.nodes.__class__ = type("Nodes", (Nodes, type(site)), {})
        vars(world.nodes).update(vars(site), cut=set())
        yield Scene(world, name)


def list_moments(name):
    """Return the functions that a run without a fault calls."""
    with open_scene(name) as scene:
        report = scene.world.type(scene.line)[0]
        assert not report["retcode"], str(report["findings"])
        return [*dict.fromkeys(scene.world.called)]


def let_watch_check(world):
    return world.run("corosync.watch_look")


def follow_status(world):
    verdict = world.ask_status()
    assert verdict["kind"] != "busy", verdict
    world.follow(verdict["command"])


def check_outage_ends(name, moment, rescue):
    with open_scene(name) as scene:
        report = scene.play(moment, rescue)
        decisions = [data["text"] for tag, data in scene.world.events if "/watch/watch-" in tag]
        case = str((scene.outage_s, moment, report.get("summary"), decisions))
        assert scene.outage_s is not None and scene.outage_s < SAFE_LOSS, case
        assert not scene.world.nodes.busy, case


def test_every_command_that_takes_the_lock_is_played():
    locking = set()
    for path in (REPO / "_runners").glob("*.py"):
        functions = [node for node in ast.parse(path.read_text()).body if isinstance(node, ast.FunctionDef)]
        bodies = {function.name: ast.unparse(function) for function in functions}
        for name, body in bodies.items():
            helpers = [text for other, text in bodies.items() if other[0] == "_" and f" {other}(" in body]
            if name[0] != "_" and any(".lock(" in text for text in (body, *helpers)):
                locking.add(name)
    assert locking == {*COMMANDS}


@pytest.mark.parametrize("name", COMMANDS)
def test_the_watch_ends_an_outage_in_the_middle_of_a_command(name):
    moments = list_moments(name)
    check_outage_ends(name, moments[len(moments) // 2], let_watch_check)


@pytest.mark.parametrize("name", YIELDING)
def test_status_names_a_failover_that_displaces_the_command(name):
    moments = list_moments(name)
    check_outage_ends(name, moments[len(moments) // 2], follow_status)


@pytest.mark.nightly
@pytest.mark.parametrize("name", COMMANDS)
def test_the_watch_ends_an_outage_at_any_moment_of_a_command(name):
    for moment in list_moments(name):
        check_outage_ends(name, moment, let_watch_check)


@pytest.mark.parametrize(
    ("name", "function"),
    [("reboot", "corosync.reboot_node"), ("rebuild", "pvecm.add"), ("recover", "pve_guests.request_state")],
)
def test_a_displaced_command_is_named_and_finishes_its_work_when_repeated(name, function):
    with open_scene(name) as scene:
        world = scene.world
        report = scene.play(function, let_watch_check)
        assert report["findings"][0]["code"] == f"{name}-failed" and world.watch_runs, report
        assert f"corosync.{name}" in report["findings"][0]["remedy"]
        if name == "reboot":
            assert any("maintenance pve1 enable=False" in item["remedy"] for item in report["findings"])
        assert report["jid"] in str(world.ask_status())
        world.sim.repair("vrack")
        world.settle()
        world.nodes.sleep(60)
        for _ in range(3):
            if f"corosync.{name}" in (command := world.ask_status()["command"]):
                break
            assert world.follow(command), command
        report = world.type(scene.line)[0]
        assert not report["retcode"] and not world.nodes.kept_free, str(report["findings"])


def test_a_node_that_a_reboot_has_taken_down_is_no_outage():
    with open_scene("reboot") as scene:
        world, publish, results = scene.world, scene.world.publish, set()

        def check_and_publish(*args):
            if world.nodes.away:
                with mock.patch.object(world, "publish", publish):
                    results.add(let_watch_check(world)["result"])
            return publish(*args)

        world.publish = check_and_publish
        assert world.type(scene.line)[0]["result"] == "done"
        assert results == {"watch-run-under-way"}


def test_without_an_outage_a_failover_does_not_displace_a_rebuild():
    with open_scene("rebuild") as scene:
        world, publish, reports = scene.world, scene.world.publish, []

        def fail_over_and_publish(minions, function, *args):
            if function == "pvecm.add":
                reports.extend(world.type("salt-run corosync.failover degraded"))
            return publish(minions, function, *args)

        world.publish = fail_over_and_publish
        assert world.type(scene.line)[0]["result"] == "rebuilt"
        assert [item["code"] for item in reports[0]["findings"]] == ["run-under-way"]
