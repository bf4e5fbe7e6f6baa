"""A simulated cluster with its Salt master and its consoles, on which command lines are typed.

The runners, the journals, the watch, the states and the masterless code are the product's. Only Salt's bus is
replaced, and below the nodes' code the machine (``simulated_machine.py``).
"""

import collections
import contextlib
import copy
import functools
import hashlib
import io
import itertools
import json
import os
import pkgutil
import shlex
import shutil
import tempfile

import pve_corosync
import salt.utils.args
from pve_corosync.adapters import base, master, node_journal, salt_master
from pve_corosync.cluster.networks.samples import PINGS_S, count_lost_pings
from pve_corosync.cluster.step_outcome import TIMED_OUT, make_outcome
from pve_corosync.diagnosis import next_outage
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.masterless import rollback_timer
from pve_corosync.node import files, runs, watch_timer
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.plan import Step
from pve_corosync.plan.request import build_request
from pve_corosync.run.rollback import decide_rollback
from pve_corosync.run.run import Interrupted
from salt.exceptions import CommandExecutionError

from tests.support.incidents import outages
from tests.support.incidents.sequence import DESIGNS
from tests.support.package_layout import CORE
from tests.support.screen_rules import ScreenJudge
from tests.support.simulator import simulated_cluster, simulation
from tests.support.simulator.network_designs import build_site
from tests.support.simulator.node_pillars import NodePillars
from tests.support.simulator.simulated_cluster import SimulatedCluster
from tests.support.simulator.simulated_machine import Clock, replace_everywhere, replaced
from tests.support.simulator.simulated_minion import Minion, load_folder, set_dunders
from tests.support.simulator.simulated_qdevice import DeviceFunctions
from tests.support.simulator.simulated_samples import SimulatedSampler
from tests.support.simulator.simulated_steps import HangingSteps
from tests.support.simulator.simulated_task import SimulatedTask

#: the functions of nodes by which a run changes the cluster.
CHANGING = {"corosync.step", "pve_node.names", "pve_node.publish_address", "pve_node.data_network"}
CHANGING |= {"corosync.device_start", "corosync.device_stop", "pvecm.add", "pvecm.delnode"}
#: seconds after which the lock of a dead run expires on a node.
LOCK_TTL_S = 900
#: seconds that it takes to start a command, and to get the answers to a call.
COMMAND_S = 2
CALL_S = 0.3

for _module in pkgutil.walk_packages(pve_corosync.__path__, "pve_corosync."):
    __import__(_module.name)  # a module that is imported later would keep the real clock


class Killed(BaseException):
    """The process of a run is gone: nothing that it does from here on has an effect."""


