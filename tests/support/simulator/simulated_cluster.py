"""The simulated cluster of the tests: a run asks its nodes as it asks real ones.

A test makes a cluster with ``cluster``, breaks it, calls ``run``, and reads the report and the daemons.
``tests/unit/run/test_apply_example.py`` is the shortest one.

``backend.sim`` is the model of daemons, files, votes and networks (``simulation.py``, whose ``FAULTS`` have
names); ``backend`` has what ``run/backend.py`` lists, and keeps what was done to the nodes. Only waiting
moves the clock. Other inputs, and faults that begin during a run, are attributes: see ``__init__``.

A node does here what a real one does, and refuses what that refuses. A fault that a new test needs is taught
to this cluster, not to one of the test's own.
"""

import contextlib
import dataclasses
import itertools
import json

from pve_corosync.api.settings import parse_settings
from pve_corosync.cluster.facts import CLUSTER_FW
from pve_corosync.cluster.networks import blame, carrier
from pve_corosync.cluster.networks.samples import collect_evidence, count_lost_pings
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.cluster.step_outcome import CARRIER_FAILED, TIMED_OUT, WRITES_STALLED, make_outcome
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.commands import Console
from pve_corosync.highstate.enforced_layout_run import HighstateRun
from pve_corosync.masterless import node_request, node_run
from pve_corosync.masterless.apply import apply_on_node
from pve_corosync.node import (
    cloud_init,
    data_network,
    files,
    firewall_access,
    link_block,
    noted_move,
    ping,
    runs,
)
from pve_corosync.node.trial import TRIAL_S
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.plan import Step
from pve_corosync.plan.request import build_request, list_participants
from pve_corosync.run.apply import apply
from pve_corosync.run.run import Displaced
from pve_corosync.tools import datacenter
from pve_corosync.tools.salt_errors import BUSY_ERROR

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulated_daemon, simulation
from tests.support.simulator.simulated_followup import NOT_MOUNTED, FollowupFunctions
from tests.support.simulator.simulated_guards import GuardFunctions
from tests.support.simulator.simulated_members import NO_HA, MemberFunctions
from tests.support.simulator.simulated_samples import SimulatedSampler
from tests.support.simulator.simulated_step_back import StepBackFunctions

NODES = ("pve1", "pve2")
SETTINGS = parse_settings(None)
ARMED = NO_HA | {"armed": True, "configured": True}
#: the error of a step whose reload or write did not get through Totem.
STALLED = "CS_ERR_TRY_AGAIN"
#: functions that end with an error on a node without /etc/pve.
OF_ETC_PVE = {
    *("pve_node.migration_network", "pve_node.data_network"),
    "pve_node.publish_address",
    *("pve_certs.update", "pve_certs.facts", "pvesr.run_all"),
}


def member(name, number):
    """A node of the pillar."""
    addresses = {net: simulation.address(net, number) for net in ("vrack", "public")}
    return {"nodeid": simulation.nodeid(number), "minion": simulation.minion(name), "addresses": addresses}


def pillar(nodes=NODES):
    """A cluster on the vRack, with a layout for its failure."""
    return {
        "cluster_name": "prod",
        "nodes": {name: member(name, number) for name, number in simulation.numbered(nodes).items()},
        "layouts": {
            "nominal": {"links": {0: {"network": "vrack"}}, "primary": "vrack"},
            "degraded": {"links": {0: {"network": "public"}, 1: {"network": "vrack"}}, "primary": "public"},
        },
        "layout": "nominal",
    }


def cluster(layout="degraded", dead=("vrack",), nodes=NODES, silent=(), links=None, **how):
    """A cluster on the vRack, which is down, and the ports of a run on the master; ``how`` is for Request."""
    request = build_request(load_config(pillar(nodes)), layout, **how)
    return SimulatedCluster(request, simulation.Sim(links or {0: "vrack"}, nodes, dead=dead, silent=silent))


