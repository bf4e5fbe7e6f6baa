"""What sets a node's guard off, and what must not."""

from dataclasses import replace

import pytest
from pve_corosync.cluster.write_guard import RESTORE_S, RUN_FIRST_S, GuardRule, GuardSample, is_rollback_due

BOTH, ONE, NONE = frozenset({"pve2", "pve3"}), frozenset({"pve2"}), frozenset()
SOUND = GuardSample(is_preferred=True, reached=BOTH, spare=BOTH, retransmits=7, token_s=3.65)


def play(*periods):
    """Return the state after ``(seconds, whether a write hangs, changes of the sample)`` of each period."""
    rule, now = GuardRule(), 0
    for seconds, hangs, changes in periods:
        for second in range(seconds):
            now += 1
            rule.update(now, replace(SOUND, **changes), second * hangs)
    return rule.state


CUT = (6, False, {"reached": NONE})
CASES = {
    "pve-cluster restarts": ("watching", (60, True, {})),
    "a message is resent": ("watching", (60, False, {"retransmits": 8})),
    "that was long ago": ("watching", (20, False, {"retransmits": 8}), (9, True, {"retransmits": 8})),
    "a link blips": ("watching", (3, True, {"reached": ONE}), (9, False, {})),
    "a peer is frozen": ("watching", (60, True, {"reached": ONE, "spare": ONE, "retransmits": 9})),
    "packets are lost": ("blocking", (6, True, {"retransmits": 8})),
    "Totem is stuck": ("blocking", (6, True, {"is_stale": True})),
    "a peer blocks": ("blocking", (6, False, {"reached": ONE})),
    "a good sample follows": ("blocking", CUT, (60, False, {})),
    "the other link fails too": ("stranded", CUT, (1, False, {"reached": NONE, "spare": ONE})),
    "there is no other link": ("stranded", (6, False, {"reached": NONE, "spare": None})),
    "the rollback has begun": ("left", CUT, (1, False, {"is_preferred": False})),
}


@pytest.mark.parametrize("case", CASES)
def test_the_state_after(case):
    state, *periods = CASES[case]
    assert play((3, False, {}), *periods) == state


def test_a_new_link_has_time_to_connect():
    before = (30, True, {"is_preferred": False, "reached": NONE})
    slow = {"reached": NONE, "token_s": 12}
    assert play(before) == "waiting"
    assert play(before, (12, False, slow)) == "watching"
    assert play(before, (18, False, slow)) == "blocking"


def test_a_node_leaves_the_rollback_to_a_run_that_leaves_the_network():
    guard = {"back": {"layout": "degraded"}, "failed": 100, "address": "10.66.0.1"}
    late = 100 + RUN_FIRST_S
    assert is_rollback_due(guard, "stranded", None, 100 + RESTORE_S)
    assert not is_rollback_due(guard, "blocking", None, late - 1)
    assert is_rollback_due(guard, "blocking", {"leads_to": ["10.66.0.1"]}, late)
    assert not is_rollback_due(guard, "blocking", {"leads_to": ["192.0.2.1"]}, late)


@pytest.mark.parametrize(
    ("changes", "seconds"),
    [({}, 5), ({"reached": NONE}, 5), ({"reached": ONE, "is_resending": True}, 5), ({"reached": ONE}, 14)],
    ids=["loss", "cut", "loss and a lost peer", "a lost peer"],
)
def test_only_a_lost_peer_excuses_writes_that_pause(changes, seconds):
    rule, sample = GuardRule(), replace(SOUND, spare=None, **changes)
    rule.update(0, SOUND, 0)
    assert rule.is_stuck(sample, seconds) and not rule.is_stuck(sample, seconds - 1)