class Nodes(HangingSteps, DeviceFunctions, SimulatedCluster):
    """Nodes whose steps fail as real ones do if a network fails during a run, and that hold locks."""

    def __init__(self, request, sim):
        self.stopwatches = []  # each is called with the seconds by which the clock is about to advance
        super().__init__(request, sim)
        self.on_step = lambda: None
        self.before_call = lambda function: None
        self.locked_at = {}
        self.cut = set()  # (network, node, peer) of the paths that are down
        self.failures = collections.Counter()  # how often each was
        self.faulty_since = {}  # of read_beacon
        self.pongs = {}  # of count_pongs
        self.outdated = set()  # the nodes that have missed an upgrade; see ``Scenario.miss_upgrade``
        self.served = CORE / "__init__.py"  # the file that the master serves under that name, or None
        self.top = {"base": ["corosync"]}  # what the top files assign to each node; only base has the code
        self.unsynced = set()  # the nodes that lack this project's code
        self.checked_at = {}  # node -> when the watch asked it last
        self.pillars = None  # the world's ``NodePillars``

    @property
    def clock(self):
        return self._clock

    @clock.setter
    def clock(self, now):
        for count in self.stopwatches:
            count(now - self._clock)
        self._clock = now

    def report_facts(self, name):
        if name in self.sim.planned:
            return self.sim.planned[name]
        if name in self.busy and self.clock > self.locked_at[name] + LOCK_TTL_S:
            del self.busy[name]
        current = {"code": {"core": "old" if name in self.outdated else "new"}}
        daemon = self.sim.daemons[name]
        current |= {"uptime": self.clock - daemon.booted}
        if name in self.checked_at:
            current["unchecked_s"] = self.clock - max(self.checked_at[name], daemon.booted)
        if name in self.checked_at and name not in self.watch_timers:
            current["lacks_watch_timer"] = True
        if name in self.no_sendmail:
            current["lacks_sendmail"] = True
        facts = current | super().report_facts(name) | {"time": Clock(self).time()}
        facts |= self.pillars.report_digest(name) if self.pillars else {}
        if daemon.has_quit:
            facts["quit_on_old_file"] = True
        for peer, links in (facts.get("links") or {}).items():
            for number, row in links.items():
                network = self.sim.nets.get(self.sim.daemons[name].links[number].get(name))
                row["down_count"] += self.failures[network, name, peer]
        if isinstance(self.get_pillar().get("watch"), dict):
            facts |= self.read_beacon(name, facts)
        return facts

    def read_beacon(self, name, facts):
        """What a beacon knows. It has seen each fault since a command first met it, or the links changed."""
        sim, began, times = self.sim, self.faulty_since, {"dead_for": {}, "disturbed_for": {}}
        known = {key: began.pop(key) for key in [*began] if key[0] == name}
        for peer, links in (facts.get("links") or {}).items():
            for number in links:
                network = sim.nets.get(sim.daemons[name].links[number].get(name))
                kind = "disturbed_for" if number in sim.list_answering(name, peer) else "dead_for"
                if kind == "dead_for" or sim.loss(network, name, peer):
                    key = name, peer, network, kind, sim.daemons[name].version
                    began[key] = known.get(key, self.clock)
                    times[kind].setdefault(peer, {})[number] = self.clock - began[key]
        lossy_s = max(
            (seconds for row in times["disturbed_for"].values() for seconds in row.values()), default=0
        )
        samples = SimulatedSampler(sim, name).list_samples(min(lossy_s, PINGS_S)) if lossy_s else []
        return times | {"lost_pings": count_lost_pings(samples)}

    def count_failures(self):
        """Count the paths that have failed since the last call, as knet does for its links."""
        pairs = [*itertools.permutations(self.sim.daemons, 2)]
        paths = [(network, *pair) for network in {*self.sim.nets.values()} for pair in pairs]
        cut = {path for path in paths if path in self.sim.dead or path[0] in self.sim.dead}
        self.failures.update(cut - self.cut)
        self.cut = cut

    def corosync_stage(self, name, txn, steps, by, **options):
        self.report_facts(name)
        answer = super().corosync_stage(name, txn, steps, by, **options)
        if name in self.locks and options.get("rehearsal") is None:  # a rehearsal takes no lock
            self.busy[name], self.locked_at[name] = txn, self.clock
        if self.ready.get(name):
            self.ready[name] = self.ready[name] | {"txn": txn, "quorate": self.sim.has_quorum(name)}
        return answer

    def corosync_finish(self, name, txn, **options):
        if self.busy.get(name) == txn:
            del self.busy[name]
        return super().corosync_finish(name, txn, **options)

    def carry_out(self, name, step, writer, phase):
        is_first = not any((node, step["number"], phase) in self.kept for node in self.sim.daemons)
        if is_first and step["act"] in ("cluster", "publish") and not self.sim.has_quorum(writer):
            outcome = make_outcome(name, step["number"], step["act"], phase)
            self.fails |= {(node, step["number"]): "/etc/pve is read-only" for node in self.sim.daemons}
            return outcome | {"error": "/etc/pve is read-only"}
        if is_first:
            self.fails = {}
        outcome = super().carry_out(name, step, writer, phase)
        if outcome["ok"] and phase != "files":
            self.sim.settle()
            missing = [row for row in self.sim.missing(Step.read(step)) if name in row[1:]]
            if missing or step["wait"]["quorate"] and not outcome["seen"]["quorate"]:
                self.wait_in_step(name, step["deadline_s"])
                lacks = [str(row) for row in missing] or ["quorate"]
                outcome |= {"ok": False, "code": TIMED_OUT, "missing": lacks, "error": "not seen"}
        return outcome

    def start_corosync(self, name):
        error = super().start_corosync(name)
        self.sim.ring += 1
        self.sim.settle()
        return error

    def cp_hash_file(self, name, path, saltenv=None):
        if not self.served or path != "salt://_utils/pve_corosync/__init__.py":
            return ""
        return {"hsum": hashlib.sha256(self.served.read_bytes()).hexdigest(), "hash_type": "sha256"}

    def state_show_top(self, name, **_options):
        return self.top

    def saltutil_sync_all(self, name, refresh=True):
        """Salt deletes what the master does not serve in the environments of the node's top files."""
        is_served = self.served and "base" in (self.top or ["base"])
        (self.unsynced.discard if is_served else self.unsynced.add)(name)
        self.outdated.discard(name)
        return {}

    def saltutil_refresh_modules(self, name, **_options):
        return True

    def saltutil_refresh_pillar(self, name, wait=False):
        return self.pillars.refresh(name)

    def service_stop(self, name, unit):
        self.sim.daemons[name].runs, self.sim.daemons[name].unit = False, "inactive"

    def service_start(self, name, unit):
        """The start of pve-cluster starts a stopped Corosync, too."""
        daemon = self.sim.daemons[name]
        if unit == "pve-cluster":
            self.sim.start_pmxcfs(name)
        if unit == "corosync" or not daemon.runs and daemon.unit != "active":
            outages.boot(self.sim, name)

    service_restart = service_start

    def call(self, name, function, kwarg, args=()):
        self.before_call(function)
        value = super().call(name, function, kwarg, args)
        if function == "corosync.step":
            self.on_step()
        return value

    def corosync_look_look(self, name, patience=None, counts=False):
        facts = self.report_facts(name)
        if not facts["runtime"]:
            return {"state": "busy" if name in self.sim.list_pausing() else "stopped"}
        links = {
            peer: {str(number): row["connected"] for number, row in rows.items()}
            for peer, rows in facts["links"].items()
        }
        noted = {
            key: {
                peer: {str(n): seconds for n, seconds in row.items()}
                for peer, row in facts.get(key, {}).items()
            }
            for key in ("dead_for", "disturbed_for")
        }
        return noted | {
            "state": "running",
            "age": self.clock - self.sim.daemons[name].booted,
            "quorate": facts["quorum"]["quorate"],
            "version": facts["runtime"]["version"],
            "local": facts["local"]["version"],
            "links": links,
            "downs": {peer: dict.fromkeys(rows, self.sim.ring) for peer, rows in links.items()},
            "pongs": {peer: self.count_pongs(name, peer, rows) for peer, rows in links.items()},
        }

    def count_pongs(self, name, peer, links):
        """A link that is down keeps its count, until Corosync starts again or the link is replaced."""
        daemon, counts = self.sim.daemons[name], {}
        for number, is_up in links.items():
            key = name, daemon.starts, peer, daemon.links[int(number)].get(peer)
            if is_up:
                self.pongs[key] = 1 + int(self.clock)
            counts[number] = self.pongs.get(key, 0)
        return counts

    def corosync_watch_facts(self, name, timeout=None):
        facts = self.report_facts(name)
        self.checked_at[name] = self.clock
        disk = self.sim.daemons[name].disk if name in self.sim.daemons else {}  # it may not have joined
        mute = json.loads(disk.get(watch_timer.MEMBERS_WITHOUT_MAIL, "[]"))
        facts = facts | {"watch_blocked": runs.BLOCKED in disk, "members_without_mail": mute}
        return {"facts": facts, "look": self.corosync_look_look(name), "ago": 0.0}


