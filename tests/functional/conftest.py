import functools
import importlib.metadata

import pytest
from pve_corosync.adapters import base
from salt.loader.lazy import LazyLoader

from tests.support.builders.plan_steps import local
from tests.support.fakes._corosync_world import Node
from tests.support.fakes._two_nodes import Pair
from tests.support.salt_loaders import cache_scan, load_state_run


@pytest.fixture(scope="session", autouse=True)
def _cache_loader_scans():
    """Each of Salt's loaders reads the metadata of every package, and sorts the files of its folders anew."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(importlib.metadata, "entry_points", functools.cache(importlib.metadata.entry_points))
        patch.setattr(LazyLoader, "_refresh_file_mapping", cache_scan(LazyLoader._refresh_file_mapping))
        yield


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
def loaders(pair):
    """``Loaders`` of pytest-salt-factories on pve1 of ``pair``, with the pillar that ``pair`` begins with."""
    return load_state_run(pair.opts())


@pytest.fixture
def modules(loaders):
    """The execution modules of pve1, as in ``modules.corosync.facts()``."""
    return loaders.modules


@pytest.fixture
def states(loaders):
    """The states of pve1, as in ``states.corosync.ring_layout("links")``; ``state.single`` applies them."""
    return loaders.states


@pytest.fixture
def staged(node):
    """A node on which the run ``run1`` is staged with the step that adds link 2."""
    assert node.salt["corosync.stage"]("run1", [local()])["ok"]
    return node
