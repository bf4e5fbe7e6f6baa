"""The command lines that check a node and then reboot it, run in a shell: only a yes may lead to a reboot."""

import json
import subprocess
from pathlib import Path

import pytest
from pve_corosync.findings import found
from pve_corosync.members import ready
from pve_corosync.members.ready_check import Check

REPO = Path(__file__).resolve().parents[3]


def recommended_lines():
    texts = [found("reboot-master", node="pve2")["remedy"]]
    for path in (REPO / "README.md", *REPO.glob("docs/*.md"), *REPO.glob("_runners/*.py")):
        texts += path.read_text(encoding="utf-8").splitlines()
    start = "salt-run corosync.ready"
    return {text[text.index(start) :] for text in texts if start in text and "&&" in text}


def printed(*objections):
    """A report as ``--out=json`` prints it."""
    checks = tuple(Check("node", item["text"], item) for item in objections)
    return json.dumps(ready.build_report({"pve2": ready.RebootReadiness("pve2", checks)}), indent=4)


@pytest.mark.parametrize(
    "output, reboots",
    [
        pytest.param(printed(), True, id="yes"),
        pytest.param(printed(found("reboot-busy", runs=["1"])), False, id="no"),
        pytest.param("\"'corosync.ready' is not available.\"", False, id="not loaded"),
        pytest.param("", False, id="no output"),
    ],
)
def test_a_node_is_rebooted_only_after_a_yes_whatever_the_exit_code(output, reboots):
    functions = 'salt-run() { echo "$OUTPUT"; }; salt() { echo REBOOT; }; systemctl() { echo REBOOT; }; '
    lines = recommended_lines()
    assert len(lines) >= 2
    for line in lines:
        command = ["bash", "-c", functions + line]
        done = subprocess.run(command, env={"OUTPUT": output}, capture_output=True, text=True, check=False)
        assert ("REBOOT" in done.stdout) == reboots, line
