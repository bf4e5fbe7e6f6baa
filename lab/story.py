"""The demo: the vRack of a cluster fails, and the cluster fails over to the public network and back.

lab/demo plays it, and tests/lab/failover/test_story.py plays it and looks behind it. Everything that is
typed in it is in docs/runbook.md, or leads to what is.
"""

from __future__ import annotations

import argparse
import itertools
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Protocol

from lab import base, host
from lab.cluster import Lab
from lab.patience import patient
from lab.runbook import commands
from lab.shell import LabError, wait_for
from lab.state import MASTER, Record

WIDTH = 100
PLOT = """\
Two Proxmox VE nodes form a cluster over one private network, the vRack. When it fails, they lose
quorum, /etc/pve becomes read-only, and replication stops. One command fails over to the public
network, and another fails back. Each command is shown after `master#`, with its output below."""
#: Salt's own log, which is no progress.
LOG = re.compile(r"\[")


class Stage(Protocol):
    """What the story needs of a lab; lab.cluster.Lab and lab.simulated.Lab have it."""

    #: names of the nodes
    nodes: list[str]

    @property
    def about(self) -> str:
        """One sentence: what is real here, and what is not."""

    def up(self, stay: bool = False) -> None:
        """Start everything; see lab.cluster.Lab."""

    def down(self) -> None:
        """Leave nothing behind, also of what was never whole."""

    def command(self, name: str, argv: list[str]) -> list[str]:
        """Return the command of this machine that runs a program on the master."""

    def cut(self, network: str) -> None:
        """Take the cable of a network out of all nodes."""

    def heal(self) -> None:
        """Plug all cables in again."""

    def quorate(self, node: str) -> bool:
        """Tell whether a node has quorum."""

    def writable(self, node: str) -> bool:
        """Tell whether a write to /etc/pve of a node goes through."""

    def connected(self, node: str) -> bool:
        """Tell whether a node has every link to every other node."""


