"""What every Salt file of the tree keeps to, read from the source."""

import ast
import collections
import os
import pathlib
import re
import subprocess
import sys

import pytest

from tests.support.source_trees import nodes, tree

REPO = pathlib.Path(__file__).resolve().parents[3]
FILES = sorted(
    path
    for folder in ("_modules", "_runners", "_states", "_beacons", "_output", "_wrapper")
    for path in (REPO / folder).glob("*.py")
    if path.name != "__init__.py"
)
UTILS = sorted(path for path in (REPO / "_utils" / "pve_corosync").rglob("*.py") if path.read_text())
#: what Salt calls by itself; nobody types it.
HOOKS = {"beacon", "validate", "close", "output", "mod_watch", "mod_init", "mod_aggregate"}
#: Salt's own argument for the function of a state; it has no CLI.
NO_CLI = {"_states", "_output"}


def ids(path):
    return f"{path.parent.name}/{path.name}"


def public_functions(path):
    for node in tree(path).body:
        if isinstance(node, ast.FunctionDef) and not node.name.startswith("_") and node.name not in HOOKS:
            yield node


def is_internal(node):
    """Tell whether nobody types it; its help is for developers, as that of the core."""
    return any(getattr(mark, "id", "") == "internal" for mark in node.decorator_list)


def test_no_function_is_defined_twice_under_one_name():
    """Salt joins files of one virtual name; of two functions with one name, the file listing would decide."""
    found = {}
    for path in FILES:
        name = next(
            (
                node.value.value
                for node in tree(path).body
                if isinstance(node, ast.Assign)
                and node.targets[0].id == "__virtualname__"
                and isinstance(node.value, ast.Constant)
            ),
            path.stem,
        )
        for node in public_functions(path):
            found.setdefault((path.parent.name, name, node.name), []).append(path.name)
    assert {key: files for key, files in found.items() if len(files) > 1} == {}


def test_there_are_files_to_look_at():
    assert len({path.parent.name for path in FILES}) == 6 and len(UTILS) > 100
    functions = [node for path in FILES for node in public_functions(path)]
    assert len(functions) > 140 and sum(map(is_internal, functions)) > 70


@pytest.mark.parametrize("path", FILES, ids=ids)
def test_every_public_function_tells_how_it_is_called(path):
    for node in public_functions(path):
        told = ast.get_docstring(node) or ""
        assert told, f"{path}: {node.name} has no docstring"
        if path.parent.name not in NO_CLI and not is_internal(node):
            assert "CLI Example:" in told and ".. code-block:: bash" in told, f"{path}: {node.name}"
            name = path.parent.name.strip("_")
            example = told.split(".. code-block:: bash", 1)[1]
            assert node.name.rstrip("_") in example, (
                f"{path}: the {name} example of {node.name} calls something else"
            )


@pytest.mark.parametrize("path", FILES, ids=ids)
def test_pillar_get_is_not_used(path):
    """Salt 3008 gives asterisks for it outside of Jinja."""
    strings = [
        node.value for node in nodes(path) if isinstance(node, ast.Constant) and isinstance(node.value, str)
    ]
    assert "pillar.get" not in strings


@pytest.mark.parametrize("path", FILES + UTILS, ids=ids)
def test_no_shell_and_no_swallowed_error(path):
    for node in nodes(path):
        if isinstance(node, ast.Call):
            for keyword in node.keywords:
                given = getattr(keyword.value, "value", None)
                assert not (keyword.arg in ("shell", "python_shell") and given is True), (
                    f"{path}:{node.lineno}"
                )
        if isinstance(node, ast.ExceptHandler) and isinstance(node.body[0], ast.Pass):
            broad = node.type is None or getattr(node.type, "id", "") in ("Exception", "BaseException")
            assert not broad, f"{path}:{node.lineno}"


@pytest.mark.parametrize("path", UTILS, ids=ids)
def test_the_core_does_not_import_salt(path):
    if path.match("adapters/salt_*.py"):
        return  # what a runner gets from its master: Salt itself is what it adapts
    for node in nodes(path):
        names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
        names += [node.module or ""] if isinstance(node, ast.ImportFrom) else []
        assert not [name for name in names if name.split(".")[0] == "salt"], f"{path}:{node.lineno}"


@pytest.mark.parametrize(
    "words",
    [
        pytest.param(["ruff", "check", "--quiet", "--no-cache", "."], id="lint"),
        pytest.param(["ruff", "format", "--check", "--quiet", "--no-cache", "."], id="format"),
        pytest.param(["mypy", "--cache-dir=/dev/null"], id="types", marks=pytest.mark.slow),
    ],
)
def test_the_tree_is_as_the_tools_want_it(words):
    """The rules are in pyproject.toml."""
    pytest.importorskip(words[0])
    command = [sys.executable, "-m", *words]
    done = subprocess.run(command, cwd=REPO, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.slow
def test_whoever_has_no_salt_can_run_the_unit_tests():
    """A file that needs it says so, with pytest.importorskip."""
    code = "import sys, pytest; sys.modules['salt'] = None; sys.exit(pytest.main(sys.argv[1:]))"
    command = [sys.executable, "-c", code, "--collect-only", "-q", "-p", "no:cacheprovider", "tests/unit"]
    env = {key: value for key, value in os.environ.items() if not key.startswith(("PYTEST_", "CI"))}
    env["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    done = subprocess.run(command, cwd=REPO, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, [line for line in done.stdout.splitlines() if line.startswith("ERROR ")]


def test_no_command_overrides_the_expected_votes():
    """That can start an HA service on both sides of a cut."""
    source = "".join(path.read_text(encoding="utf-8") for path in REPO.glob("_*/**/*.py"))
    calls = set(re.findall(r'"(pvecm|corosync-quorumtool)[",\s]+([\w-]+)', source))
    assert {("pvecm", "add"), ("corosync-quorumtool", "-siH")} <= calls
    assert not calls & {("pvecm", "expected"), ("pvecm", "e"), ("corosync-quorumtool", "-e")}


def test_a_type_name_exists_once():
    homes = collections.defaultdict(set)
    for path in FILES + UTILS:
        for node in tree(path).body:
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                homes[node.name].add(ids(path))
    assert {name: files for name, files in homes.items() if len(files) > 1} == {}
