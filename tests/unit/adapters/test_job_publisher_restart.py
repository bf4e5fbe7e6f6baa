"""adapters.job_publisher: a master that ends in the middle of a question, and is started again.

What is under way is lost with it, and each minion connects to the next one in its own time
(``recon_default``, ``recon_max``). The clock moves while something is waited for.
"""

import contextlib
import itertools

import pytest
from pve_corosync.adapters import job_publisher
from pve_corosync.adapters.master import Master

EPOCH = 1e6


class Restarted:
    """Client and bus of a master that is gone for a time, with minions that answer after 0.3 s.

    :param gone: from when until when. :param connected: ``{minion: when it has found the next master}``.
    """

    def __init__(self, monkeypatch, gone, connected):
        self.now, (self.end, self.back), self.connected = 0.0, gone, connected
        self.events, self.called, self.questions = [], [], []
        monkeypatch.setattr(job_publisher.time, "monotonic", lambda: self.now)
        monkeypatch.setattr(job_publisher.time, "time", lambda: EPOCH + self.now)

    def run_job(self, ids, fun, arg, tgt_type="list", kwarg=None, listen=False, jid="", **_more):
        if self.end <= self.now < self.back:
            self.now = self.back  # the client sends it again until there is a master
        if fun == "saltutil.find_job":
            self.questions.append(self.now)
        for name in ids:
            known = self.now < self.end or self.now >= self.connected[name]
            if known and (name, jid) not in self.called:  # a minion carries out what has one id once
                self.called.append((name, jid))
                if not self.end <= self.now + 0.3 < self.back:
                    self.events.append((self.now + 0.3, jid, name))
        return {"jid": jid}

    def get_event(self, wait, tag, match_type, full):
        assert wait > 0, "this blocks for ever"
        if self.end <= self.now + wait < self.back:
            self.now = self.back  # the subscription is made anew as soon as there is a master
            return None
        self.events.sort()
        if not self.events or self.events[0][0] > self.now + wait:
            self.now += wait
            return None
        at, jid, name = self.events.pop(0)
        self.now = max(self.now, at)
        return {"tag": f"salt/job/{jid}/ret/{name}", "data": {"id": name, "return": "done", "success": True}}

    def publish(self, fun, wait):
        jids = map(str, itertools.count(1))
        bus = lambda: contextlib.nullcontext(self)  # noqa: E731
        here = Master({}, self, bus, None, None, None, "9", new_jid=lambda: next(jids))
        here.started = lambda: EPOCH + (self.back if self.now >= self.back else -1e5)
        return here.publish(list(self.connected), fun, {}, wait)


@pytest.mark.parametrize("end", [0.0, 0.1, 2.0], ids=["before the call", "before the answers", "later"])
def test_a_question_is_asked_again_until_all_minions_have_found_the_new_master(monkeypatch, end):
    """Nobody is called silent because it was the master that was away."""
    world = Restarted(monkeypatch, (end, 3.0), {"pve1": 5.2, "pve2": 11.0})
    answers = world.publish("corosync.watch_facts", 5)
    assert sorted(answers) == ["pve1", "pve2"] and not any("gone" in event for event in answers.values())
    assert world.now < (1 if end == 2 else 13)


def test_a_repeated_change_keeps_its_job_id(monkeypatch):
    """So a repeat is safe; what became of it is asked with another function."""
    world = Restarted(monkeypatch, (0.0, 3.0), {"pve1": 4.5, "pve2": 5.5})
    assert sorted(world.publish("corosync.step", 4)) == ["pve1", "pve2"]
    assert world.called == [("pve1", "1"), ("pve2", "1")]


def test_a_lost_answer_to_a_change_is_not_awaited_beyond_the_timeout(monkeypatch):
    world = Restarted(monkeypatch, (0.1, 3.0), {"pve1": 4.5})
    assert world.publish("corosync.step", 4) == {}
    assert world.now < 5 and world.called == [("pve1", "1")]


def test_a_node_that_stays_unreachable_is_detected(monkeypatch):
    world = Restarted(monkeypatch, (0.1, 3.0), {"pve1": 4.5, "pve2": 1e9})
    assert sorted(world.publish("corosync.watch_facts", 5)) == ["pve1"]
    assert world.now < 3 + job_publisher.CONNECT_S + 2
    assert max(world.questions) <= 5, "none after the deadline"
