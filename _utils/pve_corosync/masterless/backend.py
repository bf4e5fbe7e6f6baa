"""The backend of a run from one node: its own Salt functions here, the others asked over PVE's ssh.

The same as ``adapters.managed_cluster`` for a run of all nodes (see ``run.apply``). A node never
writes to another one: it asks a peer whether its corosync takes a file, what it shows after a step, and
whether packets reach it. After a failover it has the peer's own Salt move the names there.
"""

from __future__ import annotations

import contextlib
import contextvars
import json
import logging
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from concurrent import futures
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from pve_corosync.adapters import base, terminal
from pve_corosync.adapters.node_journal import NodeJournal
from pve_corosync.api.settings import parse_settings
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.carrier import CHECK_AFTER_S, has_failed, is_cut_off
from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.cluster.step_outcome import StepResult, decode_result, is_success
from pve_corosync.findings import found
from pve_corosync.masterless import local_step, node_request, node_run
from pve_corosync.node import daemon, etc_pve_client, peers, ping, runs, subprocesses, systemd_timer
from pve_corosync.plan.plan import Step
from pve_corosync.render.wrapping import wrap_text
from pve_corosync.verification import step_effects

log = logging.getLogger(__name__)

#: the node's run lock outlives a dead run for less time than the cluster's, so that the node can go on
#: itself.
STAGE_TTL = 100
#: systemd gives the unit 90 s.
START_TIMEOUT = 100.0
#: how long a run of the master on another node is waited for, at most.
IDLE_S = 120.0
PAUSE_S = 0.3
#: how long the test of a port may take: a peer has to start its Salt first.
PROBE_S = 10.0


class Sight:
    """The cluster as one node can see it.

    The first facts include this node's pings on the pillar's networks without a link, which spare ssh the
    wait for an address that does not answer. All other pings follow the master's rule (``run.survey``).

    :param functions: ``__salt__``.
    """

    def __init__(self, request: node_request.NodeRequest, functions: Mapping[str, Callable]):
        self.request = request
        self.functions = functions
        self._known: dict | None = None
        self._has_pinged = False
        self.has_quorum = False  #: of this node, when it was last observed
        self.peers = peers.Peers(request.peers, request.layout.networks)

    def gather(self, own: dict | None = None) -> tuple[Cluster, list]:
        """Return the cluster, and findings on who answered.

        :param own: this node's facts, if they are known already.
        """
        self._known = own
        seen = base.gather_until_settled(self._look)
        self._has_pinged = True
        self.has_quorum = self.request.node_name in seen[0].with_quorum
        return seen

    def _look(self) -> tuple[Cluster, list]:
        own = self._known or self.functions["corosync.facts"]()
        self._known = None  # a second look asks again
        if not self._has_pinged:
            own = own | {"pings": self._ping(Node(self.request.node_name, own))}
        minions = {name: self.request.minions[name] for name in self.request.nodes}
        answers = {name: {"return": facts} for name, facts in self.peers.facts(own).items()}
        answers[self.request.node_name] = {"return": own}
        observed, findings = decode_cluster(minions, answers)
        self.request = self.request.with_effective_layout(observed)  # who has not joined is not asked again
        unreachable = [
            found("peer-unreachable", node=name, words={"why": text})
            for name, text in sorted(self.peers.why.items())
        ]
        return observed, findings + self.request.findings + unreachable

    def _ping(self, own: Node) -> dict[str, bool | None]:
        networks = {
            network: {name: address for name, address in addresses.items() if name in self.request.nodes}
            for network, addresses in self.request.layout.networks.items()
        }
        targets = ping.list_unlinked(own, networks.values())
        # a link that the other nodes do not have yet shows nothing about its network
        targets += [networks[network] for network in local_step.list_added_networks(self.request, own)]
        return self.functions["corosync.ping"](networks=targets) if targets else {}


