import contextlib

import pytest
from _corosync_world import Node
from _steps import local
from _two_nodes import Pair
from pve_corosync.adapters import base

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world, open_plain_world


@pytest.fixture
def node(tmp_path, monkeypatch):
    """One node of recorded tools, pve1."""
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    return Node(tmp_path, monkeypatch)


@pytest.fixture
def pair(tmp_path, monkeypatch):
    """Two nodes of recorded tools; the code runs on pve1."""
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    monkeypatch.setattr(base, "SETTLE_S", 3.0)
    return Pair(tmp_path, monkeypatch)


@pytest.fixture
def staged(node):
    """A node on which the run ``run1`` is staged with the step that adds link 2."""
    assert node.salt["corosync.stage"]("run1", [local()])["ok"]
    return node


@pytest.fixture
def plain_world():
    """Return a function that opens a ``World`` for this test, as ``open_plain_world`` does."""
    with contextlib.ExitStack() as stack:
        yield lambda *args, **kwargs: stack.enter_context(open_plain_world(*args, **kwargs))


@pytest.fixture
def design_world():
    """Return a function that opens the ``World`` of a setup such as ``guide/3/generated`` for this test."""
    with contextlib.ExitStack() as stack:
        yield lambda setup: stack.enter_context(build_world(Sequence.parse(setup)))
