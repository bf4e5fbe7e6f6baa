"""The grains file that imports the package for the jobs of a minion; each test is a process of its own."""

import ast
import json
import os
import shutil
import subprocess
import sys

import pytest

from tests.support.package_layout import CORE, REPO
from tests.support.source_trees import tree

pytest.importorskip("salt")

PROGRAM = """
import json, sys
sys.argv[0], folder = sys.argv[1:]
sys.path.append(f"{folder}/_utils")
loaded = {"__name__": "grains", "__file__": f"{folder}/_grains/corosync_preload.py"}
exec(open(loaded["__file__"]).read(), loaded)
sys.path.pop()  # as Salt's loader does
if loaded["__virtual__"]():
    assert loaded["preload"]() == {}
print(json.dumps([name for name in sys.modules if name.startswith("pve_corosync")]))
"""
#: the execution modules that a failover and a failback call.
CALLED = (
    *("corosync", "corosync_execute", "corosync_followup", "ha_manager", "pmxcfs"),
    *("pve_certs", "pve_guests", "pve_node", "pve_node_services", "pve_probe", "pvesr"),
)


def list_imported(tmp_path, program, has_corosync=True, folder=REPO):
    if has_corosync:
        (tmp_path / "corosync-cfgtool").touch(0o755)
    command = [sys.executable, "-c", PROGRAM, f"/usr/bin/{program}", folder]
    env = {key: value for key, value in os.environ.items() if key != "PYTHONPATH"} | {"PATH": str(tmp_path)}
    return set(json.loads(subprocess.check_output(command, env=env, cwd=tmp_path)))


def test_the_jobs_of_a_failover_inherit_all_that_they_import(tmp_path):
    needed = set()
    for name in CALLED:
        for node in tree(REPO / f"_modules/{name}.py").body:
            if isinstance(node, ast.ImportFrom) and node.module.startswith(CORE.name):
                needed |= {node.module, *(f"{node.module}.{alias.name}" for alias in node.names)}
    modules = {name for name in needed if CORE.parent.joinpath(name.replace(".", "/") + ".py").exists()}
    assert len(modules) > 30
    assert modules <= list_imported(tmp_path, "salt-minion")


@pytest.mark.parametrize(
    ("program", "has_corosync"), [("salt-call", True), ("salt-master", True), ("salt-minion", False)]
)
def test_no_other_process_imports_anything(tmp_path, program, has_corosync):
    assert not list_imported(tmp_path, program, has_corosync)


def test_a_file_that_is_half_synced_leaves_the_others_loaded(tmp_path):
    copy = tmp_path / "copy"
    for name in ("_grains", "_utils"):
        shutil.copytree(REPO / name, copy / name)
    (copy / "_utils/pve_corosync/node/burst.py").write_text("def half(")
    imported = list_imported(tmp_path, "salt-minion", folder=copy)
    assert "pve_corosync.node.files" in imported and "pve_corosync.node.burst" not in imported