class LocalBackend(base.BaseBackend):
    """What a run from one node needs: the nodes, the locks, progress, the clock.

    :param functions: ``__salt__``. :param failures: what those raise on purpose.
    :param jid: the name of the run. :param wait: seconds to wait while another node works on the links.
    :param progress: tell the steps on standard error.
    :param over: names of runs that are known to be dead; their locks on nodes are no obstacle.
    :param pillar: the pillar ``corosync`` of the request, for peers that are asked to follow its layout.
    :param announces: write the lines of :meth:`announce` even without ``progress``.
    """

    settings = parse_settings(None)

    def __init__(
        self,
        request: node_request.NodeRequest,
        functions: Mapping[str, Callable],
        failures: tuple[type[Exception], ...],
        jid: str,
        wait: float = 0.0,
        progress: bool = False,
        over: Iterable[str] = (),
        pillar: dict | None = None,
        announces: bool = False,
    ):
        self.pillar = pillar
        self.announces = announces
        self.request = request
        self.functions = functions
        self.failures = failures
        super().__init__(progress)
        self.warn = self.announce
        self.jid = jid
        self.journal = NodeJournal(jid, request.config.cluster_name)
        self.wait = wait
        self.finished_runs = frozenset(over)
        self.sight = Sight(request, functions)
        self.lock: etc_pve_client.Lock | None = None
        #: keep the orders to each peer in sequence, so that no slow block arrives after its lifting.
        self._order_locks: dict[str, threading.Lock] = defaultdict(threading.Lock)

    def gather(self, own: dict | None = None) -> tuple[Cluster, list]:
        """Return what this node can see of all, without the locks of dead runs, and findings."""
        cluster, findings = self.sight.gather(own)
        cluster, held, dead = drop_dead_locks(cluster, self.finished_runs)
        self.finished_runs |= {*held.values()} - {self.jid}
        return cluster, findings + dead

    def read_origin_layouts(self) -> list[str]:
        """A node knows only its own runs, so where the last one came from is not known."""
        return []

    def report_progress(self, text: str) -> None:
        super().report_progress(text)
        log.debug("%s", text)

    def announce(self, text: str) -> None:
        if not self.announces:
            self.report_progress(text)
            return
        # a command stays on one line, to be copied
        terminal.write_line(text if text.startswith("  ") else "\n".join(wrap_text(text)))

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        """Put one line into the node's journal and the minion's log."""
        self.journal.write(event, self.elapsed(), data)
        log.info("run %s (%s): %s %s", self.jid, tag, event, data)

    def gather_when_idle(self) -> tuple[Cluster, list]:
        """Gather until no node is busy with a run of the master, or the time to wait is over."""
        end = time.monotonic() + min(self.wait, IDLE_S)
        while True:
            cluster, findings = self.gather()
            busy = {node.busy["txn"] for node in cluster.answered.values() if node.busy}
            if time.monotonic() >= end or not busy - self.finished_runs:
                return cluster, findings
            time.sleep(1.0)

    @contextlib.contextmanager
    def locked(self, layout: str) -> Iterator[None]:
        """Hold this node's lock, since all its processes are one holder to pmxcfs, and the cluster's.

        :raises node_run.LockHeld: someone else works on the links.
        """
        holder = {"node": self.request.node_name, "run": self.jid, "what": f"layout {layout}"}
        try:
            with (
                base.ignore_hangup(),
                runs.locked("alone", self.wait),
                etc_pve_client.Lock(holder, self.wait, self.report_progress) as self.lock,
            ):
                yield
        except runs.Busy:
            raise node_run.LockHeld(found("lock-held")) from None
        except etc_pve_client.Held as exc:
            words = {"why": exc, "seconds": exc.waited}
            raise node_run.LockHeld(found("lock-held", "cluster", words=words, holder=exc.holder)) from None
        except etc_pve_client.NoAnswer:
            if self.lock:  # not of the lock, but of the work under it
                raise
            raise node_run.LockHeld(found("pve-hung", node=self.request.node_name, quorate=True)) from None
        finally:
            self.lock = None

    def has_lost_lock(self) -> bool:
        """Tell whether the lock of the cluster is not this node's any more."""
        return bool(self.lock and self.lock.lost())

    def mount_etc_pve(self) -> str:
        """Start pve-cluster without Corosync, which that unit wants. Return what went wrong, or ""."""
        command = ["systemctl", "start", "--job-mode=ignore-dependencies", "pve-cluster.service"]
        result = subprocesses.run(command, timeout=START_TIMEOUT)
        return result.complaint if result.rc != 0 else ""

    def start(self) -> str:
        """Start the unit of corosync; one that runs stays as it is. Return what went wrong, or ""."""
        begun = time.time()
        result = subprocesses.run(["systemctl", "start", "corosync.service"], timeout=START_TIMEOUT)
        if result.rc:
            return f"systemctl start corosync: {result.complaint}{daemon.describe_start_failure(begun)}"
        systemd_timer.start_qdevice()
        return ""

    def call_nodes(
        self,
        nodes: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        on_response: Callable[[str, dict], None] | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        """Call a function here, have the other nodes' part of it read, and return ``{node: return
        event}``."""
        own = self.request.node_name
        if function == "pve_probe.links":
            return self._test_links(nodes, kwarg, on_response or (lambda name, answer: None))
        if function == "corosync.follow_phase":
            return self.sight.peers.salt_all(nodes, function, kwarg | {"pillar": self.pillar}, wait)
        if function == "pve_firewall.close_ports":
            answers = {own: self._here(function, kwarg)} if own in nodes else {}
            return answers | self.sight.peers.salt_all({*nodes} - {own}, function, kwarg, wait)
        if function == "corosync.guard_writes":
            call = json.loads(bytes.fromhex(kwarg["request"]))
            answers = self.sight.peers.salt_all({*nodes} - {own}, function, call, wait)
            return answers | {own: self._here(function, kwarg)}
        if function in ("corosync.try_write", "corosync.step_back", "corosync.abandon_links"):
            return self._call_here_first(nodes, function, kwarg, wait, grace)
        if function == "corosync.time_write":
            return self._time_writes(nodes)
        if function == "corosync.ping":
            return self._ping(nodes, kwarg)
        answers = {own: self._here(function, kwarg)} if own in nodes else {}
        if others := [name for name in nodes if name != own]:
            if address := kwarg.get("rehearsal", {}).get(own):
                errors = self.sight.peers.log_in_here(others, own, address)
                of_peers: dict[str, Any] = {name: {"ok": True, "ssh": {own: errors[name]}} for name in errors}
            elif function == "corosync.stage":
                of_peers = self._check(others, [Step.read(step) for step in kwarg["steps"]])
            elif function == "corosync.step":
                step = Step.read(kwarg["step"])
                own_result = decode_result(answers[own]["return"], step.number, kwarg["phase"])
                of_peers = self._watch_step(others, step, own_result)
            else:  # corosync.finish: a peer holds nothing of a run from here
                of_peers = dict.fromkeys(others, True)
            answers |= {name: _good(value) for name, value in of_peers.items()}
        if on_response:
            for name, answer in answers.items():
                on_response(name, answer)
        return answers

    def _call_here_first(
        self, nodes: Collection[str], function: str, kwarg: dict, wait: float, grace: float | None
    ) -> dict:
        """Call a function whose argument is encoded for ssh. A write that passes here at once asks no peer.

        The first write that passes ends the call. A stall can begin right after it, and must not go unseen
        while the test of a node without quorum runs out.

        :param grace: The seconds to wait for the other nodes once this one has answered, or else any one;
            None for no limit.
        """
        own = self.request.node_name
        call = json.loads(bytes.fromhex(kwarg["request"]))
        has_written = threading.Event()

        def ask(name: str) -> dict:
            if name == own:
                return self._here(function, kwarg)
            if function != "corosync.try_write":
                with self._order_locks[name]:
                    return self.sight.peers.salt(name, function, call, wait)
            # After a stop, a peer's pmxcfs can hang alone, and only its own test ends that.
            is_needless = own in nodes and not call.get("is_after_stop") and has_written.wait(1.0)
            return {} if is_needless else self.sight.peers.salt(name, function, call, wait)

        pool = ThreadPoolExecutor(len(nodes))
        # Salt's loader finds this node's functions through the context.
        asked = {pool.submit(contextvars.copy_context().run, ask, name): name for name in nodes}
        pool.shutdown(wait=False)
        for future in futures.as_completed(asked):
            name, answer = asked[future], future.result()
            if answer["return"] == {"can_write": True}:
                has_written.set()
                return {name: answer}
            if name == own or (own not in nodes and answer["success"]):
                break
        return {asked[future]: future.result() for future in futures.wait(asked, grace).done}

    def _ping(self, nodes: Collection[str], kwarg: dict) -> dict[str, dict]:
        """Ping from here, and have the peers test the paths between them.

        A peer has to start its Salt first, so none is asked while quorum is at stake.
        """
        own = self.request.node_name
        others = [name for name in nodes if name != own]
        asked = others if self.sight.has_quorum and len(others) > 1 else []
        answers = self.sight.peers.salt_all(asked, "corosync.answer_ping", kwarg, PROBE_S)
        return answers | {own: self._here("corosync.ping", kwarg)}

    def _time_writes(self, nodes: Collection[str]) -> dict[str, dict]:
        """Time a write here. Only if it hangs are the peers asked, who have to start their Salt first."""
        own = self.request.node_name
        if own not in nodes:
            return {}
        answer = self._here("corosync.time_write", {})
        hangs = isinstance(answer["return"], dict) and answer["return"]["write_hangs"]
        asked = [name for name in nodes if name != own and hangs]
        return self.sight.peers.salt_all(asked, "corosync.time_write", {}, PROBE_S) | {own: answer}

    def _test_links(
        self, nodes: Collection[str], kwarg: dict, heard: Callable[[str, dict], None]
    ) -> dict[str, dict]:
        """Have nodes test the ports of links, all at the same time."""
        own = self.request.node_name
        kwarg = kwarg | {"seconds": PROBE_S}

        def peer(name: str) -> dict:
            answer = self.sight.peers.salt(name, "pve_probe.answer", kwarg, PROBE_S)
            heard(name, answer)
            return answer

        answers = {}
        with ThreadPoolExecutor(max_workers=len(nodes)) as pool:
            asked = {name: pool.submit(peer, name) for name in nodes if name != own}
            if own in nodes:
                answers[own] = self._here("pve_probe.links", kwarg)
                heard(own, answers[own])
        return answers | {name: future.result() for name, future in asked.items()}

    def _here(self, function: str, kwarg: dict) -> dict:
        if function == "corosync.stage":
            kwarg = {**kwarg, "ttl": STAGE_TTL, "takes_over": sorted(self.finished_runs)}
        error = f"the execution module {function.partition('.')[0]} is not there"
        try:
            if function in self.functions:
                return _good(self.functions[function](**kwarg))
        except self.failures as exc:
            error = str(exc)
        return {"return": error, "retcode": 1, "success": False}

    def _check(self, names: list[str], steps: list[Step]) -> dict[str, Any]:
        """Have each peer's corosync check the files, up to the first that it refuses."""
        refused = dict.fromkeys(names, "")
        for text in dict.fromkeys(step.conf for step in steps if step.act != "publish"):
            refused |= self.sight.peers.check([name for name in names if not refused[name]], text)
        return {
            name: {"ok": not text, "checks": [{"ok": not text, "text": text}]}
            for name, text in refused.items()
        }

    def _watch_step(self, names: list[str], step: Step, own: StepResult) -> dict[str, StepResult]:
        """Look at the peers until they show a step, or its time is over, or it failed here; return their
        outcomes, or why one did not answer."""
        peers = self.sight.peers
        by_node: dict[str, StepResult] = {}
        samples: list[Sample] = []
        began, here = time.monotonic(), self.request.node_name
        while True:
            own_facts = self.functions["corosync.facts"]()
            answers = peers.facts(own_facts, names)
            for name, facts in answers.items():
                by_node[name] = step_effects.derive_outcome(name, step, facts)
            by_node |= {name: peers.why[name] for name in names if name not in by_node}
            names = [name for name in names if not is_success(by_node[name])]
            node = Node(here, own_facts)
            if is_cut_off(node, step.carrier):  # or a firewall drops the echoes
                node = node.with_facts(pings=self.functions["corosync.ping"](networks=[step.carrier]))
            samples.append(Sample(time.monotonic(), node))
            limit = CHECK_AFTER_S if has_failed(samples, step.carrier) else step.deadline_s
            if not names or not is_success(own) or time.monotonic() >= began + limit:
                return by_node
            time.sleep(PAUSE_S)


def _good(value: Any) -> dict:
    return {"return": value, "retcode": 0, "success": True}