class Master(master.Master):
    """The master of a :class:`Scenario`, for the job of one runner."""

    def __init__(self, world, command):
        self.world = world
        super().__init__(
            {"cachedir": world.cache, "pve_corosync": {}, "conf_file": "/etc/salt/master"},
            client=None,
            bus=None,
            accepted=world.list_accepted,
            pillar=lambda minion: {
                "corosync": copy.deepcopy(world.pillars.compile(world.node_of.get(minion)))
            },
            fire=lambda data, tag: world.events.append((tag, json.loads(json.dumps(data)))),
            jid=str(next(world.jids)),
            command=command,
            read_sent_digest=world.pillars.read_sent_digest,
        )
        vars(self).update(world.master_fields)

    def start_task(self, work):
        return SimulatedTask(self.world.nodes, work)

    def publish(self, ids, fun, kwarg, wait, optional=(), on_response=None, grace=None, **_more):  # noqa: PLR0913
        world = self.world
        if not world.is_killed:
            world.before_call(fun)
        if arbiters := [row for row in world.sim.arbiters.values() if row.minion in ids]:
            world.nodes.sleep(CALL_S)
            running = [row for row in arbiters if row.is_up]
            return {row.minion: row.respond(fun, kwarg, world.sim.list_clients(row)) for row in running}
        names = [world.node_of[minion] for minion in ids if world.is_connected(world.node_of[minion])]
        if not world.is_killed:
            world.nodes.await_job(names, fun, kwarg, lambda: self.on_wait(ids))
        end = world.nodes.clock + wait
        events = world.publish(ids, fun, kwarg, on_response)
        world.nodes.await_job_end(names, fun, kwarg, lambda: self.on_wait(ids))
        # Salt cannot tell that a minion will never answer, so the master waits for it to the end.
        if silent := [
            row for row in ids if world.node_of[row] not in names and row not in {*optional, *events}
        ]:
            end = min(end, world.nodes.clock + grace) if grace and events else end
            while world.nodes.clock < end:
                world.nodes.sleep(min(1, end - world.nodes.clock))
                self.on_wait(silent)
        return events


