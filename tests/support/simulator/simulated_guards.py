"""The guards of simulated nodes. Each is the product's program; daemon, writes and nft are simulated."""

import contextlib
import json
import re

from pve_corosync.cluster.networks.write_guard import list_goal_addresses
from pve_corosync.node import burst, runs, sampler, subprocesses, write_guard
from pve_corosync.node.systemd_timer import GUARD, ROLLBACK

from tests.support.simulator.simulated_machine import on_node, replaced
from tests.support.simulator.simulated_samples import SimulatedSampler

#: seconds after which the guards have reacted to a fault, and to each other.
REACTION_S = 30


class GuardedNode:
    """A node as its guard sees it."""

    def __init__(self, backend, name):
        self.backend, self.sim, self.name = backend, backend.sim, name
        self.program = None
        self.sampler = SimulatedSampler(self.sim, name)
        self.blocked = set()  # the networks on which nft drops Corosync's packets
        self.rollback = None  # the record of the one that the guard has started
        self.facts = {}

    @property
    def record(self):
        return self.program.record

    @contextlib.contextmanager
    def enter(self):
        """Run the product's code on this node."""
        changes = [
            (subprocesses, "run", self._run),
            (sampler, "take_sample", self._take_sample),
            (burst, "_measure_path", lambda source, peer: self.facts["bursts"].get(peer)),
            (runs, "holder", lambda: self.backend.get_lock(self.name)),
            (runs, "give_back", self._give_back),
        ]
        with on_node(self.backend, self.name), replaced(changes):
            yield

    def check(self):
        """Let a second pass; return whether the guard goes on."""
        self._write()
        with self.enter():
            if self.program.check():
                return True
            self.program.end()
        return False

    def _write(self):
        """Do what the guard's thread does."""
        sim, program, now = self.sim, self.program, self.backend.clock
        group = sim.find_partition(self.name)
        since = program.unwritten_since or now - 1
        is_written = sim.quorate(group) and sim.write_seconds(self.name) < now - since
        program.unwritten_since = since if program.is_writing and not is_written else None

    def _take_sample(self):
        self.facts = self.sim.facts(self.name, self.sim.find_partition(self.name))
        return self.sampler.take_sample(self.backend.clock, self.facts)

    def _run(self, argv, timeout=5.0, data=None, kill=True):
        if argv[0] == "nft":
            addresses = re.findall(r"add element .* \{ (\S+) \. ", data.decode())
            self.blocked = {self.sim.nets[address] for address in addresses}
        elif f"--unit={ROLLBACK.unit}" in argv:
            self.rollback = ROLLBACK.read_record()
            ROLLBACK.delete_record()
        return subprocesses.Result(0, "", "", 0.0)

    def _give_back(self, _txn):
        self.backend.locks.discard(self.name)
        self.backend.busy.pop(self.name, None)


class GuardFunctions:
    """The part of ``SimulatedCluster`` that runs ``self.guards``, ``{node: GuardedNode}``."""

    def corosync_guard_writes(self, name, request):
        record = json.loads(bytes.fromhex(request))["guard"]
        node = self.guards.get(name) or GuardedNode(self, name)
        with node.enter():
            if record:
                write_guard.arm(record | {"sockets": record["sockets"][name], "command": ["salt-call"]})
                node.program = write_guard.Guard(GUARD.read_record())
            is_armed = bool(record) or write_guard.release_unless_fired()
        self.guards.pop(name, None)
        if is_armed:
            self.guards[name] = node
        self._apply_blocks()
        if is_armed and not record:
            self.sleep(1)  # a guard whose network was left ends before the next call
        return {"armed": is_armed}

    def release_guard(self, name):
        """End a node's guard and lift its block, as ``corosync.disarm_back`` does."""
        if node := self.guards.pop(name, None):
            with node.enter():
                write_guard.release()
            self._apply_blocks()

    def sleep(self, seconds):
        """Move the clock; the guards take a sample at each full second."""
        self.on_wait(())
        end = self.clock + seconds
        moments = range(int(self.clock) + 1, int(end) + 1)
        for second in [*moments[:REACTION_S], *moments[REACTION_S:][-1:]] if self.guards else ():
            self.clock = second
            running = {name: node for name, node in self.guards.items() if not self.sim.daemons[name].off}
            self.guards = {name: node for name, node in running.items() if node.check()}
            self._apply_blocks()
        self.clock = end

    def wait_in_step(self, name, seconds):
        end = self.clock + seconds
        while self.clock < end and not self.is_interrupted(name):
            self.sleep(min(1, end - self.clock))

    def take_started_rollbacks(self):
        """Return ``{node: record}`` of the rollbacks that guards have started since the last call."""
        started = {name: node.rollback for name, node in self.guards.items() if node.rollback}
        for name in started:
            self.guards[name].rollback = None
        return started

    def get_lock(self, name):
        """What ``runs.holder`` returns on a node."""
        if name not in self.locks or not self.goals[name]:
            return None
        return {"txn": self.busy.get(name, self.txn), "leads_to": list_goal_addresses(self.goals[name])}

    def is_interrupted(self, name):
        """Whether a node's guard ends the steps of the run that holds it."""
        if name not in self.guards or not self.guards[name].record.get("failed"):
            return False
        with self.guards[name].enter():
            try:
                write_guard.check_run()
            except write_guard.NetworkFailed:
                return True
        return False

    def _apply_blocks(self):
        rows = self.guards.items()
        self.sim.shunned = frozenset((network, name) for name, node in rows for network in node.blocked)
