"""What a run leaves out, said at its begin; and how the machine was while a test with real daemons failed.

Such tests bear real deadlines: three seconds of Corosync's token, of a node's look, of Salt's ping. Where the
machine lost as much (stalls.py), the first question is what held its processors.
"""

import contextlib
import gc
import importlib.util
import os
import shutil
import signal
import sys
from pathlib import Path

import pytest

from tests import kept_results
from tests.stalls import WINDOW_S, Watch

pytest.register_assert_rewrite("tests.support")

#: the tests with real daemons
FOLDERS = [Path(__file__).parent / name for name in ("contract", "integration", "lab")]

#: allocations between two garbage collections. With Python's 700, they take a quarter of a simulation's time.
GC_THRESHOLD = 100_000

WATCH = Watch()
BEGUN = pytest.StashKey[float]()


@pytest.fixture(autouse=True)
def _restart_event_listener():
    """Start no listener for tests without a daemon.

    pytest-salt-factories starts one before every test, by a fixture of this name, and now and then its thread
    keeps pytest from ending. A test that starts daemons gets the listener with ``salt_factories``.
    """


@pytest.fixture
def plain_world():
    """Return a function that opens a ``Scenario`` as ``open_plain_world`` does. It needs Salt."""
    worlds = pytest.importorskip("tests.support.incidents.world")
    with contextlib.ExitStack() as stack:
        yield lambda *args, **kwargs: stack.enter_context(worlds.open_plain_world(*args, **kwargs))


@pytest.fixture
def design_world():
    """Return a function that opens the ``Scenario`` of a setup such as ``guide/3/generated``."""
    worlds = pytest.importorskip("tests.support.incidents.world")
    sequences = importlib.import_module("tests.support.incidents.sequence")
    with contextlib.ExitStack() as stack:
        yield lambda setup: stack.enter_context(worlds.build_world(sequences.Sequence.parse(setup)))


def pytest_addoption(pluginmanager):
    """Add the plugin that keeps results, with its options."""
    pluginmanager.register(kept_results)


def pytest_plugin_registered(plugin, plugin_name):
    """Bind the log server of pytest-salt-factories, which every session starts, to loopback."""
    if plugin_name == "saltfactories-log-server":
        plugin.log_host = "127.0.0.1"


def pytest_configure():
    """Let Ctrl-C work as on a terminal, and give all messages other words if WORDS=other is set."""
    # a shell script starts its background jobs with SIGINT ignored, and their children inherit that
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:  # by nohup; unlike that, a handler is not inherited
        signal.signal(signal.SIGHUP, lambda *_: None)
    gc.set_threshold(GC_THRESHOLD)
    if os.environ.get("WORDS") == "other":
        from tests.support import other_words

        other_words.begin()


def pytest_collection_modifyitems(config, items):
    """With WEEKDAY=N, 0 for Monday, keep only the weekly cases of that night."""
    if "WEEKDAY" not in os.environ:
        return
    from tests.support.repeats import NIGHTS, choose_night

    night = int(os.environ["WEEKDAY"]) % NIGHTS
    weekly = [item for item in items if item.get_closest_marker("weekly")]
    others = {item for item in weekly if choose_night(item.nodeid) != night}
    config.hook.pytest_deselected(items=list(others))
    items[:] = [item for item in items if item not in others]


def pytest_collection_finish():
    """Spare each garbage collection, and each forked process, the collected tests and their modules."""
    gc.freeze()


def pytest_report_header(config):
    """Say what is not run, and how it is."""
    lines = []
    if config.option.markexpr:
        lines.append(f"runs what is {config.option.markexpr}; all of it: -m ''")
    if importlib.util.find_spec("salt") is None:
        lines.append("skips what needs Salt: pip install -e .[tests]")
    if missing := [name for name in ("corosync", "nft", "systemd-analyze") if not shutil.which(name)]:
        lines.append(f"skips what asks {', '.join(missing)}, which are not there")
    return lines


def pytest_sessionfinish(session):
    """In CI a test that is skipped is one that is missing.

    Salt keeps early log records for a stderr that pytest has closed by the time it prints them.
    """
    if log := sys.modules.get("salt._logging.impl"):
        log.shutdown_temp_handler()
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if (
        reporter
        and reporter.stats.get("skipped")
        and os.environ.get("CI") == "true"
        and not session.exitstatus
    ):
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    """Look from the first test of FOLDERS on."""
    item.stash[BEGUN] = WATCH.clock()
    if set(FOLDERS) & set(item.path.parents):
        WATCH.start()
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Add a section to the report of a failure."""
    report = yield
    if report.failed and WATCH.running and hasattr(report.longrepr, "addsection"):
        load = ", ".join(f"{number:.1f}" for number in os.getloadavg())
        lost = WATCH.lost(item.stash[BEGUN])
        report.longrepr.addsection("machine", f"lost {lost:.1f} s of {WINDOW_S:.0f}, load {load}")
    return report
