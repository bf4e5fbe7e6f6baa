"""The alert rules, checked and tested by Prometheus' own promtool."""

import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.nightly

REPO = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize(
    "words", [("check", "rules", "docs/alerts.yml"), ("test", "rules", "tests/contract/alerts_test.yml")]
)
def test_promtool_takes_the_alert_rules_and_their_tests(words):
    done = subprocess.run(["promtool", *words], cwd=REPO, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
