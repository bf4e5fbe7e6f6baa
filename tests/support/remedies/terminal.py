"""The shell on the master in which the operator types: each line gives a report, and may cost quorum."""

import re
import shlex
import types

from pve_corosync.api.errors import RunError
from pve_corosync.setup.nodes import NodeSurvey
from pve_corosync.setup.removal import Removal

from tests.support.screen_rules import ACCEPTED_LOSS
from tests.support.simulator.timeline import Timeline

UNINSTALL = "salt-call --local corosync_master.remove 'pve*'"
#: the seconds between two commands.
THINKING_S = 30


def build_report(*findings, has_failed=False):
    """Return the report of a command that has none of its own."""
    has_failed = has_failed or bool(findings)
    return {"retcode": int(has_failed), "result": "failed" if has_failed else "done", "findings": [*findings]}


class Terminal:
    def __init__(self, premises):
        self.premises, self.world = premises, premises.world
        self.harm = []  # the lines that have cost a running node its quorum, if only for a moment
        self._quorate, self._has_lost = set(), False
        self.world.on_change = self._sample_quorum

    def type(self, line):
        self.premises.guests.run_scheduler()
        if "watch" in self.world.pillar:
            Timeline(self.world)._note_beacons()
        self._quorate, self._has_lost = {*self.premises.list_quorate()}, False
        report = self._dispatch(line)
        self._sample_quorum()
        if self._has_lost and not ACCEPTED_LOSS.search(line):
            self.harm.append(f"{line}: quorum lost")
        self.world.nodes.sleep(THINKING_S)
        return report

    def _sample_quorum(self):
        before, self._quorate = self._quorate, {*self.premises.list_quorate()}
        self._has_lost |= not self._quorate >= before.intersection(self.world.running)

    def _dispatch(self, line):
        if line.startswith(UNINSTALL):
            return self._check_uninstall(line.partition(" force=")[2].split(","))
        program, *words = [word for word in shlex.split(line) if not word.startswith("-")]
        if program == "salt-run" or {"corosync.apply", "corosync.failover", "corosync.failback"} & {*words}:
            return build_report(has_failed=True) | [{}, *self.world.type(line)][-1]
        if program != "salt":
            return build_report()
        names = [*self.world.node_of.values()] if "*" in words[0] else re.findall(r"pve\d", words[0])
        return self._call_minions([*filter(self.world.is_connected, names)], *words[1:])

    def _call_minions(self, names, function, *arguments):
        """A function that the simulation lacks only looks."""
        if function == "state.apply":
            return self._apply_states(names, arguments)
        for name in names:
            if (function, *arguments) == ("service.start", "corosync-qdevice"):
                self.world.sim.start_qdevice(name)
            elif function == "system.poweroff":
                self.premises.lose(name)
            elif hasattr(self.world.nodes, function.replace(".", "_")):
                self.world.nodes.call(name, function, {}, arguments)
        return build_report()

    def _apply_states(self, names, states):
        """Return the failed states as findings; those of the master's rebuild, if they have asked for one."""
        findings = []
        for name in names:
            earlier = len(self.world.events)
            failed = [row for row in self.world.highstate(name, *states).values() if not row["result"]]
            if failed and any("/rebuild/" in tag for tag, _data in self.world.events[earlier:]):
                report = self.world.run("corosync.rebuild", name, test=True)  # the state names that report
                if report["retcode"]:
                    return report
            for row in failed:
                remedy = row["comment"]
                item = {"code": "highstate", "severity": "error", "text": "", "remedy": remedy}
                findings.append(item | {"forceable": False, "data": {}})
        return build_report(*findings)

    def _check_uninstall(self, force):
        """Of an uninstallation, only the checks of the cluster run."""
        world = self.world

        def call_nodes(_kind, function, minions=world.node_of):
            return {
                minion: event["return"] for minion, event in world.publish([*minions], function, {}).items()
            }

        answers = call_nodes(dict, "corosync.fleet_facts")
        survey = [NodeSurvey(minion, world.node_of[minion], pillar=world.pillar) for minion in answers]
        removal = object.__new__(Removal)  # its constructor needs the master's files
        removal.cli = types.SimpleNamespace(run=lambda function: {"nodes": {}})
        removal.findings, removal.force, removal.call_nodes = [], force, call_nodes
        try:
            removal._check_clusters(survey, answers)
        except RunError as error:
            return build_report(*error.findings)
        return build_report()
