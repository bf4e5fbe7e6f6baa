"""The message catalogs: the texts of findings and screens, one file for each subject.

A message has two lines, with the data of the finding in braces::

    address-gone | link {link} ({network}): {node} has lost {value}
        -> on {node}: ip -br address

``code/variant`` is the message for one variant of a code; a missing line falls back to the code's. A key that
is not a code is a fragment for use in other messages. ``{nodes}`` joins a list with commas, and a list of
lists with slashes. ``{nodes:and}`` gives ``pve1 and pve2``, ``{nodes:/}`` and ``{nodes:;}`` use another
separator, and ``{nodes:is|are}`` selects the singular or the plural. ``{seconds:duration}`` gives
``1 h 30 min``.

Commands for the master are fields too, and may contain other fields::

    {salt-run:corosync.apply {layout}}    a command; it names the cluster if the master has several
    {add:skip={node}}                     an argument to append to the typed command
    {go-on:{command}}                     the command that resumes a run: the typed one, if any
    {sync:{minion}}                       how minions get this project's code

In any other command, such as ``pvesm free {volume}``, a field's value is quoted for the shell, because it may
come from a node's file or from an error. If the template already has single quotes around the field, only the
single quotes in the value are escaped. A command is recognized by its first word, one of :data:`PROGRAMS`.
"""

from __future__ import annotations

import importlib
import math
import pkgutil
import re
import shlex
import string
from collections.abc import Collection, Iterable, Sequence
from typing import Any

from pve_corosync import commands, timespec
from pve_corosync.texts import clean

#: the fields that hold a command for the master
COMMAND_FIELDS = ("salt-run", "add", "go-on", "sync")
#: the programs of the commands that messages name.
PROGRAMS = (
    "salt salt-call salt-key salt-run salt-ssh pvecm pvenode pvesh pvesm pvesr pveum ha-manager qm pct zfs"
    " zpool lvs lvchange vgchange ceph mount ip ifup ifquery ifreload ethtool nft ss getent ssh-copy-id"
    " ssh-keygen systemctl journalctl hostnamectl corosync-cfgtool corosync-cmapctl corosync-quorumtool"
    " rm mv cp ls df grep chown chmod"
).split()
#: the fields that hold a whole target of ``salt``, such as ``-L pve1,pve2``, which is quoted already.
TARGET_FIELDS = ("target", "minions")
#: matches text that ends inside a shell command, just before an argument. Punctuation ends a command, and so
#: does "on NODE".
_BEFORE_ARGUMENT = re.compile(
    rf"(?<![\w/-])(?:{'|'.join(PROGRAMS)}|(?:ssh|ping|corosync) -\w+)"
    r"(?: (?!on )[^\s;,()`]+)* (?:[^\s;,]*[/=@:'])?$"
)
#: the imported modules of this package, each with the messages on one subject
CATALOGS = [importlib.import_module(f"{__name__}.{file.name}") for file in pkgutil.iter_modules(__path__)]
_MESSAGE = re.compile(r"^(\S+) \|(?: (.+))?(?:\n    -> (.*))?$", re.MULTILINE)
#: ``{"code" or "code/variant": (text, remedy)}``
MESSAGES: dict[str, tuple[str, str]] = {}
for _catalog in CATALOGS:
    MESSAGES |= {key: (text, remedy) for key, text, remedy in _MESSAGE.findall(_catalog.TEXT)}


def format_finding(code: str, variant: str, values: dict[str, Any]) -> tuple[str, str]:
    """Return the formatted text and remedy of a finding."""
    specific = MESSAGES[f"{code}/{variant}" if variant else code]
    general = MESSAGES.get(code, specific)
    text, remedy = (_format_template(line or fallback, values) for line, fallback in zip(specific, general))
    return text, remedy


def format_message(key: str, /, **values: Any) -> str:
    """Return the formatted text of a message."""
    return _format_template(MESSAGES[key][0], values)


