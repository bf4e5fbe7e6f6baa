"""Playing a sequence on a world, and shrinking one that breaks a rule."""

import contextlib
import copy
import dataclasses
import functools
import itertools
import re
import traceback

from pve_corosync.messages import format_message
from pve_corosync.run.run import Interrupted

from tests.support.incidents import (
    absences,
    backups,
    conditions,
    early_faults,
    instability,
    lossy_links,
    node_faults,
    pillar_edits,
    pillar_mistakes,
    power_cuts,
    preference,
    watch_duty,
    write_time,
)
from tests.support.incidents.rules import GRAVE_RULES, BrokenRule
from tests.support.incidents.truth import check_truth, find_network
from tests.support.incidents.watch_duty import WATCH
from tests.support.incidents.world import LOCK_TTL_S, Killed, build_world
from tests.support.simulator.simulated_cluster import TwoSides
from tests.support.simulator.timeline import EVENT_S

#: how many commands the operator types after an event.
MAX_COMMANDS = 3
#: commands that only ask; the operator has nothing more to type then.
ASKING = re.compile(r"^ssh | test\.ping$|'journalctl | corosync\.(facts|journal|probe|status)\b")
FAILBACK = re.compile(r"corosync\.(failback|apply nominal)\b")
FAILOVER = re.compile(r"corosync\.failover\b| degraded=True")
DERIVED = re.compile(r"avoid-(.+?)(?:-via-.+)?")
SUBSTITUTE = re.compile(r"(?<=-via-)\w+")
#: the verdicts that ask for an edit of the pillar to be applied.
EDIT_KINDS = ("pillar-changed", "wrong")
#: how long announced work lasts.
WORK_HOURS = 2
#: the command in a note of status that ends a stall at the cost of a minority's quorum.
STOP = re.compile(r"salt .* service\.stop corosync")
#: ``{pattern: method of Player}``. The events "after change N" happen during the next run.
EVENTS = {
    **early_faults.EVENTS,
    r"(\w+) fails(?: (?:on|between) (\w+)(?: and (\w+))?)?": "fail_network",
    r"(\w+) returns(?: (?:on|between) (\w+)(?: and (\w+))?)?": "repair_network",
    r"(\w+) goes off": "power_off",
    r"(\w+) boots": "boot",
    r"highstate(?: on (\w+))?": "highstate",
    r"(\w+_ring|drop_backup|move_names|renumber|rename|remove) (\w+)( unapplied)?": "edit_pillar",
    r"the pillar wants (\w+)": "change_layout",
    r"work on (\w+) is announced": "announce_work",
    r"the last command is repeated": "repeat",
    r"the master loses its cache": "clear_cache",
    r"the master is (cut off|back)": "connect_master",
    r"(.+) after change (\d+)": "set_trap",
    r"the watch checks": "watch",
    r"the watch is armed": "arm_watch",
    r"(operator|hasty operator)": "operate",
    r"((?:failover|failback|apply)\b.*)": "type_unasked",
    r"expect (working|restored|refused|settled)": "expect",
    r"expect a link on (\w+)": "expect_link",
    **absences.EVENTS,
    **backups.EVENTS,
    **conditions.EVENTS,
    **instability.EVENTS,
    **lossy_links.EVENTS,
    **node_faults.EVENTS,
    **power_cuts.EVENTS,
    **pillar_mistakes.EVENTS,
}