class Story:
    """Plays the acts on one lab, prints each as it happens, and keeps the time that it took."""

    def __init__(self, lab: Stage, stay: bool = False) -> None:
        self.lab, self.stay = lab, stay
        self.times: list[tuple[str, float]] = []

    @contextmanager
    def act(self, title: str, seconds: int) -> Iterator[None]:
        """Print a heading, with the seconds that the block takes on a quiet machine, then what it took."""
        print(f"\n{len(self.times) + 1}. {title} (about {seconds} s)\n{'-' * WIDTH}", flush=True)
        begin = time.monotonic()
        try:
            yield
        finally:
            self.times.append((title, time.monotonic() - begin))
            print(f"{'(' + format(self.times[-1][1], '.1f') + ' s)':>{WIDTH}}", flush=True)

    def opens(self, why: str = "") -> None:
        """Say on what it is played, and why not on something better, and what will be seen."""
        print(f"{self.lab.about}{why}\n\n{PLOT}", flush=True)

    def play(self) -> bool:
        """Play all acts; returns True when both checklists were green."""
        self.boots()
        self.is_well()
        self.loses_the_vrack()
        self.fails_over()
        there, _ = self.proves("degraded")
        self.has_the_vrack_again()
        self.fails_back()
        home, _ = self.proves("nominal")
        return there == home == 0

    # -- the acts ------------------------------------------------------------------------------------------

    def boots(self) -> None:
        """The lab comes up."""
        with self.act("Start two Proxmox VE nodes and a Salt master", 30):
            self.lab.up(self.stay)

    def is_well(self) -> tuple[int, str]:
        """One link, over the vRack."""
        with self.act("The cluster is healthy, with its only Corosync link on the vRack", 3):
            return self.types("salt-run corosync.status")

    def loses_the_vrack(self) -> tuple[int, str]:
        """The cable is out; the quorum goes, and with it /etc/pve."""
        lab = self.lab
        with self.act("The vRack fails", 10):
            begin = time.monotonic()
            lab.cut("vrack")
            print("The vRack cables of both nodes are unplugged.", flush=True)
            wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 60, what="the nodes to lose quorum")
            wait_for(lambda: not any(map(lab.writable, lab.nodes)), 60, what="/etc/pve to be read-only")
            lost = time.monotonic() - begin
            print(f"After {lost:.0f} s, no node has quorum, and /etc/pve is read-only.\n", flush=True)
            return self.types("salt-run corosync.status")

    def fails_over(self) -> tuple[int, str]:
        """The one command."""
        with self.act("Fail over to the public network with one command", 30):
            return self.types(*commands("Quorum lost"))

    def proves(self, layout: str) -> tuple[int, str]:
        """The exit checklist."""
        with self.act(f"Verify the layout {layout}", 5):
            return self.types(f"salt-run corosync.verify {layout} full=True")

    def has_the_vrack_again(self) -> None:
        """The cable is in again."""
        lab = self.lab
        with self.act("The vRack is repaired", 2):
            lab.heal()
            print("Both cables are plugged in again.", flush=True)
            wait_for(lambda: all(map(lab.connected, lab.nodes)), 60, what="all links to be connected")
            print("The vRack's link is up on both nodes, and the cluster stays failed over.", flush=True)

    def fails_back(self) -> tuple[int, str]:
        """The other command."""
        with self.act("Fail back to the vRack without losing quorum", 30):
            return self.types(commands("Network down with quorum")[1])

    # -- what they are made of -----------------------------------------------------------------------------

    def types(self, line: str) -> tuple[int, str]:
        """Type a command on the master, and print what it says as it comes.

        Returns the exit code and the text: the report, then what was said before it.
        """
        print(f"{MASTER}# {line}", flush=True)
        code, report, progress = self._run(shlex.split(line))
        for row in [*([""] if progress else []), *report.rstrip().splitlines(), f"(exit code {code})"]:
            print(f"  {row}".rstrip(), flush=True)
        return code, "\n".join([report, *progress])

    def _run(self, argv: list[str]) -> tuple[int, str, list[str]]:
        """Run a program on the master, print its standard error as it comes.

        Returns the exit code, its output, and the lines of that error.
        """
        progress = []
        with tempfile.TemporaryFile("w+", encoding="utf-8") as out:
            child = subprocess.Popen(
                self.lab.command(MASTER, argv),
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.PIPE,
                text=True,
                errors="replace",
                start_new_session=True,
            )
            deadline = threading.Timer(patient(300), os.killpg, (child.pid, signal.SIGKILL))
            deadline.start()
            try:
                for line in child.stderr or ():
                    if line.strip() and not LOG.match(line):
                        progress.append(line.rstrip())
                        print(f"  {progress[-1]}", flush=True)
                child.wait()
            finally:
                deadline.cancel()
                if child.poll() is None:
                    os.killpg(child.pid, signal.SIGKILL)
            out.seek(0)
            return child.returncode, out.read(), progress

    def summary(self) -> None:
        """Print how long each act took."""
        print(f"\n{'=' * WIDTH}")
        for title, seconds in [*self.times, ("Total", sum(seconds for _, seconds in self.times))]:
            print(f"{title:<{WIDTH - 10}}{seconds:>8.1f} s")


def free(name: str) -> str:
    """Return a name that no lab has: this one, or with a number behind it."""
    names = (f"{name}-{number}" if number > 1 else name for number in itertools.count(1))
    return next(name for name in names if not Record(name).exists())


def stage(name: str, suite: str) -> tuple[Stage, str]:
    """Return a lab to play on, or simulated nodes and why this machine can run no lab."""
    try:
        host.prepare()
    except LabError as error:
        from lab import simulated

        return simulated.Lab(), f" This machine cannot run real nodes: {error}."
    return Lab(free(name), suite, short_names=True), ""


def main(argv: list[str] | None = None) -> int:
    """Play the demonstration and clean up; exit code 0 only when both checklists were green."""
    top = argparse.ArgumentParser(prog="lab/demo", description=__doc__.partition("\n")[0])
    top.add_argument(
        "--suite",
        choices=base.SUITES,
        default=base.SUITES[0],
        help="the nodes' Debian release. trixie: Corosync 3.1.9, Salt 3008; bookworm: 3.1.7, 3006",
    )
    top.add_argument("--name", default="demo", help="the lab's name; a number is added if it is taken")
    top.add_argument("--keep", action="store_true", help="leave the lab running at the end")
    args = top.parse_args(argv)
    lab, why = stage(args.name, args.suite)
    story, green = Story(lab, args.keep), False
    story.opens(why)
    try:
        green = story.play()
    except LabError as error:
        print(f"\nlab/demo: {error}", file=sys.stderr)
    except KeyboardInterrupt:
        print("\nlab/demo: interrupted", file=sys.stderr)
    finally:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # nothing may break the cleaning up
        if not args.keep:
            lab.down()
        story.summary()
    return 0 if green else 1
