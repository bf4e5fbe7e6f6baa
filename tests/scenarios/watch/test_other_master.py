"""Two masters watch one cluster: one of them carries out a failover, and in time."""

import itertools
import threading

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.node import runs
from pve_corosync.run import name_phase
from pve_corosync.tools.salt_errors import BUSY_ERROR
from pve_corosync.watch import other_master, timers

from tests.support.incidents.world import CHANGING
from tests.support.simulator.second_fault import Stalls, list_writers
from tests.support.simulator.simulated_daemon import read_return_s
from tests.support.simulator.simulated_minion import load_folder
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

#: seconds that the simulator leaves out of the phases after the links.
DURATIONS = {"pve_node.publish_address": 3, "pve_certs.update": 1, "corosync.refresh_services": 3}
OTHER_RUN = "20261218999"


@pytest.fixture
def line():
    with open_watched_cluster("guide/3") as line:
        yield line


class Masters:
    """Masters that get the same events. Each is a thread, and they take turns at each call and each sleep."""

    def __init__(self, line):
        self.line, self.world = line, line.world
        self.sleep, self.publish = self.world.nodes.sleep, self.world.publish
        self.turn = threading.Condition()
        self.waiting = {}  # thread -> (when it goes on, its place in the queue)
        self.places = itertools.count()
        self.is_on_nodes = False
        self.changers = set()  # the masters that have changed something
        self.errors = []

    def watch(self, caches, seconds):
        threads = [threading.Thread(target=self._watch, args=(path, seconds), name=path) for path in caches]
        self.waiting = {thread: (0, next(self.places)) for thread in threads}
        self.world.nodes.sleep, self.world.publish = self._sleep, self._publish
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert not self.errors

    def _watch(self, cache, seconds):
        with self.turn:
            try:
                self._await_turn()
                while self.line.now < seconds:
                    self.world.cache = cache
                    if not load_folder("_runners")[1]["corosync.watch_look"]().get("steps"):
                        self._sleep(5)
            except Exception as exc:
                self.errors.append(exc)
            finally:
                del self.waiting[threading.current_thread()]
                self.turn.notify_all()

    def _await_turn(self):
        own = threading.current_thread()
        self.turn.notify_all()
        self.turn.wait_for(lambda: min(self.waiting, key=self.waiting.get) is own)
        self.sleep(max(0, self.waiting[own][0] - self.line.now))

    def _sleep(self, seconds):
        if self.is_on_nodes:
            self.sleep(seconds)
            return
        self.waiting[threading.current_thread()] = (self.line.now + seconds, next(self.places))
        self._await_turn()

    def _publish(self, minions, function, *args):
        self._sleep(DURATIONS.get(function, 0))
        if function in CHANGING | DURATIONS.keys():
            self.changers.add(threading.current_thread().name)
        self.is_on_nodes = True
        try:
            return self.publish(minions, function, *args)
        finally:
            self.is_on_nodes = False


def list_name_networks(line):
    return {line.sim.nets[daemon.published] for daemon in line.sim.daemons.values()}


def test_only_one_master_carries_out_a_failover(line, tmp_path):
    masters = Masters(line)
    line.cut_network("private")
    masters.watch([str(tmp_path / name) for name in "AB"], 60)
    assert not line.outsiders and list_name_networks(line) == {"public"}
    assert len(masters.changers) == 1


@pytest.mark.parametrize("do_both_agree", [True, False])
def test_two_masters_stop_only_one_node_for_a_stall(line, tmp_path, do_both_agree):
    """Loss is random, so one master may miss it on one path, and blame the far end of the other."""
    caches, loss, stopped = [str(tmp_path / name) for name in "AB"], line.sim.loss, set()

    def measure_loss(network, *ends):
        is_missed = not do_both_agree and threading.current_thread().name == caches[1] and "pve3" in ends
        return 0 if is_missed else loss(network, *ends)

    def note_stopped(_seconds):
        stopped.update(name for name, daemon in line.sim.daemons.items() if not daemon.runs)

    line.cut_network("public")
    line.sim.lose("private", 30, "pve1")
    line.sim.loss = measure_loss
    line.settle()
    line.world.nodes.stopwatches.append(note_stopped)
    stalls = Stalls(line.world)
    Masters(line).watch(caches, 60)
    assert stopped == {"pve1"} and list_writers(line.world) == ["pve2", "pve3"]
    assert stalls.longest_s <= SAFE_LOSS


@pytest.mark.parametrize(("is_seen_later", "stops"), [(True, ["pve2", "pve1"]), (False, ["pve2"])])
def test_a_stop_that_has_not_helped_spares_only_that_node(line, tmp_path, is_seen_later, stops):
    """The master misses the loss on one of the two paths of pve1, and so blames the far end of the other."""
    loss, samples = line.sim.loss, []

    def list_stops():
        return [name for names, _run in itertools.groupby(samples) for name in names]

    def measure_loss(network, *ends):
        is_missed = "pve3" in ends and not (is_seen_later and any(samples))
        return 0 if is_missed else loss(network, *ends)

    def note_stopped(_seconds):
        samples.append([name for name, daemon in line.sim.daemons.items() if not daemon.runs])

    line.cut_network("public")
    line.sim.lose("private", 30, "pve1")
    line.sim.loss = measure_loss
    line.settle()
    line.world.nodes.stopwatches.append(note_stopped)
    stalls = Stalls(line.world)
    Masters(line).watch([str(tmp_path / "A")], 120)
    assert list_stops() == stops
    if is_seen_later:
        assert list_writers(line.world) == ["pve2", "pve3"] and stalls.longest_s < 55


