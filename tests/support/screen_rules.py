"""What holds for every screen of every ``Scenario``.

progress  Status names status only while something ends by itself.
progress  A printed argument is one that its command takes.
no harm   No command that a screen has printed costs the cluster its quorum, unless the screen says so.

The operators ask for one more rule when status has no advice left, because it needs copies of the cluster:

advice    If a node lacks quorum, and neither status's advice nor waiting restores it, a bare failover does
          not restore it either. A console that cannot reach its peers is exempt.
"""

import functools
import inspect
import itertools
import re
import shlex

from pve_corosync.findings import CODES
from pve_corosync.render.screen_blocks import format_remedy

from tests.support.incidents.rules import BrokenRule, list_quorate
from tests.support.simulator.simulated_minion import load_folder
from tests.support.world_copy import try_in_copy

STATUS = "corosync.status"
#: the verdicts on what ends by itself: an upgrade, and a rollback by the nodes.
PASSING = ("upgrade", "busy")
#: a Salt command in a sentence; prose may follow its arguments.
COMMAND = re.compile(
    r"(?<![\w`-])salt(?:-run|-call|-ssh)? (?:'[^']*'|\"[^\"\\]*\"|[^;`'\"\\\n,.()&|]|[,.](?=[\w*]))+(?<![ :])"
)
#: an argument that is printed by itself, to be added to the command that was typed, unless it is for a run.
ARGUMENT = re.compile(r"(?<![\w=-])(?<!a run with )(force|skip|cluster|to|maintenance|strategy)=([\w,.-]*\w)")
#: the functions that report on the runs of others, and the command that an operator would type for these.
REPORTERS = dict.fromkeys(("watch", "watch_look", "journal", "report", "fleet", "many"), "failover")
REPORTERS["rebuild_asked"] = "rebuild"
#: the arguments by which an operator accepts the loss of quorum.
ACCEPTED_LOSS = re.compile(r"force=\S*reboot-quorum|corosync\.restart|strategy=restart")
#: the failover without a layout: on the master, and on each console.
BARE_FAILOVER = "salt-run corosync.failover"
CONSOLE_FAILOVER = "salt-call --local corosync.failover"
#: the seconds after which locks have expired and links have counted their pongs.
WAIT_S = 1000
#: the commands of status that may be needed after that wait.
COMMANDS_AFTER_WAIT = 3


def list_texts(report):
    """Return what a screen tells the operator to do, with the words around it."""
    verdict = report.get("verdict") or {}
    texts = [verdict.get("text"), verdict.get("command"), *verdict.get("also", ())]
    for item in report.get("findings") or ():
        texts += [item["text"], format_remedy(item, report)]
    if isinstance(report.get("next"), list):
        texts += report["next"]
    return [text for text in texts if text]


def parse_command(line):
    """Return the folder of a command's function, its name, and the words behind it."""
    program, *words = shlex.split(line)
    words = [word for word in words if not word.startswith("-")]
    if program in ("salt", "salt-ssh"):
        words = words[1:]
    return "_runners" if program == "salt-run" else "_modules", "".join(words[:1]), words[1:]


@functools.cache
def list_parameters(folder, function):
    """Return the parameters of one of the project's functions; None for any other function."""
    found = load_folder(folder)[1].get(function)
    return found and list(inspect.signature(found).parameters)


def find_self_referral(folder, report):
    """Return the part of a status that sends the operator to that same status."""
    verdict = report.get("verdict") or {}
    if verdict.get("kind") in PASSING:
        return None
    advice = [item["remedy"] for item in report["findings"]]
    if not verdict.get("on"):  # otherwise it is typed on another console
        advice.append(verdict.get("command", ""))
    for text in filter(COMMAND.fullmatch, advice):
        if parse_command(text)[:2] == (folder, STATUS):
            return text
    return None