class Scenario:
    """A cluster, its pillar and its master; :func:`build_world` and :func:`open_world` make one."""

    def __init__(self, sim, pillar, cache, design=None):
        self.design = design
        self.sim = sim
        self.pillar = pillar
        self.nodes = Nodes(build_request(load_config(pillar)), sim)
        self.nodes.on_step = lambda: self.is_on_node and self.on_change()
        self.nodes.before_call = lambda function: self.is_on_node and self.before_call(function)
        self.nodes.is_called_by_master = lambda: not self.is_on_node
        self.nodes.get_pillar = lambda: self.pillar
        self.pillars = self.nodes.pillars = NodePillars(self)
        self.cache = cache
        self.node_of = {row["minion"]: name for name, row in self.pillar["nodes"].items()}
        self.jids = itertools.count(20261218000000000001)
        self.events = []  # (tag, data) of those that the master has sent
        self.calls = []  # (function, nodes, names of the arguments) of what it has published
        self.reached_without_node = {}  # version -> the layout that a typed run with skip= has reached
        self.context = {}  # ``__context__`` of the runners
        self.master_fields = {}  # those of ``master.Master`` that a test replaces
        self.has_master = True
        self.stopped_minions = set()
        self.cut_off_until = {}  # node -> when its minion replaces a connection that the firewall drops
        self.minion_networks = {}  # node -> the network that its minion needs
        self.messages = {}  # the text of a verdict -> its key, its data, and the nodes that were skipped
        self.is_killed = False
        self.is_on_node = False  # the command that runs now
        #: called after each change that a run makes, and after anything else that may have changed something.
        self.on_change = lambda: None
        self.on_effect = lambda: None
        self.on_report = lambda report: None
        #: called before the master or a command on a node calls a function of the nodes.
        self.before_call = lambda function: None
        self.screen_judge = ScreenJudge(self)

    @property
    def now(self):
        return Clock(self.nodes).time()

    @property
    def called(self):
        """The functions that the master has published, in order."""
        return [function for function, _nodes, _arguments in self.calls]

    @property
    def watch_runs(self):
        """``(layout, skipped nodes)`` of each failover and failback of the watch."""
        lines = [data for tag, data in self.events if "/run/" in tag and data["event"] == "begun"]
        return [(row["layout"], row["skip"]) for row in lines if "strategy" in row and row["by"] == "watch"]

    @property
    def next_check(self):
        """When the reactor has the watch check although nothing has changed."""
        with open(f"{self.cache}/pve-corosync/watch/{min(self.node_of)}.json", encoding="utf-8") as file:
            return json.load(file)["due"]

    @property
    def running(self):
        """The nodes that have power."""
        return [name for name, daemon in self.sim.daemons.items() if not daemon.off]

    @property
    def present(self):
        """The running nodes that a command may change: not skipped, and within reach of the operator."""
        nodes = [name for name in self.running if name not in self.pillar.get("skip", ())]
        return [name for name in nodes if self.is_connected(name) or not self.has_master]

    def is_connected(self, name):
        """Return whether the master reaches the minion of a node."""
        if name in self.cut_off_until and self.nodes.clock < self.cut_off_until[name]:
            return False
        network = self.minion_networks.get(name)
        is_cut = all((network, name, peer) in self.sim.dead for peer in self.sim.daemons if peer != name)
        has_power = name in self.running or bool(self.sim.planned.get(name))
        is_running = has_power and name not in self.stopped_minions | self.sim.silent
        return self.has_master and is_running and not (network and is_cut)

    # ---- what happens to it

    def settle(self):
        """Let Corosync and pmxcfs do what they do by themselves after a change of the hardware."""
        self.nodes.count_failures()
        self.sim.list_links(self.sim.up)  # a count of pongs begins and ends only when its link is looked at
        self.sim.ring += 1
        self.sim.settle()
        self.sim.sync_etc_pve()

    def miss_upgrade(self, *names):
        """Upgrade the master and all nodes but these, which keep the previous release."""
        self.master_fields["code"] = {"core": "new"}
        self.nodes.outdated = {*names}

    def power_off(self, name):
        self.sim.harm(name, "it is off")

    def boot(self, name):
        daemon = self.sim.daemons[name]
        if not daemon.off:
            return
        daemon.off, daemon.boot, daemon.booted = False, f"{daemon.boot}+", self.nodes.clock
        daemon.published = daemon.hosts[name]
        daemon.disk = {path: data for path, data in daemon.disk.items() if not path.startswith(files.RUN_DIR)}
        daemon.start(daemon.local)
        self.sim.stop_qdevice(name)
        if daemon.qdevice["enabled"]:
            self.sim.start_qdevice(name)
        self.sim.silent.discard(name)
        self.nodes.due.discard(name)
        self.nodes.busy.pop(name, None)
        self.nodes.ready.pop(name, None)

    def fire_timers(self):
        """Have the nodes roll back whose guard or timer says so; return the reports."""
        nodes = self.nodes
        if nodes.guards:  # they act while a timer still waits for the run
            nodes.sleep(
                max((row["quiet"] for row in map(self._find_due_timer, self.running) if row), default=0)
            )
        due = nodes.take_started_rollbacks()
        reports = []
        for name in [*self.running, *due]:
            if record := due.get(name) or self._find_due_timer(name):
                nodes.ready[name] = None
                self._begin_command(on_node=True)
                functions = {
                    "corosync.apply": functools.partial(self._get_minion(name).call, "corosync.apply")
                }
                # real nodes work at the same time; here, one that would wait goes on after the others
                hurried = [(rollback_timer, "ATTEMPTS", 1), (rollback_timer, "QUORUM_TIMEOUT_S", 0)]
                with replaced([*hurried, (nodes, "rolling_back", name)]):
                    reports.append(rollback_timer._roll_back(functions, record, CommandExecutionError))
                if not reports[-1]["retcode"]:
                    due.pop(name, None)
                self.on_effect()
        return reports

    def _find_due_timer(self, name):
        """Return the rollback that a node's timer starts once a killed run has been silent for long."""
        record = self.nodes.ready.get(name)
        busy = record and self.nodes.report_facts(name)["busy"]
        if not busy:
            return None
        action = decide_rollback(record, self.now, busy | {"until": 0, "ttl": 0}, self.sim.has_quorum(name))
        return record if action == "go" else None

    def clear_cache(self):
        shutil.rmtree(self.cache)
        os.mkdir(self.cache)

    # ---- Salt

    def list_accepted(self, target, kind):
        """Return the minions that a target selects; any but a list or an address selects the nodes."""
        if kind == "ipcidr":
            return {row.minion for host, row in self.sim.arbiters.items() if host == target and row.minion}
        if kind != "list":
            return {*self.node_of}
        return {*self.node_of, *(row.minion for row in self.sim.arbiters.values())} & {*target}

    def publish(self, minions, function, kwarg, on_response=None):
        """Return ``{minion: return event}`` of the minions that the master reaches."""
        if self.is_killed:
            raise Killed
        names = {minion: self.node_of[minion] for minion in minions}
        self.calls.append((function, sorted(names.values()), sorted(kwarg)))
        if function in ("corosync.stage", "corosync.finish"):  # the others carry out no step
            self.sim.skipped = {*self.sim.daemons} - {*names.values()} if "stage" in function else set()
        self.nodes.sleep(CALL_S)
        self.nodes.wake()
        reached = {minion: name for minion, name in names.items() if self.is_connected(name)}
        events = {minion: self._respond(name, function, kwarg) for minion, name in reached.items()}
        events = {minion: event for minion, event in events.items() if event["return"] is not ...}
        if function in CHANGING and not kwarg.get("test"):
            self.on_change()
        for minion, event in events.items() if on_response else ():
            on_response(minion, event)
        return events

    def _respond(self, name, function, kwarg):
        is_too_new = name in self.nodes.outdated and function == "pve_node.publish_address"
        if is_too_new or (name in self.nodes.unsynced and function in load_folder("_modules")[1]):
            return {"return": f"'{function}' is not available.", "retcode": 254, "success": False}
        minion = self._get_minion(name)
        is_scripted = (function, name) in self.nodes.returns or name in self.sim.planned
        if function == "corosync.fleet_facts" and not is_scripted:  # it calls ``facts``, not through Salt
            module = next(row for row in load_folder("_modules")[0] if hasattr(row, "fleet_facts"))
            with replaced([(module, "facts", lambda *args, **kwargs: self.nodes.report_facts(name))]):
                return minion.respond(function, kwarg)
        if not minion.is_simulated(function) and not is_scripted:
            return minion.respond(function, kwarg)
        value = self.nodes.call(name, function, kwarg)
        is_error = isinstance(value, str) and function not in self.nodes.RETURN_TEXT
        is_error |= isinstance(value, dict) and not value.get("success", True)  # as Salt's minion does
        return {"return": value, "retcode": int(is_error), "success": not is_error}

    def _get_minion(self, name):
        minion_id = next((minion for minion, node in self.node_of.items() if node == name), None)
        return Minion(self.nodes, name, self.pillars.get_own(name), not self.is_connected(name), minion_id)

    def highstate(self, name, *states):
        """Apply SLS files on a node; by default those of its top file. Only that syncs the code first."""
        self._begin_command(on_node=True)
        if states and name in self.nodes.unsynced:
            comment = f"State was not found in SLS '{states[0]}'"
            return {states[0]: {"name": states[0], "result": False, "changes": {}, "comment": comment}}
        self.nodes.saltutil_sync_all(name)
        minion = self._get_minion(name)
        if name in self.pillars.cached and not minion.is_local:  # a state run gets a pillar of its own
            minion.pillar = self.pillars.request(name)
        results = minion.highstate(states) if states else minion.highstate()
        self.on_effect()
        return results

    def type(self, line, consoles=()):
        """Run a command line, and return its reports: one of a runner, else one of each node.

        :param consoles: the nodes on which ``salt-call`` is typed, one after the other.
        """
        self.screen_judge.begin_command(line)
        reports = self._type(line, consoles)
        self.screen_judge.end_command()
        return reports

    def _type(self, line, consoles):
        program, *words = shlex.split(line)
        words = [word for word in words if not word.startswith("-")]
        if program == "salt-run":
            return [self._show(self._run(*words))]
        names = consoles if program == "salt-call" else [self.node_of[id] for id in words.pop(0).split(",")]
        names = [name for name in names if program != "salt" or self.is_connected(name)]
        return [self._show(self._call(name, *words)) for name in names if name in self.running]

    def ask_status(self, console=None):
        """Return the verdict of status, on the master or on the console of a node."""
        line = "salt-call --local corosync.status" if console else "salt-run corosync.status"
        return self.type(line, [console])[0]["verdict"]

    def follow(self, command, consoles=None):
        """Type a command that a screen has named, unless it only asks; return its last report, or None.

        :param consoles: by default, those of all nodes that it does not skip.
        """
        if not outages.CHANGING.search(command):
            return None
        skipped = command.partition("skip=")[2].partition(" ")[0].split(",")
        consoles = consoles or [name for name in self.node_of.values() if name not in skipped]
        return [None, *self.type(command, consoles)][-1]

    def _show(self, report):
        if isinstance(report, dict):
            self.on_report(report)
        return report

    def _run(self, function, *words):
        args, kwargs = salt.utils.args.parse_input(words, condition=False)
        return self.run(function, *args, **kwargs)

    def run(self, function, *args, **kwargs):
        """Call a runner, such as ``corosync.status``, and return its report."""
        self._begin_command(on_node=False)
        try:
            report = load_folder("_runners")[1][function](*args, **kwargs)
        except (Interrupted, Killed):
            return {"result": "interrupted", "retcode": 1, "findings": []}
        finally:
            self.is_killed = False
            self.on_effect()
        self.screen_judge.judge_screen("_runners", function, report)
        return report

    def _call(self, name, function, *words):
        if function == "state.apply":
            failed = [row for row in self.highstate(name).values() if not row["result"]]
            return {"result": "failed" if failed else "reached", "findings": []}
        self._begin_command(on_node=True)
        args, kwargs = salt.utils.args.parse_input(words, condition=False)
        report = self._get_minion(name).call(function, *args, **kwargs)
        self.on_effect()
        self.screen_judge.judge_screen("_modules", function, report)
        return report

    def _begin_command(self, on_node):
        self.is_on_node = on_node
        self.nodes.sleep(COMMAND_S)
        self.sim.skipped = set()


