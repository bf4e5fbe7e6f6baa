"""HA around a run that may lose quorum: released before, in service again afterwards, also after a failure.

What has to happen is decided by ``cluster.ha.guard``; this carries it out.
"""

from __future__ import annotations

import contextlib
from typing import Any, cast

from pve_corosync.cluster import ha
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha_undo import ARM
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.leftovers import await_leftovers
from pve_corosync.run.outage_monitor import OutageMonitor
from pve_corosync.run.run import Outage, Run
from pve_corosync.verification.ha_release import find_pending_undo

#: how long all nodes may take to be members again before HA is given up on.
MEMBERS_S = 60
#: how much longer than the functions of ``ha_manager`` themselves the runner waits: beside their own timeout
#: they read the status twice (15 s each) and send one crm-command (30 s).
NODE_MARGIN_S = 60
NO_HA = {"lrm": "not-found", "crm": "not-found"} | dict.fromkeys(
    ("armed", "configured", "disarm_supported"), False
)


class HaGuard:
    """HA around one run. ``ha`` in its report says what was done."""

    def __init__(self, run: Run):
        self.run = run
        #: what puts HA in service again, in order: ``{"function", "nodes", "kwargs", "text"}`` each.
        self.undo: list[dict] = []
        #: whether that is all of another run, which may have left work on the nodes.
        self.is_inherited = False

    @property
    def request(self) -> Request:
        """What the run is asked for, as far as it is for the cluster that is there."""
        return self.run.request

    def inherit(self, observed: Cluster) -> bool:
        """Take over what a dead run has left to be undone, and tell whether there was something.

        For who holds the cluster's lock: then no run that may still undo it is alive.
        """
        self.undo = []
        for entry in find_pending_undo(observed)[0]:
            if nodes := [name for name in entry["nodes"] if name in self.request.minions]:
                self.undo.append(entry | {"nodes": nodes})
        if self.undo:
            self.run.report["ha"] = {"action": "inherited", "text": format_message("ha-inherited")}
            self.run.backend.write_journal("HA inherited", undo=self.undo)
            self.run.backend.report_progress(format_message("ha-inherited/then"))
        self.is_inherited = bool(self.undo)
        return self.is_inherited

    def before(self, expected_loss_s: float, observed: Cluster) -> list[Finding]:
        """Release HA if the plan needs it; return the findings that stop the run."""
        run = self.run
        nodes = self.request.nodes
        if expected_loss_s <= 0:
            if not self.undo:
                run.report["ha"] = {"action": "none", "text": ha.forecast_guard(0, observed, nodes)}
            return []
        armed = ha.list_armed_nodes(observed, nodes)
        decision = ha.decide_guard(expected_loss_s, self._facts(), observed, nodes, armed)
        run.report["ha"] = {"action": decision["action"], "text": decision["text"]}
        run.backend.write_journal("HA", **run.report["ha"])
        run.backend.report_progress(format_message("of-ha", text=decision["text"]))
        if decision["action"] == "refuse":
            run.report["summary"] = format_message("ha-in-the-way")
            return [found("ha-guard", "refuse", words={"why": decision["text"]})]
        undo = decision["after"]
        if any(node.disarmed for node in observed.answered.values() if node.quorate):
            # the operator has done that; if an aborted run has, its entry is added below
            undo = [entry for entry in undo if entry["function"] != ARM]
        known = [(entry["function"], entry["nodes"]) for entry in undo]
        undo += [entry for entry in self.undo if (entry["function"], entry["nodes"]) not in known]
        findings = self._release(decision["before"], undo)
        if findings:
            run.report["summary"] = format_message("ha-not-released")
        return findings

    def _release(self, release: list[dict], undo: list[dict]) -> list[Finding]:
        """Carry out entries up to the first that fails, after every node has noted what is to be undone."""
        call = {"txn": self.run.backend.jid, "entries": undo}
        function = "corosync.keep_undo"
        if undo and (bad := self.run.ask(self.request.nodes, function, call)[1]):
            return [
                found("ha-guard", "note", node=name, function=function, words={"error": error})
                for name, error in bad.items()
            ]
        self.undo = undo
        self.is_inherited = False
        for entry in release:
            if bad := self._carry_out(entry):
                return [self._not_released(entry, name, error) for name, error in sorted(bad.items())]
        return []

    def _not_released(self, entry: dict, node: str, error: str) -> Finding:
        function = entry["function"]
        words = {"text": entry["text"], "error": error}
        command = f"salt {self.request.minions[node]} {function}"
        return found("ha-guard", "release", command=command, node=node, function=function, words=words)

    def after(self) -> list[Finding]:
        """Put HA in service again if it was touched; return the findings where that was not read back.

        An error of the master (no answer of Salt, a full disk under the journal) ends nothing here: what can
        be armed is armed, and the commands for the rest are reported.
        """
        if not self.undo:
            return []
        commands = [self._command(entry, entry["nodes"]) for entry in self.undo]
        try:
            findings = self._bring_back(commands)
        except Exception as exc:
            findings = [_not_in_service("error", commands, {"error": exc})]
        except BaseException:  # the operator ends the run here: no report follows
            self.run.backend.report_progress(format_message("ha-maybe-released", commands=commands))
            raise
        for item in findings:
            self.run.backend.report_progress(
                format_message("ha-to-do", text=item["text"], remedy=item["remedy"])
            )
        return findings

    def _await_leftovers(self) -> list[str]:
        """Wait for the other run's work: a late job would disarm HA again, and a reboot would cost quorum."""
        backend = cast(MasterBackend, self.run.backend)
        with OutageMonitor(self.request, backend).watching():
            return await_leftovers(backend, self.request.nodes, backend.read_leftovers())

    def _bring_back(self, commands: list[str]) -> list[Finding]:
        if self.is_inherited and (work := self._await_leftovers()):
            self.note("HA not in service", away=work)
            commands = [format_message("ha-after-leftover", command=commands[0]), *commands[1:]]
            return [_not_in_service("leftover", commands, {"work": work})]
        away = self.run.until(MEMBERS_S, self._away, lambda away: not away)
        if away:
            self.note("HA not in service", away=away)
            commands = [format_message("bring-back", command=commands[0]), *commands[1:]]
            return [_not_in_service("away", commands, away=away)]
        findings = []
        for entry in self.undo:  # all of them: a CRM that does not start must leave no LRM stopped
            try:
                bad = self._carry_out(entry)
            except Exception as exc:
                bad = dict.fromkeys(entry["nodes"], format_message("not-asked", error=exc))
            for name, error in sorted(bad.items()):
                words = {"text": entry["text"], "error": error}
                command = self._command(entry, [name])
                findings.append(_not_in_service("", [command], words, node=name, function=entry["function"]))
        if not findings:
            self.undo = []
            # a node that does not hear of it drops the note when it sees HA in service
            self.run.ask(self.request.nodes, "corosync.drop_undo", {}, self.run.settings["gather_timeout"])
        return findings

    def _away(self) -> list[str]:
        """Return why nodes that take part are not yet members with a writable /etc/pve."""
        try:
            cluster = self.run.backend.gather()[0]
        except Exception as exc:
            return [format_message("not-asked/nodes", error=exc)]
        ids = {self.request.layout.nodes[name].nodeid for name in self.request.nodes}
        away = []
        for name in self.request.nodes:
            node = cluster.node(name)
            if not ids <= node.members:
                away.append(
                    format_message("sees-some", node=name, count=len(ids & node.members), all=len(ids))
                )
            elif not node.writable:
                away.append(format_message("not-writable", node=name))
        return away

    def _facts(self) -> dict[str, dict | None]:
        """Ask every node; None for one that gave no facts."""
        good, bad = self.run.ask(self.request.nodes, "ha_manager.facts")
        # a module that was never synced to a node fails there, too: only one without the program has no HA
        call = {"cmd": "ha-manager"}
        wait = self.run.settings["gather_timeout"]
        there = self.run.ask(list(bad), "cmd.has_exec", call, wait)[0]
        return good | {name: dict(NO_HA) if there.get(name) is False else None for name in bad}

    def _carry_out(self, entry: dict) -> dict[str, str]:
        """Carry out one entry on its nodes and return ``{node: what is wrong}``."""
        run = self.run
        nodes = entry["nodes"]
        function = entry["function"]
        begun = self.run.backend.elapsed()
        run.backend.report_progress(format_message("of-ha/on", text=entry["text"], nodes=nodes))
        self.note("HA begun", function=function, nodes=nodes)
        # the node's own bound is the shorter one, so that its text arrives
        limit = run.settings["ha_timeout"]
        call = entry["kwargs"] | {"timeout": max(limit / 2, limit - NODE_MARGIN_S)}
        try:
            bad = run.ask(nodes, function, call, limit)[1]
        except Outage:
            run.add_row(entry["text"], nodes, dict.fromkeys(nodes, format_message("abandoned")), begun, "HA")
            raise
        run.add_row(entry["text"], nodes, bad, begun, number="HA")
        self.note("HA ended", function=function, bad=bad)
        return bad

    def note(self, event: str, **data: Any) -> None:
        """Write a line of the journal, if that is possible: arming goes before it."""
        with contextlib.suppress(Exception):
            self.run.backend.write_journal(event, **data)

    def _command(self, entry: dict, nodes: list[str]) -> str:
        return f"salt -L {','.join(self.request.minions[name] for name in nodes)} {entry['function']}"


def _not_in_service(case: str, commands: list[str], words: dict | None = None, **data: Any) -> Finding:
    return found("ha-not-in-service", case, remedy="; ".join(commands), words=words, **data)
