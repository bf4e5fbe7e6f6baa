"""Warnings that say the same of several nodes."""

from pve_corosync.render.merged_findings import merge_findings

from tests.support.builders.plain_findings import finding

NODES = ["pve1", "pve2", "pve10"]


def warn(text, severity="warning", **more):
    return finding("address-gone", text, severity=severity, **more)


def test_only_nodes_and_addresses_may_differ():
    same = [warn("pve1 lacks 10.0.0.1 on link 0"), warn("pve10 lacks fd00::10 on link 0")]
    other = warn("pve2 lacks 10.0.0.2 on link 1")
    merged, kept = merge_findings([*same, other], NODES)
    assert same[0]["text"] in merged["text"] and "pve10" in merged["text"]
    assert kept == other


def test_errors_and_commands_stay():
    errors = [warn(f"{node} lacks it", "error") for node in NODES]
    commands = [warn(f"{node} lacks it", command=f"salt {node} test.ping") for node in NODES]
    assert merge_findings(errors + commands, NODES) == errors + commands


def test_addresses_of_no_node_stay():
    findings = [warn("10.0.0.1 is unknown"), warn("10.0.0.2 is unknown")]
    assert merge_findings(findings, NODES) == merge_findings(findings, []) == findings
