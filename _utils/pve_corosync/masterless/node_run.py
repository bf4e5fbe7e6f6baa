"""The state of a run on one node, masterless or from highstate; :mod:`.apply` has the sequence.

A node acts on itself and, while it is quorate, on the cluster file. It never writes to another node. A plan
that needs every node to write its local file is refused, with the command for the master.
"""

from __future__ import annotations

import contextlib
import enum
import math
from collections.abc import Iterable, Iterator
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any

from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.layout_record import HIGHSTATE, LayoutRecord
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks import quality
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.diagnosis import rejoin
from pve_corosync.findings import Finding
from pve_corosync.masterless import console_choice
from pve_corosync.masterless.node_planning import plan_on_node
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.plan import Plan
from pve_corosync.report import Verdict
from pve_corosync.run import logins
from pve_corosync.run.backend import NodeBackend
from pve_corosync.run.layout_choice import LayoutChoice
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.step_back import WRITE_S
from pve_corosync.run.survey import Purpose, complete_facts

#: a node renews its record if one of these has changed.
RECORDED_KEYS = ("cluster", "layout", "wanted", "version", "left", "until", "base", "console")


class LockHeld(RunError):
    """Another run is changing the links; the finding says which."""


class SteppedBack(Exception):  # noqa: N818
    """The run has stopped the nodes whose join has stalled a majority; see :mod:`.run.step_back`."""


class NameScope(enum.Enum):
    """The nodes on which a run has the names, the certificate and the services follow the links."""

    NONE = enum.auto()
    OWN = enum.auto()
    ALL = enum.auto()


