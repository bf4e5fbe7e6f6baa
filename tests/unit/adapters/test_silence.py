"""adapters.job_publisher: a minion that has not answered is slow, or gone."""

import contextlib
import itertools

import pytest
from pve_corosync.adapters import job_publisher
from pve_corosync.adapters.master import Master
from pve_corosync.cluster.node import Presence
from pve_corosync.cluster.responses import decode_cluster

CALL, WAIT = "1", 320


class Bus:
    """Client and bus of a master with minions that take their time; the clock moves while it is waited.

    As in Salt 3006 and 3008: a call that the master has not taken in time is sent again, three times in all,
    each with a new job id unless the caller gave one (``LocalClient.pub``, ``AsyncReqChannel.send``); a time
    that is no whole number counts as 5 s (``_get_timeout``); to wait 0 s for an event is to wait without end.
    """

    def __init__(self, monkeypatch, **minions):
        """:param minions: ``name={"ends": seconds, or None, "dies": seconds, "back": seconds}``."""
        self.minions, self.now, self.jobs = minions, 0.0, []
        self.overloaded_until = 0.0
        self.events, self.questions = [], []
        monkeypatch.setattr(job_publisher.time, "monotonic", lambda: self.now)

    def run_job(self, ids, fun, arg, tgt_type="list", kwarg=None, listen=False, timeout=None, jid=""):
        for _try in range(3):
            number = jid or f"{len(self.jobs) + 1}"
            if number not in self.jobs:
                self.jobs.append(number)
                self.carry_out(number, ids, fun, arg)
            taken = max(self.now, self.overloaded_until)
            limit = self.now + (timeout if isinstance(timeout, int) else 5)
            self.now = min(taken, limit)
            if taken <= limit:
                return {"jid": number}
        raise TimeoutError("The salt master could not be contacted. Is master running?")

    def carry_out(self, jid, ids, fun, arg):
        begins = max(self.now, self.overloaded_until)
        if fun != "saltutil.find_job":
            ends = {name: self.minions[name].get("ends") for name in ids}
            self.events += [(begins + at, jid, name, "done") for name, at in ends.items() if at is not None]
        else:
            assert arg == [CALL]
            self.questions.append((self.now, list(ids)))
            for name in ids:
                how = self.minions[name]
                dies, back = how.get("dies", 1e9), how.get("back", 1e9)
                if begins < dies:
                    self.events.append((begins + 0.1, jid, name, {"jid": CALL}))
                elif begins >= back:
                    self.events.append((begins + 0.1, jid, name, {}))

    def get_event(self, wait, tag, match_type, full):
        assert wait > 0, "this blocks for ever"
        self.events.sort(key=lambda row: row[0])
        if not self.events or self.events[0][0] > self.now + wait:
            self.now += wait
            return None
        at, jid, name, value = self.events.pop(0)
        self.now = max(self.now, at)
        return {"tag": f"salt/job/{jid}/ret/{name}", "data": {"id": name, "return": value, "success": True}}

    def publish(self, wait=WAIT, fun="pvecm.add", stuck=(), reached=frozenset(), **more):
        there, jids = contextlib.nullcontext, map(str, itertools.count(1))
        master = Master({}, self, lambda: there(self), None, None, None, "9", new_jid=lambda: next(jids))
        master.stuck |= {*stuck}
        master.reached = reached if callable(reached) else reached.intersection
        return master.publish(list(self.minions), fun, {}, wait, **more)


def test_a_minion_that_works_is_waited_for(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={"ends": 70})
    silent = []
    assert bus.publish(on_silence=lambda minions, slow: silent.append(minions)) == {
        name: {"id": name, "return": "done", "success": True} for name in ("pve1", "pve2")
    }
    assert [ids for _, ids in bus.questions] == silent == [["pve2"]] * 6, "only who has not answered is asked"


def test_a_quick_answer_asks_nobody(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 9})
    bus.publish()
    assert bus.questions == []
    bus = Bus(monkeypatch, pve1={"ends": 1})
    bus.publish(5, "corosync.facts")
    assert bus.questions == [] and bus.now == 1


def test_a_slow_minion_is_waited_for_and_one_that_is_off_is_not(monkeypatch):
    """At a load of 50 a node takes 10 to 20 s for its facts."""
    silent = []
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={"ends": 18}, pve3={"dies": 0})
    got = bus.publish(5, "corosync.facts", on_silence=lambda minions, slow: silent.append((minions, slow)))
    assert sorted(got) == ["pve1", "pve2"] and got["pve2"]["return"] == "done"
    assert bus.now == pytest.approx(18, abs=2)
    assert silent == [(["pve2", "pve3"], False), (["pve2"], True)]
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve3={"dies": 0})
    assert list(bus.publish(5, "corosync.facts")) == ["pve1"] and bus.now < 6


def test_a_minion_that_is_too_busy_to_say_so_is_waited_for(monkeypatch):
    """Its kernel has acknowledged the call; that of a machine without power has not."""
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={"ends": 24, "dies": 0}, pve3={"dies": 0})
    got = bus.publish(5, "corosync.facts", reached={"pve1", "pve2"})
    assert sorted(got) == ["pve1", "pve2"] and bus.now == pytest.approx(24, abs=2)


