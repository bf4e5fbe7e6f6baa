"""One booted cluster for all lab tests of a process; each test finds it in its first state.

LAB_SUITES names the Debian of its nodes, or several (default: that of Proxmox VE 9). On a failure the
journals of all machines go to artifacts/.
"""

import os
import re
from pathlib import Path

import pytest

from lab import base
from lab.cluster import Lab, LabError

SUITES = os.environ.get("LAB_SUITES", base.SUITES[0]).split()
#: the longest files, which are begun first; at the end, one alone would keep a processor waiting.
FIRST = (
    "test_main_uses.py",
    "test_ordinary_installation.py",
    "test_relapse.py",
    "test_three_nodes.py",
    "test_watch.py",
)
ARTIFACTS = Path(__file__).resolve().parents[2] / "artifacts"


def pytest_collection_modifyitems(items):
    """Order the files by :data:`FIRST`, the rest behind them as they are."""
    order = {Path(__file__).with_name(name): place for place, name in enumerate(FIRST)}
    items.sort(key=lambda item: order.get(item.path, len(FIRST)))


@pytest.fixture(scope="session")
def lab_prefix():
    """Prefix for the names of this process's labs."""
    return f"t{os.getpid()}"


@pytest.fixture(scope="session", params=SUITES)
def booted_lab(request, lab_prefix):
    """A lab of two nodes and a master, booted once for each suite."""
    with Lab(f"{lab_prefix}-{request.param}", request.param) as lab:
        yield lab


@pytest.fixture(scope="module")
def booted_three(lab_prefix):
    """Three nodes of the suite that the other tests use first."""
    with Lab(f"{lab_prefix}-three", SUITES[0], nodes=3) as lab:
        yield lab


@pytest.fixture
def lab(booted_lab, request):
    """The booted lab in its first state: healed, quorate, one link on the vRack, version 1 or above."""
    booted_lab.reset()
    failed = request.session.testsfailed
    yield booted_lab
    if request.session.testsfailed > failed:
        _save_journals(booted_lab, request.node.name)


def _save_journals(lab, test):
    ARTIFACTS.mkdir(exist_ok=True)
    for machine in lab.record.machines():
        try:
            text = lab.exec(machine, ["journalctl", "--no-pager", "-n", "2000", "-o", "short-precise"]).stdout
        except LabError as error:
            text = f"{error}\n"
        (ARTIFACTS / f"{re.sub('[^A-Za-z0-9_.-]', '_', test)}-{machine}.log").write_text(
            text, encoding="utf-8"
        )
