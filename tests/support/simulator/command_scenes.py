"""Each command that holds the cluster's lock, with a cluster for it and a second process beside it."""

import contextlib
import threading
import traceback
from unittest import mock

from pve_corosync.adapters import cluster_store
from pve_corosync.adapters.master_backend import MasterRunBackend
from pve_corosync.node import etc_pve_lock, files
from pve_corosync.run.run import Displaced

from tests.support.incidents.world import Nodes, open_world
from tests.support.simulator import device_cluster
from tests.support.simulator.guest_cluster import GuestCluster
from tests.support.simulator.leaving_cluster import THREE, leaving
from tests.support.simulator.rebooting_cluster import RebootingCluster
from tests.support.simulator.simulated_cluster import cluster
from tests.support.simulator.simulated_machine import Clock, replaced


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
#: real seconds after which a thread stops waiting for its turn.
TURN_S = 120


class Scene:
    """One command, and a second process that begins when the network is cut.

    That process is a thread. The two take turns: it runs until it waits for the lock, and goes on when the
    displaced command has closed its journal. That command exits only afterwards, as a slow one would.
    """

    def __init__(self, world, name):
        self.world = world
        self.line = f"salt-run corosync.{name} {COMMANDS[name][1]}"
        self.cut_at = None
        self.is_waiting = threading.Event()
        self.has_command_ended = threading.Event()
        self.outage_s = None
        self.errors = []
        self.holders = []  # the backends that have had the lock

    def play(self, moment, rescue, after_effect=False):
        """Cut the network at the command's first call to a function; return the command's report."""
        world, publish = self.world, self.world.publish
        thread = threading.Thread(target=self._rescue, args=(rescue,), daemon=True)
        write_journal, displaced = MasterRunBackend.write_journal, []

        def cut(function):
            if self.cut_at is None and function == moment and self._is_locked(cluster_store.LOCK):
                self.cut_at = world.nodes.clock
                world.sim.dead.add("vrack")
                world.settle()
                thread.start()
                assert self.is_waiting.wait(TURN_S)

        def write_and_linger(backend, event, *args, **data):
            write_journal(backend, event, *args, **data)
            if event == "displaced":
                displaced.append(backend)
            elif event == "ended" and backend in displaced:
                self.has_command_ended.set()
                thread.join(TURN_S)

        def cut_and_publish(minions, function, *args):
            if not after_effect:
                cut(function)
            answers = publish(minions, function, *args)
            cut(function)
            if self.cut_at is not None and self.outage_s is None and self._can_write():
                self.outage_s = world.nodes.clock - self.cut_at
            return answers

        clock = Clock(world.nodes)
        clock.sleep = self._wait_for_lock
        changes = [(etc_pve_lock, "time", clock), (MasterRunBackend, "write_journal", write_and_linger)]
        with mock.patch.object(world, "publish", cut_and_publish), replaced(changes):
            report = world.type(self.line)[0]
            self.has_command_ended.set()
            assert self.cut_at is not None
            thread.join(TURN_S)
            assert not self.errors, self.errors[0]
            if self.outage_s is None:
                rescue(world)
        return report

    def run_beside(self, command):
        """Run ``command(world)`` to its end, while the lock's holder does nothing but give way if asked."""

        def let_holder_check(seconds):
            self.world.nodes.clock += seconds
            with contextlib.suppress(Displaced):  # its next call raises that again
                self.holders[-1].stop_if_displaced()

        clock = Clock(self.world.nodes)
        clock.sleep = let_holder_check
        with replaced([(etc_pve_lock, "time", clock)]):
            return command(self.world)

    def _rescue(self, rescue):
        try:
            rescue(self.world)
        except Exception:
            self.errors.append(traceback.format_exc())
        finally:
            self.is_waiting.set()

    def _wait_for_lock(self, seconds):
        self.world.nodes.clock += seconds
        if self._is_locked(cluster_store.PREEMPTION_LOCK):
            self.is_waiting.set()
            assert self.has_command_ended.wait(TURN_S)

    def _is_locked(self, name):
        return files.is_locked(f"{self.world.cache}/pve-corosync/prod/{name}")

    def _can_write(self):
        sim = self.world.sim
        return any(sim.has_quorum(name) for name in sim.daemons if sim.daemons[name].runs) and (
            len(max(sim.partitions(), key=len)) > 1
        )


@contextlib.contextmanager
def open_scene(name, site=None):
    site = site or COMMANDS[name][0]()
    pillar = site.request.config.raw_pillar | {"watch": {"failover": "auto"}}
    with open_world(site.sim, pillar) as world:
        # a site with a QDevice of its own keeps its functions for that
        own = {key: value for key, value in vars(type(site)).items() if key.startswith("corosync_device")}
        world.nodes.__class__ = type("Nodes", (Nodes, type(site)), own)
        vars(world.nodes).update(vars(site), cut=set())
        scene, lock = Scene(world, name), MasterRunBackend.lock

        @contextlib.contextmanager
        def note_holder(backend, *args, **options):
            with lock(backend, *args, **options):
                scene.holders.append(backend)
                yield backend

        with replaced([(MasterRunBackend, "lock", note_holder)]):
            yield scene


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