def test_the_addresses_of_a_silent_minion_are_compared_with_those_of_the_others(monkeypatch):
    bus, asked = Bus(monkeypatch, pve1={"ends": 1}, pve2={"dies": 0}), []
    got = bus.publish(5, "corosync.facts", reached=lambda minions: asked.append(minions) or {"pve1"})
    assert list(got) == ["pve1"] and bus.now < 6
    assert asked[0] == ["pve1", "pve2"]


def test_a_minion_that_never_ends_is_given_up_once(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={})
    told = bus.publish(5, "corosync.facts")
    assert job_publisher.SLOW_S <= bus.now < job_publisher.SLOW_S + 2
    observed, (finding,) = decode_cluster({"pve2": "pve2"}, told)
    assert observed.presence("pve2") is Presence.REFUSES
    assert "too slow" in finding["text"] and "loadavg" in finding["remedy"]
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={})
    bus.publish(5, "corosync.facts", stuck=["pve2"])
    assert bus.now < 6


def test_who_asks_again_by_itself_is_not_kept(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 18})
    assert bus.publish(4, "corosync.step") == {} and bus.now < 5 and bus.questions == []


@pytest.mark.parametrize(
    "how, seconds, text",
    [
        ({"dies": 3, "back": 8}, 15, "does not work on pvecm.add any more"),
        ({"dies": 12, "back": 18}, 25, "does not work on pvecm.add any more"),
        ({"dies": 3}, 55, "the minion is silent: "),
    ],
)
def test_a_minion_that_is_gone_is_not(monkeypatch, how, seconds, text):
    bus, heard = Bus(monkeypatch, pve1={"ends": 2}, pve2=how), []
    got = bus.publish(on_response=lambda name, _event: heard.append(name))
    assert bus.now <= seconds and sorted(got) == ["pve1", "pve2"]
    assert got["pve1"]["return"] == "done" and text in got["pve2"]["return"]
    assert not got["pve2"]["success"] and got["pve2"]["retcode"] and got["pve2"]["gone"]
    assert heard == ["pve1"], "what the master says of a minion is no answer of it"


@pytest.mark.parametrize(("fun", "is_repeated"), [("corosync.facts", True), ("pvecm.add", False)])
def test_a_minion_that_missed_a_question_while_it_reconnected_gets_it_again(monkeypatch, fun, is_repeated):
    """A master drops a minion that was silent for 30 s, and keeps nothing for it (``_set_zmq_heartbeat``)."""
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={"dies": 0, "back": 2})
    run_job = bus.run_job

    def reach_pve2_when_it_is_back(ids, function, arg, **how):
        if function == fun and "pve2" in ids and bus.now >= 2:
            bus.events.append((bus.now + 1, how["jid"], "pve2", "done"))
        return run_job(ids, function, arg, **how)

    bus.run_job = reach_pve2_when_it_is_back
    assert bus.publish(5, fun)["pve2"]["success"] == is_repeated


def test_an_answer_that_crosses_the_question_counts(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 11, "dies": 10, "back": 10})
    assert bus.publish()["pve1"]["return"] == "done"


def test_a_minion_that_was_silent_for_a_while_is_waited_for(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 100})
    asked = bus.run_job

    def deaf_for_a_while(ids, fun, arg, **how):
        if 15 < bus.now < 45 and fun == "saltutil.find_job":
            bus.questions.append((bus.now, list(ids)))
            return {"jid": "7"}
        return asked(ids, fun, arg, **how)

    bus.run_job = deaf_for_a_while
    assert bus.publish()["pve1"]["return"] == "done"


def test_who_is_skipped_is_not_asked(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 15}, pve2={})
    assert list(bus.publish(optional={"pve2"})) == ["pve1"]
    assert {name for _, ids in bus.questions for name in ids} == {"pve1"}


def test_answers_that_came_in_time_are_read_by_a_master_that_was_kept_from_reading(monkeypatch):
    """The processor was another's for longer than the wait: unread answers are no silence."""
    bus = Bus(monkeypatch, pve1={"ends": 1}, pve2={"ends": 2}, pve3={"ends": 1e6})
    asked = bus.run_job

    def starved(*words, **more):
        told = asked(*words, **more)
        bus.now += WAIT + 100
        return told

    bus.run_job = starved
    assert sorted(bus.publish(optional={"pve3"})) == ["pve1", "pve2"]


@pytest.mark.parametrize("wait", [5, 2.0])
def test_an_overloaded_master_has_a_call_carried_out_once_and_its_answer_is_waited_for(monkeypatch, wait):
    bus = Bus(monkeypatch, pve1={"ends": 1})
    bus.overloaded_until = 12
    assert bus.publish(wait)["pve1"]["return"] == "done"
    assert bus.jobs == [CALL]


def test_a_master_that_is_overloaded_while_it_asks_who_is_alive_calls_nobody_silent(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 100})
    asked = bus.run_job

    def overloaded(ids, fun, arg, **how):
        bus.overloaded_until = bus.now + (11 if fun == "saltutil.find_job" else 0)
        return asked(ids, fun, arg, **how)

    bus.run_job = overloaded
    assert bus.publish()["pve1"]["return"] == "done"


def test_the_last_look_ends(monkeypatch):
    bus = Bus(monkeypatch, pve1={"ends": 1e6})
    assert bus.publish() == {}
    assert WAIT <= bus.now <= WAIT + 2 * job_publisher.DRAIN_S
