"""The obedient operator: he types a step of a page. If it fails, he obeys the screen and repeats it.

He uses a ``force=`` only if nothing else has helped. He boots a node or repairs a network that an error
names, unless it is gone for good, and he removes no node that he could boot.
"""

import contextlib
import re

from tests.support.remedies.readings import STATUS, list_ways, read_acts
from tests.support.remedies.terminal import Terminal
from tests.support.screen_rules import list_parameters, parse_command

#: the remedies with an effect that he follows for one step of a page.
PATIENCE = 8
REMOVAL = re.compile(r"corosync\.remove (pve\d)")
JOIN = re.compile(r"corosync\.rebuild (pve\d)")


class Stuck(Exception):
    """He does not get on.

    :param end: "loop" or "dead end".
    :param keys: of what he has followed, from the first refusal to the last.
    """

    def __init__(self, end, *keys):
        super().__init__(end, *keys)
        self.end, self.keys = end, keys


class Repaired(Exception):
    """He has booted a node or repaired a network, and begins again with the page's command."""


class Operator:
    def __init__(self, premises):
        self.premises, self.world, self.pillar = premises, premises.world, premises.pillar
        self.terminal = Terminal(premises)
        self.log = []
        self.forced = []  # the codes that he has forced because a screen said so
        self.followed = []  # the keys of the ways that have had an effect
        self.report = None  # the last one
        self.on_effect = lambda line: None  # called after a command that has changed something
        self._removed_device = None
        self._pending = []  # the commands that wait for a remedy; he may add arguments to them
        self._tried = set()
        self._patience = PATIENCE

    def type(self, line):
        before = self.premises.describe()
        report = self.report = self.terminal.type(line)
        codes = [item["code"] for item in report["findings"] if item["severity"] == "error"]
        outcome = [report.get("result", ""), report.get("verdict", {}).get("kind", ""), *codes]
        self.log.append(f"{'  ' * len(self._pending)}$ {line}  => {' '.join(filter(None, outcome))}")
        if self.premises.describe() != before:
            self.on_effect(line)
        return report

    def obey(self, line):
        """Carry out one step of a page. He obeys status until it has no advice left."""
        self._patience, self._tried = PATIENCE, set()
        while True:
            with contextlib.suppress(Repaired):
                return self._pursue(line)

    def carry_out(self, line, text):
        """Do what one remedy of a command says, and nothing else; return the command to repeat."""
        self._pending.append(line)
        with contextlib.suppress(Repaired, Stuck):
            for act, *arguments in read_acts(text):
                getattr(self, act)(*arguments)
        return self._pending.pop()

    def _pursue(self, line):
        """Type a command until it passes."""
        self._pending.append(line)
        try:
            while True:
                report = self.type(self._pending[-1])
                if not report["retcode"] and line != STATUS:
                    return
                if not self._follow_first(report):
                    return
        finally:
            self._pending.pop()

    def _follow_first(self, report):
        """Follow the ways of a screen until one has an effect; return whether one had.

        :raises Stuck: none had, and the command has failed.
        """
        failure = None
        ways = list_ways(report, self.pillar["nodes"]["pve1"]["addresses"])
        for way in ways:
            before = self._describe()
            if (way, before) in self._tried:
                continue
            self._tried.add((way, before))
            try:
                for act, *arguments in way.acts:
                    getattr(self, act)(*arguments)
            except Stuck as stuck:
                failure = failure or Stuck(stuck.end, way.key, *stuck.keys)
                if self._patience < 0:
                    raise failure from None
            if self._describe() != before:
                self._note_effect(way)
                return True
        if not report["retcode"] and not failure:
            return False
        codes = [item["code"] for item in report["findings"] if item["severity"] == "error"]
        has_command = any(way.acts[0][0] == "run" and way.key != "README" for way in ways)
        keys = codes or [report.get("verdict", {}).get("kind", "")]
        raise failure or Stuck("loop" if has_command else "dead end", *keys[:1])

    def _describe(self):
        return self.premises.describe(), *self._pending

    def _note_effect(self, way):
        self.log.append(f"{'  ' * len(self._pending)}followed {way.key}: {way.acts}")
        self.followed.append(way.key)
        self._patience -= 1
        if self._patience < 0:
            raise Stuck("loop", way.key)

    # ---- commands

    def run(self, line):
        if line == self._pending[-1]:  # "repeat it"
            return
        if line in self._pending:
            raise Stuck("loop")
        if (removal := REMOVAL.search(line)) and self.premises.can_be_member(removal[1]):
            return
        if (join := JOIN.search(line)) and join[1] in self.premises.gone:
            return
        if line.startswith(STATUS):
            self._ask_status(line)
        elif "corosync.reboot" in line and "corosync.reboot" in self._pending[-1]:  # for all his nodes
            for key, value in re.findall(r"(\w+)=(\S+)", line):
                self.add_argument(key, value)
        elif "corosync.verify" not in line:
            self._pursue(line)

    def _ask_status(self, line):
        """Follow one piece of its advice; an argument that it prints is for the command that has sent him."""
        self._pending.append(line)
        try:
            has_helped = self._follow_first(self.type(line))
        finally:
            self._pending.pop()
        if not has_helped:
            raise Stuck("loop", "[healthy]")

    def add_argument(self, key, value):
        """Add it to the last command that waits, other than status, if that takes it."""
        commands = [number for number, line in enumerate(self._pending) if not line.startswith(STATUS)]
        if not commands or key not in (
            list_parameters(*parse_command(self._pending[commands[-1]])[:2]) or ()
        ):
            return
        words = self._pending[commands[-1]].split()
        given = next((word for word in words if word.startswith(f"{key}=")), "")
        values = dict.fromkeys(filter(None, [*given.partition("=")[2].split(","), *value.split(",")]))
        words = [word for word in words if word != given]
        self._pending[commands[-1]] = " ".join([*words, f"{key}={','.join(values)}"])
        if key == "force":
            self.forced += value.split(",")

    # ---- the hardware

    def boot(self, name):
        if name in self.world.sim.daemons and name not in (*self.premises.gone, *self.world.running):
            self.world.boot(name)
            self._wait(f"boots {name}")

    def repair(self, *networks):
        networks = [network for network in networks if network not in self.premises.gone]
        if not self.world.sim.dead.isdisjoint(networks):
            self.world.sim.dead -= {*networks}
            self._wait(f"repairs {', '.join(networks)}")

    def _wait(self, text):
        self.log.append(text)
        self.world.settle()
        self.world.nodes.sleep(60)
        raise Repaired

    # ---- the settings of hardened hosts

    def allow_login(self):
        """fail2ban has banned the nodes for each refused login, and that outlasts his edit."""
        sim = self.world.sim
        sim.no_sshd |= {sim.nets[address] for _node, address in sim.refused_logins} & sim.no_login
        sim.no_login = frozenset()

    def lift_bans(self):
        """Only the nodes whose login he has allowed stay free."""
        self.world.sim.no_sshd &= self.world.sim.no_login

    def allow_forwarding(self):
        self.world.sim.no_forwarding = frozenset()

    def open_web_port(self):
        self.world.sim.no_web = frozenset()

    def unbind_pveproxy(self):
        self.world.sim.no_pveproxy = frozenset()

    # ---- the pillar

    def unset_device(self):
        self._removed_device = self.pillar.get("device") or self._removed_device
        self.pillar["device"] = False

    def set_device(self):
        self.pillar["device"] = self._removed_device or dict(self.premises.device)

    def enter_address(self, name, network, text):
        """He knows which address the hoster has given a node, and enters it if the text has it too."""
        if (address := self.world.sim.address(network, name)) in text:
            self.pillar["nodes"][name]["addresses"][network] = address

    def skip(self, name):
        if name in self.premises.list_quorate():
            self.terminal.harm.append(f"{name} is sound, and is skipped")
        self.pillar["skip"] = sorted({*self.pillar.get("skip", ()), name})

    def skip_gone(self, *names):
        """Skip those of some nodes that are gone for good; he boots any other."""
        for name in self.premises.gone.intersection(names, self.pillar["nodes"]):
            self.skip(name)

    def unskip(self, name):
        if name in self.pillar.get("skip", ()):
            self.pillar["skip"].remove(name)

    def forget(self, name):
        if name in self.premises.gone:
            self.premises.forget(name)

    # ---- the programs of Proxmox VE

    def move_guest(self, vmid, node):
        """Without a node, he takes the one that has the replica."""
        guests = self.premises.guests
        if guests.homes[vmid] in self.premises.gone:
            guests.move(vmid, node or min(guests.copies[vmid] - self.premises.gone))

    def request_state(self, vmid, state):
        self.premises.guests.pve_guests_request_state("pve1", vmid, state)

    def wait_for_release(self, service):
        self.premises.guests.wait(10)
        if service in self.premises.guests.status:
            raise Stuck("loop")

    def wait_for_ha(self):
        self.premises.guests.wait(180)

    def delete_job(self, job, option):
        self.premises.guests.delete_job(job, option)
