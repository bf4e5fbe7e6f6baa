"""Command lines for the operator to copy, in the form that works where they are typed. Pure."""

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

#: the name of the usual failover layout. ``corosync.failover`` without a layout prefers it, but may choose
#: another, as when this layout would not end the outage.
FAILOVER = "degraded"
#: the call that rejoins one node to the nodes with quorum. Without ``rejoin=True``, the same call on a node
#: that has already rejoined would change the links of the whole cluster.
REJOIN = "corosync.apply rejoin=True"
#: the Salt function that gives a minion the code that the master serves.
SYNC = "saltutil.sync_all"
#: whether this code runs from the installed Python package. The master can then run it even if its file
#: server does not serve the code to the minions.
IS_PACKAGE = __file__.endswith("/saltext/pve_corosync/sls/_utils/pve_corosync/commands.py")
#: the names of the arguments of a planned failover. They are dropped from the failback, restart and rollback
#: commands that a report suggests.
PLANNED = ("until", "why")
#: the runner functions that act on one cluster and accept its name.
CLUSTER_FUNCTIONS = (
    "apply confirm device failback failover move_primary plan probe ready reboot rebuild reload_services"
    " recover remove replicate restart status update_certs verify watch watch_look"
).split()
#: text that needs no quoting, either for a shell or for Salt, which parses arguments as YAML.
_PLAIN = re.compile(r"[A-Za-z][A-Za-z0-9_.+-]*(?:,[A-Za-z][A-Za-z0-9_.-]*)*|[1-9][0-9]{0,17}")
_WORDS = re.compile(r"[A-Za-z][A-Za-z0-9_.-]*(?: [A-Za-z0-9][A-Za-z0-9_.-]*)+")
_YAML_KEYWORDS = ("true", "false", "yes", "no", "on", "off", "null", "y", "n", "none")


def quote_name(text: Any) -> str:
    """Return a name, such as a layout's or a cluster's, quoted for a command line."""
    text = str(text)
    if _PLAIN.fullmatch(text) and text.lower() not in _YAML_KEYWORDS:
        return text
    if _WORDS.fullmatch(text):
        return f"'{text}'"
    # Escape each #, because Salt does not parse an argument as YAML if it contains that character.
    return quote_json(text).replace("#", r"\u0023")


def quote_json(value: Any) -> str:
    """Return a value as JSON in single quotes, with any single quote inside escaped."""
    # Keep non-ASCII characters unescaped: Salt refuses the \ud83d that json.dumps would make of an emoji.
    text = json.dumps(value, ensure_ascii=False).replace("'", r"\u0027")
    return f"'{text}'"


# ---- on the master -----------------------------------------------------------------------------------------


@dataclass(frozen=True)
class _CommandContext:
    """How the operator has called the current command. The commands in its report are written to match."""

    #: the cluster as the operator named it, since the master may have several. If None, the suggested
    #: commands have no ``cluster=``.
    cluster: str | None = None
    #: the typed command line if it is an orchestration, which takes its arguments as pillar data.
    orchestration: str = ""
    #: the typed command line, of any kind.
    line: str = ""
    #: the environment that serves this code to the master, unless it is Salt's default.
    saltenv: str = ""


_CONTEXT = contextvars.ContextVar("reader", default=_CommandContext())


@contextlib.contextmanager
def for_cluster(
    name: str | None, orchestration: str = "", line: str = "", saltenv: str = ""
) -> Iterator[None]:
    """Make all commands that are built in this context refer to a cluster.

    :param name: The cluster's name, or None if the master has only one cluster.
    :param orchestration: The command line that the operator typed, if it starts an orchestration.
    :param line: The command line that the operator typed, if it starts no orchestration.
    :param saltenv: The Salt environment that serves this code; "" for ``base``.
    """
    token = _CONTEXT.set(_CommandContext(name, orchestration, orchestration or line, saltenv))
    try:
        yield
    finally:
        _CONTEXT.reset(token)


def salt_run(call: str) -> str:
    """Return the command line that calls a function of a runner."""
    # If another Salt environment serves this code, name it in a sync: a sync from ``base`` would remove the
    # code.
    if call == SYNC and (saltenv := _CONTEXT.get().saltenv):
        return f"salt-run {call} saltenv={quote_name(saltenv)}"
    cluster = _CONTEXT.get().cluster
    function = call.split()[0].removeprefix("corosync.")
    cluster_argument = f" cluster={quote_name(cluster)}" if cluster and function in CLUSTER_FUNCTIONS else ""
    return f"salt-run {call}{cluster_argument}"


def argument(name: str, *values: str) -> str:
    """Return an argument to append to the typed command, such as ``skip=pve3``.

    If the typed command is an orchestration, the argument has the form ``pillar='{…}'``.
    """
    values = tuple(dict.fromkeys(values))
    if _CONTEXT.get().orchestration:
        return f"pillar={quote_json({name: values[0] if name == 'cluster' else values})}"
    return f"{name}={','.join(map(quote_name, values))}"


