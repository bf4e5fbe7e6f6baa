"""The layers of docs/dev/architecture.md: which package may import which, and where I/O is done."""

import ast
import functools
import graphlib
import re

import pytest

from tests.support.package_layout import CORE, OPTIONAL, REPO
from tests.support.source_trees import nodes

#: the core's packages and top-level modules, bottom up: each may import only those before it.
LAYERS = (
    "__init__",
    "timespec",
    "texts",
    "commands",
    "messages",
    "addresses",
    "corosync_timers",
    "results",
    "findings",
    "report",
    "pillar",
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
    "run",
    "pillar_generator",
    "adapters",
)
ALLOWED = {layer: set(LAYERS[:index]) for index, layer in enumerate(LAYERS)}
# node/ does I/O, so within the core only the adapters import it.
ALLOWED["node"] = {*ALLOWED["cluster"], "cluster"}
ALLOWED["adapters"].add("node")
ALLOWED |= {layer: {*LAYERS, "node", *others} for layer, others in OPTIONAL.items()}
#: the files of optional packages that read, write or start something.
FILES_WITH_IO = {
    "fleet/parallel_runs.py",
    "fleet/overview.py",
    "highstate/noop_check.py",
    "masterless/backend.py",
    "masterless/rollback_timer.py",
    "watch/action.py",
    "watch/check.py",
    "watch/store.py",
}
IO = {"fcntl", "os", "pathlib", "select", "selectors", "shutil", "signal", "socket", "subprocess", "tempfile"}
#: what loads a module by a name that is computed at run time, which no scan of imports can follow.
LOADERS = {"__import__", "import_module", "spec_from_file_location", "pkgutil", "runpy"}
FILES = sorted(CORE.rglob("*.py"))


def get_layer(path):
    return path.relative_to(CORE).parts[0].removesuffix(".py")


def format_path(path):
    return str(path.relative_to(CORE))


def list_imports(path):
    """Yield the dotted names that a file imports, also in functions and under ``TYPE_CHECKING``."""
    for node in nodes(path):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert not node.level, f"{path}:{node.lineno}: write an absolute import"
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


@functools.cache
def build_import_graph():
    """Return ``{file: the package's files that it imports}``."""
    modules = {
        ".".join(path.relative_to(CORE.parent).with_suffix("").parts).removesuffix(".__init__"): path
        for path in FILES
    }
    return {
        path: {
            modules.get(name) or modules[name.rpartition(".")[0]]
            for name in list_imports(path)
            if name.split(".")[0] == CORE.name
        }
        for path in FILES
    }


def test_each_package_has_a_layer():
    assert {get_layer(path) for path in FILES} == set(ALLOWED)


def test_no_layer_imports_one_above_it():
    violations = [
        f"{format_path(path)} imports {format_path(target)}"
        for path, targets in build_import_graph().items()
        for target in targets
        if get_layer(target) not in {get_layer(path), *ALLOWED[get_layer(path)]}
    ]
    assert violations == []


def test_there_is_no_import_cycle():
    try:
        graphlib.TopologicalSorter(build_import_graph()).prepare()
    except graphlib.CycleError as error:
        pytest.fail(" imports ".join(map(format_path, reversed(error.args[1]))))


def test_no_module_is_loaded_past_the_layers():
    """Two files load by name, and stay in their layer: one its own catalogs, one the package's root."""
    loaded = set()
    for path in FILES:
        for node in nodes(path):
            if isinstance(node, ast.Call) and LOADERS & set(ast.unparse(node.func).split(".")):
                loaded.add((format_path(path), ast.unparse(node.args[0])))
            elif isinstance(node, ast.alias):
                assert not (node.asname and node.name in LOADERS), f"{path}: {node.name} has another name"
    assert loaded == {
        ("messages/__init__.py", "__path__"),
        ("messages/__init__.py", "f'{__name__}.{file.name}'"),
        ("node/upgrade.py", "CORE"),
    }


@pytest.mark.parametrize("path", FILES, ids=format_path)
def test_only_node_and_adapters_do_io(path):
    roots = {name.split(".")[0] for name in list_imports(path)}
    may_do_io = get_layer(path) in ("node", "adapters", "setup") or format_path(path) in FILES_WITH_IO
    assert may_do_io or not roots & IO
    assert get_layer(path) == "adapters" or "salt" not in roots


@pytest.mark.parametrize("name", ["cluster", "rules", "plan", "diagnosis", "run"])
def test_facts_are_read_in_one_place(name):
    """Code that reads the raw answer of a node would interpret it a second time."""
    readers = {
        path.name
        for path in (CORE / name).rglob("*.py")
        if re.search(r"\bfacts(\.get\(|\[)", path.read_text())
    }
    assert readers <= {"node.py"}


def test_no_test_file_is_imported():
    """Shared helpers belong in tests/support, or in a helper module of the folder."""
    paths = sorted((REPO / "tests").rglob("*.py"))
    names = "|".join({path.stem for path in paths if path.stem.startswith("test_")})
    statement = re.compile(r"^ *(?:from \S+ )?import (?:\([^)]*|.*)", re.MULTILINE)
    test_file = re.compile(rf"\b(?:{names})\b")
    assert test_file.search(statement.search("from ..repository import test_layers as layers")[0])
    imports = [(path, text) for path in paths for text in statement.findall(path.read_text())]
    assert [(path, text) for path, text in imports if test_file.search(text)] == []


def test_the_scans_find_what_they_look_for():
    """After a rename or a move, they would pass without checking anything."""
    assert sum(map(len, build_import_graph().values())) > 500
    assert all((CORE / name).is_file() for name in FILES_WITH_IO)
    assert re.search(r"\bfacts(\.get\(|\[)", (CORE / "cluster/node.py").read_text())
