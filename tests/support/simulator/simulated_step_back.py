"""The functions with which simulated nodes test their writes, and leave a membership that they stall."""

import functools
import json

from pve_corosync.node import files, step_back

#: seconds from the order to stop Corosync on a lossy path until the other nodes have a new membership.
STOP_S = 8


class StepBackFunctions:
    """A part of ``SimulatedCluster``, which has the attributes."""

    tried_writes = None, frozenset()  # when the last test write ended, and the nodes of its call

    @functools.cached_property
    def earlier_files(self):
        """The local files that runs have found, and so would back up."""
        return set()

    @functools.cached_property
    def early_writes(self):
        """``{node: since when the write of corosync.begin_write has been hanging}``."""
        return {}

    @functools.cached_property
    def busy_nodes(self):
        """The nodes whose cards move much traffic."""
        return set()

    @functools.cached_property
    def synchronizing_nodes(self):
        """The nodes whose Corosync tells a test write neither its membership nor its links."""
        return set()

    @functools.cached_property
    def flickering_nodes(self):
        """The nodes whose lossy links are down just as a test write ends, while their join is under way."""
        return set()

    @functools.cached_property
    def waiting_pmxcfs(self):
        """The nodes whose test writes hang until one after a stop has restarted the synchronization."""
        return set()

    def report_step_back(self, name):
        if step_back.NOTE not in self.sim.daemons[name].disk:
            return {}
        if not self.sim.has_quorum(name):
            return {"stepped_back": True}
        self.run_on_node(name, step_back.forget)
        return {}

    def corosync_try_write(self, name, request):
        test = json.loads(bytes.fromhex(request))
        seconds, stops = test["seconds"], test.get("stops")
        claim = self.run_on_node(name, step_back.claim_stop, stops, seconds) if stops else {}
        if test.get("is_after_stop"):
            self.waiting_pmxcfs.discard(name)
        return claim | self._try_write(name, seconds, test.get("due_s"))

    def corosync_begin_write(self, name):
        self.early_writes.pop(name, None)
        if not self.sim.has_quorum(name) or self.sim.write_seconds(name) > step_back.EARLY_S:
            self.early_writes[name] = self.clock
        return True

    def _try_write(self, name, seconds, due_s):
        sim = self.sim
        can_write = sim.has_quorum(name) and sim.write_seconds(name) <= seconds
        can_write = can_write and name not in self.waiting_pmxcfs
        age = self.clock - self.early_writes.get(name, self.clock)
        if due_s is not None and 0 < age < step_back.EARLY_S:
            seconds = max(seconds - age, due_s, 0) + step_back.QUERY_S
        ended, nodes = self.tried_writes
        if ended != self.clock or name in nodes:  # the nodes of one call wait side by side
            nodes = frozenset()
            self.sleep(sim.write_seconds(name) if can_write else seconds)
        self.tried_writes = self.clock, nodes | {name}
        if can_write or not sim.daemons[name].runs:
            return {"can_write": can_write}
        networks = [sim.nets[row[name]] for row in sim.daemons[name].links.values()]
        peers = [peer for peer, daemon in sim.daemons.items() if peer != name and not daemon.off]
        is_busy = name in self.synchronizing_nodes
        pinging = [peer for peer in peers if any(sim.alive(network, name, peer) for network in networks)]
        cards = [*sim.addresses(name)] if name in self.busy_nodes else []
        membership = next((group for group in sim.partitions() if name in group), [name])
        has_met = reaches = [peer for peer in peers if sim.up(name, peer)]
        if name in self.flickering_nodes:
            membership, reaches = [name], []
        return {
            "can_write": False,
            "membership": [] if is_busy else [*membership],
            "reaches": pinging if is_busy else reaches,
            "has_met": [] if is_busy else has_met,
            "reaches_arbiter": sim.is_served(name),
            "busy_cards": cards,
        }

    def corosync_step_back(self, name, request):
        order, daemon = json.loads(bytes.fromhex(request)), self.sim.daemons[name]
        if order["action"] == "restore":
            digests = {files.sha256(text.encode("latin-1")): text for text in self.earlier_files}
            daemon.local = digests.get(order["digest"], daemon.local)
            return order
        if order["action"] == "unblock":
            self.sim.muted = frozenset(end for end in self.sim.muted if end[1] != name)
            return order
        if order["action"] == "start":
            error = self.run_on_node(name, step_back.start_corosync)
            if daemon.qdevice["enabled"]:
                self.sim.start_qdevice(name)
            return error or order
        self.sleep(STOP_S)
        error = self.run_on_node(name, step_back.stop_corosync)
        if not error and order["txn"]:
            self.corosync_finish(name, order["txn"])
        return error or order
