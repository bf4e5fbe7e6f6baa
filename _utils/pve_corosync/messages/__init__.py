"""The texts of findings and screens, apart from the decisions: one file for each subject.

A message has two lines, with the data of the finding in braces::

    address-gone | link {link} ({network}): {node} has lost {value}
        -> on {node}: ip -br address

``code/case`` is the message for one case of a code; the line that it lacks is the one of the code. A key that
is no code is a phrase: a part of messages. ``{nodes}`` writes a list with commas, and a list of lists with
slashes; ``{nodes:and}`` writes ``pve1 and pve2``, ``{nodes:/}`` and ``{nodes:;}`` another sign between, and
``{nodes:is|are}`` the word for one or for more.

What is typed on the master is a field, too, with its data in it::

    {salt-run:corosync.apply {layout}}    a command; it names the cluster if the master has several
    {add:skip={node}}                     what to add to the command that was typed
    {go-on:{command}}                     a command that goes on; or the one that was typed
"""

from __future__ import annotations

import importlib
import pkgutil
import re
import string
from collections.abc import Collection, Iterable
from typing import Any

from pve_corosync import commands
from pve_corosync.texts import clean

#: fields that are typed on the master
TYPED = ("salt-run", "add", "go-on")
#: the message files of this package
CATALOGS = [importlib.import_module(f"{__name__}.{file.name}") for file in pkgutil.iter_modules(__path__)]
_MESSAGE = re.compile(r"^(\S+) \|(?: (.+))?(?:\n    -> (.*))?$", re.MULTILINE)
#: ``{"code" or "code/case": (text, remedy)}``
MESSAGES: dict[str, tuple[str, str]] = {}
for _catalog in CATALOGS:
    MESSAGES |= {key: (text, remedy) for key, text, remedy in _MESSAGE.findall(_catalog.TEXT)}


def message(code: str, case: str, values: dict[str, Any]) -> tuple[str, str]:
    """Return what is wrong and the next action, with their values."""
    own = MESSAGES[f"{code}/{case}" if case else code]
    general = MESSAGES.get(code, own)
    text, remedy = (_write(one or other, values) for one, other in zip(own, general))
    return text, remedy


def format_message(key: str, /, **values: Any) -> str:
    """Return a part of a message."""
    return _write(MESSAGES[key][0], values)


class _Words(string.Formatter):
    """Writes lists, as the head of this file tells."""

    def format_field(self, value: Any, spec: str) -> str:
        if "|" in spec:
            return verb(value, *spec.split("|"))
        if spec in ("and", "or"):
            return joined(value, spec)
        if isinstance(value, str) or not isinstance(value, Iterable):
            return format(value, spec)
        rows = [*value]
        nested = rows and isinstance(rows[0], list)
        between = {"/": " / ", ";": "; "}.get(spec, " / " if nested else ", ")
        return between.join(self.format_field(row, "") for row in rows)


class _Typed(_Words):
    """Writes values as they stand in a command line."""

    def format_field(self, value: Any, spec: str) -> str:
        return commands.typed(super().format_field(value, spec))


def _write(text: str, values: dict[str, Any]) -> str:
    """Return a text with its values; those can come from files of a node, escape sequences included."""
    written = ""
    words = _Words()
    for literal, name, spec, conversion in words.parse(text):
        written += literal
        if name in TYPED:
            written += _command(name, spec or "", values)
        elif name is not None:
            value = words.get_field(name, (), values)[0]
            written += words.format_field(words.convert_field(value, conversion), spec or "")
    return clean(written)


def _command(field: str, text: str, values: dict[str, Any]) -> str:
    """Return what an operator is to type, as the head of this file tells."""
    if field == "salt-run":
        return commands.salt_run(_Typed().vformat(text, (), values))
    text = _Words().vformat(text, (), values)
    return commands.go_on(text) if field == "go-on" else commands.argument(*text.split("=", 1))


def joined(words: Iterable[str], last_sign: str = "and") -> str:
    """Return names as a list of a sentence: ``pve1, pve2 and pve3``."""
    *first, last = [*words] or [""]
    return f"{', '.join(first)} {last_sign} {last}" if first else last


def verb(words: Collection[str] | int, one: str, more: str) -> str:
    """Return the verb that goes with names, or with a number: one, or more."""
    return one if (words if isinstance(words, int) else len(words)) == 1 else more