def format_resume(command: str) -> str:
    """Return the command line that resumes a run: the line that the operator typed, with all its arguments.

    :param command: The command line to return if no typed line is known.
    """
    return _CONTEXT.get().line or command


def format_apply(command: str) -> str:
    """Return the command line that makes the change which a preview has shown.

    That is the typed line if the operator has started an orchestration, and otherwise ``command``.
    """
    return _CONTEXT.get().orchestration or command


def call(
    function: str,
    subject: str = "",
    skip: Iterable[str] = (),
    force: Iterable[str] = (),
    strategy: str = "live",
    until: float | None = None,
    why: str | None = None,
) -> str:
    """Return a function of this project with its arguments, in the form that any Salt command accepts.

    :param subject: The function's positional argument: the name of a layout or of a node.
    """
    parts = [f"corosync.{function}"]
    if subject:
        parts.append(quote_name(subject))
    if skip:
        parts.append(f"skip={','.join(skip)}")
    if force:
        parts.append(f"force={','.join(force)}")
    if strategy != "live":
        parts.append(f"strategy={strategy}")
    if until:
        parts.append(f"until={timespec.format_argument(until)}")
    if why:
        parts.append(f"why={quote_name(why)}")
    return " ".join(parts)


def command(function: str, subject: str = "", *args: Any, **options: Any) -> str:
    """Return the command line that calls a function of the runner; arguments are those of :func:`call`."""
    return salt_run(call(function, subject, *args, **options))


def to_layout(layout: str, wanted: str, start: bool = False, **options: Any) -> str:
    """Return the command line that moves a cluster to a layout, including the phases after the links.

    :param wanted: the pillar's layout.
    :param start: use ``corosync.restart``, which starts corosync on nodes where it is stopped.
    :param options: as for :func:`call`; ``until`` and ``why`` apply only to a planned failover.
    """
    if start:
        return command("restart", layout, **_without(options, "strategy", *PLANNED))
    if layout == wanted != FAILOVER:
        return command("failback", **_without(options, *PLANNED))
    # Omit the layout ``degraded`` from the command, because it is the default. But name it if it is the
    # pillar's layout: a failover without a layout would not move there as long as the active layout works.
    return command("failover", "" if layout == FAILOVER != wanted else layout, **options)


def _without(options: dict[str, Any], *names: str) -> dict[str, Any]:
    return {key: value for key, value in options.items() if key not in names}


def next_commands(layout: str, previous_layouts: Iterable[str], **options: Any) -> list[str]:
    """Return the commands to resume, check and roll back a run that stopped halfway.

    :param options: as for :func:`call`.
    """
    lines = [
        f"go on:   {format_resume(command('apply', layout, **options))}",
        f"look:    {command('status')}",
    ]
    if rollback_layouts := [name for name in previous_layouts if name != layout]:
        lines.append(f"go back: {command('apply', rollback_layouts[0], **_without(options, *PLANNED))}")
    return lines


# ---- for nodes ---------------------------------------------------------------------------------------------


def call_move(layout: str, wanted: str, **options: Any) -> str:
    """Return the call with which a node moves the links and the node names to a layout.

    A failover names its layout, because each node would otherwise choose by its own view of the networks.

    :param wanted: the pillar's layout.
    :param options: as for :func:`call`.
    """
    return (
        call("failback", **options) if layout == wanted != FAILOVER else call("failover", layout, **options)
    )


def salt(minions: Iterable[str], call: str, program: str = "salt") -> str:
    """Return the command line that calls a function on minions."""
    ids = list(minions)
    return f"{program} {'-L ' if len(ids) > 1 else ''}{shlex.quote(','.join(ids))} {call}"


@dataclass(frozen=True)
class Console:
    """The place where masterless commands are typed: a node's console, or a master that uses salt-ssh."""

    node: str = ""
    #: ``(node, minion id)`` of the whole cluster, as salt-ssh names them; empty on a console.
    minions: tuple[tuple[str, str], ...] = ()
    #: whether the typed command also moves the node names, as the command that repeats it then must.
    moves_names: bool = False

    @property
    def over_ssh(self) -> bool:
        """Whether the report is read on a master that uses salt-ssh."""
        return bool(self.minions)

    def command(self, call: str, nodes: Iterable[str] = ()) -> str:
        """Return the command line that calls a function on nodes, by default this one.

        Without salt-ssh, it must be typed on each node's console.
        """
        if not self.over_ssh:
            return f"salt-call --local {call}"
        ids = dict(self.minions)
        return salt([ids.get(node, node) for node in nodes or [self.node]], call, "salt-ssh")

    def list_consoles(self, nodes: Iterable[str]) -> list[str]:
        """Return the nodes on whose consoles the command must be typed; none with salt-ssh."""
        return [] if self.over_ssh else list(nodes)
