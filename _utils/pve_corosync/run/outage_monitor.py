"""Interrupts a run's wait for the nodes when a network fails, so that a failover is not held up.

While a phase after the link change waits for the nodes, one node makes a test write to /etc/pve every few
seconds. Only if that write fails are the facts of all nodes gathered and diagnosed. If they show an outage,
the wait raises :class:`.run.Outage`. The nodes still finish the Salt job that the run was waiting for. The
next phase waits for that job, even if the phase belongs to another run.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable, Collection
from typing import Any

from pve_corosync.cluster import writes
from pve_corosync.cluster.busy_daemon import is_presumption_refuted
from pve_corosync.cluster.networks.load import is_congested
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.findings import found
from pve_corosync.history.journal import OUTAGE
from pve_corosync.plan.request import Request
from pve_corosync.report import Report
from pve_corosync.run import write_guards
from pve_corosync.run.backend import MasterBackend, Observation, ask_nodes
from pve_corosync.run.leftovers import await_leftovers
from pve_corosync.run.run import Outage
from pve_corosync.run.survey import WAIT_S, Purpose, complete_facts

#: seconds between two test writes.
CHECK_EVERY_S = 2.0


def run_single_phase(
    phase: Callable[..., Report], request: Request, backend: MasterBackend, **options: Any
) -> Report:
    """Run a phase as a command of its own. If an outage ends the phase, the report recommends a failover."""
    monitor = OutageMonitor(request, backend)
    with monitor.watching():
        monitor.await_abandoned_jobs()
        report = phase(request, backend, **options)
    if monitor.outage:
        observed = monitor.outage.observation[0]
        verdict.attach_fault(report, request.with_effective_layout(observed), observed)
    return report


def observe_networks(request: Request, backend: MasterBackend) -> Observation:
    """Return fresh facts, with the measurements that show which network has failed."""
    observed, findings = backend.gather()
    request = request.with_effective_layout(observed)
    return complete_facts(request, backend, observed, Purpose.CHOICE), findings


def find_outage(request: Request, observation: Observation) -> Outage | None:
    """Return the outage that an observation shows, or None. Pure.

    There is an outage if a failed network keeps nodes from writing to /etc/pve, or if a write guard has found
    that the request's new network has failed. Mere congestion is no outage.
    """
    observed = observation[0]
    request = request.with_effective_layout(observed)
    if relapses := write_guards.check_guards(request, observed):
        return Outage(relapses[0], observation)
    if is_presumption_refuted(observed):
        # Report no outage. A Corosync daemon did not answer, and lost pings suggested a lossy link as the
        # cause, but UDP tests show stable links. So a filter limits the pings, and the daemon may only have
        # paused.
        return None
    diagnosis = diagnose_request(request, observed)
    if not diagnosis.is_split():
        return None
    view = diagnosis.networks
    is_network_at_fault = view.disturbing or _is_cut(diagnosis)
    if not is_network_at_fault or is_congested(view):
        return None
    cut = view.select_cut(diagnosis.topology.dead())
    # Blame a newly failed network if there is one. A network that a failover has left (``view.left``) does
    # not count as new, because it had failed before.
    new = {name: pairs for name, pairs in (cut | view.disturbing).items() if name not in view.left}
    networks = new or view.disturbing or cut
    words = {"faults": diagnosis.describe_down_networks(networks)}
    return Outage(found("run-outage", networks=sorted(networks), words=words), observation)


def _is_cut(diagnosis: Diagnosis) -> bool:
    """Return whether two running Corosync daemons have no link left, and are really cut off.

    After a short flap, a link takes a moment to reconnect. So a node must also have lost quorum, or get no
    reply to its test packets from a member.
    """
    if all(diagnosis.topology.connected.values()):
        return False
    return bool(diagnosis.list_inquorate()) or any(map(writes.list_unheard_members, diagnosis.nodes.values()))


class OutageMonitor:
    """Checks for an outage while one phase waits for the nodes, and ends the wait by raising ``Outage``.

    The nodes take turns to make a test write to /etc/pve. If one fails, the cluster's facts are gathered and
    diagnosed, to see whether a network has failed.

    :param members: The nodes that run Corosync, if the caller knows them. Only these make the test writes,
        because a write on any other node proves nothing about the network. By default, all nodes of the
        request do.
    """

    def __init__(self, request: Request, backend: MasterBackend, members: Collection[str] = ()):
        self.request = request
        self.backend = backend
        #: the outage that has ended the phase, if any.
        self.outage: Outage | None = None
        #: the nodes that take turns to make the test write.
        self._writers = [name for name in request.nodes if name in members] or list(request.nodes)
        self._turns = itertools.count()
        self._due = backend.elapsed() + CHECK_EVERY_S

    def watching(self) -> contextlib.AbstractContextManager:
        """Return a context in which every wait for the nodes raises :class:`Outage` once one is found."""
        return self.backend.while_waiting(self._check)

    def await_abandoned_jobs(self) -> bool:
        """Wait for the Salt jobs and reboots that a stopped run has left in progress on the nodes.

        :returns: Whether the journals show that there may have been any such job or reboot.
        """
        leftovers = self.backend.read_leftovers()
        # An outage ends this wait without an exception. The monitor keeps the Outage, and raises it when the
        # phase next waits for the nodes.
        with contextlib.suppress(Outage):
            await_leftovers(self.backend, self.request.nodes, leftovers)
        return bool(leftovers)

    def _check(self, awaited: Collection[str]) -> None:
        """Raise :class:`Outage` if there is an outage; test at most every :data:`CHECK_EVERY_S` seconds.

        :param awaited: The minions whose answers the run is still waiting for.
        """
        if not self.outage and self.backend.elapsed() >= self._due:
            with self.backend.while_waiting(lambda _awaited: None):
                if not self._can_write(awaited):
                    self._examine()
            self._due = self.backend.elapsed() + CHECK_EVERY_S
        if self.outage:
            raise self.outage

    def _can_write(self, awaited: Collection[str]) -> bool:
        """Return whether a test write to /etc/pve succeeds on the node whose turn it is.

        One node is enough, because every member must confirm a write. If the run waits for exactly one node,
        that node is not asked, because a join restarts its pve-cluster. If no other node is left to ask, the
        result is True.
        """
        writers = [name for name in self._writers if set(awaited) != {self.request.minions[name]}]
        if not writers:
            return True
        nodes = [writers[next(self._turns) % len(writers)]]
        call = {"timeout": writes.HANGING_S}
        failures = ask_nodes(self.backend, nodes, "pmxcfs.wait_writable", call, writes.HANGING_S + WAIT_S)[1]
        return not failures

    def _examine(self) -> None:
        observation = observe_networks(self.request, self.backend)
        answered = observation[0].answered
        members = {name for name, node in answered.items() if node.runs and node.mounted}
        self._writers = [name for name in self.request.nodes if name in members] or self._writers
        self.outage = find_outage(self.request, observation)
        if self.outage:
            self.backend.write_journal(OUTAGE, findings=[self.outage.finding])
