"""The burst of the UDP exchange, between two sessions on a simulated wire."""

import random

import pytest
from pve_corosync.tools import packets

MILLISECOND = 1_000_000


def exchange(passes=lambda data: True, is_asleep=lambda now: False):
    """Return the results of pve1, and the milliseconds until it has finished.

    :param is_asleep: whether pve2 gets no processor; its packets wait.
    """
    peer_of = {"pve1": "pve2", "pve2": "pve1"}
    sessions = {name: packets.Session("run", [peer], 1500) for name, peer in peer_of.items()}
    queues = {name: [] for name in sessions}
    for now in range(1, 4000):
        for name, session in sessions.items():
            if name == "pve2" and is_asleep(now):
                continue
            arrived, queues[name] = queues[name], []
            sent = [session.receive(now * MILLISECOND, peer_of[name], data) for data in arrived]
            sent += [data for _peer, data in session.take_due_packets(now * MILLISECOND)]
            queues[peer_of[name]] += [data for data in sent if data and passes(data)]
        if sessions["pve1"].is_finished(now * MILLISECOND):
            break
    return sessions["pve1"].get_results()["pve2"], now


def test_the_burst_costs_a_sound_path_no_time():
    result, milliseconds = exchange()
    assert (result["sent"], result["lost"], result["limit"], result["mtu"]) == (100, 0, None, 1500)
    assert milliseconds < 100


def test_a_busy_peer_loses_nothing():
    result, _milliseconds = exchange(is_asleep=lambda now: now % 700 > 15)
    assert (result["sent"], result["lost"], result["limit"]) == (100, 0, None)


def test_a_peer_that_ends_in_the_middle_loses_nothing():
    result, _milliseconds = exchange(is_asleep=lambda now: now > 25)
    assert (result["lost"], result["limit"]) == (0, None) and result["sent"] < 100


@pytest.mark.parametrize("seed", range(5))
def test_lost_packets_are_counted(seed):
    draw = random.Random(seed).random
    result, _milliseconds = exchange(lambda data: draw() >= 0.2)
    assert result["sent"] == 100 and 22 <= result["lost"] <= 50


def test_a_black_hole_is_a_limit_and_no_loss():
    result, _milliseconds = exchange(lambda data: len(data) + 28 <= 1000)
    assert (result["lost"], result["limit"]) == (0, 1000)
