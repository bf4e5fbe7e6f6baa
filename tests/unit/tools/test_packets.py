"""The burst of the UDP exchange, between two sessions on a simulated wire."""

import collections
import random

import pytest
from pve_corosync.cluster.networks.quality import rate_bursts
from pve_corosync.run.exchange import read_burst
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


class BusyQueue:
    """A tail-drop queue beside TCP: it is full at 2.5 % of all moments, and else has 4 to 43 free places.

    On a real one of 100 packets, eight streams lost 3.2 %.
    """

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.moment, self.free = None, 0

    def admits(self, now):
        if now != self.moment:
            self.moment = now
            self.free = 0 if self.random.random() < 0.025 else self.random.randrange(4, 44)
        self.free -= 1
        return self.free >= 0


def measure_quality(admits, delay_ms, is_asleep=lambda now: False):
    """Return the quality by both ends, and the milliseconds taken; what goes to pve2 must be admitted."""
    peer_of = {"pve1": "pve2", "pve2": "pve1"}
    sessions = {name: packets.Session("run", [peer], 1500) for name, peer in peer_of.items()}
    wires = {name: collections.deque() for name in sessions}
    for now in range(1, 2000):
        for name, session in sessions.items():
            if name == "pve1" and is_asleep(now):
                continue
            sent = []
            while wires[name] and wires[name][0][0] <= now:
                sent.append(session.receive(now * MILLISECOND, peer_of[name], wires[name].popleft()[1]))
            sent += [data for _peer, data in session.take_due_packets(now * MILLISECOND)]
            if name == "pve1":
                wires["pve2"] += [(now + delay_ms, data) for data in sent if data and admits(now)]
            else:
                wires["pve1"] += [(now, data) for data in sent if data]
        if all([session.is_finished(now * MILLISECOND) for session in sessions.values()]):
            break
    rows = [session.get_results()[peer_of[name]] | {"route_mtu": 1500} for name, session in sessions.items()]
    return rate_bursts([read_burst(row) for row in rows]), now


@pytest.mark.parametrize(
    ("delay_ms", "is_asleep"),
    [(0, lambda now: False), (12, lambda now: False), (12, lambda now: now % 100 > 50)],
    ids=["a fast link", "a slow link", "a busy node"],
)
def test_a_queue_that_a_backup_keeps_nearly_full_is_not_unstable(delay_ms, is_asleep):
    """The mean of both directions is 1.25 %."""
    rated = [measure_quality(BusyQueue(seed).admits, delay_ms, is_asleep)[0] for seed in range(20)]
    assert sum(quality.is_unstable for quality in rated) <= 4
    assert sum(quality.loss for quality in rated) / len(rated) < 0.025


@pytest.mark.parametrize(("delay_ms", "most_ms"), [(0, 500), (12, 700), (100, 1300)])
@pytest.mark.parametrize("seed", range(3))
def test_real_loss_is_found_in_time_also_on_a_slow_path(seed, delay_ms, most_ms):
    draw = random.Random(seed).random
    quality, milliseconds = measure_quality(lambda now: draw() >= 0.3, delay_ms)
    assert 0.1 < quality.loss < 0.25 and milliseconds < most_ms
