"""Whoever types only what pages and screens say finishes each task with quorum, also if the ring fails."""

import pytest
from pve_corosync.messages import MESSAGES

pytest.importorskip("salt")

from tests.support.remedies.situations import Situation, list_situations, play

IN_CI = [
    "remove_dead/2Q",
    "replace_dead/2Q",
    "replace_by_new_name/3",
    "remove_dead_with_guests/3",
    "recover_guests/3",
    "reinstall_arbiter/2Q",
    "move_ring/2/plain/ha/down",
    "rename_card/2/plain",
    "swap_server/2/protect/ha/down",
    "give_up_ring/2",
    "forbid_root_login/2",
    "close_web_port/2",
]


def choose_marks(situation):
    if situation in map(Situation.parse, IN_CI):
        return [pytest.mark.slow]
    recommended = Situation(situation.task, situation.cluster, firewall=situation.firewall)
    if situation == recommended:
        return [pytest.mark.nightly]
    return [pytest.mark.nightly, pytest.mark.weekly]


@pytest.mark.parametrize(
    "situation", [pytest.param(row, marks=choose_marks(row), id=str(row)) for row in list_situations()]
)
def test_the_operator_arrives(situation):
    problems, operator = play(situation)
    assert problems == [], "\n".join(operator.log)


@pytest.mark.slow
def test_a_remedy_that_does_not_help_is_found(monkeypatch):
    monkeypatch.setitem(MESSAGES, "delete-job", ("pvesr delete {job}", ""))
    problems, _operator = play(Situation("remove_dead_with_guests", "3"), cuts_ring=False)
    assert problems == ["force=remove-replication is not in the manual"]


@pytest.mark.slow
def test_a_remedy_that_leaves_a_ban_in_place_is_found(monkeypatch):
    monkeypatch.setitem(MESSAGES, "ssh-ban", ("", ""))
    problems, _operator = play(Situation("forbid_root_login", "2"), cuts_ring=False)
    assert problems == ["loop: ssh-refused"]