@contextlib.contextmanager
def build_world(sequence):
    """Yield the :class:`Scenario` at the start of a sequence."""
    design = DESIGNS[sequence.design]
    with build_site(design, sequence.count, sequence.pillar) as site:
        site.sim.routed = frozenset({sequence.routed} - {""})
        site.sim.dead |= {sequence.uncabled} - {""}
        predict_outage = next_outage.predict_outage

        def predict_if_armed(diagnosis):
            """The forecast takes a third of the time, but the mode of an armed watch depends on it."""
            watch = world.pillar.get("watch")
            return predict_outage(diagnosis) if isinstance(watch, dict) and watch.get("failover") else None

        forecast = [(next_outage, "predict_outage", predict_if_armed)]
        with replaced(forecast), open_world(site.sim, site.pillar, design) as world:
            yield world


def open_plain_world(nodes=simulated_cluster.NODES, links=None, **sim_options):
    """Open a world on the vRack, whose pillar has the layout ``degraded`` on the public network."""
    sim = simulation.Sim(links or {0: "vrack"}, nodes, **sim_options)
    return open_world(sim, simulated_cluster.pillar(nodes))


@contextlib.contextmanager
def open_world(sim, pillar, design=None):
    """Yield the :class:`Scenario` of a ``simulation.Sim`` and its pillar."""
    with tempfile.TemporaryDirectory() as cache:
        world = Scenario(sim, pillar, cache, design)
        clock = Clock(world.nodes)
        append_line = files.append_line
        format_message = Diagnosis.format_message

        def record_message(diagnosis, key, **data):
            text = format_message(diagnosis, key, **data)
            world.messages[text] = key, data, diagnosis.skip
            return text

        def build_master(runner):
            return Master(world, runner["__context__"].get(master.ORCHESTRATED, {}).get("command", ""))

        changes = [
            *replace_everywhere(time=clock),
            *set_dunders(load_folder("_runners")[0], clock, context=world.context, opts={"cachedir": cache}),
            (base.BaseBackend, "sleep", staticmethod(clock.sleep)),
            (node_journal, "locate_folder", lambda: f"{cache}/nodes/{files.host()}"),
            (salt_master, "of", build_master),
            (files, "append_line", lambda path, line: world.is_killed or append_line(path, line)),
            (Diagnosis, "format_message", record_message),
            (os, "fsync", lambda handle: None),
        ]
        with replaced(changes), contextlib.redirect_stderr(io.StringIO()):
            yield world
