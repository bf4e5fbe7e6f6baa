"""A command that follows a highstate waits for the minion's restart. The clock moves only in a wait."""

import contextlib
import itertools
import math
import time

import pytest
from pve_corosync.adapters import minion_restart
from pve_corosync.adapters.master import Master

from tests.support.package_layout import REPO

EPOCH = 1_000_000


class RestartingMinion:
    """Client and bus of a master whose minion ends at one time, and is back at another."""

    def __init__(self, monkeypatch, end, back, announced=EPOCH):
        self.now, self.end, self.back = 0.0, end, back
        self.mine = {minion_restart.MINE_KEY: str(announced)}
        self.events = []
        monkeypatch.setattr(time, "monotonic", lambda: self.now)
        monkeypatch.setattr(time, "time", lambda: EPOCH + self.now)

    def run_job(self, _ids, fun, arg, jid, **_options):
        if not self.end <= self.now < self.back:
            is_old = self.now < self.end
            answer = is_old if fun == "file.file_exists" else {"is_old": is_old}
            data = {"id": "pve1", "jid": jid, "return": answer}
            self.events.append({"tag": f"salt/job/{jid}/ret/pve1", "data": data})
            if fun == "mine.delete":
                del self.mine[arg[0]]
        return {"jid": jid}

    def get_event(self, wait, **_options):
        self.now += 0.01 if self.events else wait
        return self.events.pop(0) if self.events else None

    def ask(self, command="corosync.failover", **options):
        opts = {"fun": command, "timeout": 120}
        master = Master(opts, self, lambda: contextlib.nullcontext(self), None, None, None, "9")
        master.new_jid = map(str, itertools.count(1)).__next__
        master.read_mines = lambda minions: dict.fromkeys(minions, self.mine)
        return master.publish(["pve1"], "corosync.facts", {}, 5, **options).get("pve1", {}).get("return")


@pytest.mark.parametrize(("end", "back"), [(0, 0), (0, 12), (3, 17)])
def test_the_new_minion_gets_the_call(monkeypatch, end, back):
    minion = RestartingMinion(monkeypatch, end, back)
    assert minion.ask() == {"is_old": False}
    assert minion.now < back + 3 and minion.mine == {}


@pytest.mark.parametrize(
    ("announced", "extra_s"),
    [(EPOCH, 20), (EPOCH - 15, 5), (EPOCH - 60, 0), (EPOCH + 3600, 0), ("soon", 0)],
)
def test_a_node_that_stays_away_costs_only_the_rest_of_the_time(monkeypatch, announced, extra_s):
    minion = RestartingMinion(monkeypatch, 0, math.inf, announced)
    assert minion.ask() is None
    assert minion.now == pytest.approx(5 + extra_s, abs=1)


def test_the_rehearsal_waits_for_a_slow_restart(monkeypatch):
    assert RestartingMinion(monkeypatch, 30, 100).ask("corosync.probe") == {"is_old": False}


def test_a_skipped_node_is_not_waited_for(monkeypatch):
    minion = RestartingMinion(monkeypatch, 0, math.inf)
    minion.ask(optional={"pve1"})
    assert minion.now == 0


def test_the_state_uses_the_same_names():
    state = (REPO / "states/corosync/minion.sls").read_text()
    assert f"touch {minion_restart.MARK} " in state and f"name: {minion_restart.MINE_KEY}\n" in state
