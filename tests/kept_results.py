"""A pytest plugin that keeps each test's result outside the repository, so that a long run can be resumed.

The results are in one SQLite file, which several runs and checkouts may share. ``tests/run`` names it.
"""

from __future__ import annotations

import hashlib
import sqlite3
import subprocess
import time
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import pytest

KEEP_DAYS = 90
#: what a run knows of the earlier ones. Its workers get it from the controller, so all collect the same.
EARLIER = pytest.StashKey[dict]()


class Result(NamedTuple):
    """How a test ended. The seconds include its set-up and teardown."""

    test: str
    commit: str
    outcome: str
    seconds: float


class ResultStore:
    """The last result of each test at each commit, apart for each variant, such as a Debian release."""

    def __init__(self, path: Path, variant: str) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self.variant = variant
        self.database = sqlite3.connect(path, timeout=60, isolation_level=None)
        self.database.execute("PRAGMA synchronous = OFF")  # a flush would cost more than most tests
        self.database.execute(
            "CREATE TABLE IF NOT EXISTS results "
            "(variant, test, revision, outcome, seconds, ended, PRIMARY KEY (variant, test, revision))"
        )
        self.database.execute("DELETE FROM results WHERE ended < ?", [time.time() - KEEP_DAYS * 86400])

    def add(self, result: Result) -> None:
        """Write a result, in place of that test's earlier one at the same commit."""
        row = [self.variant, *result, time.time()]
        self.database.execute("INSERT OR REPLACE INTO results VALUES (?, ?, ?, ?, ?, ?)", row)

    def read_latest(self, commit: str | None = None) -> dict[str, Result]:
        """Return the last result of each test, at one commit or at any."""
        rows = self.database.execute(
            "SELECT test, revision, outcome, seconds FROM results "
            "WHERE variant = ? AND revision = coalesce(?, revision) ORDER BY ended",
            [self.variant, commit],
        )
        return {row[0]: Result(*row) for row in rows}

    def read_durations(self) -> dict[str, float]:
        """Return the seconds that each test took when it last passed, in any variant."""
        query = "SELECT test, seconds FROM results WHERE outcome = 'passed' ORDER BY ended"
        return dict(self.database.execute(query))


def read_commit(checkout: Path) -> str:
    """Return the short name of a checkout's commit, and a digest of the edits to its tracked files."""

    def run_git(*arguments: str) -> bytes:
        return subprocess.run(["git", *arguments], cwd=checkout, capture_output=True, check=True).stdout

    try:
        commit = run_git("rev-parse", "--short=8", "HEAD").decode().strip()
        edits = run_git("diff", "--binary", "HEAD")
    except (OSError, subprocess.CalledProcessError):
        return "unknown"
    return f"{commit}+{hashlib.sha256(edits).hexdigest()[:6]}" if edits else commit


def format_summary(tests: list[str], latest: dict[str, Result]) -> list[str]:
    """Return how many of these tests have passed, at which commits, and which have not."""
    results = [latest[test] for test in tests if test in latest]
    passed = [result for result in results if result.outcome == "passed"]
    others = [result for result in results if result.outcome != "passed"]
    minutes = sum(result.seconds for result in results) / 60
    lines = [
        f"{len(passed)} of {len(tests)} passed, {len(others)} did not, "
        f"{len(tests) - len(results)} have not run; their times add up to {minutes:.1f} min"
    ]
    for commit, count in Counter(result.commit for result in passed).most_common():
        lines.append(f"passed at {commit}: {count}")
    for result in others:
        lines.append(f"{result.outcome} at {result.commit} after {result.seconds:.0f} s: {result.test}")
    return lines


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("kept results")
    group.addoption("--results", type=Path, metavar="FILE", help="keep each test's result in this file")
    group.addoption("--variant", default="", metavar="NAME", help="keep the results apart under this name")
    group.addoption("--resume", action="store_true", help="leave out the tests whose last result is a pass")
    group.addoption("--this-commit", action="store_true", help="count only results of the present commit")
    group.addoption("--summary", action="store_true", help="run no test, and sum up the kept results")
    group.addoption("--allow-empty", action="store_true", help="end well if no test is selected")
    group.addoption("--minutes", type=float, help="begin no test after so many minutes")
    group.addoption("--failures", type=Path, metavar="FILE", help="list the tests to repeat in this file")


