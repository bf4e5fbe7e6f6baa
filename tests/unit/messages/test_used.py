"""Each message has a place that says it, and gets its values there: also where no test comes by."""

import ast
import re
import string

from pve_corosync import messages

from tests.support.package_layout import CORE
from tests.support.source_trees import nodes

#: arguments of ``found`` that are no values of a message.
OPTIONS = {"severity", "forceable", "remedy", "command", "words"}
PACKAGES = ("run", "plan", "cluster", "verification", "diagnosis", "adapters")
CALLS = [
    (path.relative_to(CORE), function, node)
    for package in PACKAGES
    for path in sorted((CORE / package).glob("*.py"))
    for function in nodes(path)
    if isinstance(function, ast.FunctionDef)
    for node in ast.walk(function)
    if isinstance(node, ast.Call)
    and getattr(node.func, "id", "") in ("found", "format_message")
    and node.args
]


def keys(call):
    """Return the keys that a call may have, as far as they are written in it."""

    def texts(node):
        if isinstance(node, ast.IfExp):
            return texts(node.body) + texts(node.orelse)
        return [node.value] if isinstance(node, ast.Constant) else []

    first = texts(call.args[0])
    if call.func.id == "format_message" or len(call.args) < 2:
        return first
    return [f"{code}/{case}" if case else code for code in first for case in texts(call.args[1])]


def fields(key):
    """Return the names of the values in a message."""
    code, texts = key.split("/")[0], messages.MESSAGES[key]
    general = messages.MESSAGES.get(code, texts)
    return names_in(" ".join(one or other for one, other in zip(texts, general)))


def names_in(text):
    """Return the names of the values in a text, and in the commands in it."""
    found = set()
    for _text, name, spec, _conversion in string.Formatter().parse(text):
        if name:
            found |= names_in(spec) if name in messages.COMMAND_FIELDS else {re.split(r"[.\[]", name)[0]}
    return found


def given(function, call):
    """Return the names of the values that a call gives; a name counts with every key that it gets."""
    names = {word.arg for word in call.keywords if word.arg} - (OPTIONS if call.func.id == "found" else set())
    for word in call.keywords:
        if word.arg in (None, "words"):
            variables = {node.id for node in ast.walk(word.value) if isinstance(node, ast.Name)}
            dicts = [word.value, *(row for name in variables for row in values(function, name))]
            names |= {key.value for row in dicts for key in getattr(row, "keys", []) if key}
    return names


def values(function, name):
    """Yield the dicts that a function gives a name."""
    for node in ast.walk(function):
        if isinstance(node, (ast.Assign, ast.AugAssign, ast.AnnAssign)):
            for target in getattr(node, "targets", None) or [node.target]:
                pairs = [(target, node.value)]
                if isinstance(target, ast.Tuple) and isinstance(node.value, ast.Tuple):
                    pairs = zip(target.elts, node.value.elts)
                yield from (row for one, row in pairs if getattr(one, "id", "") == name)


def test_each_call_has_the_values_of_its_message():
    wrong = []
    for path, function, call in CALLS:
        for key in keys(call):
            if key not in messages.MESSAGES:
                wrong.append(f"{path}:{call.lineno}: no message {key}")
            elif lacking := fields(key) - given(function, call):
                wrong.append(f"{path}:{call.lineno}: {key} lacks {', '.join(sorted(lacking))}")
    assert not wrong, "\n".join(wrong)


def test_the_scan_finds_the_calls():
    """After a rename or a move, it would pass without checking anything."""
    checked = [(path.parts[0], call.func.id) for path, _function, call in CALLS if keys(call)]
    assert {package for package, _name in checked} == set(PACKAGES)
    assert {name for _package, name in checked} == {"found", "format_message"}
    assert len(checked) > 280
