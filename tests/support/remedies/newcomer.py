"""The obedient operator before the installation: he types setup, and then only what the screens say.

Setup is the product's, on an imitated master whose minions are the nodes of a ``Scenario``.
"""

import contextlib
import re

import salt.utils.args
import yaml
from pve_corosync import render

from tests.support.fakes.imitated_master import ImitatedMaster, open_master
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.remedies.damages import list_members
from tests.support.remedies.premises import RING, Premises
from tests.support.remedies.readings import NODE, STATUS, list_advice
from tests.support.remedies.terminal import Terminal
from tests.support.screen_rules import ARGUMENT, COMMAND
from tests.support.simulator import simulation

PILLAR = "srv/pillar/corosync.sls"
#: the screens of status that he follows in a row.
PATIENCE = 8


class ScenarioMaster(ImitatedMaster):
    """The nodes' facts and functions, and the runners, are those of :attr:`world`."""

    world = None

    def type(self, name="setup", **arguments):
        node_of = self.world.node_of
        self.facts = {minion: self.world.nodes.report_facts(node) for minion, node in node_of.items()}
        self.offline = {minion for minion, node in node_of.items() if not self.world.is_connected(node)}
        return super().type(name, **arguments)

    def run(self, function, *arguments):
        if function != "corosync.status":
            return super().run(function, *arguments)
        self.world.pillar.update(yaml.safe_load(self.read(PILLAR))["corosync"])
        return self.world.type(" ".join(["salt-run", function, *arguments]))[0]

    def _answer(self, minion, function, arguments):
        if function not in ("corosync.ping", "pve_probe.links", "pve_node.configured_addresses"):
            return super()._answer(minion, function, arguments)
        keywords = salt.utils.args.parse_input(arguments, condition=False)[1]
        return self.world.publish([minion], function, keywords)[minion]["return"]


