"""The packages that a failover loads, on the master and on a node."""

import ast

import pytest

from tests.support.package_layout import CORE, OPTIONAL, REPO
from tests.support.source_trees import tree

PACKAGE = CORE.name


def file_of(name):
    """The file of a module of the package, None if the name is something in one."""
    path = CORE.joinpath(*name.split(".")[1:])
    return next((file for file in (path.with_suffix(".py"), path / "__init__.py") if file.exists()), None)


def loaded(*salt_files):
    """The files that Salt files import at once; what functions import later is not loaded."""
    found, left = set(), [*salt_files]
    while left:
        path = left.pop()
        if path in found:
            continue
        found.add(path)
        for node in tree(path).body:
            names = []
            if isinstance(node, ast.ImportFrom) and node.module.split(".")[0] == PACKAGE:
                names = [node.module, *(f"{node.module}.{alias.name}" for alias in node.names)]
            left += filter(None, map(file_of, names))
    return found


def test_a_failover_loads_no_package_that_it_does_not_need():
    packages = {path.parent.name for path in loaded(REPO / "_runners/corosync.py")}
    assert {"run", "plan", "diagnosis"} <= packages, "the imports were followed"
    assert not packages & {*OPTIONAL}, "an import in a function is loaded with its command"


@pytest.mark.parametrize("function", ["stage", "step", "finish", "refresh_services"])
def test_a_call_that_a_run_waits_for_loads_no_planner(function):
    """Salt loads the files of a module in alphabetical order until it finds the function."""
    files = sorted(REPO.glob("_modules/corosync*.py"))
    (last,) = (number for number, path in enumerate(files) if f"\ndef {function}(" in path.read_text())
    imported = loaded(*files[: last + 1])
    assert CORE / "node/step.py" in imported, "the imports were followed"
    assert not imported & {CORE / "plan/planner.py", CORE / "pillar/reader.py"}