@dataclass(eq=False, repr=False)
class NodeRun(LayoutRun):
    """A run to a layout from one node.

    :param degraded: do this node's local step if it has no quorum, or if other nodes are cut off.
    :param test: only report what would be done.
    :param patience: seconds to wait for the other nodes after the local step.
    :param rejoin: change no other node, even if this one has quorum.
    :param names: the nodes that run the phases after the links.
    :param names_on_return: replaces ``names`` if the run ends a failover in which a console moved them.
    :param follows_peer: another node's run has asked for this one.
    :param only_phase: the one phase after the links that it has asked for; by default all.
    :param keep_backup: keep the backup link while any node has yet to move its name.
    :param fails_back: act as with ``degraded`` if an outage leaves no other way to the layout.
    """

    request: NodeRequest
    backend: NodeBackend
    degraded: bool = False
    test: bool = False
    patience: float = 0.0
    rejoin: bool = False
    names: NameScope = NameScope.NONE
    _: KW_ONLY
    names_on_return: NameScope = NameScope.NONE
    follows_peer: bool = False
    only_phase: str = ""
    keep_backup: bool = False
    fails_back: bool = False

    def __post_init__(self) -> None:
        console = replace(self.request.console, moves_names=self.names is not NameScope.NONE)
        super().__init__(replace(self.request, console=console), self.backend)
        self.node_name = self.request.node_name
        self.by = f"corosync.apply on {self.node_name}"
        self.starts_from_failover = False
        #: the layout that the run has chosen because its command names none, and the record at that time.
        self.choice: LayoutChoice | None = None
        self.record_at_choice: LayoutRecord | None = None
        self.wanted: str | None = None  #: the configured layout; None for the pillar's
        self.report.update({"node": self.node_name, "steps": [], "diffs": {}, "path": "none"})
        #: no layout was requested, so a node without quorum only rejoins the quorate nodes.
        self.rejoin_only = not (self.request.named_layout or self.degraded or self.fails_back)
        #: replaces the verdict on the cluster if the run knows the next step; {} if a finding names it.
        self.verdict: Verdict | None = None
        #: the run ended with this node among the quorate nodes, and changed no layout.
        self.joined = False
        #: ``/etc/pve`` has not answered the last request for the cluster's lock, which is a write.
        self.has_lock_hung = False

    @property
    def local_node(self) -> Node:
        """This node, as last observed."""
        return self.request.get_local_node(self.observed)

    def make_plan(self, findings: Iterable[Finding] = ()) -> Plan:
        request = self.request
        awaits_names = self.keep_backup and phases.movers(request.view(self.observed))
        has_later_phases = awaits_names or self.names is not NameScope.NONE
        if has_later_phases and not self.test and request.backup is BackupPolicy.REMOVE_LAST:
            request = replace(request, backup=BackupPolicy.KEEP)
        return plan_on_node(request, self.observed, findings)

    def check_logins(self) -> list[Finding]:
        """Return the errors of the test of SSH before a planned move of the node names."""
        return logins.check_logins(self, self.observed)

    def stays_out(self) -> bool:
        """Return whether the node's Corosync must be left alone; never for a command that is typed."""
        return False

    def needs_only_newer_file(self) -> bool:
        """Return whether this node runs, and needs only the others' newer file to rejoin them."""
        cluster = self.observed.toward(self.request.layout, self.request.skip)
        view = Topology(cluster)
        behind = rejoin.list_rejoinable(cluster, view) or rejoin.list_contradicting(view)
        return self.local_node.runs and self.node_name in behind

    def refresh_and_select_layout(self, findings: list[Finding] | None = None) -> list[Finding]:
        """Gather the facts, call :meth:`select_layout`, add the pings of the rules; return the findings.

        :param findings: those of facts that were gathered just now, and need no refresh.
        """
        if findings is None:
            findings = self.refresh_facts()
        self.select_layout()
        if not self.touched:
            self.observed = complete_facts(
                self.request, self.backend, self.observed, Purpose.CHANGE, findings
            )
        if self.fails_back and self._has_outage():
            self.degraded = True
        return findings

    def _has_outage(self) -> bool:
        """Return whether a node that answers lacks quorum, or an unstable network stalls the writes."""
        nodes = self.request.view(self.observed).members.values()
        return not all(node.quorate for node in nodes) or bool(quality.list_disturbing_paths(self.observed))

    def select_layout(self) -> None:
        """Select the layout from the latest facts, and decide whether the names follow a plain return."""
        if not self.touched:
            self.request = self.request.with_base(self.observed, anew=True)
            self.request = self.request.with_effective_layout(self.observed)
        lacks_layout = not (self.request.named_layout or self.fails_back)
        if self.degraded and lacks_layout and self.names is not NameScope.NONE:
            self._choose_failover()
        is_return = console_choice.is_return(self.request, self.observed)
        if is_return and self.names_on_return is not NameScope.NONE:
            self.names = self.names_on_return
        if is_return or pinned_layout.find_pin(self.request.config, self.observed):
            self.starts_from_failover = True

    def _choose_failover(self) -> None:
        if self.choice:
            choice = console_choice.join_other_console(self.request, self.observed, self.record_at_choice)
        else:
            if self.local_node.quorate:  # without quorum, the facts have this node's pings
                self.observed = complete_facts(self.request, self.backend, self.observed, Purpose.CHOICE)
            self.record_at_choice = locate(self.observed, self.request.config.layouts).record
            choice = console_choice.choose_on_console(self.request, self.observed)
        if not choice:
            return
        self.choice = choice
        if not choice.layout:
            return
        request = self.request.with_chosen_layout(choice.layout)
        self.request = request.with_effective_layout(self.observed)
        self.report["layout"] = choice.layout
        if choice.reason:
            self.report["choice"] = choice.reason
            self.backend.announce(choice.reason)

    def has_new_choice(self) -> bool:
        """Return whether the run has chosen a failover that is not recorded; another console may differ."""
        known = self.record_at_choice.layout if self.record_at_choice else self.request.config.default_layout
        return bool(self.choice) and self.request.layout.name != known

    def save_layout_record(self, has_moved_names: bool = False) -> None:
        """Record the layout on this node if its record differs: another node may have made the change."""
        self.has_later_phases = self.names is not NameScope.NONE and not has_moved_names
        self.previous_record = locate(self.observed, self.request.config.layouts).record
        self.started_by = self.by
        record = self.build_record(self.local_node.version, self.wanted)
        if self.names is not NameScope.NONE and not self.follows_peer and self._is_failover(record["wanted"]):
            record["console"] = "chosen"
        stored = self.local_node.reached.to_dict() if self.local_node.reached else {}
        # Highstate leaves a move that SSH has refused to the operator, whose run ends that refusal.
        ends_refusal = self.by != HIGHSTATE and self.previous_record and self.previous_record.refused
        if has_moved_names or ends_refusal or any(stored.get(key) != record[key] for key in RECORDED_KEYS):
            self.give_back([self.node_name], reached=record)

    def _is_failover(self, wanted: str) -> bool:
        """Return whether the run leaves the configured layout, or that was changed in order to fail over."""
        if self.request.layout.name != wanted:
            return True
        moves_names = bool(phases.movers(self.request.view(self.observed)))
        return self.degraded and moves_names and not self.starts_from_failover

    @contextlib.contextmanager
    def hold_locks(self) -> Iterator[None]:
        """Hold the locks of this node and of the cluster, or raise :class:`LockHeld`."""
        self.has_lock_hung = False
        try:
            with self.backend.locked(self.request.layout.name):
                yield
        except LockHeld as exc:
            self.has_lock_hung = any(item["code"] == "pve-hung" for item in exc.findings)
            raise

    def list_node_states(self, observed: Cluster) -> list[dict]:
        """Return the rows of ``state``; the mode of ``/etc/pve`` does not show a write that hangs."""
        if self.has_lock_hung:
            node = self.request.get_local_node(observed)
            observed = observed.with_nodes(node.with_timed_write({"write_hangs": True}))
        return super().list_node_states(observed)

    def wait_for(self, deadline: float, **conditions: Any) -> list[str]:
        """Wait for conditions on this node, and return those that are still not met.

        :raises SteppedBack: No node could write meanwhile, after the run had connected some to a majority.
        """
        back = self.step_back
        part_s = HANGING_S if back.joiners and not back.has_acted else math.inf
        end = self.backend.elapsed() + deadline
        while True:
            call = conditions | {"deadline": min(deadline, part_s)}
            values, errors_by_node = self.ask([self.node_name], "corosync.wait", call, 0)
            missing = values[self.node_name]["missing"] if values else list(errors_by_node.values())
            if missing and not back.has_acted and back.check(self):
                raise SteppedBack
            deadline = min(deadline - part_s, end - self.backend.elapsed())
            if not missing or deadline <= 0:
                return missing
            if conditions.get("writable"):  # a slow write must fit into one part
                part_s = max(part_s, WRITE_S)

    def is_step_refused(self, findings: list[Finding]) -> bool:
        """Return whether findings refuse the local step; if so, they replace the verdict."""
        refused = self.refused(findings)
        self.verdict = {} if refused else None
        return refused