class Newcomer:
    def __init__(self, premises, master):
        self.premises = premises
        self.sim = premises.sim
        self.master = master
        self.terminal = Terminal(premises)
        self._typed = set()  # each command, with the state of the cluster before it

    @property
    def remaining(self):
        return [name for name in list_members(self.sim) if name not in self.premises.gone]

    def install(self, protect=True):
        """Type setup, follow its refusals, and return its last report. It must not touch the cluster."""
        self.premises.world.settle()
        self.premises.world.nodes.sleep(600)
        before = self._describe_daemons()
        target = "pve*"
        refusals = []
        while (report := self.master.type(tgt=target, protect=protect))["retcode"]:
            remedy = report["findings"][-1]["remedy"]
            assert remedy not in refusals, "the remedy of setup leads in a circle"
            refusals.append(remedy)
            if pattern := re.search(r"'(pve\*.*?)'", remedy):
                target = pattern[1]
            elif PILLAR in remedy:
                self._write_pillar(yaml.safe_load(re.search(r"`(.*?)`", remedy)[1]))
        assert self._describe_daemons() == before
        return report

    def finish(self, report, ends_well=True):
        """Follow setup's screen to its end, repair the hardware, and insist on quorum and one file.

        :param ends_well: whether status finds no fault then.
        """
        if verdict := report["verdicts"].get("prod"):
            self._follow({"do": "status", "retcode": 1, "verdict": verdict, "findings": []})
            self.obey_status(until="pillar-changed")
        self.premises.world.screen_judge.judge_advice()
        assigned = [minion for minion in self.premises.world.node_of if self.master.read_top(minion)]
        highstate = f"salt {','.join(assigned)} state.apply"
        has_quorum = all(map(self.sim.has_quorum, self.remaining))
        assert not (self._type(highstate)["retcode"] and has_quorum), "the highstate has failed"

        print("-- the hardware is repaired")
        self.sim.gone.clear()
        self.premises.set_dead(*self.sim.dead - {RING})
        self.premises.world.nodes.sleep(600)
        verdict = self.obey_status()
        self.premises.world.screen_judge.judge_advice()
        assert verdict["ok"] == ends_well
        assert all(map(self.sim.has_quorum, self.remaining))
        daemons = [self.sim.daemons[name] for name in self.remaining]
        assert len({text for row in daemons for text in (row.text, row.local, row.cluster)}) == 1

    def obey_status(self, until=None):
        """Follow status until it names nothing to do now, or has a verdict of some kind; return that."""
        for _ in range(PATIENCE):
            report = self._type(STATUS)
            if report["verdict"]["kind"] == until or not self._follow(report):
                return report["verdict"]
        raise AssertionError("status does not come to an end")

    def _follow(self, report):
        """Do the first thing that a status names for now; return whether there was one."""
        verdict = report["verdict"]
        if verdict["command"] and not verdict.get("after_repair"):
            self._run(verdict["command"])
            return True
        for code, _fault, remedy in list_advice(report):
            if "killall --wait pmxcfs" in remedy:
                self._end_local_mode(NODE.findall(remedy), "systemctl start pve-cluster" in remedy)
                return True
            if removed := self.premises.gone.intersection(re.findall(r"corosync:nodes:(pve\d) ", remedy)):
                self.premises.pillar.pop("skip")
                self.premises.forget(*removed)
                return True
            if code == "authkey-differs":
                print("-- the key is copied")
                for daemon in self.sim.daemons.values():
                    daemon.key = daemon.key and self.sim.daemons["pve1"].key
                return True
        return False

    def _end_local_mode(self, names, starts_service):
        print("-- pmxcfs is ended on", *names)
        for name in names:
            self.sim.daemons[name].local_mode = self.sim.daemons[name].mounted = False
            if starts_service:
                self._run(f"salt {simulation.minion(name)} service.start pve-cluster")

    def _run(self, line):
        """Type a command. If it fails, type the one that its screen names, or else add its argument."""
        state = self.premises.describe() + self._describe_daemons()
        state = re.sub(r"config_version: \d+", "", state)  # a higher version alone is no progress
        attempt = line.replace(" cluster=prod", ""), state
        assert attempt not in self._typed, f"named twice without progress: {line}"
        self._typed.add(attempt)
        report = self._type(line)
        if report["result"] in ("refused", "failed"):
            advice = " ; ".join(f"{fault} ; {remedy}" for _code, fault, remedy in list_advice(report))
            forced = [f"{line} {match[0]}" for match in ARGUMENT.finditer(advice)]
            for command in (COMMAND.findall(advice) or forced)[:1]:
                self._run(command)

    def _type(self, line):
        """Type a line. It may cost no member its quorum, and start no Corosync with an old file."""
        quorate = [*filter(self.sim.has_quorum, self.remaining)]
        starts = {name: daemon.starts for name, daemon in self.sim.daemons.items()}
        report = self.terminal.type(line)
        print(f"$ {line}", *render.format_report(report, 160), sep="\n")
        assert all(map(self.sim.has_quorum, quorate)), f"quorum lost: {line}"
        started = [row for name, row in self.sim.daemons.items() if row.starts > starts[name]]
        assert all(row.name in self.remaining and not row.has_quit for row in started), f"bad start: {line}"
        return report

    def _describe_daemons(self):
        keys = ("starts", "text", "local", "cluster", "key", "local_mode")
        return repr([[getattr(daemon, key) for key in keys] for daemon in self.sim.daemons.values()])

    def _write_pillar(self, keys):
        """Write the pillar by hand, with the addresses that the nodes have now."""
        nodes = {}
        for name in list_members(self.sim):
            addresses = {network: self.sim.address(network, name) for network in simulation.NETS}
            nodeid = self.sim.daemons[name].nodeid
            nodes[name] = {"nodeid": nodeid, "minion": simulation.minion(name), "addresses": addresses}
        layouts = {"nominal": {"links": {0: {"network": RING}}, "primary": RING}}
        pillar = {"cluster_name": "prod", "nodes": nodes, "layouts": layouts, "layout": "nominal"}
        self.master.write({PILLAR: yaml.safe_dump({"corosync": pillar | keys})})


@contextlib.contextmanager
def open_newcomer(count=3, design="guide", has_firewall=False):
    """Yield a :class:`Newcomer` at a sound cluster, which has no pillar.

    :param has_firewall: as for ``Premises``.
    """
    with (
        open_master(ScenarioMaster) as master,
        build_world(Sequence.parse(f"{design}/{count}/generated")) as world,
    ):
        master.world = world
        world.pillar.clear()
        yield Newcomer(Premises(world, has_firewall), master)
