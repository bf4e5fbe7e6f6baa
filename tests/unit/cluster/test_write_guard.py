"""What sets a node's guard off, and what must not."""

from dataclasses import replace

import pytest
from pve_corosync.cluster.networks.write_guard import (
    RUN_FIRST_S,
    STRANDED_S,
    GuardRule,
    GuardSample,
    is_rollback_due,
)

BOTH, ONE, NONE = frozenset({"pve2", "pve3"}), frozenset({"pve2"}), frozenset()
SOUND = GuardSample(is_preferred=True, reached=BOTH, spare=BOTH, retransmits=7, token_s=3.65)


def play(*periods):
    """Return the state after ``(seconds, whether writes fail, changes of the sample)`` of each period.

    ``retransmits`` is their number in each second. Without changes, the daemon does not answer.
    """
    rule, now, unwritten_s, count = GuardRule(), 0, 0, 0
    for seconds, fails, changes in periods:
        for _ in range(seconds):
            now += 1
            unwritten_s = (unwritten_s + 1) * fails
            count += (changes or {}).get("retransmits", 0)
            sample = None if changes is None else replace(SOUND, **changes | {"retransmits": count})
            rule.update(now, sample, unwritten_s)
    return rule.state


CUT = (6, False, {"reached": NONE})
PEER_OFF = {"reached": ONE, "spare": ONE}
ALONE = {"reached": NONE, "spare": NONE}
RESENT = {"retransmits": 1}
PASSING = {"loses_packets": False}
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
    "test packets are lost": ("blocking", (5, True, {"loses_packets": True})),
    "messages are resent while writes fail": ("blocking", (5, True, RESENT)),
    "a link keeps failing": ("blocking", (3, True, {"reached": ONE}), (2, True, {})),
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
def test_the_state_after(case):
    state, *periods = CASES[case]
    assert play((3, False, {}), *periods) == state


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
