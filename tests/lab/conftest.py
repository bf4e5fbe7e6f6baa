"""The booted clusters that the lab tests of a process share; each test finds its own in the first state.

LAB_SUITES names the Debian of the nodes, or several (default: that of Proxmox VE 9). On a failure the
traceback and the journals of all machines go to artifacts/.
"""

import contextlib
import os
import re
from pathlib import Path

import pytest

from lab import base
from lab.cluster import Lab, LabError
from tests.kept_results import EARLIER
from tests.lab.support.ordering import sort_into_units
from tests.lab.support.pool import LabPool

SUITES = os.environ.get("LAB_SUITES", base.SUITES[0]).split()
FOLDER = Path(__file__).resolve().parent
ARTIFACTS = FOLDER.parents[1] / "artifacts"


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Order the lab tests, and make a group for ``--dist=loadgroup`` of those that belong together."""
    ours = [item for item in items if FOLDER in item.path.parents]
    items[:] = [item for item in items if FOLDER not in item.path.parents]
    for number, unit in enumerate(sort_into_units(ours, config.stash[EARLIER]["durations"])):
        for item in unit:
            item.add_marker(pytest.mark.xdist_group(f"unit{number}"))
        items += unit


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Save the journals of a failed test's labs, before a fixture resets them or takes them down.

    Save its traceback and output too: pytest prints them only at its end, which a stopped run never reaches.
    """
    report = yield
    if report.failed:
        _save(item.name, report.when, "\n".join([report.longreprtext, report.capstdout, report.capstderr]))
    if report.failed and call.when != "teardown":
        for lab in {value for value in item.funcargs.values() if isinstance(value, Lab)}:
            _save_journals(lab, item.name)
    return report


@pytest.fixture(scope="session")
def lab_prefix():
    """Prefix for the names of this process's labs."""
    return f"t{os.getpid()}"


@pytest.fixture(scope="session")
def lab_pool(lab_prefix):
    """The labs that outlive a file of tests."""
    with contextlib.closing(LabPool(lab_prefix)) as pool:
        yield pool


@pytest.fixture(scope="module", params=SUITES)
def booted_lab(request, lab_pool):
    """Two nodes and a master, of each suite."""
    with lab_pool.lend(request.param, 2, request.session) as lab:
        yield lab


@pytest.fixture(scope="module")
def booted_three(request, lab_pool):
    """Three nodes and a master, of the first suite."""
    with lab_pool.lend(SUITES[0], 3, request.session) as lab:
        yield lab


@pytest.fixture
def lab(booted_lab):
    """The booted lab in its first state: healed, quorate, one link on the vRack, version 1 or above."""
    booted_lab.reset()
    return booted_lab


def _save_journals(lab, test):
    for machine in lab.record.machines():
        try:
            text = lab.exec(machine, ["journalctl", "--no-pager", "-n", "2000", "-o", "short-precise"]).stdout
        except LabError as error:
            text = f"{error}\n"
        _save(test, machine, text)


def _save(test, part, text):
    ARTIFACTS.mkdir(exist_ok=True)
    (ARTIFACTS / f"{re.sub('[^A-Za-z0-9_.-]', '_', test)}-{part}.log").write_text(text, encoding="utf-8")