def lose_master_after_the_links(line, monkeypatch, tmp_path):
    """Let another master restore quorum, and die before it moves the names."""

    def die(*_args, **_kwargs):
        raise SystemExit(1)

    own, line.world.cache = line.world.cache, str(tmp_path)
    line.cut_network("private")
    with monkeypatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(name_phase, "move_primary", die)
        line.world.run("corosync.watch_look")
    line.world.cache = own
    assert not line.outsiders and list_name_networks(line) == {"private"}


def test_the_failover_of_a_master_that_has_died_is_finished(line, monkeypatch, tmp_path):
    lose_master_after_the_links(line, monkeypatch, tmp_path)
    line.begin()
    line.watch(300, lambda: list_name_networks(line) == {"public"})
    assert list_name_networks(line) == {"public"} and line.now < other_master.HEAD_START_S + 60


def test_the_loser_of_a_tie_finishes_a_failover_to_a_fixed_layout_if_the_winner_dies(monkeypatch, tmp_path):
    with open_watched_cluster("guide/3", failover="degraded") as line:
        contest(line.world, "pve1", 1)
        line.cut_network("private")
        assert line.world.run("corosync.watch_look")["retcode"] == 1
        lose_master_after_the_links(line, monkeypatch, tmp_path)
        line.watch(line.now + 300, lambda: list_name_networks(line) == {"public"})
        assert list_name_networks(line) == {"public"}


def test_a_master_that_has_died_delays_no_rescue(monkeypatch, tmp_path):
    with open_watched_cluster("recommended/3") as line:
        first, *others = sorted({*line.sim.nets.values()} - {"public"})
        own, line.world.cache = line.world.cache, str(tmp_path)
        line.cut_network(first, *others)
        line.world.run("corosync.watch_look")
        line.world.cache = own
        line.sim.dead.clear()
        line.settle()
        line.world.nodes.sleep(20)
        line.cut_network("public")
        line.watch(60, lambda: not line.outsiders)
        assert not line.outsiders


@pytest.mark.parametrize("since_s", [0, 50])
def test_the_wait_for_another_master_delays_no_lift_of_the_timers(monkeypatch, tmp_path, since_s):
    def die(*_args, **_kwargs):
        raise SystemExit(1)

    def has_timers():
        return any(map(read_return_s, line.sim.daemons["pve1"].options.values()))

    with open_watched_cluster("recommended/3", protect=True, primary_hold=5) as line:
        own, line.world.cache = line.world.cache, str(tmp_path)
        line.cut_network("lan")
        with monkeypatch.context() as patch, pytest.raises(SystemExit):
            patch.setattr(name_phase, "move_primary", die)
            line.watch(100)
        line.world.cache = own
        assert line.world.run("corosync.watch_look")["result"] == "watch-run-under-way" and has_timers()
        line.world.nodes.sleep(since_s)
        line.cut_network("ring1")
        line.watch(100, lambda: not has_timers())
        times = line.reports[-1]["times"]
        assert not has_timers() and times["decided"] - times["dead_since"] < timers.MAX_HOLD_S + 4


def contest(world, node, times):
    """Have another master hold a node during the next calls of ``corosync.stage``; return all those calls."""
    publish, calls = world.publish, []

    def publish_in_tie(minions, function, *args):
        if function == "corosync.stage":
            calls.append(minions)
            if len(calls) <= times:
                world.nodes.busy[node], world.nodes.locked_at[node] = OTHER_RUN, world.nodes.clock
        try:
            return publish(minions, function, *args)
        finally:
            if world.nodes.busy.get(node) == OTHER_RUN:
                del world.nodes.busy[node]

    world.publish = publish_in_tie
    return calls


@pytest.mark.parametrize("ties", [1, 2, 5])
def test_the_master_that_has_locked_the_first_node_wins_a_tie(line, ties):
    contest(line.world, "pve2", ties)
    times = []
    line.world.on_change = lambda: line.outsiders or times.append(line.now)
    line.cut_network("private")
    line.watch(200, lambda: times)
    assert times[0] <= 20 and len(line.world.watch_runs) == 1


@pytest.mark.parametrize(("node", "most_calls"), [("pve1", 1), ("pve3", 12)])
def test_a_master_that_does_not_get_all_nodes_gives_its_locks_back(line, node, most_calls):
    calls = contest(line.world, node, 100)
    line.cut_network("private")
    assert line.world.run("corosync.failover")["retcode"] == 1
    assert len(calls) <= most_calls and not line.world.nodes.busy and line.is_unchanged


def test_a_node_that_is_held_says_so_in_the_words_that_masters_compare(monkeypatch):
    monkeypatch.setattr(runs, "holder", lambda: {"txn": OTHER_RUN, "by": "", "since": 0})
    with pytest.raises(runs.Busy, match=BUSY_ERROR):
        runs.refuse_other("own")
