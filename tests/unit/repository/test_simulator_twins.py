"""A method of the simulator that stands for an execution function takes its arguments, and answers like it.

``corosync_stage`` is the twin of ``corosync.stage``. It may omit arguments and keys, but invents none.
"""

import ast

import pytest

from tests.support.answer_shapes import UNKNOWN, list_answer_keys, list_execution_functions
from tests.support.package_layout import CORE, REPO
from tests.support.source_trees import nodes, tree

REAL = {name.replace(".", "_"): found for name, found in list_execution_functions().items()}
#: twins that also serve a node's calls without Salt, which pass what the real function gets in ``request``.
DECODED = {"corosync_follow_phase": {"layout", "skip", "force", "phase"}}
#: twins whose keys are the names of storages.
KEYED_BY_NAMES = ("corosync_storage_states",)
#: the files of the package in which a function computes the keys of its answer.
ANSWERED_IN = {"ha_manager.at_reboot": ["cluster/ha_services.py"]}


@pytest.fixture(scope="module")
def twins():
    """``{"Class.method": (file, definition)}``"""
    return {
        f"{owner.name}.{method.name}": (path, method)
        for path in (REPO / "tests/support").rglob("*.py")
        for owner in tree(path).body
        if isinstance(owner, ast.ClassDef)
        for method in owner.body
        if isinstance(method, ast.FunctionDef) and method.name in REAL
    }


def list_arguments(function):
    return [argument.arg for argument in (*function.args.posonlyargs, *function.args.args)]


def list_allowed_keys(path, function):
    """Return the keys of a function's answer; if it computes them, also every string of its file."""
    if ast.unparse(function.returns) in ("bool", "float", "list[str]", "str", "str | None"):
        return set()
    keys = list_answer_keys(path, function)
    if UNKNOWN in keys:
        files = [path, *(CORE / name for name in ANSWERED_IN.get(f"{path.stem}.{function.name}", ()))]
        keys |= {node.value for file in files for node in nodes(file) if isinstance(node, ast.Constant)}
    return keys


def test_a_twin_takes_only_arguments_of_its_function(twins):
    invented = {}
    for name, (_path, twin) in twins.items():
        _self, _node, *arguments = list_arguments(twin)
        allowed = {*list_arguments(REAL[twin.name][1]), *DECODED.get(twin.name, ())}
        if extra := set(arguments) - allowed:
            invented[name] = extra
    assert invented == {}
    assert len(twins) > 70


def test_a_twin_answers_only_with_keys_of_its_function(twins):
    invented = {}
    for name, (path, twin) in twins.items():
        if extra := list_answer_keys(path, twin) - list_allowed_keys(*REAL[twin.name]) - {UNKNOWN}:
            invented[name] = extra
    assert {name: keys for name, keys in invented.items() if not name.endswith(KEYED_BY_NAMES)} == {}
    assert sum(UNKNOWN not in list_answer_keys(*REAL[twin.name]) for _path, twin in twins.values()) > 50
