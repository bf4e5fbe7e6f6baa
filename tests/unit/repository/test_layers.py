"""The picture of docs/architecture.md: which room of the package may use which, and where I/O is done."""

import ast
import re

import pytest

from tests.support.package_layout import CORE, EXTRAS
from tests.support.source_trees import nodes

#: files beside the rooms that even messages use.
BASE = {"commands", "timespec", "texts"}
#: bottom up: a room uses the rooms before it. "" are the other files beside the rooms.
ORDER = (
    "base",
    "messages",
    "",
    "api",
    "render",
    "conf",
    "tools",
    "cluster",
    "rules",
    "plan",
    "history",
    "verification",
    "diagnosis",
    "pillar_generator",
    "run",
    "adapters",
)
ALLOWED = {room: set(ORDER[:place]) for place, room in enumerate(ORDER)} | {
    "node": {"base", "messages", "", "api", "render", "conf", "tools", "cluster"},
    "adapters": set(ORDER[:-1]) | {"node"},
}
ALLOWED |= {room: {*ORDER, "node"} | others for room, others in EXTRAS.items()}
#: files of the extras that read, write or start something.
DOORS = {
    "fleet/many.py",
    "fleet/overview.py",
    "highstate/noop_check.py",
    "masterless/backend.py",
    "masterless/rollback_timer.py",
    "watch/check.py",
    "watch/store.py",
}
IO = {"fcntl", "os", "pathlib", "select", "selectors", "shutil", "signal", "socket", "subprocess", "tempfile"}
FILES = sorted(CORE.rglob("*.py"))


def room(path):
    if path.parent.name == "pillar":
        return ""  # it uses the arguments and findings beside it, and they use it
    return path.parent.name if path.parent != CORE else beside(path.stem)


def beside(name):
    return "base" if name in BASE else name if name == "pillar_generator" else ""


def imported(path):
    """Yield what a file imports, as dotted names."""
    for node in nodes(path):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def arrows():
    """``{"file uses room.file"}`` of every import that goes up, or beside."""
    found = set()
    for path in FILES:
        for name in imported(path):
            parts = name.split(".")
            if parts[0] != CORE.name:
                continue
            there = parts[1] if (CORE / parts[1]).is_dir() and parts[1] != "pillar" else beside(parts[1])
            if there != room(path) and there not in ALLOWED[room(path)]:
                found.add(f"{path.relative_to(CORE)} uses {'.'.join(parts[1:3])}")
    return found


def test_there_are_rooms():
    assert {room(path) for path in FILES} == set(ALLOWED)


def test_no_room_uses_one_above_it():
    assert arrows() == set()


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(CORE)))
def test_only_node_and_adapters_do_io(path):
    tops = {name.split(".")[0] for name in imported(path)}
    does_io = room(path) in ("node", "adapters") or str(path.relative_to(CORE)) in DOORS
    assert does_io or not tops & IO
    assert room(path) == "adapters" or "salt" not in tops


@pytest.mark.parametrize("name", ["cluster", "rules", "plan", "diagnosis", "run"])
def test_facts_are_read_in_one_place(name):
    """Who digs in the plain answer of a node judges it again; judge.watched has facts of its own."""
    digs = {
        path.name
        for path in (CORE / name).glob("*.py")
        if re.search(r"\bfacts(\.get\(|\[)", path.read_text())
    }
    assert digs <= {"node.py", "watched.py"}


def test_the_scans_find_what_they_look_for():
    """After a rename or a move, they would pass without checking anything."""
    imports = [name for path in FILES for name in imported(path)]
    assert sum(name.startswith(f"{CORE.name}.") for name in imports) > 500
    assert all((CORE / name).is_file() for name in DOORS)
    assert re.search(r"\bfacts(\.get\(|\[)", (CORE / "cluster/node.py").read_text())
