"""A ``Scenario`` whose nodes die, leave and join, with a record of who has lost quorum meanwhile."""

import re

import yaml

from tests.support.incidents import reinstallation
from tests.support.incidents.rules import list_quorate
from tests.support.simulator.simulated_cluster import ARMED

HOST = "203.0.113.7"
RUNNER_COMMAND = re.compile(r"salt-run corosync\.\w+(?: pve\d| \w+=[\w-]+)*")


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def get_finding(report, code):
    return next(item for item in report["findings"] if item["code"] == code)


def read_command(report, code):
    """Return the runner's command in the remedy of a finding."""
    remedies = [item["remedy"] for item in report["findings"] if item["code"] == code]
    return RUNNER_COMMAND.search("; ".join(remedies))[0]


class MemberSite:
    """A cluster with the recommended pillar and armed HA, and a machine for an arbiter."""

    def __init__(self, world, protect=True):
        self.world, self.sim, self.pillar = world, world.sim, world.pillar
        self.device = self.sim.add_arbiter(HOST, "arbiter")
        self.arbiter = self.sim.arbiters[HOST]
        if protect:
            text = world.run("corosync.pillar", "pve*", protect=True)["data"]
            self.pillar.update(yaml.safe_load(text)["corosync"])
            self.succeed("salt-run corosync.apply")
        for name, daemon in self.sim.daemons.items():
            world.nodes.ha[name], daemon.ha = dict(ARMED), {"configured": True, "armed": True}

    @property
    def quorate(self):
        return sorted(list_quorate(self.sim))

    @property
    def members(self):
        return sorted(self.sim.daemons["pve1"].votes)

    @property
    def has_section(self):
        return "device {" in self.sim.daemons["pve1"].text

    @property
    def has_vote(self):
        return bool(self.sim.count_device_votes(self.sim.find_partition("pve1")))

    def type(self, line):
        """Return a command's report, and fail if any of its changes has cost a node its quorum."""
        before, lost = {*self.quorate}, set()
        self.world.on_change = lambda: lost.update(before - {*self.quorate})
        (report,) = self.world.type(line)
        self.world.on_change = lambda: None
        assert not lost, f"{line} has cost {lost} quorum"
        self.world.nodes.sleep(30)
        return report

    def succeed(self, line):
        report = self.type(line)
        assert report["retcode"] == 0, (report["summary"], report["findings"])
        return report

    def refuse(self, line, code):
        """Type a command that must be refused for one reason, and return its report."""
        report = self.type(line)
        assert (report["result"], list_errors(report)) == ("refused", [code]), report["findings"]
        return report

    def add_device(self):
        self.pillar["device"] = dict(self.device)
        self.succeed("salt-run corosync.device")
        assert self.has_vote

    def lose(self, *names):
        for name in names:
            self.world.power_off(name)
        self.world.settle()

    def reinstall(self, name):
        reinstallation.reinstall(self.world, name)

    def make_new(self, name):
        """Turn a member into a new machine, which only the pillar has."""
        self.reinstall(name)
        self.succeed(f"salt-run corosync.remove {name} force=remove-no-quorum")

    def forget(self, name):
        """Delete a removed node from the pillar."""
        del self.world.node_of[self.pillar["nodes"].pop(name)["minion"]], self.sim.daemons[name]
        self.sim.silent.discard(name)

    def list_leftovers(self):
        """Return the nodes with quorum that have a service, a certificate or a registration of a QDevice."""
        leftovers = []
        for name in self.quorate:
            daemon = self.sim.daemons[name]
            if daemon.has_stale_qdevice or daemon.qdevice["enabled"] or daemon.qdevice["store"]:
                leftovers.append(name)
        return leftovers