def pytest_configure(config: pytest.Config) -> None:
    option = config.option
    if hasattr(config, "workerinput"):
        config.stash[EARLIER] = config.workerinput["earlier"]
        return
    deadline = None if option.minutes is None else time.time() + 60 * option.minutes
    config.stash[EARLIER] = {"passed": [], "durations": {}, "deadline": deadline}
    if option.results:
        config.pluginmanager.register(Recorder(config))
    elif option.resume or option.summary or option.this_commit or option.failures or deadline:
        raise pytest.UsageError("--resume, --summary, --this-commit, --minutes and --failures need --results")


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node) -> None:
    node.workerinput["earlier"] = node.config.stash[EARLIER]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    passed = set(config.stash[EARLIER]["passed"])
    if passed:
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in passed])
        items[:] = [item for item in items if item.nodeid not in passed]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> bool | None:
    """Pass over a test once the time is up."""
    deadline = item.config.stash[EARLIER]["deadline"]
    return True if deadline and time.time() >= deadline else None


class Recorder:
    """The part of the plugin that has the file. It runs in the controller, which gets all reports."""

    def __init__(self, config: pytest.Config) -> None:
        self.option = config.option
        self.store = ResultStore(self.option.results, self.option.variant)
        self.commit = read_commit(config.rootpath)
        self.results: dict[str, Result] = {}
        self.lines: list[str] = []
        self.is_collected = True  #: no file of tests was broken or skipped
        earlier = config.stash[EARLIER]
        earlier["durations"] = self.store.read_durations()
        if self.option.resume and not self.option.summary:
            earlier["passed"] = [
                test for test, last in self.read_latest().items() if last.outcome == "passed"
            ]

    def read_latest(self) -> dict[str, Result]:
        """Return the results that count."""
        return self.store.read_latest(self.commit if self.option.this_commit else None)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        if not self.option.summary:
            return None
        tests = [item.nodeid for item in session.items]
        latest = self.read_latest()
        self.lines = format_summary(tests, latest)
        session.testsfailed += sum(test not in latest or latest[test].outcome != "passed" for test in tests)
        return True

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Write a failure at once, and a pass only after its teardown: a test that is cut off has none."""
        before = self.results.get(report.nodeid, Result(report.nodeid, self.commit, "passed", 0.0))
        outcome = before.outcome if report.passed else report.outcome
        result = before._replace(outcome=outcome, seconds=before.seconds + report.duration)
        self.results[report.nodeid] = result
        if report.when == "teardown" or report.failed:
            self.store.add(result)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.is_collected &= report.passed

    def list_repeatable(self) -> list[str]:
        """Return the failed tests, unless the run has another fault, which their repetition would hide."""
        if not self.is_collected or any(result.outcome == "skipped" for result in self.results.values()):
            return []
        return [test for test, result in self.results.items() if result.outcome == "failed"]

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Let a run with nothing left to do end well, and one that has left tests out not."""
        left = session.testscollected - len(self.results)
        if self.option.failures and left == 0 and session.exitstatus == pytest.ExitCode.TESTS_FAILED:
            self.option.failures.write_text("\n".join(self.list_repeatable()), encoding="utf-8")
        may_be_empty = self.option.resume or self.option.allow_empty
        if may_be_empty and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK
        elif left > 0 and self.option.minutes is not None and not self.option.summary:
            self.lines = [f"{left} tests were not begun; go on with --resume"]
            session.exitstatus = session.exitstatus or pytest.ExitCode.INTERRUPTED

    def pytest_terminal_summary(self, terminalreporter) -> None:
        for line in self.lines:
            terminalreporter.write_line(line)

    def pytest_unconfigure(self) -> None:
        self.store.database.close()
