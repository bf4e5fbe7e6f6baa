"""The events that reach a webhook."""

from _watched import World
from pve_corosync.adapters.notices import Notices

from _runners import corosync, corosync_watch


def sentences(world):
    notices = Notices()
    return [text for tag, data in world.fired if (text := notices.compose(data, tag))]


def test_an_outage_with_the_watch_is_three_sentences(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    world.sim.dead.add("vrack")
    corosync_watch.watch_look(minion="pve1")
    began, quorum, ended = sentences(world)
    assert began.endswith("failing over to degraded")
    assert (quorum, ended) == ("the cluster has quorum on layout degraded", "failover to degraded: done")


def test_a_typed_failover_is_three_sentences(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr(corosync, "__context__", {}, raising=False)
    monkeypatch.setattr(corosync, "__opts__", world.opts, raising=False)
    world.sim.dead.add("vrack")
    report = corosync.failover()
    assert sentences(world) == [
        "a change to layout degraded has begun",
        "the cluster has quorum on layout degraded",
        report["summary"],
    ]


def test_only_a_rehearsal_that_fails_is_reported():
    notices = Notices()
    assert not notices.compose({"event": "begun", "phase": "probe", "layout": "degraded"}, "run")
    assert not notices.compose({"event": "ended", "result": "done", "summary": "it would work"}, "run")
    failed = notices.compose({"event": "ended", "result": "failed", "summary": "a port is closed"}, "run")
    assert failed == "the rehearsal did not succeed (layout degraded): a port is closed"
