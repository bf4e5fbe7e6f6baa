import pytest
from _corosync_world import Node
from _steps import local
from _two_nodes import Pair
from pve_corosync.adapters import base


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
