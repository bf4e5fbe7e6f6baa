"""What sets a node's guard off, and what must not."""

import collections
import itertools

import pytest
from pve_corosync.cluster.networks.samples import FAILED_AFTER_S, Sample
from pve_corosync.cluster.networks.write_guard import RUN_FIRST_S, STRANDED_S, GuardRule, is_rollback_due
from pve_corosync.cluster.node import Node

BOTH, ONE, NONE = frozenset({"pve2", "pve3"}), frozenset({"pve2"}), frozenset()
ADDRESSES = {f"pve{n}": {0: f"10.66.0.{n}", 1: f"192.0.2.{n}"} for n in (1, 2, 3)}
#: ``reached`` and ``spare`` have the peers that links 0 and 1 connect. ``answers`` repeats whether the pings
#: of link 0 are answered, if that differs; ``lost_echoes`` is of 100.
SOUND = {"reached": BOTH, "spare": BOTH, "is_preferred": True, "token_s": 3.65, "retransmits": 0}


class Daemon:
    """The daemon on pve1, which pings once a second."""

    def __init__(self):
        self.counts = collections.defaultdict(collections.Counter)
        self.retransmits = 0

    def sample(self, now, state):
        self.retransmits += state["retransmits"]
        connected = {0: state["reached"]} | ({} if state["spare"] is None else {1: state["spare"]})
        links = {peer: {} for peer in BOTH}
        for peer, number in itertools.product(BOTH, connected):
            is_up, row = peer in connected[number], self.counts[peer, number]
            answers = state.get("answers", [is_up]) if number == 0 else [is_up]
            row.update(pings=1, pongs=answers[now % len(answers)], down_count=row["connected"] > is_up)
            row["connected"] = is_up
            links[peer][number] = dict(row)
        nodes = {name: {"addresses": {n: row[n] for n in connected}} for name, row in ADDRESSES.items()}
        interfaces = {1: {"knet_link_priority": "0" if state["is_preferred"] else "9"}}
        facts = {"runtime": {"nodes": nodes, "token": state["token_s"] * 1000, "interfaces": interfaces}}
        facts |= {"links": links, "pauses": [{"ago": 1, "seconds": 6}] * state.get("has_paused", 0)}
        if "lost_echoes" in state:
            burst = {"sent": 100, "lost": state["lost_echoes"], "limit": None, "scattered": True}
            facts["bursts"] = {ADDRESSES[peer][0]: burst for peer in BOTH}
        return Sample(now, Node("pve1", facts), self.retransmits)


def play(*periods):
    """Return the state after ``(seconds, whether writes fail, changes of SOUND)`` of each period.

    ``retransmits`` is their number in each second. Without changes, the daemon does not answer.
    """
    rule, daemon, now, unwritten_s = GuardRule(ADDRESSES["pve1"][0]), Daemon(), 0, 0
    for seconds, fails, changes in periods:
        for _ in range(seconds):
            now += 1
            unwritten_s = (unwritten_s + 1) * fails
            sample = Sample(now, Node("", {})) if changes is None else daemon.sample(now, SOUND | changes)
            rule.update(sample, unwritten_s >= FAILED_AFTER_S)
    return rule.state


