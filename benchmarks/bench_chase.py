"""``tests/bench chase``: seeded faults, each on the network that Corosync then sends on, under the watch.

The faults come in pairs of the same kind. The first hits an idle cluster. The second comes in a drawn phase
of the failover that follows, or of the failback after the repair. Each pair starts from the same cluster, so
that two checkouts meet the same situations, and no relapse prolongs the wait for a later failback.
"""

import contextlib
import itertools
import json
import os
import random
import statistics
import time
from typing import NamedTuple

from lab.cluster import LabError
from lab.host import REPO
from lab.stability import StabilityMonitor
from tests.support.chased_lab import ChasedLab, Fault

KINDS = ("cut", "loss", "size")
PHASES = ("links", "primary network", "certificates", "services", "replication", "exit checklist")
#: a wait for the watch ends after so many seconds; the fault is then reported as it stands.
LIMIT_S = 150
#: an outage is over when every node has written in each of the last so many seconds.
STEADY_S = 4


class Pair(NamedTuple):
    """A fault on an idle cluster, and when it comes again."""

    fault: Fault
    run: str  #: ``failover`` or ``failback``
    phase: str
    delay_s: float  #: from the beginning of that phase
    repair_s: float  #: from the second fault of a failover to the repair of the first


def draw_pairs(seed, count, kinds=KINDS):
    """Return pairs that use up the kinds, runs and phases in turn, so that a few already cover them."""
    dice = random.Random(seed)

    def deal(cards):
        while True:
            yield from dice.sample(cards, len(cards))

    pairs = []
    for _number, kind, run, phase in zip(range(count), *map(deal, (kinds, ("failover", "failback"), PHASES))):
        values = {"cut": [0], "loss": range(10, 61, 10), "size": (1000, 1280, 1400, 1450)}[kind]
        fault = Fault(kind, dice.choice(values), dice.choice([None, None, None, "pve1", "pve2", "pve3"]))
        pairs.append(Pair(fault, run, phase, dice.uniform(0, 1), dice.uniform(0, 30)))
    return pairs


class Chase:
    """One pair of faults on a lab."""

    def __init__(self, lab, monitor, pair):
        self.lab = lab
        self.monitor = monitor
        self.pair = pair
        self.rows = []
        self.repairs = {}  #: ``{network: when it is due}``

    def play(self):
        """Return a row for each of the two faults."""
        lab, pair = self.lab, self.pair
        first = self._inject()
        if pair.run == "failback":
            self._wait(self._is_over)
            if (last := lab.read_watch().get("last")) and last["ok"] and len(runs := lab.read_runs()) == 1:
                first["whole_s"] = last["time"] - runs[0][0]["time"]
            first["until"] = time.time()
            lab.repair(first["network"])
        known = len(lab.read_runs()) if pair.run == "failback" else 0
        self._wait(lambda: self._has_phase_begun(known))
        time.sleep(pair.delay_s)
        second = self._inject(pair.run)
        first.setdefault("until", second["at"])
        if pair.run == "failover":
            self.repairs[first["network"]] = second["at"] + pair.repair_s
        second["is_over"] = self._wait(self._is_over)
        second["until"] = time.time()
        return [self._measure(row) for row in self.rows]

    def _inject(self, run=""):
        phase = self._find_phase()
        network = self._find_carrier()
        self.lab.inject(network, self.pair.fault)
        row = {"kind": self.pair.fault.kind, "fault": self.pair.fault.describe(), "network": network}
        self.rows.append(row | {"during": phase and f"{run}: {phase}", "at": time.time()})
        return self.rows[-1]

    def _find_carrier(self):
        """Return the network that Corosync sends on; one with a fault has been cut or blocked by then."""
        networks = self.lab.list_networks_by_rank()
        return next((name for name in networks if name not in self.lab.faulty), networks[0])

    def _find_phase(self):
        """Return the phase of the run that is under way; "" without one."""
        runs = self.lab.read_runs()
        if not runs or runs[-1][0]["time"] < (self.lab.read_watch().get("last") or {"time": 0})["time"]:
            return ""
        return list_phases(runs[-1])[-1]

    def _has_phase_begun(self, known_runs):
        """Return whether a new run has changed something, has ended the outage, and has reached the phase."""
        rows = [row for run in self.lab.read_runs()[known_runs:] for row in run]
        steps = [row["time"] for row in rows if row["event"] == "step 1 ended"]
        if not steps or not all(writes and writes[-1] > steps[0] for writes in self.monitor.writes.values()):
            return False
        later = {"backup link", *PHASES[PHASES.index(self.pair.phase) :]}
        return not later.isdisjoint(list_phases(rows)) or not self._find_phase()

    def _is_over(self):
        since = time.time() - STEADY_S
        has_left = self.lab.list_networks_by_rank()[0] not in self.lab.faulty
        if not has_left or since < self.rows[-1]["at"] or self._find_phase():
            return False
        return all(self.monitor.find_longest_gap(node, since) < 2 for node in self.lab.nodes)

    def _wait(self, is_reached):
        end = time.time() + LIMIT_S
        while time.time() < end and not is_reached():
            for network in [name for name, due in self.repairs.items() if due <= time.time()]:
                self.lab.repair(network)
                del self.repairs[network]
            time.sleep(0.25)
        return time.time() < end

    def _measure(self, row):
        at, until = row["at"], row["until"]
        gaps = []
        for writes in self.monitor.writes.values():
            moments = [at, *(moment for moment in writes if at < moment < until), until]
            gaps += [end - begin for begin, end in itertools.pairwise(moments)]
        events = [event for run in self.lab.read_runs() for event in run if at < event["time"] < until]
        planned = itertools.dropwhile(lambda event: event["event"] != "planned", events)
        change = next((event["time"] for event in planned if event["event"] == "step 1 begun"), None)
        joins = [moment for moments in self.lab.list_whole_memberships(at) for moment in moments]
        quorum = max((moment for moment in joins if moment < until), default=None)
        times = {"change_s": change and change - at, "quorum_s": quorum and quorum - at}
        return row | times | {"gap_s": max(gaps)}


