"""commands: those that an operator copies, on a master with one cluster and with several."""

import ast
import pathlib

import pytest
from pve_corosync import commands

RUNNERS = pathlib.Path(__file__).resolve().parents[3] / "_runners"


def test_every_function_of_one_cluster_is_known():
    found = {
        node.name
        for path in RUNNERS.glob("corosync*.py")
        for node in ast.parse(path.read_text(encoding="utf-8")).body
        if isinstance(node, ast.FunctionDef) and not node.name.startswith("_")
        if "cluster" in [arg.arg for arg in node.args.args]
    }
    assert found == set(commands.CLUSTER_FUNCTIONS)


@pytest.mark.parametrize(
    ("call", "line"),
    [
        ("corosync.status", "salt-run corosync.status cluster=a"),
        ("corosync.rebuild pve2", "salt-run corosync.rebuild pve2 cluster=a"),
        ("corosync.watch resume=True", "salt-run corosync.watch resume=True cluster=a"),
        ("corosync.journal jid=7", "salt-run corosync.journal jid=7"),
        ("saltutil.sync_all", "salt-run saltutil.sync_all"),
    ],
)
def test_commands_on_one_of_several_clusters_name_it(call, line):
    with commands.for_cluster("a"):
        assert commands.salt_run(call) == line
    assert commands.salt_run(call) == f"salt-run {call}"


def test_a_name_that_yaml_or_the_shell_would_read_is_quoted():
    with commands.for_cluster("on"):
        assert commands.command("status") == "salt-run corosync.status cluster='\"on\"'"


def test_the_command_to_resume_has_all_arguments_that_were_typed():
    typed = "salt-run corosync.reboot pve1 maintenance=True force=reboot-quorum timeout=60"
    with commands.for_cluster(None, line=typed):
        assert commands.format_resume("salt-run corosync.reboot pve1") == typed
        assert commands.next_commands("x", [])[0] == f"go on:   {typed}"
        assert commands.format_apply("salt-run corosync.failover") == "salt-run corosync.failover"


def test_an_orchestration_resumes_as_it_was_typed_and_takes_arguments_in_its_pillar():
    orchestration = "salt-run state.orchestrate orch.failover"
    with commands.for_cluster("a", orchestration):
        assert commands.argument("skip", "b", "c") == """pillar='{"skip": ["b", "c"]}'"""
        assert commands.argument("cluster", "x y") == """pillar='{"cluster": "x y"}'"""
        assert commands.next_commands("x", [])[0] == f"go on:   {orchestration}"
        assert commands.format_apply("salt-run corosync.failover") == orchestration
    assert commands.argument("skip", "b", "c") == "skip=b,c"
    assert commands.argument("cluster", "x y") == "cluster='x y'"