def run(backend, **how):
    """Take the links to the layout that is asked for, from the master or from a node."""
    if isinstance(backend.request, node_request.NodeRequest):
        run_class = HighstateRun if how.pop("hold", False) else node_run.NodeRun
        return apply_on_node(run_class(backend.request, backend, **how))
    return apply(backend.request, backend, by="root", **how)


def step_calls(backend):
    """The calls by which nodes were told to carry out a step."""
    return [call for call in backend.calls if call[0] == "corosync.step"]


class TwoSides(BaseException):
    """Two sides of a cluster have quorum; no run may take that for an error of its own."""


class SimulatedCluster(FollowupFunctions, GuardFunctions, MemberFunctions, StepBackFunctions):
    """The ports of a run on the master, or on a node if the request is one of ``masterless.node_request``.

    Each function of a node is a method here, ``corosync.stage`` is ``corosync_stage``.
    """

    jid, settings, boot = "20261123", SETTINGS, "boot of the master"
    #: functions that return a text without having failed.
    RETURN_TEXT = ("corosync.disarm_back", "corosync.node_name", "pve_node.services_due")

    def __init__(self, request, sim):
        self.request, self.sim, self.clock = request, sim, 0.0
        sim.timekeeper = self
        self.own = getattr(request, "node_name", None)
        for name, address in sim.names().items():  # they stay when the links move
            daemon = sim.daemons[name]
            daemon.hosts = sim.names() if daemon.hosts is None else daemon.hosts
            daemon.published = daemon.published or address
        #: what the run did: its journal, its progress, and ``(function, nodes, arguments)``
        self.notes, self.said, self.calls = [], [], []
        self.ha_done = []  # functions of ha_manager that changed something, with the node
        self.taken_over = []  # (node, names of the runs whose lock was taken over there)

        # what nodes keep
        self.txn, self.kept = None, {}  # the outcomes of a run's steps
        self.locks, self.goals = set(), {}  # node -> the steps of the run that holds it
        self.staged_by = {}  # node -> the last run that has locked it
        self.guards = {}
        self.rolling_back = None  # the node whose own rollback is under way
        self.blocks, self.blocked_until = [], 0  # (node, links) of each block so far; the last one's end
        self.is_cluster_locked = False  # by a run on a node
        self.ready = {}  # the rollback that a node keeps ready
        self.sent = {}  # node -> the cluster files that may still arrive
        self.undo = {}  # what is to be undone
        self.reached = {}  # the layout that a run reached
        self.rehearsed = {}  # the last rehearsal
        self.ha = {}  # what ha_manager.facts returns
        self.certified = self.published()  # node -> the address in its certificate
        self.certified_earlier = {}  # node -> the addresses in the backups of its certificate
        self.foreign = set()  # nodes whose certificate the cluster's CA did not issue
        self.due = set()  # nodes whose services hold on to addresses that are gone
        self.jobs = {}  # node -> its replication jobs
        self.ran = {}  # what pvesr.run_all returns
        self.unsettled = {}  # node -> services that HA still has to bring there
        self.kept_free, self.stay = (
            set(),
            set(),
        )  # by HA for a maintenance; nodes that its guests do not leave
        self.tasks = {}  # node -> what is at work there
        self.guests = {}  # what pvecm.guests returns
        self.mails = []  # (node, message) of those to root
        self.no_sendmail = set()  # the nodes without a mail server
        self.watch_timers = set()  # the nodes on which the timer of the watch runs
        self.open = set()  # (address, port) where something answers
        self.datacenter = {}  # what pve_node.migration_network returns

        # what earlier runs have left
        self.findings = []  # on the pillars of the master
        self.finished_runs = frozenset()  # names of runs that are known to be dead
        self.busy = {}  # node -> the run that holds it
        self.in_flight = {}  # node -> what a step of a dead run there still does
        self.began_with = []  # where the last run came from, if it ended half-way
        self.earlier = []  # the journal of the same work, if it was interrupted

        # faults
        self.on_publish = lambda: None  # called when a node has published a new address
        self.called = 1e9  # when an operator's command waits for the end of this work
        self.boots_for = 60.0  # seconds that a node is away when it is rebooted
        self.away = {}  # node -> when it is back
        self.lags = {}  # node -> when it loads a cluster file that pvecm has written
        self.returns = {}  # (function, node) -> what it returns: a text is an error, ... is no answer
        self.takes = {"corosync.begin_write": 0}  # function -> the seconds until its answers come
        self.breaks = {}  # name of a port, or a function that is asked -> what it raises on the master
        self.deaf = set()  # nodes that get no call
        self.lost_calls, self.lost_answers = set(), set()  # (node, number of a step, phase), once
        self.stage_says = {}  # node -> why it does not take the files
        self.back_says = {}  # node -> why it keeps no rollback ready
        self.fails = {}  # (node, number of a step) -> its error
        self.loses = {}  # (node, number of a step) -> the seconds that it sees no quorum in it
        self.cuts = {}  # number of a step -> the network, or pairs in it, that die in it
        self.dies_in_step = None  # the network that is dead from the first step on, which fails
        self.shut = set()  # (link, from, to) where a firewall drops packets
        self.manages_firewall = False  # whether ``shut`` is by this project's rules; None: not reported
        self.no_ssh = set()  # nodes whose sshd does not answer on the new network

    # ---- the ports of any run

    def elapsed(self):
        return round(self.clock, 2)

    def report_progress(self, text):
        self.said.append(text)

    def break_at(self, what):
        if what in self.breaks:
            raise self.breaks[what]

    def write_journal(self, event, tag="run", **data):
        self.break_at("note")
        line = {"event": event, "tag": tag, "at": self.elapsed(), "time": self.elapsed()} | data
        self.notes.append(json.loads(json.dumps(line)))

    def read_origin_layouts(self):
        return self.began_with

    def wake(self):
        """Have nodes do what they do by themselves: come back from a reboot, load a file late."""
        if self.blocked_until <= self.clock:
            self.lift_blocks()
        for name in [name for name, back in self.away.items() if back <= self.clock]:
            del self.away[name]
            daemon = self.sim.daemons[name]
            daemon.off, daemon.booted = False, self.clock
            self.sim.silent.discard(name)
            daemon.start(daemon.local)
        for name in [name for name, then in self.lags.items() if then <= self.clock]:
            del self.lags[name]
            self.sim.daemons[name].local = self.sim.daemons[name].cluster
            self.sim.change([name])

    def answers(self, name):
        """Whether a node answers: its minion the master, its sshd another node, on any network."""
        if not self.own:
            return name not in self.sim.silent
        networks = {*self.request.layout.networks} - self.sim.no_sshd - self.sim.no_login
        there = name in self.sim.daemons and not self.sim.daemons[name].off
        return name == self.own or there and any(self.passes_ssh(net, self.own, name) for net in networks)

    def passes_ssh(self, net, one, two):
        """Whether a network and the firewall of the second node let the first one connect by SSH."""
        return self.sim.alive(net, one, two) and self.sim.admits_peer_ssh(net, one, two)

    def gather(self):
        self.clock += 0.2
        self.wake()
        self.break_at("gather")
        observed = self.sim.observed()
        if self.own:
            nodes = self.sim.observed(silent=())["nodes"]
            nodes = {name: facts for name, facts in nodes.items() if self.answers(name)}
            observed = {"nodes": nodes, "silent": sorted(set(self.request.minions) - set(nodes))}
        for name, facts in observed["nodes"].items():
            facts |= self.read_kept_facts(name)
        return as_cluster(observed), []

    def read_kept_facts(self, name):
        """The facts of a node that are not its daemon's: its own records, and its copy of datacenter.cfg."""
        facts = {"undo": self.undo.get(name), "reached": self.reached.get(name), "replaced_for": {}}
        if note := facts["undo"]:  # the facts of every moment have the same time
            facts["undo"] = note | {"since": simulation.NOW - (self.clock - note["since"])}
        facts["manages_firewall"] = self.sim.has_firewall_rules(name) or self.manages_firewall
        if name in self.sim.daemons:
            facts["stable"] = json.loads(self.sim.daemons[name].disk.get(runs.STABLE, "null"))
        if name in self.sim.daemons and self.sim.daemons[name].mounted:
            texts = self.sim.read_etc_pve(name)
            text, record = (texts.get(file) or "" for file in (data_network.CONFIG, data_network.RECORD))
            facts["datacenter"] = datacenter.settings(text)
            replaced = datacenter.map_replaced_subnets(text, record)
            facts |= {"replaced": sorted(replaced), "replaced_for": replaced}
            if noted_move.FILE in self.sim.daemons[name].disk:
                listed = self.sim.daemons[name].votes  # a removed node is not in .members
                published = {node: at for node, at in self.published().items() if node in listed}
                seen = (texts.get(CLUSTER_FW) or "").encode("latin-1"), published
                facts["lacks_access_entries"] = self.run_on_node(name, noted_move.lacks_entries, *seen)
            facts["open_subnet"] = self.find_open_subnet(name)
        if name in self.sim.daemons:
            facts |= self.sim.report_firewall(name) | self.report_step_back(name)
            if cloud_init.CONFIG in self.sim.daemons[name].disk:
                template = self.run_on_node(name, cloud_init.read_hosts_template)
                facts |= {"hosts_template": template} if template else {}
        if name in self.guards:
            facts["guard"] = dict(self.guards[name].record)
        if name in self.sent:
            facts["sent"] = self.sent[name]
        if (ready := self.ready.get(name)) and ready.get("due"):
            facts["back"] = {"txn": ready.get("txn", ""), "layout": ready["layout"], "due": ready["due"]}
        if name == self.rolling_back:
            facts["rolls_back"] = True
        if name in self.busy:
            facts["busy"] = {"txn": self.busy[name], "by": "x", "since": 0.0}
        return facts

    def report_facts(self, name):
        """What ``corosync.facts`` returns on a node."""
        facts = self.sim.facts(name, self.sim.find_partition(name)) | self.read_kept_facts(name)
        return facts | self.report_work(name)

    def call_nodes(self, nodes, function, kwarg, wait, on_response=None, grace=None):
        if self.is_displaced():
            raise Displaced
        self.calls.append((function, list(nodes), kwarg))
        begun, answers, takes = self.clock, {}, self.takes.get(function, 0.3)
        self.wake()
        self.break_at(function)
        if function in ("corosync.stage", "corosync.finish"):  # who is left out carries out no step
            self.sim.skipped = {*self.sim.daemons} - {*nodes} if function == "corosync.stage" else set()
        for name in nodes:
            late = takes > wait and not self.own  # a node waits for its own functions
            if not self.answers(name) or name in self.deaf or late:
                continue
            value = self.call(name, function, kwarg)
            if value is ...:
                continue
            good = value.get("success", True) if isinstance(value, dict) else not isinstance(value, str)
            answers[name] = {"return": value, "retcode": int(not good), "success": good}
            if on_response:
                self.clock, now = begun + takes, self.clock
                on_response(name, answers[name])
                self.clock = now
        patience = min(wait, takes + grace) if answers and grace is not None else wait
        self.clock = begun + (takes if len(answers) == len(nodes) else patience)
        return answers

    def pve_firewall_dismiss(self, name, peers):
        return self.run_on_node(name, lambda: {"changed": firewall_access.release_removed_node({*peers})})

    def pve_firewall_restore_access(self, name):
        return self.run_on_node(name, firewall_access.restore_entries)

    def call(self, name, function, kwarg, args=()):
        """What a function returns on a node, ... if its answer does not arrive."""
        if function.startswith("ha_manager.") and not hasattr(self, function.replace(".", "_")):
            self.ha_done.append((function.partition(".")[2], name))
            return self.returns.get((function, name), {"changed": True})
        if (function, name) in self.returns:
            return self.returns[function, name]
        if function in OF_ETC_PVE and not self.sim.daemons[name].mounted:
            return NOT_MOUNTED
        return getattr(self, function.replace(".", "_"))(name, *args, **kwarg)

    # ---- those of a run on the master

    def observe(self, answers):
        return decode_cluster(self.request.minions, answers)

    def gather_unlocked(self):
        return self.gather()

    @contextlib.contextmanager
    def lock(self, gives_way=False, has_outage=None):
        yield self

    def list_active_runs(self):
        return []

    def read_unfinished_attempts(self, does, node):
        return self.earlier

    def is_displaced(self):
        return self.clock > self.called

    # ---- those of a run from one node

    @contextlib.contextmanager
    def locked(self, layout):
        self.is_cluster_locked = True
        try:
            yield
        finally:
            self.is_cluster_locked = False

    def has_lost_lock(self):
        return False

    def warn(self, text):
        self.report_progress(text)

    def announce(self, text):
        self.said.append(text)

    def gather_when_idle(self):
        return self.gather()

    def start(self):
        return self.start_corosync(self.own)

    def mount_etc_pve(self):
        return self.start_pmxcfs(self.own)

    def start_pmxcfs(self, name):
        """Start pve-cluster without Corosync; return the error, or ""."""
        if not self.sim.daemons[name].mounted:
            self.sim.start_pmxcfs(name)
        return ""

    def start_corosync(self, name):
        daemon = self.sim.daemons[name]
        if daemon.key is None:
            return "Could not open /etc/corosync/authkey"
        try:
            daemon.start(daemon.local)
        except simulated_daemon.Unreadable as exc:
            return f"corosync refuses {exc}"
        return ""

    # ---- functions of nodes: a run to a layout

    def corosync_facts(self, name, timeout=None, **_how):
        return self.report_facts(name)

    def corosync_node_name(self, name):
        return name

    def corosync_runtime(self, name):
        return self.report_facts(name)["runtime"]

    def corosync_quorum(self, name):
        return self.report_facts(name)["quorum"]

    def corosync_ping(self, name, networks):
        if name in self.sim.planned:  # it is on none of the simulated networks
            return {}
        node = Node(name, {"addresses": self.sim.addresses(name)})
        return self.run_on_node(name, ping.ping_all, node, networks)

    def corosync_time_write(self, name):
        if not self.sim.daemons[name].hung and self.sim.write_seconds(name) <= HANGING_S:
            return {"write_hangs": False}
        pressure = 80.0 if name in self.sim.slow_disks else 0.0
        pings = count_lost_pings(SimulatedSampler(self.sim, name).list_samples(HANGING_S))
        evidence = {"is_resending": self.sim.is_resending(name), "write_pings": pings}
        return {"write_hangs": True, "io_pressure": pressure} | evidence

    def corosync_wait(self, name, deadline, version=None, quorate=False, writable=False, connected=None):
        daemon = self.sim.daemons[name]
        voted = any(name in group and self.sim.quorate(group) for group in self.sim.partitions())
        missing = ["quorate"] * (quorate and not voted) + ["writable"] * (writable and not voted)
        missing += ["writable"] * (writable and voted and self.sim.write_seconds(name) > deadline)
        missing += ["version"] * (version not in (None, daemon.version) or not daemon.runs)
        for number, peers in (connected or {}).items():
            missing += [f"link {number} to {peer}" for peer in peers if number not in self.sim.up(name, peer)]
        return {"missing": missing}

    def corosync_follow_phase(self, name, layout, skip, force, phase):
        asker = self.request
        nodes = list_participants(asker.layout, skip, Console(name))
        self.own, self.request = name, dataclasses.replace(asker, console=Console(name), nodes=nodes)
        try:
            return run(self, names=node_run.NameScope.OWN, only_phase=phase)
        finally:
            self.own, self.request = asker.node_name, asker

    def corosync_stage(self, name, txn, steps, by, takes_over=(), back=None, rehearsal=None, **_how):
        if self.busy.get(name) not in (None, txn, *takes_over):
            return f"{BUSY_ERROR} {self.busy[name]}"
        if takes_over:
            self.taken_over.append((name, list(takes_over)))
            self.in_flight.pop(name, lambda: None)()
            self.busy = {node: held for node, held in self.busy.items() if node != name}
        daemon, said = self.sim.daemons[name], self.stage_says.get(name, "")
        if daemon.full:
            said = "/etc/corosync cannot be written: No space left on device"
        elif daemon.key is None:
            said = "Could not open /etc/corosync/authkey"
        if rehearsal is not None:
            errors = self.ssh(name, rehearsal)
            forbidding = [
                peer for peer in errors if self.sim.nets.get(rehearsal[peer]) in self.sim.no_forwarding
            ]
            return {
                "ok": not said,
                "checks": [{"ok": not said, "text": said}],
                "ssh": errors,
                "no_forwarding": [peer for peer in forbidding if not errors[peer]],
            }
        if txn != self.txn:
            self.txn, self.kept = txn, {}
        if not said:
            self.locks.add(name)
            self.earlier_files.add(daemon.local or "")
            self.staged_by[name] = txn
            self.goals[name] = steps
            self.ready[name] = back
        result = {"ok": not said, "checks": [{"ok": not said, "text": said}]}
        return result | {"back": self.back_says.get(name, "")}

    def ssh(self, name, addresses):
        """Why each other node cannot be reached at its address."""
        errors = {}
        for peer, address in addresses.items():
            if peer != name:
                is_reached = self.passes_ssh(self.sim.nets.get(address), name, peer)
                errors[peer] = self.sim.log_in(name, address, is_reached and peer not in self.no_ssh)
        return errors

    def corosync_step(self, name, txn, step, writer, phase):
        key = (name, step["number"], phase)
        if key in self.lost_calls or self.sim.daemons[name].off:
            self.lost_calls.discard(key)
            return ...
        if key not in self.kept:
            outcome = make_outcome(name, step["number"], step["act"], phase)
            if not self.is_interrupted(name):
                outcome = self.carry_out(name, step, writer, phase)
            if self.is_interrupted(name):
                outcome |= {"ok": False, "error": STALLED, "code": WRITES_STALLED}
            self.kept[key] = outcome
            if step["act"] in ("cluster", "publish"):
                sent = self.sent.pop(name, {}) | {files.sha256(step["conf"].encode()): step["version"]}
                if not outcome["ok"]:
                    self.sent[name] = sent
        if key in self.lost_answers:
            self.lost_answers.discard(key)
            return ...
        return self.kept[key]

    def carry_out(self, name, step, writer, phase):
        """Do a node's part of a step, and return its outcome."""
        outcome = make_outcome(name, step["number"], step["act"], phase)
        outcome["error"] = self.fails.get((name, step["number"]), "")
        outcome["without_quorum_s"] = self.loses.pop((name, step["number"]), 0.0)
        if self.dies_in_step:
            self.sim.dead = {self.dies_in_step}
            outcome["error"] = "EBUSY: corosync was restarted during the write"
        if outcome["error"]:
            return outcome
        if phase == "files":
            self.sim.daemons[name].local = step["conf"]
            outcome["seen"] = {"file_version": step["version"]}
        else:
            # the model takes a step as a whole: at the first node that comes to it
            earlier = [
                self.kept[key] for n in self.sim.daemons if (key := (n, step["number"], phase)) in self.kept
            ]
            has_begun = any(row["error"] != STALLED for row in earlier)
            if not has_begun and step.get("block"):
                self.block_unstable_links(step)
            if not has_begun and self.gives_up(name, step):
                return outcome | {"error": STALLED, "code": CARRIER_FAILED}
            if not has_begun and step["act"] != "restart" and not self.send_through_totem(name, step):
                if step["act"] == "local":
                    self.sim.daemons[name].local = step["conf"]
                return outcome | {"error": STALLED, "code": TIMED_OUT}
            if not has_begun:
                self.sleep(1 if self.guards else 0)  # as pmxcfs does before its reload
                self.sim.take(Step.read(step))
                self.sim.await_counts(Step.read(step))
                self.lift_blocks()
                dies = self.cuts.pop(step["number"], ())
                self.sim.dead |= {dies} if isinstance(dies, str) else set(dies)
                quorate = [group for group in self.sim.partitions() if self.sim.quorate(group)]
                if len(quorate) > 1:
                    raise TwoSides(str(quorate))
            group = next(g for g in self.sim.partitions() if name in g)
            links = self.sim.daemons[name].links
            outcome["seen"] = {
                "version": self.sim.daemons[name].version,
                "quorate": self.sim.quorate(group),
                "writable": self.sim.quorate(group),
                "connected": {
                    n: {peer: n in self.sim.up(name, peer) for peer in self.sim.daemons if peer != name}
                    for n in links
                },
            }
            outcome["seconds"] = {"version": 0.1, "quorate": 0.1, "total": 0.2}
            if step.get("trial"):
                if self.sim.write_seconds(name) > TRIAL_S and self.fails_trial(name, step["trial"]):
                    self.wait_in_step(name, TRIAL_S)
                    self.block(name, step["trial"], link_block.ABANDONED_S)
                    return outcome | {"error": "the test writes hang", "code": WRITES_STALLED}
                outcome["seconds"]["trial"] = 0.2
            if self.gives_up(name, step):
                return outcome | {"error": STALLED, "code": CARRIER_FAILED}
            if step["wait"]["writable"] and not self.send_through_totem(name, step):
                outcome["seen"]["writable"] = False
                return outcome | {"error": "not seen", "code": TIMED_OUT, "missing": ["writable"]}
            if step["wait"]["writable"]:
                outcome["seconds"]["writable"] = 0.2
        outcome["ok"] = True
        return outcome

    def block_unstable_links(self, step):
        """Have the nodes block in their order, until a reload gets through; a new membership takes 8 s."""
        after_s = step["block"]["after_s"]
        for delay in sorted(set(after_s.values())):
            if any(map(self.sim.is_disturbed, after_s)):
                self.clock += delay + 8
                for node in [node for node in after_s if after_s[node] == delay]:
                    self.block(node, step["block"], step["block"]["until_s"] - delay)

    def block(self, name, ends, seconds):
        muted = {(self.sim.nets[address], name) for address, _port in ends["sockets"][name]}
        self.sim.muted = self.sim.muted | muted
        self.blocks.append((name, ends["links"]))
        self.blocked_until = self.clock + seconds

    def lift_blocks(self):
        if self.blocked_until:
            self.sim.muted, self.blocked_until = frozenset(), 0

    def probe(self, sample, addresses):
        """Return a sample with what echoes and pings show of a network."""
        name, sim = sample.node.name, self.sim
        bursts = sim.facts(name, sim.find_partition(name))["bursts"]
        peers = {at: peer for peer, at in addresses.items() if peer != name and peer in sim.daemons}
        pings = {
            at: sim.alive(sim.nets[at], name, peer) and not sim.daemons[peer].off
            for at, peer in peers.items()
        }
        return sample._replace(node=sample.node.with_facts(bursts=bursts, pings=pings))

    def fails_trial(self, name, trial):
        """Return whether a node blames the network for test writes that hang."""
        addresses = {node: sockets[0][0] for node, sockets in trial["sockets"].items()}
        *samples, last = SimulatedSampler(self.sim, name).list_samples(TRIAL_S)
        evidence = collect_evidence([*samples, self.probe(last, addresses)], addresses, hangs=True)
        return blame.find_culprit(evidence) is blame.Culprit.NETWORK

    def gives_up(self, name, step):
        """Return whether a node gives a step up by its check of the carrier, after waiting for that."""
        addresses = step.get("carrier", {})
        if name not in addresses:
            return False
        is_cut_off = not all(self.sim.up(name, peer) for peer in addresses if peer != name)
        hangs_s = step["deadline_s"] if is_cut_off else min(step["deadline_s"], self.sim.write_seconds(name))
        samples = SimulatedSampler(self.sim, name).list_samples(hangs_s) if hangs_s else []
        for second in range(int(carrier.CHECK_AFTER_S), int(hangs_s), int(carrier.CHECK_EVERY_S)):
            if carrier.has_failed([*samples[:second], self.probe(samples[second], addresses)], addresses):
                self.wait_in_step(name, second)
                return True
        return False

    def send_through_totem(self, name, step):
        """Wait for a reload or a write of a node; return whether it got through in the step's time."""
        seconds = self.sim.write_seconds(name)
        self.wait_in_step(name, min(seconds, step["deadline_s"]))
        return seconds <= step["deadline_s"] and not self.is_interrupted(name)

    def corosync_abandon_links(self, name, request):
        self.block(name, json.loads(bytes.fromhex(request))["ends"], link_block.ABANDONED_S)
        return {"blocked": True}

    def corosync_outcome(self, name, txn, number, phase, wait=0):
        return self.kept.get((name, number, phase))

    def corosync_finish(self, name, txn, confirm=0, reached=None, rehearsed=None, facts=None):
        if rehearsed:
            self.rehearsed[name] = rehearsed
        if reached:
            self.run_on_node(name, runs.keep_reached, reached)
        if self.staged_by.get(name, txn) == txn:  # a node keeps the lock and the rollback of another run
            self.locks.discard(name)
            if confirm and self.ready.get(name):
                self.ready[name]["due"] = confirm
            else:
                self.ready[name] = None
        return True if facts is None else {"held": True, "facts": self.call(name, "corosync.facts", facts)}

    def corosync_disarm_back(self, name):
        record = self.ready.get(name)
        self.ready[name] = None
        self.release_guard(name)
        return record and record["layout"]

    def corosync_keep_undo(self, name, txn, entries):
        self.clock += 0.01
        self.undo[name] = {"txn": txn, "since": self.clock, "undo": json.loads(json.dumps(entries))}
        return True

    def corosync_drop_undo(self, name):
        return self.undo.pop(name, None) is not None

    def pve_probe_answer(self, name, request):
        return self.pve_probe_links(name, **json.loads(bytes.fromhex(request)))

    def pve_firewall_admit(self, name, networks, ports):
        opened = {way for way in self.shut if way[2] == name and way[0].split()[1] in networks}
        if not self.manages_firewall or not opened:
            return {"changed": False}
        self.shut -= opened
        return {"changed": True}

    def pve_firewall_close_ports(self, name):
        return {"changed": False}  # no network is exposed

    def pve_probe_links(self, name, txn, links, seconds=None):
        found = {}
        for key, link in links.items():
            if link["addresses"].get(name) not in self.sim.nets:
                found[key] = {"error": "0 and not 1 of the addresses are on this node"}
                continue
            sockets = {node: (address, link["port"]) for node, address in link["addresses"].items()}
            busy = {node for node in sockets if sockets[node] in self.sim.daemons[node].list_sockets()}
            if name in busy:
                found[key] = {"busy": "corosync", "peers": {}, "seconds": 0.0}
                continue
            network = self.sim.nets[link["addresses"][name]]
            ways = set(itertools.permutations(link["addresses"], 2))
            alive = {way for way in ways if self.sim.alive(network, *way) and (key, *way) not in self.shut}
            alive = {way for way in alive if busy.isdisjoint(way)}
            ends = link["addresses"]
            alive = {way for way in alive if self.sim.admits_corosync(ends[way[0]], way[1], link["port"])}
            arrives = alive if self.sim.is_port_open(network, link["port"]) else set()
            peers = {}
            for peer in set(link["addresses"]) - {name}:
                here, there = (peer, name) in arrives, (name, peer) in arrives
                row = {"in": here, "out": here and there, "latency_us": None, "answers": 0}
                if row["out"]:
                    row |= {"latency_us": 300, "fastest_us": 180, "answers": 3}
                burst = self.sim.burst(network, name, peer) if row["out"] else {"sent": 0, "lost": 0}
                row = self.sim.delay_exchange(network, row | burst, seconds)
                peers[peer] = row | {"mtu": self.sim.get_path_mtu(network)}
                peers[peer]["route_mtu"] = self.sim.get_route_mtu(network)
            found[key] = {"busy": "", "peers": peers, "seconds": 0.3 if arrives == ways else 4.0}
            found[key]["interface_mtu"] = self.sim.get_interface_mtu(network)
        return {"links": found}