class Player(
    absences.Absences,
    backups.Backups,
    conditions.Conditions,
    early_faults.EarlyFaults,
    instability.Instability,
    lossy_links.LossyLinks,
    node_faults.NodeFaults,
    power_cuts.PowerCuts,
    pillar_mistakes.PillarMistakes,
    preference.Preferences,
):
    """The events of a sequence, and the operator who responds to them.

    :param log: gets a line for each event and command, and the report of a command.
    """

    def __init__(self, world, sequence, log):
        self.world = world
        self.sequence = sequence
        self.log = log
        self.judge = write_time.TimeJudge(world)
        self.calm = node_faults.CalmJudge(world, sequence.uncabled)
        self.trap = None  # (event, changes until it happens)
        self.is_disturbed = False  # the trap has sprung in this event
        self.is_interrupted = False  # it was Ctrl-C or a kill
        self.is_watched = False  # the watch checks after each change of the hardware
        self.has_news = False  # the hardware has changed since the watch last checked
        self.is_untouched = False  # no command has had an effect since the hardware changed
        self.reports = []  # of the last command
        self.last = None  # the last command that changes something: (line, consoles, cluster if it succeeded)
        self.held_edits = set()  # the edits of the pillar that the operator leaves unapplied
        self.has_announced_work = False
        self.substitutes = set()  # of the failovers that were typed
        self.is_over = False  # all is repaired
        self.troubled = set()  # the networks that have failed, or on which work was announced
        self.first_pillar = copy.deepcopy(world.pillar)
        world.on_change = self._count_change
        world.on_report = self._judge_screen
        world.on_effect = self._judge_effect
        world.before_call = self.meet_call

    def _judge_effect(self):
        self.is_untouched = False
        self.check_mistakes()
        self.calm.observe()
        # a step cannot know that a network has failed since the one before
        self.judge.check_harm(spares_quorum=not self.is_disturbed)

    def play(self):
        """Play the events. Then the operator responds, all is repaired, and the operator responds again.

        :raises BrokenRule: a grave one at once. Any other only at the end, since harm may follow it.
        """
        broken = []
        scenes = [functools.partial(self.happen, event) for event in self.sequence.events]
        for scene in [*scenes, self._respond_at_last, self._repair_all]:
            try:
                scene()
            except BrokenRule as error:
                if error.rule in GRAVE_RULES:
                    raise
                self.log(f"  BROKEN {error}")
                broken.append(error)
        if broken:
            raise broken[0]

    def _respond_at_last(self):
        self.trap = self.early_trap = None
        self.happen("operator")

    def _repair_all(self):
        self.log("all is repaired")
        self.is_over = self.world.has_master = True
        self.end_absences()
        self.end_node_faults()
        self.end_mistakes()
        self.world.nodes.sleep(3600 * WORK_HOURS * self.has_announced_work)
        edits, self.held_edits = self.held_edits, set()
        pillar_edits.choose_layout(self.world, "nominal")
        pillar_edits.install_prepared(self.world)
        self.end_instability()
        self.world.sim.dead = {self.sequence.uncabled} - {""}
        for name in self.world.sim.daemons:
            self.world.boot(name)
        self._settle()
        with self._judge_time():
            typed = self.operate()
        if "move_names" in edits and not self.reports[0].get("in_force", True):
            # other links and other names look like a failover by hand, so status guesses no command
            self._type("salt-run corosync.failback")
        self.judge.check_return()
        if sum(bool(FAILBACK.search(line)) for line in typed) > 1:
            raise BrokenRule("return", "it took more than one failback")

    def happen(self, event):
        self.is_disturbed = False
        self.calm.begin_event()
        self.calm.is_calm &= not self.has_wish
        self.world.nodes.sleep(60)
        self.world.sim.lasting_losses = self.world.sim.losses
        if self.is_untouched:  # a link that has counted its pongs meanwhile is no command's doing
            self.judge.accept_state()
        if reports := self.world.fire_timers():
            self.log("  the nodes roll back", reports)
        self.calm.check()
        self.log(event)
        self.is_disturbed = self.is_interrupted = self.has_news = False
        with self._judge_time():
            self._dispatch(event)
            while self.is_watched and self.has_news:
                self.watch()

    @contextlib.contextmanager
    def _judge_time(self):
        """Judge the time at the end of an event, because the other rules name a cause better."""
        self.judge.breaches.clear()
        try:
            yield
        except BrokenRule as error:
            if error.rule not in GRAVE_RULES:
                self.judge.check_stalls()
            raise
        self.judge.check_stalls()
        self.judge.check_time()

    def _dispatch(self, event):
        for pattern, method in EVENTS.items():
            if match := re.fullmatch(pattern, event):
                getattr(self, method)(*match.groups())
                return
        raise ValueError(f"no such event: {event}")

    def _settle(self):
        self.world.settle()
        self.is_untouched = self.has_news = True
        self.judge.accept_fault()
        self.accept_ssh()
        self.calm.observe()

    # ---- the hardware, the pillar and the master

    def _list_cuts(self, network, node, peer):
        peers = [name for name in self.world.sim.daemons if name != node and peer in (None, name)]
        return {(network, node, name) for name in peers} if node else {network}

    def fail_network(self, network, node=None, peer=None):
        self.world.sim.dead |= self._list_cuts(network, node, peer)
        self.troubled.add(network)
        self._settle()

    def repair_network(self, network, node, peer):
        if not peer:
            self.end_instability(network, node)
        for name in [node] if node else [None, *self.world.sim.daemons]:
            self.world.sim.dead -= self._list_cuts(network, name, peer) - {self.sequence.uncabled}
        self._settle()

    def power_off(self, node):
        self.world.power_off(node)
        self._settle()

    def boot(self, node):
        self.world.boot(node)
        self._settle()

    def edit_pillar(self, edit, network, is_unapplied):
        getattr(pillar_edits, edit)(self.world, network)
        if is_unapplied:
            self.held_edits.add(edit)

    def change_layout(self, layout):
        pillar_edits.choose_layout(self.world, layout)

    def clear_cache(self):
        self.world.clear_cache()

    def connect_master(self, state):
        self.world.has_master = state == "back"

    def set_trap(self, event, changes):
        self.trap = event, int(changes)

    def _count_change(self):
        self.world.on_effect()
        if not self.trap:
            return
        event, changes = self.trap
        if self.would_end_run(event):
            return
        self.trap = (event, changes - 1) if changes > 1 else None
        if not self.trap:
            self.spring_trap(event)

    def would_end_run(self, event):
        """Return whether an event would end the process of a run on a node, which cannot be played."""
        return self.world.is_on_node and event in ("Ctrl-C", "kill", f"{self.world.nodes.own} goes off")

    def spring_trap(self, event):
        self.log(f"    now: {event}")
        self.is_disturbed = True
        self.is_interrupted |= event in ("Ctrl-C", "kill")
        if event == "Ctrl-C":
            raise Interrupted
        if event == "kill":
            self.world.is_killed = True
            raise Killed
        self._dispatch(event)

    # ---- the product by itself

    def highstate(self, node):
        for name in self.world.running:
            if node in (None, name):
                with self.judge_preference(), self.judge.count():
                    results = self.world.highstate(name)
                self.log(
                    f"    {name}: " + " | ".join(row["comment"] for row in results.values() if row["comment"])
                )
                self.check_warnings(results)
                self.calm.check()

    def arm_watch(self):
        """From now on, the watch checks as soon as the hardware has changed."""
        self.is_watched = self.has_news = True

    def watch(self):
        """Have the watch check twice, with the time between that a failback waits for."""
        self.world.pillar["watch"] = WATCH
        self.has_news = False
        is_begun = (
            self.last and FAILOVER.search(self.last[0]) and (not self.last[2] or "skip=" in self.last[0])
        )
        is_on_duty = not is_begun and watch_duty.is_on_duty(self.world)
        begun = self.world.nodes.clock
        is_left = self.world.has_master
        for _ in range(2 * self.world.has_master):
            report = self._check_in_time(is_on_duty)
            if (
                is_on_duty
                and report["result"] == "watch-booting"
                and watch_duty.may_await_late_port(self.world)
            ):
                self.world.nodes.sleep(watch_duty.GRACE_S)
                self._type("salt-run corosync.watch_look")
            if not self.reports[0].get("steps"):  # else its process checks again
                watch_duty.check_mode(self.world)
            is_left = is_left and watch_duty.is_left_without_quorum(self.world, self.reports[0])
            self.world.nodes.sleep(2 * WATCH["healthy_for"])
        if is_on_duty and not self.is_disturbed:
            watch_duty.check_duty(self.judge)
            if self.judge.list_loaded():
                self._await_loss_mail()
        if is_left:
            self._await_mail(begun + watch_duty.MAIL_S)

    def _check_in_time(self, is_on_duty):
        """Have the watch check, and check again while writes are due; return the first report."""
        world = self.world
        with self.judge.count():
            report = self._type("salt-run corosync.watch_look")[0]
            if watch_duty.has_stopped_for_outage(world, report):  # its process checks again at once
                calls = len(world.calls)
                self._type("salt-run corosync.watch_look")
                watch_duty.check_next_run(world.called[calls:])
            while is_on_duty and not self.is_interrupted and self.judge.is_pressing():
                if not self.reports[0].get("steps"):
                    world.nodes.sleep(EVENT_S)
                self._type("salt-run corosync.watch_look")
        if is_on_duty and not self.is_interrupted and watch_duty.is_on_duty(world):
            if self.reports[0]["result"] != "watch-booting":
                self.judge.require_writes("the watch")
        return report

    def _await_loss_mail(self):
        self.world.nodes.sleep(watch_duty.LOSS_MAIL_S)
        self._type("salt-run corosync.watch_look")
        for network in self.judge.list_loaded():
            if name := pillar_edits.find_name(self.world, network):
                watch_duty.check_loss_mail(self.world, name)

    def _await_mail(self, due):
        self.world.nodes.sleep(max(0, due - self.world.nodes.clock))
        report = self._type("salt-run corosync.watch_look")[0]
        if watch_duty.is_left_without_quorum(self.world, report):
            watch_duty.check_mail(self.world)

    # ---- the operator

    def type_unasked(self, arguments):
        if self.world.has_master:
            self._type(f"salt-run corosync.{arguments}")

    def announce_work(self, network):
        """Fail over with ``until=``, to the first layout without the network that exists."""
        name = pillar_edits.find_name(self.world, network)
        others = [other for other in self.world.pillar["nodes"]["pve1"]["addresses"] if other != name]
        self.troubled.add(network)
        self.has_announced_work = True
        for ending in ["", *(f"-via-{other}" for other in others)] if name and self.world.has_master else ():
            report = self._type(
                f"salt-run corosync.failover avoid-{name}{ending} until={WORK_HOURS}h why=work"
            )[0]
            if "layout-unknown" not in [item["code"] for item in report["findings"]]:
                return

    def repeat(self):
        if not self.last or not (self.last[1] or self.world.has_master):
            return
        line, consoles, after = self.last
        before = self._describe_result()
        try:
            self.expect("working")
            is_done = after == before and FAILOVER.search(line)
        except BrokenRule:
            is_done = False
        self._type(line, consoles)
        if is_done and not self.is_disturbed and before != self._describe_result():
            raise BrokenRule("restraint", f"{line} has changed something when it was repeated")

    def operate(self, who="operator"):
        """Type what status names, judge the cluster, and return the commands.

        A hasty operator asks status only if the last screen names no command. Any operator goes to the
        consoles that a console waits for.
        """
        typed = []
        visited = set()  # the consoles on which the last one was typed
        in_vain = None  # the command that has just changed nothing
        tested = set()  # the commands that have found a silent network down; their screens know more
        while True:
            screen = self.reports[-1] if typed and self.reports else {}
            is_followed = who != "operator" or screen.get("result") == "waiting" or in_vain in tested
            advice = self._read_advice(screen.get("verdict") if is_followed else None) or self._ask_status()
            if advice and advice == in_vain and self._can_know(advice[1]):
                raise BrokenRule("progress", f"{advice[0]} has just changed nothing, and is named again")
            if not advice or advice == in_vain:
                if len(typed) < MAX_COMMANDS and (stop := self._stop_minority()):
                    typed.append(stop)
                    continue
                break
            if advice[0] in typed[-1:] and not visited.issuperset(advice[1]):
                visited.update(advice[1])  # one command, typed on further consoles
            elif len(typed) < MAX_COMMANDS:
                typed.append(advice[0])
                visited = set(advice[1])
            else:
                break
            before = self._describe_cluster()
            self._type(*advice)
            # only the master knows that its run has died
            if advice[1] and "run-busy" in self._list_refusals():
                self.world.nodes.sleep(LOCK_TTL_S + 1)
                self._type(*advice)
            if self.is_disturbed:
                return typed
            if self._has_found_silent_network_down():
                tested.add(advice)
            elif (codes := self._list_refusals()) and self._can_know(advice[1]):
                raise BrokenRule("progress", f"{advice[0]} was named, and is refused: {', '.join(codes)}")
            in_vain = advice if before == self._describe_cluster() else None
        self.judge.require_writes("the operator")
        if self.world.has_master:
            self.world.type("salt-run corosync.fleet")
        self.expect("working")
        self.world.screen_judge.judge_advice()
        return typed

    def _stop_minority(self):
        """Stop Corosync if writes have stopped, and a note of status offers that; return the command."""
        for note in self.world.ask_status().get("also", ()) if self.judge.find_chance() else ():
            if STOP.fullmatch(line := note.strip()):
                self.log(f"  $ {line}")
                self.world.type(line)
                self.reports = []
                return line
            if line == "systemctl stop corosync":  # for the consoles of nodes that do not answer
                self.log(f"  $ {line}")
                for name in {*self.world.running} - {*self.world.present}:
                    self.world.nodes.service_stop(name, "corosync")
                self.world.settle()
                self.judge.accept_state()
                self.reports = []
                return line
        return None

    def _has_found_silent_network_down(self):
        """Return whether only the port test has refused a failover in an outage, on a routed network's cut.

        Status cannot tell that cut from a firewall, which would pass the link. That excuses one refusal, and
        not that the command is named again.
        """
        sim, running = self.world.sim, self.world.running
        is_outage = running not in sim.partitions() or any(map(sim.is_disturbed, running))
        if not (is_outage and self._list_refusals() == ["port-filtered"]):
            return False
        pairs = [*itertools.combinations(running, 2)]
        return not all(sim.alive(network, *pair) for network in sim.routed for pair in pairs)

    def _list_refusals(self):
        """Return the errors of the first screen that has refused the last command."""
        for report in self.reports:
            if report.get("result") == "refused":
                errors = {item["code"] for item in report["findings"] if item["severity"] == "error"}
                return sorted(errors) or ["without an error"]
        return []

    def expect(self, state):
        """Judge the cluster now, without an operator."""
        if state == "working":
            self.judge.check_quorum()
            self.judge.check_traffic()
        elif state == "restored":
            self.judge.check_return()
        elif state == "settled":
            if advice := self._read_advice(self.reports[0]["verdict"]):
                raise BrokenRule("progress", f"the run has done all, and names {advice[0]}")
        elif self.reports[0]["result"] != "refused":
            raise BrokenRule("no harm", "the command was not refused")

    def expect_link(self, network):
        if ("a link", network) not in self.judge.list_uses():
            raise BrokenRule("restraint", f"the link on {network} is gone")

    def _ask_status(self):
        """Return ``(command, consoles)`` that status names: on the master, else on the first console."""
        for console in [None] if self.world.has_master else self.world.running:
            if advice := self._ask_status_on([console]) or self._ask_status_on(self.remove_obstacle()):
                return advice
        return None

    def _ask_status_on(self, consoles):
        for console in consoles:
            line = "salt-call --local corosync.status" if console else "salt-run corosync.status"
            verdict = self._type(line, [console])[0].get("verdict") or {}
            if verdict.get("kind") == "busy":
                self.world.nodes.sleep(LOCK_TTL_S + 1)
                verdict = self._type(line, [console])[0]["verdict"]
            if advice := self._read_advice(verdict, console) or self._test_edit(verdict):
                return advice
        return None

    def _test_edit(self, verdict):
        """Type the probe that status wants before an edit; if it passes, return the advice that follows."""
        is_untested = verdict.get("kind") == "pillar-changed" and "corosync.probe" in verdict["command"]
        if not is_untested or self.held_edits or not self.world.has_master:
            return None
        if self._type(verdict["command"])[0]["retcode"]:
            return None
        notes = verdict["also"]
        return notes[notes.index(format_message("edit/if-tested")) + 1].strip(), ()

    def _read_advice(self, verdict, console=None):
        command = verdict and verdict["command"]
        if not command or ASKING.search(command) or self._is_for_later(verdict):
            return None
        is_repair = "move_primary" in command and "move_names" not in self.held_edits
        if self.held_edits and verdict["kind"] in EDIT_KINDS and not is_repair:
            return None
        if not self.world.has_master and not command.startswith("salt-call"):
            return None
        return command, tuple(verdict.get("on") or [console] if command.startswith("salt-call") else ())

    def _is_for_later(self, verdict):
        """Return whether a verdict says "repair the network, then type this", and the repair is to come."""
        sim = self.world.sim
        is_down = bool(sim.dead - {self.sequence.uncabled} or sim.losses or sim.size_limits or sim.flaps)
        awaited = verdict.get("after_repair") or ()
        if "failover" in verdict:  # nobody waits with that for a network that works
            pairs = [*itertools.combinations(self.world.running, 2)]
            networks = [find_network(self.world, name) or name for name in awaited]
            return not all(sim.is_steady(network, *pair) for network in networks for pair in pairs)
        return bool(awaited) and (is_down or (self.sequence.uncabled in awaited and not self.is_over))

    def _can_know(self, consoles):
        """Return whether any console can see what was typed on these: a network leads to each of them."""
        running = self.world.running
        pairs = itertools.product(running, consoles)
        return all(target in running and self.judge.list_connecting({node, target}) for node, target in pairs)

    def _type(self, line, consoles=()):
        uses = self.judge.list_uses()
        given_up = self._list_given_up(line)
        self.substitutes.update(SUBSTITUTE.findall(line))
        verdicts = [report.get("verdict") or {} for report in self.reports]
        applies_edit = any(row.get("kind") == "pillar-changed" and row["command"] == line for row in verdicts)
        could_write = write_time.can_majority_write(self.world.sim)
        # After a power cut, the watch must not act within the grace. HA's watchdog is not armed yet.
        must_wait = "watch_look" in line and watch_duty.is_booting(self.world) and not could_write
        with self.judge_preference(line), contextlib.nullcontext() if must_wait else self.judge.count():
            self.reports = self.world.type(line, consoles)
            self.log(f"  $ {line}" + "".join(f" @{name}" for name in consoles if name), self.reports)
        is_away = "apply nominal" in line and self.world.pillar["layout"] != "nominal"
        self.calm.check(is_automatic="watch_look" in line or (bool(FAILBACK.search(line)) and not is_away))
        if ASKING.search(line):
            return self.reports
        if "watch_look" not in line:
            if could_write and not (self.is_interrupted or self.is_watched or self.is_unseen):
                self.judge.require_writes(line)
            has_succeeded = not any(report.get("retcode") for report in self.reports)
            self.last = line, consoles, has_succeeded and self._describe_result()
        layouts = [(report.get("decision") or report).get("layout") or "" for report in self.reports]
        derived = DERIVED.fullmatch(layouts[0]) if layouts else None
        is_failover = "watch_look" in line or (FAILOVER.search(line) and not applies_edit)
        if derived and is_failover and not self.is_disturbed:
            self.judge.check_restraint(uses, self._list_asked(derived[1].split("+")) | given_up)
        is_reached = any(report.get("result") == "reached" for report in self.reports[-1:])
        if is_failover and is_reached and not self.is_disturbed:
            self.judge.check_rank(layouts[-1])
        if is_reached and not self.is_disturbed:
            lossy_links.check_fallback(self.world)
        return self.reports

    def _list_given_up(self, line):
        """Return the earlier substitutes, if a failover is unfinished, or announced work names another."""
        is_unfinished = self.last and not self.last[2]
        if is_unfinished or ("until=" in line and SUBSTITUTE.search(line)):
            return set(self.substitutes)
        return set()

    def _judge_screen(self, report):
        try:
            if not self.is_unseen:
                check_truth(self.world, report)
        except BrokenRule:
            self.log("  the screen", [report])
            raise

    def _list_asked(self, names):
        """Return the networks that a failover may leave: it names them, and they have been in trouble."""
        known = self.world.pillar["nodes"]["pve1"]["addresses"].keys()
        current = {network: pillar_edits.find_name(self.world, network) for network in self.troubled}
        has_unlisted = not known >= set(names)
        return {network for network, name in current.items() if name in names or (has_unlisted and not name)}

    def _describe_result(self):
        """Return what a failover leaves behind, and what it goes by besides the networks."""
        pillar = self.world.pillar
        return repr([sorted(self.judge.list_uses()), pillar["layouts"], pillar["nodes"], self.world.running])

    def _describe_cluster(self):
        nodes = self.world.nodes
        files = ("runs", "text", "local", "cluster", "hosts", "published", "etc_pve")
        daemons = [[getattr(daemon, key) for key in files] for daemon in self.world.sim.daemons.values()]
        return repr([daemons, nodes.certified, sorted(nodes.due), nodes.busy])


def play(sequence, log=lambda text, reports=(): None):
    """Play a sequence; return the :class:`BrokenRule`, or None. A crash breaks the rule of progress."""
    with build_world(sequence) as world:
        try:
            Player(world, sequence, log).play()
        except BrokenRule as broken:
            return broken
        except TwoSides as error:
            return BrokenRule("no harm", f"split brain: {error}")
        except Exception:
            return BrokenRule("progress", f"a crash\n{traceback.format_exc(limit=-4)}")
    return None


def shrink(sequence, broken):
    """Return a sequence that breaks the same rule and from which nothing can be left out, and how it does."""
    while True:
        for candidate in _list_simpler(sequence):
            result = play(candidate)
            if result and result.rule == broken.rule:
                sequence, broken = candidate, result
                break
        else:
            return sequence, broken


def _list_simpler(sequence):
    events = sequence.events
    for length in range(len(events) - 1):
        yield dataclasses.replace(sequence, events=events[:length])
    for place in reversed(range(len(events))):
        yield dataclasses.replace(sequence, events=events[:place] + events[place + 1 :])
    for option in ("routed", "uncabled"):
        if getattr(sequence, option):
            yield dataclasses.replace(sequence, **{option: ""})
