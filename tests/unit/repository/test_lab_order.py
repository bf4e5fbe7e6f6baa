"""The order of the lab tests, and the nights of the weekly ones, from real collections. No lab boots."""

import itertools
import os
import subprocess
import sys

import pytest

from lab.host import REPO
from tests.kept_results import Result, ResultStore
from tests.support.repeats import NIGHTS

pytestmark = pytest.mark.nightly


def collect(*arguments, **variables):
    """Return the ids of the lab tests that pytest would run, in their order."""
    env = {name: value for name, value in os.environ.items() if name not in ("WEEKDAY", "PYTEST_ADDOPTS")}
    command = [sys.executable, "-m", "pytest", "-q", "--collect-only", "tests/lab", *arguments]
    done = subprocess.run(command, cwd=REPO, env=env | variables, capture_output=True, text=True, check=True)
    return [line for line in done.stdout.splitlines() if "::" in line]


def test_six_nights_play_every_weekly_case_once_and_the_others_each_time():
    weekly, others = collect("-m", "weekly"), set(collect("-m", "not weekly"))
    nights = [set(collect("-m", "", WEEKDAY=str(night))) for night in range(NIGHTS)]
    assert all(others < night for night in nights)
    assert sorted(test for night in nights for test in night - others) == sorted(weekly)


def test_the_longest_case_comes_first_unless_its_file_shares_a_fixture(tmp_path):
    def list_cases(tests, name):
        return [test for test in tests if f"/{name}::" in test]

    before = collect("-m", "")
    store = ResultStore(tmp_path / "results", "")
    longest = list_cases(before, "test_three_nodes.py")[-1]
    for test in (longest, list_cases(before, "test_link_edits.py")[-1]):
        store.add(Result(test, "old", "passed", 9000))
    after = collect("-m", "", f"--results={tmp_path}/results")

    assert sorted(after) == sorted(before)
    assert after[:2] == list_cases(before, "test_link_edits.py")
    files = [path for path, _ in itertools.groupby(test.split("::")[0] for test in after)]
    kinds = ["test_ceph.py", "test_three_nodes.py", "test_paused_daemons.py", "test_story.py"]
    places = [[path.rpartition("/")[2] for path in files].index(name) for name in kinds]
    assert places == sorted(places)
    assert list_cases(after, "test_three_nodes.py")[0] == longest
    on_three = [test for test in list_cases(after, "test_relapse.py") if "two_nodes" not in test]
    watched = ["watch" in test for test in on_three]
    assert watched == sorted(watched) and any(watched)


def test_no_core_case_needs_the_machine_for_itself_or_a_certain_night():
    core = set(collect("-m", "core"))
    assert len(core) >= 15 and core.isdisjoint(collect("-m", "busy or weekly"))
