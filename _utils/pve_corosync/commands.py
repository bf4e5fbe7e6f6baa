"""Command lines that an operator copies, written for the place where they are typed. Pure."""

from __future__ import annotations

import contextlib
import contextvars
import json
import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from pve_corosync import timespec

#: the layout that ``corosync.failover`` goes to if it is given none.
FAILOVER = "degraded"
#: brings one node back to those with quorum. Without the argument, one that is back moves them all.
REJOIN = "corosync.apply rejoin=True"
#: the arguments of a planned failover.
PLANNED = ("until", "why")
#: the functions of the runner that are of one cluster, and take its name.
OF_ONE = (
    "apply confirm device failback failover move_primary plan probe ready reboot rebuild reload_services"
    " remove replicate restart status update_certs verify watch watch_look"
).split()
#: what both a shell and Salt, which reads an argument as YAML, take for the text that it is.
_PLAIN = re.compile(r"[A-Za-z][A-Za-z0-9_.+-]*(?:,[A-Za-z][A-Za-z0-9_.-]*)*|[1-9][0-9]{0,17}")
_WORDS = re.compile(r"[A-Za-z][A-Za-z0-9_.-]*(?: [A-Za-z0-9][A-Za-z0-9_.-]*)+")
_YAML_WORDS = ("true", "false", "yes", "no", "on", "off", "null", "y", "n", "none")


def typed(text: Any) -> str:
    """Return a name, of a layout or a cluster, as it stands in a command line."""
    text = str(text)
    if _PLAIN.fullmatch(text) and text.lower() not in _YAML_WORDS:
        return text
    if _WORDS.fullmatch(text):
        return f"'{text}'"
    # Salt reads nothing as YAML that has a # in it
    return quoted(text).replace("#", r"\u0023")


def quoted(value: Any) -> str:
    """Return a value as JSON in single quotes, with none inside."""
    # Salt refuses the \ud83d that json.dumps makes of an emoji
    text = json.dumps(value, ensure_ascii=False).replace("'", r"\u0027")
    return f"'{text}'"


# ---- on the master -----------------------------------------------------------------------------------------


@dataclass(frozen=True)
class _Reader:
    """Who reads a report, as far as it matters for the commands in it."""

    #: the cluster as the operator named it, since the master may have several.
    cluster: str | None = None
    #: the command line, if that is an orchestration: it takes arguments in its pillar.
    orchestration: str = ""
    #: the command line, whatever it is.
    line: str = ""


_READER = contextvars.ContextVar("reader", default=_Reader())


@contextlib.contextmanager
def for_cluster(name: str | None, orchestration: str = "", line: str = "") -> Iterator[None]:
    """Have all commands that are written in this context be about a cluster.

    :param name: None if the master has one only.
    :param orchestration: the command line that was typed, if it is one. :param line: any other one.
    """
    token = _READER.set(_Reader(name, orchestration, orchestration or line))
    try:
        yield
    finally:
        _READER.reset(token)


def salt_run(call: str) -> str:
    """Return the command line that calls a function of a runner."""
    cluster = _READER.get().cluster
    function = call.split()[0].removeprefix("corosync.")
    named = f" cluster={typed(cluster)}" if cluster and function in OF_ONE else ""
    return f"salt-run {call}{named}"


def argument(name: str, *values: str) -> str:
    """Return what is to be added to the command that was typed: ``skip=pve3``."""
    if _READER.get().orchestration:
        return f"pillar={quoted({name: values[0] if name == 'cluster' else values})}"
    return f"{name}={','.join(map(typed, values))}"


def go_on(command: str) -> str:
    """Return the command line that goes on with work: the one that was typed, which has all its arguments.

    :param command: if nobody typed one.
    """
    return _READER.get().line or command


def do_it(command: str) -> str:
    """Return the command line that does what was only shown: the orchestration that showed it, or this."""
    return _READER.get().orchestration or command


def call(
    function: str,
    subject: str = "",
    skip: Iterable[str] = (),
    force: Iterable[str] = (),
    strategy: str = "live",
    until: float | None = None,
    why: str | None = None,
) -> str:
    """Return a function of this project with its arguments, as Salt takes them from any command line.

    :param subject: a layout, or a node.
    """
    words = [f"corosync.{function}"]
    if subject:
        words.append(typed(subject))
    if skip:
        words.append(f"skip={','.join(skip)}")
    if force:
        words.append(f"force={','.join(force)}")
    if strategy != "live":
        words.append(f"strategy={strategy}")
    if until:
        words.append(f"until={timespec.typed(until)}")
    if why:
        words.append(f"why={typed(why)}")
    return " ".join(words)


def command(function: str, subject: str = "", *args: Any, **how: Any) -> str:
    """Return the command line that calls a function of the runner; arguments are those of :func:`call`."""
    return salt_run(call(function, subject, *args, **how))


def to_layout(layout: str, wanted: str, start: bool = False, **how: Any) -> str:
    """Return the command line that takes a cluster to a layout, with everything that follows its links.

    :param wanted: the layout that the pillar wants.
    :param start: ``corosync.restart``, which starts corosync on nodes on which it is stopped.
    :param how: as for :func:`call`; ``until`` and ``why`` are those of a planned failover.
    """
    if start:
        return command("restart", layout, **_without(how, "strategy", *PLANNED))
    if layout == wanted != FAILOVER:
        return command("failback", **_without(how, *PLANNED))
    return command("failover", "" if layout == FAILOVER else layout, **how)


def _without(how: dict[str, Any], *names: str) -> dict[str, Any]:
    return {key: value for key, value in how.items() if key not in names}


def next_commands(layout: str, in_force_before: Iterable[str], **how: Any) -> list[str]:
    """Return how to go on, to look, and to go back, after a run to a layout that stopped half way.

    :param how: as for :func:`call`.
    """
    lines = [f"go on:   {go_on(command('apply', layout, **how))}", f"look:    {command('status')}"]
    if back := [name for name in in_force_before if name != layout]:
        lines.append(f"go back: {command('apply', back[0], **_without(how, *PLANNED))}")
    return lines


# ---- for nodes ---------------------------------------------------------------------------------------------


def salt(minions: Iterable[str], call: str, program: str = "salt") -> str:
    """Return the command line that calls a function on minions."""
    ids = list(minions)
    return f"{program} {'-L ' if len(ids) > 1 else ''}{shlex.quote(','.join(ids))} {call}"


@dataclass(frozen=True)
class Console:
    """A node's own console, or a master that asks its nodes by salt-ssh."""

    own: str = ""
    #: ``(node, minion id)`` of the whole cluster, as salt-ssh names them; none on a console.
    minions: tuple[tuple[str, str], ...] = ()

    @property
    def over_ssh(self) -> bool:
        """Whether the report is read on a master that asks by salt-ssh."""
        return bool(self.minions)

    def command(self, call: str, nodes: Iterable[str] = ()) -> str:
        """Return the command line that calls a function on nodes, default this one; on a console it is typed
        on each of them."""
        if not self.over_ssh:
            return f"salt-call --local {call}"
        ids = dict(self.minions)
        return salt([ids.get(node, node) for node in nodes or [self.own]], call, "salt-ssh")

    def place(self, nodes: Iterable[str]) -> list[str]:
        """Return the nodes on whose consoles such a command is typed; none if it is typed here."""
        return [] if self.over_ssh else list(nodes)