CUT = (6, False, {"reached": NONE})
PEER_OFF = {"reached": ONE, "spare": ONE}
ALONE = {"reached": NONE, "spare": NONE}
RESENT = {"retransmits": 1}
PASSING = {"lost_echoes": 0}
CASES = {
    "pve-cluster restarts": ("watching", (60, True, {})),
    "messages are resent": ("watching", (60, False, RESENT)),
    "that was before a slow write": ("watching", (20, False, RESENT), (9, True, {})),
    "one is resent during it": ("watching", (3, True, {}), (1, True, RESENT), (9, True, {})),
    "a sample is late during it": ("watching", (5, True, {}), (1, True, None), (9, True, {})),
    "the daemon stands still": (
        "watching",
        (1, False, {"reached": NONE}),
        (9, True, None),
        (2, True, CUT[2]),
    ),
    "it has just done so": ("watching", (9, True, {"has_paused": True, "reached": ONE} | RESENT)),
    "a link blips": ("watching", (3, True, {"reached": ONE}), (9, False, {})),
    "it does so while test packets pass": ("watching", (3, True, {"reached": ONE}), (9, True, PASSING)),
    "a peer dies": (
        "watching",
        (2, True, {"reached": ONE}),
        (8, True, PEER_OFF | RESENT),
        (60, False, PEER_OFF),
    ),
    "it returns link by link": ("watching", (20, False, PEER_OFF), (8, False, {"reached": ONE})),
    "all peers die": ("watching", (60, True, ALONE | RESENT)),
    "a short pause loses no ping": (
        "watching",
        (4, True, {}),
        (2, True, {"reached": ONE, "answers": [1]}),
        (9, True, {}),
    ),
    "a link is counting its answers": ("watching", (60, False, {"reached": NONE, "answers": [1]})),
    "one flap": ("watching", (3, False, {"answers": [0]}), (20, True, PASSING)),
    "a peer restarts twice": ("watching", *[(3, True, PEER_OFF), (5, True, {})] * 2),
    "one burst shows a slight loss": ("watching", (9, True, {"lost_echoes": 8})),
    "test packets are lost": ("blocking", (5, True, {"lost_echoes": 50})),
    "only knet's pings are": ("blocking", (5, True, PASSING | {"answers": [1, 0]})),
    "a lossy link stays down": ("blocking", (9, False, {"reached": NONE, "answers": [1, 0, 0]})),
    "messages are resent while writes fail": ("blocking", (5, True, RESENT)),
    "a link keeps failing": ("blocking", *[(2, True, {"reached": ONE}), (2, True, {})] * 2),
    "a peer blocks": ("blocking", (6, False, {"reached": ONE})),
    "a good sample follows": ("blocking", CUT, (60, False, {})),
    "a peer is off before the loss": ("blocking", (20, False, PEER_OFF), (5, True, PEER_OFF | RESENT)),
    "it goes off after the block": ("blocking", CUT, (60, False, {"reached": NONE, "spare": ONE})),
    "the other link fails too": ("stranded", CUT, (1, False, ALONE)),
    "it lacks a peer that runs": ("stranded", (5, True, {"spare": ONE} | RESENT)),
    "there is no other link": ("ended", (1, False, {"spare": None})),
    "that link goes after the block": ("ended", CUT, (1, False, {"reached": NONE, "spare": None})),
    "the rollback has begun": ("ended", CUT, (1, False, {"is_preferred": False})),
}


@pytest.mark.parametrize("case", CASES)
def test_a_guard_moves_to_the_state_that_its_samples_call_for(case):
    state, *periods = CASES[case]
    assert play((3, False, {}), *periods) == state


@pytest.mark.parametrize(("reached", "ends"), [(BOTH, True), (NONE, False)])
def test_a_guard_ends_after_15_minutes_unless_it_has_blocked(reached, ends):
    rule = GuardRule("10.66.0.1")
    daemon = Daemon()
    for now, peers in enumerate([BOTH] * 3 + [reached] * 10):
        rule.update(daemon.sample(now, SOUND | {"reached": peers}), hangs=False)
    assert not rule.is_over(15 * 60 - 1)
    assert rule.is_over(15 * 60) == ends


def test_a_new_link_has_time_to_connect():
    before = (30, True, {"is_preferred": False, "reached": NONE})
    slow = {"reached": NONE, "token_s": 12}
    assert play(before) == "waiting"
    assert play(before, (20, False, slow)) == "watching"
    assert play(before, (25, False, slow)) == "blocking"


def test_a_node_leaves_the_rollback_to_a_run_that_leaves_the_network():
    guard = {"back": {"layout": "degraded"}, "failed": 100, "address": "10.66.0.1"}
    late = 100 + RUN_FIRST_S
    assert is_rollback_due(guard, "stranded", None, 100 + STRANDED_S)
    assert not is_rollback_due(guard, "blocking", None, late - 1)
    assert is_rollback_due(guard, "blocking", {"leads_to": ["10.66.0.1"]}, late)
    assert not is_rollback_due(guard, "blocking", {"leads_to": ["192.0.2.1"]}, late)
