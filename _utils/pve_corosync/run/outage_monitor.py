"""The check that ends a run's wait when a network fails, because an outage outranks the run.

While a phase after the links waits for the nodes, one of them makes a test write every few seconds. Only if
that fails are all nodes asked, and the diagnosis decides. The nodes finish the job that the run has
abandoned, and the next phase waits for that, even in another run.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable, Collection, Iterator
from typing import Any

from pve_corosync.cluster import writes
from pve_corosync.cluster.busy_daemon import is_presumption_refuted
from pve_corosync.cluster.networks.load import is_congested
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.findings import found
from pve_corosync.history.journal import OUTAGE
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.report import Report
from pve_corosync.run import write_guards
from pve_corosync.run.backend import MasterBackend, Observation
from pve_corosync.run.leftovers import await_leftovers
from pve_corosync.run.run import Outage
from pve_corosync.run.survey import WAIT_S, Purpose, complete_facts

#: seconds between two test writes.
CHECK_EVERY_S = 2.0


def run_single_phase(
    phase: Callable[..., Report], request: Request, backend: MasterBackend, **options: Any
) -> Report:
    """Run a phase as a command of its own; if an outage ends it, the report names the failover."""
    monitor = OutageMonitor(request, backend)
    with monitor.watching():
        monitor.await_abandoned_jobs()
        report = phase(request, backend, **options)
    if monitor.outage:
        observed = monitor.outage.observation[0]
        verdict.attach_fault(report, request.with_effective_layout(observed), observed)
    return report


def observe_networks(request: Request, backend: MasterBackend) -> Observation:
    """Return fresh facts, with the measurements that tell which network has failed."""
    observed, findings = backend.gather()
    request = request.with_effective_layout(observed)
    return complete_facts(request, backend, observed, Purpose.CHOICE), findings


def find_outage(request: Request, observation: Observation) -> Outage | None:
    """Return the outage if a network keeps nodes from writing, or the guards have given it up. Pure."""
    observed = observation[0]
    request = request.with_effective_layout(observed)
    if relapses := write_guards.check_guards(request, observed):
        return Outage(relapses[0], observation)
    if is_presumption_refuted(observed):  # a filter limits echoes, and the daemon may only stand still
        return None
    diagnosis = diagnose_request(request, observed)
    if not diagnosis.is_split() or not (diagnosis.networks.disturbing or _is_cut(diagnosis)):
        return None
    view = diagnosis.networks
    if is_congested(view):
        return None
    cut = view.select_cut(diagnosis.topology.dead())
    # what a failover has left was down before the run
    new = {name: pairs for name, pairs in (cut | view.disturbing).items() if name not in view.left}
    networks = new or view.disturbing or cut
    words = {"faults": diagnosis.describe_down_networks(networks)}
    return Outage(found("run-outage", networks=sorted(networks), words=words), observation)


def _is_cut(diagnosis: Diagnosis) -> bool:
    """Return whether two running daemons have no link left, and it is not merely late after a short flap."""
    if all(diagnosis.topology.connected.values()):
        return False
    return bool(diagnosis.list_inquorate()) or any(map(writes.list_unheard_members, diagnosis.nodes.values()))


class OutageMonitor:
    """The check for an outage during one phase.

    :param members: the nodes that run Corosync, if that is known. Any other node's write proves nothing.
    """

    def __init__(self, request: Request, backend: MasterBackend, members: Collection[str] = ()):
        self.request = request
        self.backend = backend
        #: the outage that has ended the phase, if any.
        self.outage: Outage | None = None
        #: the nodes that take turns to write.
        self._writers = [name for name in request.nodes if name in members] or list(request.nodes)
        self._turns = itertools.count()
        self._due = backend.elapsed() + CHECK_EVERY_S

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Make every wait for the nodes in this block raise :class:`Outage` once there is one."""
        with self.backend.while_waiting(self._check):
            yield

    def await_abandoned_jobs(self) -> bool:
        """Wait for what a stopped run has left at work on the nodes; return whether there may be anything."""
        leftovers = self.backend.read_leftovers()
        with contextlib.suppress(Outage):  # the phase's first wait raises it again
            await_leftovers(self.backend, self.request.nodes, leftovers)
        return bool(leftovers)

    def _check(self, awaited: Collection[str]) -> None:
        """Test for an outage if that is due.

        :param awaited: the minions whose answers are missing.
        """
        if not self.outage and self.backend.elapsed() >= self._due:
            with self.backend.while_waiting(lambda _awaited: None):
                if not self._can_write(awaited):
                    self._examine()
            self._due = self.backend.elapsed() + CHECK_EVERY_S
        if self.outage:
            raise self.outage

    def _can_write(self, awaited: Collection[str]) -> bool:
        """Return whether a test write passes. One node is enough: every member must confirm it.

        A node that is at work alone is not asked, as it may be restarting its pve-cluster.
        """
        writers = [name for name in self._writers if {self.request.minions[name]} != {*awaited}]
        if not writers:
            return True
        nodes = [writers[next(self._turns) % len(writers)]]
        call = {"timeout": writes.HANGING_S}
        answers = self.backend.call_nodes(nodes, "pmxcfs.wait_writable", call, writes.HANGING_S + WAIT_S)
        return not phases.values(nodes, answers)[1]

    def _examine(self) -> None:
        observation = observe_networks(self.request, self.backend)
        answered = observation[0].answered
        members = {name for name, node in answered.items() if node.runs and node.mounted}
        self._writers = [name for name in self.request.nodes if name in members] or self._writers
        self.outage = find_outage(self.request, observation)
        if self.outage:
            self.backend.write_journal(OUTAGE, findings=[self.outage.finding])