def list_phases(journal):
    return [row.get("phase") or PHASES[0] for row in journal if row["event"] == "begun"]


def print_profile(lab, since, notes=()):
    """Print the master's jobs and the journals' events, with the seconds since a fault.

    :param notes: ``(time, text)`` of further lines.
    """
    lines = [(begin, f"{name}: {end - begin:.2f} s") for begin, end, name in lab.list_jobs(since)]
    for row in itertools.chain.from_iterable(lab.read_runs()):
        detail = row.get("summary") or row.get("text") or row.get("phase") or ""
        lines.append((row["time"], f"-- {row['event']} {detail}"[:110]))
    for moment, text in sorted([*lines, *notes]):
        if moment >= since:
            print(f"{moment - since:10.2f}  {text}")


# -- the tables

HEADER = f"{'':<4}{'fault':<18}{'on':<8}{'during':<27}{'no write':>9}{'change':>9}{'quorum':>9}{'run':>9}"


def format_seconds(seconds):
    return f"{'-':>9}" if seconds is None else f"{seconds:>7.1f} s"


def format_row(row):
    times = "".join(format_seconds(row.get(key)) for key in ("gap_s", "change_s", "quorum_s", "whole_s"))
    note = "" if row.get("is_over", True) else f"  not ended within {LIMIT_S} s"
    return f"{row['side']:<4}{row['fault']:<18}{row['network']:<8}{row['during'] or '-':<27}{times}{note}"


def list_figures(rows):
    """Return ``{title: seconds of each fault that counts}`` of one checkout's rows."""
    idle, again = rows[::2], rows[1::2]
    figures = {
        "no write, idle cluster": [row["gap_s"] for row in idle],
        "no write, during a run": [row["gap_s"] for row in again if row["during"]],
        "during a run less idle": [
            two["gap_s"] - one["gap_s"] for one, two in zip(idle, again) if two["during"]
        ],
        "loss or limit to first change": [row["change_s"] for row in idle if row["kind"] != "cut"],
        "clean cut to quorum": [row["quorum_s"] for row in idle if row["kind"] == "cut"],
        "whole failover": [row.get("whole_s") for row in idle],
    }
    return {title: [value for value in values if value is not None] for title, values in figures.items()}


def print_figures(rows):
    sides = {side: [row for row in rows if row["side"] == side] for side in ("old", "new")}
    figures = {side: list_figures(own) for side, own in sides.items() if own}
    print(f"\n{'':<30}" + "".join(f"{side + ': n':>8}{'median':>9}{'worst':>9}" for side in figures))
    for title in next(iter(figures.values())):
        line, medians = f"{title:<30}", []
        for values in (own[title] for own in figures.values()):
            medians.append(statistics.median(values) if values else None)
            line += (
                f"{len(values):>8}{format_seconds(medians[-1])}{format_seconds(max(values, default=None))}"
            )
        has_ratio = len(medians) == 2 and all(medians) and " less " not in title
        print(line + (f"  ratio {medians[1] / medians[0]:.2f}" if has_ratio else ""))


def print_stored(paths):
    """Print the rows of earlier runs, and their figures."""
    rows = [json.loads(line) for path in paths for line in path.read_text().splitlines()]
    if not rows:
        raise LabError(f"there are no rows in {', '.join(map(str, paths))}")
    print(HEADER, *map(format_row, rows), sep="\n")
    print_figures(rows)


def chase_checkouts(other, pairs, suite, only=None, store=None, profile=False):
    """Play the pairs on another checkout, if there is one, and on this one in turn; print the figures.

    :param only: ``old`` or ``new``, to play just that. :param store: the file to which rows are added.
    """
    checkouts = {"old": other, "new": REPO}
    rows = []
    with contextlib.ExitStack() as stack:
        labs = {
            side: stack.enter_context(ChasedLab(f"{side}{os.getpid()}", suite, checkout))
            for side, checkout in checkouts.items()
            if checkout and only in (None, side)
        }
        print(HEADER, flush=True)
        for number, pair in enumerate(pairs, 1):
            for side, lab in labs.items():
                lab.await_watch()
                with StabilityMonitor(lab) as monitor:
                    played = [row | {"side": side} for row in Chase(lab, monitor, pair).play()]
                rows += played
                print(*map(format_row, played), sep="\n", flush=True)
                if store:
                    with store.open("a") as file:
                        file.writelines(f"{json.dumps(row)}\n" for row in played)
                if profile:
                    print_profile(lab, played[0]["at"])
                if number < len(pairs) or len(labs) > 1 and side == "old":
                    lab.start_over()
    print_figures(rows)
