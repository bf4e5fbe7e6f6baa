"""corosync.confirm on a master whose nodes answer from a list."""

import importlib.util
import pathlib

import pytest
from pve_corosync.adapters import master

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

REPO = pathlib.Path(__file__).resolve().parents[3]
SPEC = importlib.util.spec_from_file_location("runner_corosync_confirm", REPO / "_runners" / "corosync.py")
RUNNER = importlib.util.module_from_spec(SPEC)
SPEC.loader.exec_module(RUNNER)
NODES = ("pve1", "pve2", "pve3")
NODE_OF = {simulation.minion(name): name for name in NODES}


class Master(master.Master):
    """``says`` has what each node returns to ``corosync.disarm_back``; one that is not in it is silent."""

    def __init__(self, path, **given):
        self.says, self.asked = {}, []
        super().__init__(
            {"cachedir": str(path), "pve_corosync": {}},
            client=None,
            bus=None,
            accepted=lambda target, kind: set(NODE_OF) & set(target) if kind == "list" else set(NODE_OF),
            pillar=lambda minion: {"corosync": pillar(NODES) | given},
            fire=lambda data, tag: None,
            jid="20261218000000000000",
        )

    def publish(self, ids, fun, kwarg, wait, **_more):
        assert (fun, kwarg) == ("corosync.disarm_back", {})
        self.asked = list(ids)
        return {minion: dict(self.says[NODE_OF[minion]]) for minion in ids if NODE_OF[minion] in self.says}


@pytest.fixture
def confirm(tmp_path, monkeypatch):
    """Call ``corosync.confirm`` on a master with what its nodes say."""

    def call(says, given=(), **kwargs):
        site = Master(tmp_path, **dict(given))
        site.says = says
        monkeypatch.setattr(RUNNER, "__context__", {}, raising=False)
        monkeypatch.setattr(RUNNER.salt_master, "of", lambda _globals: site)
        return RUNNER.confirm(**kwargs)

    return call


def said(value, retcode=0):
    return {"return": value, "retcode": retcode, "success": not retcode}


def test_a_node_that_the_pillar_skips_is_not_waited_for(confirm):
    two = dict.fromkeys(NODES[:2], said("degraded"))
    report = confirm(two, given={"skip": ["pve3"]})
    assert (report["retcode"], report["summary"]) == (0, "the rollback to degraded is cancelled"), report
    report = confirm(two)
    assert report["retcode"] == 1 and [item["data"]["node"] for item in report["findings"]] == ["pve3"]


@pytest.mark.parametrize("flags", [{}, {"success": True}, {"retcode": 0}], ids=["both", "retcode", "success"])
def test_a_confirmation_that_comes_too_late_for_one_node_fails(confirm, flags):
    late = said("ERROR: it is too late: this node is going back now", 1) | flags
    report = confirm({"pve1": said("degraded"), "pve2": said(None), "pve3": late})
    assert report["retcode"] == 1 and "the whole cluster does" in report["summary"]
    (item,) = report["findings"]
    assert item["data"] == {"node": "pve3", "error": "it is too late: this node is going back now"}
