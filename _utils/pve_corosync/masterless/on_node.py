"""The request of a run on one node, masterless or from highstate."""

from __future__ import annotations

import time
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, TypeVar

from pve_corosync.api.errors import RunError
from pve_corosync.cluster import pinned_layout
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.commands import Console, call
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.pillar import schema
from pve_corosync.plan.plan import Plan
from pve_corosync.run import request as request_of_master

RequestT = TypeVar("RequestT", bound="NodeRequest")


class NodeRequest(request_of_master.Request):
    """A request for a layout, made on one node.

    :param minion: this minion's id. :param host: this node's name in corosync, or its host name.
    :param over_ssh: the report is read on a master that uses salt-ssh.
    :raises schema.LayoutError: bad pillar, or unknown layout.
    :raises RunError: no pillar, or one without this node.
    """

    #: the name of this node.
    own = ""

    def __init__(
        self,
        pillar: dict | None,
        minion: Any,
        host: str,
        layout: str | None = None,
        skip: Iterable[str] = (),
        force: Iterable[str] = (),
        over_ssh: bool = False,
    ):
        if pillar is None:
            details = {"host": host, "minion": minion}
            raise RunError(found("pillar-none", "ssh" if over_ssh else "alone", words=details))
        super().__init__(pillar, layout, skip=skip, force=force)
        self.named_layout = layout
        nodes = self.layout.nodes
        by_minion = [name for name, row in nodes.items() if row.minion == minion]
        if host not in nodes and not by_minion:
            details = {"nodes": sorted(nodes)}
            raise RunError(found("alone-stranger", host=host, minion=minion, words=details))
        self.own = host if host in nodes else by_minion[0]
        #: pillar problems that do not block work on this node.
        self.findings = self._adopt_minion_id(str(minion))
        self.console = Console(self.own, tuple(self.minions.items()) if over_ssh else ())
        self.skip = [name for name in self.skip if name != self.own]
        self.nodes = self._taking_part()

    def _taking_part(self) -> list[str]:
        """Return the nodes that are not skipped, this one first."""
        return sorted(super()._taking_part(), key=lambda name: name != self.own)

    def _adopt_minion_id(self, minion: str) -> list[Finding]:
        """Use this node's actual minion id, and warn if the pillar's differs: only a master needs that."""
        listed = self.minions[self.own]
        if listed == minion:
            return []
        self.loaded["nodes"][self.own]["minion"] = self.minions[self.own] = minion
        self.layout = schema.resolve(self.loaded, self.layout.name)
        data: dict[str, Any] = {"node": self.own, "value": minion, "wanted": listed}
        return [found("minion-other", "alone", severity="warning", **data)]

    @property
    def peers(self) -> dict[str, str]:
        """``{node: minion id}`` of the other nodes that are not skipped."""
        return {name: self.minions[name] for name in self.nodes if name != self.own}

    def with_enforced_layout(
        self: RequestT, observed: Cluster, home: bool = False
    ) -> tuple[RequestT, dict | None]:
        """Return the request for the layout that highstate enforces: the pinned or the configured one.

        :param home: the state fails back automatically, as does a state that names a layout. Every highstate
            repeats this without a new decision, so a planned failover still lasts until it expires.
        :returns: the request, and the layout record with the failback command (None for the configured
            layout).
        """
        pinned = pinned_layout.find_pin(self.loaded, observed)
        if pinned and (home or self.named_layout) and not pinned.is_planned(time.time()):
            pinned = None
        request = self._but(layout=schema.resolve(self.loaded, None if pinned else self.named_layout))
        if not pinned:
            return request, None
        record = pinned.to_dict() | {"command": request.format_master_command()}
        return request._but(layout=schema.resolve(self.loaded, pinned.layout)), record

    def get_local_node(self, observed: Cluster) -> Node:
        """Return this node as observed."""
        return observed.answered[self.own]

    def command_again(self, function: str) -> str:
        """Return the command line of a function on this node."""
        return self.console.command(self._format_call(function))

    def _format_call(self, function: str) -> str:
        return call(function, self.layout.name, self.skip, self.force)

    def list_pending_nodes(self, observed: Cluster, cut_off: list[str]) -> list[str]:
        """Return the nodes of ``cut_off`` whose step is pending: they do not run this node's file yet."""

        def file_and_version(name: str) -> tuple:
            node = observed.node(name)
            return node.copies["local"].raw, node.version

        return [name for name in cut_off if file_and_version(name) != file_and_version(self.own)]

    def build_waiting_verdict(self, pending: list[str], observed: Cluster) -> dict | None:
        """Return the verdict that this node has done its step and the nodes in ``pending`` must do theirs."""
        if not pending:
            return None
        finished = [name for name in self.nodes if name not in pending]
        text = format_message(
            "turn-of/whole" if self.get_local_node(observed).quorate else "turn-of",
            done=finished,
            left=pending,
        )
        command = self.console.command(f"{self._format_call('apply')} degraded=True", pending)
        verdict = {"kind": "waiting", "ok": False, "text": text, "command": command, "also": []}
        return verdict | {"on": self.console.list_consoles(pending)}

    def format_master_command(self) -> str:
        """Return the command line for the master."""
        return super().whole_job()

    def whole_job(self) -> str:
        """Return the command line that applies the links from this node."""
        return self.command_again("apply")

    def plan(self, observed: Cluster, findings: Iterable[Finding] = ()) -> Plan:
        """Return the plan; this node is the writer of each step.

        A plan that this node cannot carry out alone has no steps; its first step is kept in ``first``.
        """
        plan = super().plan(observed, findings)
        plan.steps = [replace(step, writers=[self.own]) for step in plan.steps]
        remote_steps = [step for step in plan.steps if step.act in ("local", "restart")]
        if remote_steps:
            plan.first = plan.steps[0]
            plan.steps = []
            plan.complete = False
            plan.to_version = plan.from_version
            step_names = [
                format_message("step-named", number=step.number, text=step.text) for step in remote_steps
            ]
            details = {"which": step_names, "command": self.format_master_command()}
            numbers = [step.number for step in remote_steps]
            finding = found("alone-needs-all", steps=numbers, words=details)
            plan.findings = ordered([*plan.findings, finding])
        return plan
