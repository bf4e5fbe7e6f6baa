"""A run that is stopped and resumed, with a real pytest on a small project."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests import kept_results
from tests.kept_results import Result, ResultStore

TESTS = """
import os, pathlib, pytest

@pytest.fixture(autouse=True)
def note(request):
    with open("begun", "a") as file:
        print(request.node.name, file=file)
    yield
    assert os.environ.get("FAULT") != f"teardown of {request.node.name}"

def test_a():
    pass

def test_b():
    if os.environ.get("FAULT") == "kill":
        os.kill(os.getpid(), 9)
    assert os.environ.get("FAULT") != "failure"

def test_c():
    pass
"""


class Project:
    """Three tests in a Git repository."""

    def __init__(self, folder):
        self.folder = folder
        self.output = ""
        (folder / "test_it.py").write_text(TESTS)
        for arguments in (["init"], ["add", "."], ["commit", "-m", "Begin"]):
            git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org"]
            subprocess.run([*git, *arguments], cwd=folder, check=True, capture_output=True)

    def run(self, *options, fault=""):
        """Return pytest's exit code, and the letters of the tests that began."""
        begun = self.folder / "begun"
        begun.write_text("")
        env = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(Path(kept_results.__file__).parent),
            "PYTHONPYCACHEPREFIX": sys.pycache_prefix or "",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "FAULT": fault,
        }
        command = [sys.executable, "-m", "pytest", "-p", "kept_results", "--results=kept/results", *options]
        done = subprocess.run(command, cwd=self.folder, env=env, capture_output=True, text=True, check=False)
        self.output = done.stdout
        return done.returncode, "".join(sorted(name[-1] for name in begun.read_text().split()))


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


@pytest.mark.slow
def test_a_run_that_was_killed_goes_on_with_what_has_not_passed(project):
    assert project.run(fault="kill") == (-9, "ab")
    assert project.run("--resume", fault="teardown of test_c") == (1, "bc")
    assert project.run("--summary") == (1, "")
    assert "2 of 3 passed" in project.output
    assert "test_it.py::test_c" in project.output
    assert project.run("--resume") == (0, "c")
    assert project.run("--resume") == (0, "")
    with (project.folder / "test_it.py").open("a") as file:
        file.write("# edited\n")
    assert project.run("--resume", "--this-commit") == (0, "abc")


@pytest.mark.slow
def test_workers_keep_to_the_time_and_to_the_kept_results(project):
    workers = ("-p", "xdist.plugin", "-n2")
    assert project.run(fault="failure") == (1, "abc")
    assert project.run(*workers, "--resume", "--minutes=0") == (2, "")
    assert project.run(*workers, "--resume") == (0, "b")
    assert project.run("--summary") == (0, "")


def test_the_last_result_counts_and_only_a_pass_gives_a_duration(tmp_path):
    store = ResultStore(tmp_path / "results", "trixie")
    store.add(Result("a", "old", "passed", 60))
    store.add(Result("a", "new", "failed", 1))
    other = ResultStore(tmp_path / "results", "bookworm")
    assert store.read_latest()["a"].outcome == "failed"
    assert store.read_latest("old")["a"].outcome == "passed"
    assert other.read_latest() == {}
    assert other.read_durations() == {"a": 60}


def test_runs_at_the_same_time_lose_no_result(tmp_path):
    def write(run):
        store = ResultStore(tmp_path / "results", "")
        for number in range(25):
            store.add(Result(f"{run}-{number}", "new", "passed", 1))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write, range(4)))
    assert len(ResultStore(tmp_path / "results", "").read_latest()) == 100
