"""The texts of the source, and the Salt functions that a command in them can name."""

import ast
import pathlib
import re

from tests.support.source_trees import nodes, tree

REPO = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ("_utils", "_modules", "_runners", "_states")
FILES = sorted(path for folder in FOLDERS for path in (REPO / folder).rglob("*.py"))


def functions(folder):
    """``{virtual name: names of its functions}`` of a folder."""
    found = {}
    for path in (REPO / folder).glob("*.py"):
        body = tree(path).body
        name = path.stem
        for node in body:
            if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") == "__virtualname__":
                name = node.value.value
        names = {node.name for node in body if isinstance(node, ast.FunctionDef) and node.name[0] != "_"}
        aliases = next(
            (
                ast.literal_eval(node.value)
                for node in body
                if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") == "__func_alias__"
            ),
            {},
        )
        found.setdefault(name, set()).update(aliases.get(name, name) for name in names)
    return found


SIDES = {folder: functions(folder) for folder in FOLDERS[1:]}
#: a command in a message, with fields of its own.
FIELD = re.compile(r"\{salt-run:((?:[^{}]|\{[^{}]+\})+)\}")


def texts(path):
    """Every string of a file, with a mark where a value is put in, and the commands of messages as typed."""
    return (FIELD.sub(r"salt-run \1", text) for text in strings(path))


def strings(path):
    inner = {id(part) for node in nodes(path) if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in nodes(path):
        if isinstance(node, ast.JoinedStr):
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "\0" for part in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in inner:
            yield node.value


def exists(side, module, function):
    return function in SIDES[side].get(module, ())