def find_wrong_argument(folder, function, report):
    """Return a printed argument that its command does not take, with that command."""
    name = function.removeprefix("corosync.")
    function = function.replace(name, REPORTERS.get(name, name))
    calls = []
    for text in list_texts(report):
        calls += map(parse_command, COMMAND.findall(text))
        added = [match[0] for match in ARGUMENT.finditer(COMMAND.sub("", text))]
        calls.append((folder, function, added))
    for call_folder, name, words in calls:
        parameters = list_parameters(call_folder, name)
        for word in words if parameters else ():
            if not _is_taken(word, parameters):
                return f"{name} {word}"
    return None


def _is_taken(word, parameters):
    key, equals, value = word.partition("=")
    if not equals or not key.isidentifier():
        return True
    if key not in parameters:
        return False
    return key != "force" or all(code in CODES and CODES[code]["forceable"] for code in value.split(","))


class ScreenJudge:
    """The rules, for the commands of one world."""

    def __init__(self, world):
        self.world = world
        self.offered = set()  # the commands that screens have printed
        self.remedy = None  # the one that runs now, if the cluster had quorum before it
        self.hardware = None  # at its start

    def judge_screen(self, folder, function, report):
        if not isinstance(report, dict) or "findings" not in report:
            return
        if function == STATUS and (text := find_self_referral(folder, report)):
            raise BrokenRule("progress", f"status names itself: {text}")
        if wrong := find_wrong_argument(folder, function, report):
            raise BrokenRule("progress", f"{function} prints an argument that is not taken: {wrong}")
        for text in list_texts(report):
            self.offered.update(COMMAND.findall(text))

    def begin_command(self, line):
        is_judged = line in self.offered and not ACCEPTED_LOSS.search(line)
        self.remedy = line if is_judged and list_quorate(self.world.sim) else None
        self.hardware = self._describe_hardware()

    def end_command(self):
        """Judge the quorum, unless the test has let something fail during the command."""
        remedy, self.remedy = self.remedy, None
        if remedy and self.hardware == self._describe_hardware() and not list_quorate(self.world.sim):
            raise BrokenRule("no harm", f"the printed command has cost the cluster its quorum: {remedy}")

    def judge_advice(self):
        """Judge the rule of advice. The operator has typed all that status names."""
        world = self.world
        lacking = [name for name in world.present if not world.sim.has_quorum(name)]
        if not lacking or not (world.has_master or self._can_consoles_meet()):
            return
        # most failovers change nothing here, so the second copy is rarely needed
        restored = self._find_restored(lacking, self._fail_over)
        if restored and (denied := restored - self._find_restored(lacking, self._wait_and_obey)):
            nodes = ", ".join(sorted(denied))
            raise BrokenRule("advice", f"a bare failover gives {nodes} quorum, and status does not")

    def _can_consoles_meet(self):
        sim, passes_ssh = self.world.sim, self.world.nodes.passes_ssh
        pairs = itertools.permutations(self.world.running, 2)
        return all(any(passes_ssh(network, *pair) for network in {*sim.nets.values()}) for pair in pairs)

    def _find_restored(self, lacking, act):
        """Return the nodes that have regained quorum after an act on a copy of the cluster."""
        world = self.world

        def attempt():
            world.on_change = world.on_effect = world.on_report = lambda *_report: None
            act()
            return " ".join(filter(world.sim.has_quorum, lacking))

        answer = try_in_copy(world, attempt)
        if not {*answer.split()} <= {*lacking}:
            raise BrokenRule("advice", f"the copy of the cluster has failed: {answer}")
        return {*answer.split()}

    def _fail_over(self):
        self.world.type(BARE_FAILOVER if self.world.has_master else CONSOLE_FAILOVER, self.world.present)

    def _wait_and_obey(self):
        world = self.world
        world.nodes.sleep(WAIT_S)
        world.fire_timers()
        world.settle()
        for console in ([None] if world.has_master else world.present) * COMMANDS_AFTER_WAIT:
            verdict = world.ask_status(console)
            if world.has_master or verdict["command"].startswith("salt-call"):
                world.follow(verdict["command"], verdict.get("on") or [console])

    def _describe_hardware(self):
        sim = self.world.sim
        arbiters = [arbiter.is_up for arbiter in sim.arbiters.values()]
        return self.world.running, set(sim.dead), set(sim.gone), dict(sim.losses), arbiters
