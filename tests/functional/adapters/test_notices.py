"""The events that reach a webhook."""

import pytest
from pve_corosync.adapters.notices import Notices


def sentences(world):
    notices = Notices()
    return [text for tag, data in world.events if (text := notices.compose(data, tag))]


def compose_phases(*phases):
    """Return the sentences for a run; each phase is ``(fields of its first line, result)``."""
    notices = Notices()
    head = {"jid": "7", "cluster": "prod", "time": 0.0}
    events = []
    for fields, result in phases:
        events.append(head | {"event": "begun", "layout": "degraded"} | fields)
        events.append(head | {"event": "ended", "result": result, "summary": f"it is {result}"})
    return [text for data in events if (text := notices.compose(data, "run"))]


@pytest.fixture
def world(plain_world):
    return plain_world()


def test_an_outage_with_the_watch_is_three_sentences(world):
    world.sim.dead.add("vrack")
    world.pillar["watch"] = {"failover": "degraded"}
    world.run("corosync.watch_look")
    began, quorum, ended = sentences(world)
    assert began.endswith("failing over to degraded")
    assert (quorum, ended) == ("the cluster has quorum on layout degraded", "failover to degraded: done")


def test_a_typed_failover_is_three_sentences(world):
    world.sim.dead.add("vrack")
    report = world.run("corosync.failover")
    assert sentences(world) == [
        "a change to layout degraded has begun",
        "the cluster has quorum on layout degraded",
        f"the change to layout degraded (run {report['jid']}) succeeded: {report['summary']}",
    ]


def test_the_end_of_a_link_change_names_its_run(world):
    report = world.run("corosync.apply", "degraded")
    ending = world.run("corosync.journal", report["jid"])["runs"][0]["notes"][-1]
    assert sentences(world)[1:] == [
        f"the change to layout degraded (run {report['jid']}) succeeded: {ending['summary']}"
    ]


def test_a_passed_checklist_does_not_hide_a_failed_phase():
    links = {"strategy": "live", "has_later_phases": True}
    phases = [(links, "reached"), ({"phase": "services"}, "failed"), ({"phase": "exit checklist"}, "true")]
    assert (
        compose_phases(*phases)[-1] == "the change to layout degraded (run 7) did not succeed: it is failed"
    )


def test_the_end_of_a_reboot_names_the_node():
    assert compose_phases(({"reboot": "pve2"}, "done")) == [
        "the reboot of pve2 (run 7) succeeded: it is done"
    ]


@pytest.mark.parametrize("result", ["test", "refused", "already", "failed"])
def test_a_preview_is_not_reported(result):
    assert compose_phases(({"reboot": "pve2", "test": True}, result)) == []


def test_only_a_rehearsal_that_fails_is_reported():
    assert compose_phases(({"phase": "probe"}, "done")) == []
    assert compose_phases(({"phase": "probe"}, "failed")) == [
        "the rehearsal of layout degraded (run 7) did not succeed: it is failed"
    ]