class _MessageFormatter(string.Formatter):
    """A formatter for a message's fields, such as ``{nodes:and}`` and ``{nodes:is|are}``.

    The module docstring lists all forms.
    """

    def format_field(self, value: Any, spec: str) -> str:
        if "|" in spec:
            return pluralize(value, *spec.split("|"))
        if spec == "duration":
            return timespec.format_duration(value)
        if spec in ("and", "or"):
            return join_names(map(str, value), spec)
        if isinstance(value, str) or not isinstance(value, Iterable):
            return format(value, spec)
        rows = [*value]
        nested = rows and isinstance(rows[0], list)
        separator = {"/": " / ", ";": "; "}.get(spec, " / " if nested else ", ")
        return separator.join(self.format_field(row, "") for row in rows)


class _CommandFormatter(_MessageFormatter):
    """A formatter that quotes values for a command line."""

    def format_field(self, value: Any, spec: str) -> str:
        return commands.quote_name(super().format_field(value, spec))


def _format_template(text: str, values: dict[str, Any]) -> str:
    """Format a template and remove escape sequences, because the values can come from a node's files."""
    result = ""
    # The template so far, with "X" in place of each field. It shows whether a field is inside a command.
    outline = ""
    formatter = _MessageFormatter()
    for literal, name, spec, conversion in formatter.parse(text):
        result += literal
        outline += literal
        if name in COMMAND_FIELDS:
            result += _format_command(name, spec or "", values)
        elif name is not None:
            value = formatter.get_field(name, (), values)[0]
            value = formatter.convert_field(value, conversion)
            if isinstance(value, str) and (command := _BEFORE_ARGUMENT.search(outline)):
                value = _quote_argument(name, clean(value), command[0])
            result += formatter.format_field(value, spec or "")
        outline += "X"
    return clean(result)


def _quote_argument(field: str, value: str, command: str) -> str:
    """Return the value of a field, quoted as an argument of a shell command.

    :param command: The text of the command before the field.
    """
    if command.count("'") % 2:
        return value.replace("'", "'\"'\"'")
    return shlex.quote(value) if value and field not in TARGET_FIELDS else value


def _format_command(field: str, text: str, values: dict[str, Any]) -> str:
    """Expand a message's placeholder, such as ``{salt-run:corosync.apply {layout}}``, to what to type.

    :param field: The part before the colon: ``salt-run``, ``add``, ``go-on`` or ``sync``. The module
        docstring explains each.
    :param text: The part after the colon, whose own placeholders are filled from ``values``.
    """
    if field == "salt-run":
        return commands.salt_run(_CommandFormatter().vformat(text, (), values))
    text = _MessageFormatter().vformat(text, (), values)
    if field == "sync":
        return format_sync(text.split(", "))
    return commands.format_resume(text) if field == "go-on" else commands.argument(*text.split("=", 1))


def format_sync(minions: Iterable[str]) -> str:
    """Return the instruction for syncing this project's code to some minions."""
    command = commands.salt(minions, commands.SYNC)
    return format_message("sync/package", command=command) if commands.IS_PACKAGE else command


def join_names(names: Iterable[str], conjunction: str = "and") -> str:
    """Join names as in a sentence: ``pve1, pve2 and pve3``."""
    *first, last = [*names] or [""]
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def name_nodes(nodes: Collection[str], everyone: Iterable[str]) -> list[str]:
    """Return the sorted names, or the words "all nodes" in place of a whole cluster of more than two."""
    return [format_message("all-nodes")] if len(nodes) > 2 and {*nodes} >= {*everyone} else sorted(nodes)


def join_pairs(pairs: Collection[Sequence[str]], everyone: Iterable[str]) -> str:
    """Format pairs of nodes to follow the word "between", such as ``pve1-pve2, pve1-pve3``.

    If the pairs are all possible pairs of their nodes, only the nodes are named: ``pve1 and pve2``.
    """
    nodes = set[str]().union(*pairs)
    if len({*map(frozenset, pairs)}) == math.comb(len(nodes), 2):
        return join_names(name_nodes(nodes, everyone))
    return ", ".join(map("-".join, pairs))


def pluralize(subjects: Collection[str] | int, singular: str, plural: str) -> str:
    """Return the singular or the plural, for a collection of names or a count."""
    return singular if (subjects if isinstance(subjects, int) else len(subjects)) == 1 else plural
