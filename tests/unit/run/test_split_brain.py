"""Parts of a cluster that were quorate apart: refused, saved first, and what was lost is told."""

from dataclasses import replace

import pytest
from pve_corosync.rules import votes

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.simulator.simulated_cluster import cluster, run, step_calls

INDEXES = {
    "pve1": {"version": 90, "mtime": 5, "files": {"qemu-server/1.conf": "a", "new": "x", "priv/lock/a": "1"}},
    "pve2": {
        "version": 80,
        "mtime": 9,
        "files": {"qemu-server/1.conf": "b", "only": "y", "nodes/b/lrm_status": "2"},
    },
}


def apart(force=(), unsaved=()):
    """The world of a cut vRack where `pvecm expected 1` was used on both sides."""
    backend = cluster()
    backend.request = replace(backend.request, force=list(force))
    gather = backend.gather

    def gathered():
        observed, findings = as_observed(gather()[0]), []
        for name, facts in observed["nodes"].items():
            if len(facts["quorum"]["members"]) == 1:
                facts["quorum"]["quorate"] = True
                facts["database"] = INDEXES[name]
        return as_cluster(observed), findings

    def save(name, txn):
        return "no space left" if name in unsaved else INDEXES[name] | {"folder": f"/halves/{txn}"}

    backend.gather, backend.pmxcfs_save, backend.pmxcfs_index = gathered, save, lambda name: INDEXES["pve1"]
    return backend


def test_two_quorate_halves_are_refused_and_their_difference_is_told():
    backend = apart()
    report = run(backend)
    assert (report["result"], backend.calls) == ("refused", [])
    (item,) = [item for item in report["findings"] if item["code"] == "quorate-halves"]
    assert item["severity"] == "error" and item["forceable"]
    assert item["data"]["survivor"] == "pve1"
    assert item["data"]["lost"] == {"pve2": ["only", "qemu-server/1.conf"]}
    assert report["verdict"]["kind"] == "halves" and "quorate-halves" in report["verdict"]["command"]


def test_a_force_saves_first_and_names_what_was_lost():
    backend = apart(force=["quorate-halves"])
    report = run(backend)
    assert report["result"] == "reached", report
    assert backend.calls[0][0] == "pmxcfs.save" and backend.calls[0][1] == ["pve1", "pve2"]
    (item,) = [item for item in report["findings"] if item["code"] == "halves-lost"]
    assert item["data"]["files"] == ["only", "qemu-server/1.conf"]
    assert item["data"]["folder"].startswith("/halves/") and "/halves/" in item["remedy"]


def test_what_was_written_after_the_copies_may_turn_who_survives():
    """HA's daemons write every five seconds on both sides: whose /etc/pve is there now is read."""
    backend = apart(force=["quorate-halves"])
    now = INDEXES["pve2"]["files"] | {"nodes/b/lrm_status": "3", "corosync.conf": "the run's own"}
    backend.pmxcfs_index = lambda name: {"version": 97, "mtime": 20, "files": now}
    (item,) = [item for item in run(backend)["findings"] if item["code"] == "halves-lost"]
    assert (item["data"]["node"], item["data"]["survivor"]) == ("pve1", "pve2")
    assert item["data"]["files"] == ["new", "qemu-server/1.conf"]


def test_a_node_that_cannot_save_keeps_the_halves_apart():
    backend = apart(force=["quorate-halves"], unsaved=["pve2"])
    report = run(backend)
    assert report["result"] == "failed" and step_calls(backend) == []
    assert "halves-unsaved" in [item["code"] for item in report["findings"]]
    assert "corosync.stage" not in [call[0] for call in backend.calls]
    assert report["verdict"]["kind"] == "halves"


@pytest.mark.parametrize(
    "one, two, wanted",
    [((9, 1), (8, 5), "pve1"), ((8, 1), (8, 5), "pve2"), ((8, 5), (8, 5), "pve1"), ((7, 9), (8, 0), "pve2")],
)
def test_who_leads_as_pmxcfs_chooses(one, two, wanted):
    """dcdb_select_leader: version, then time, then the first in the order of nodeids."""
    indexes = {
        name: {"version": version, "mtime": mtime, "files": {}}
        for name, (version, mtime) in (("pve2", two), ("pve1", one))
    }
    assert votes.leader(indexes, {"pve1": 1, "pve2": 2}) == wanted


def add_password(monkeypatch, **digests):
    """Give the nodes these digests of a storage's password."""
    for name, digest in digests.items():
        monkeypatch.setitem(INDEXES[name]["files"], "priv/storage/a.pw", digest)


@pytest.mark.parametrize(("digest", "is_lost"), [("hmac-1", False), ("hmac-2", True), ("plain", True)])
def test_a_password_counts_as_lost_if_its_digests_differ(monkeypatch, digest, is_lost):
    add_password(monkeypatch, pve1="hmac-1", pve2=digest)
    (item,) = [item for item in run(apart())["findings"] if item["code"] == "quorate-halves"]
    assert ("priv/storage/a.pw" in item["data"]["lost"]["pve2"]) == is_lost
    assert ("priv/storage/a.pw" in item["text"]) == (digest != "hmac-1")
