"""The report of a command: the order of its keys, and the check of their spelling."""

import json
import subprocess
import sys

import pytest
from pve_corosync.report import normalize_report

from tests.support.package_layout import REPO


def test_a_run_returns_its_keys_in_a_fixed_order_and_without_none():
    filled = {"path": "planned", "away": None, "retcode": 0, "findings": [], "result": "test", "cluster": "a"}
    expected = {"cluster": "a", "result": "test", "retcode": 0, "findings": [], "path": "planned"}
    assert json.dumps(normalize_report(filled)) == json.dumps(expected)


def test_a_key_of_a_later_release_is_kept():
    assert list(normalize_report({"new": 1, "cluster": "a"})) == ["cluster", "new"]


@pytest.mark.slow
def test_mypy_rejects_a_misspelt_key_of_get(tmp_path):
    """The plugin depends on mypy's internals, and after an upgrade it might silently check nothing."""
    source = tmp_path / "reader.py"
    source.write_text(
        "from typing import TypedDict\n"
        "Report = TypedDict('Report', {'summary': str}, total=False)\n"
        "Error = TypedDict('Error', {'error': str})\n"
        "def read(report: Report, either: Report | Error) -> str:\n"
        "    either.get('error')\n"
        "    report.get('sumary')\n"
        "    return report.get('summary', '')\n"
    )
    command = [sys.executable, "-m", "mypy", "--cache-dir=/dev/null", str(source)]
    output = subprocess.run(command, cwd=REPO, capture_output=True, text=True, check=False).stdout
    (error,) = [line for line in output.splitlines() if ": error: " in line]
    assert 'reader.py:6: error: TypedDict "Report" has no key "sumary"' in error
