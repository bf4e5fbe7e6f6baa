"""The burst of echoes, on paths with known faults and on the loopback."""

import os
import random

import pytest
from pve_corosync.cluster.networks.quality import Quality, estimate_loss
from pve_corosync.node import burst


class Path:
    """A path that answers a packet if ``passes(number, size)``."""

    def __init__(self, passes):
        self.passes = passes
        self.sent = 0

    def send(self, sizes, _pause):
        first, self.sent = self.sent, self.sent + len(sizes)
        return [self.passes(number, size) for number, size in enumerate(sizes, first)]


def measure(passes, mtu=1500):
    return burst.measure(Path(passes).send, mtu)


def lose(share, seed, limit=9000):
    draw = random.Random(seed).random
    return lambda _number, size: size <= limit and draw() >= share and draw() >= share


def test_a_sound_path_needs_only_the_quick_burst():
    assert measure(lambda number, size: True) == {"sent": 40, "lost": 0, "limit": None, "mtu": 1500}


@pytest.mark.parametrize("share", [0.1, 0.2, 0.4])
def test_both_ends_together_find_the_loss(share):
    for seed in range(0, 200, 2):
        rows = [measure(lose(share, seed + end)) for end in (0, 1)]
        assert [row["limit"] for row in rows] == [None, None]
        loss = estimate_loss(rows)
        assert Quality(loss).is_unstable and loss == pytest.approx(share, abs=0.09)


def test_a_rare_loss_is_stable():
    for seed in range(0, 200, 2):
        assert not Quality(estimate_loss([measure(lose(0.01, seed + end)) for end in (0, 1)])).is_unstable


@pytest.mark.parametrize("mtu, limit, largest", [(1500, 1000, 1000), (9000, 1500, 1500), (1500, 300, 100)])
def test_a_black_hole_is_a_limit_and_no_loss(mtu, limit, largest):
    row = measure(lambda number, size: size <= limit, mtu)
    assert (row["lost"], row["limit"]) == (0, largest)


def test_a_black_hole_is_distinguished_from_loss():
    row = measure(lose(0.2, 1, limit=1000))
    assert row["limit"] == 1000 and estimate_loss([row]) == pytest.approx(0.2, abs=0.09)


@pytest.mark.parametrize("every", [2, 5, 20])
def test_random_loss_is_distinguished_from_a_rate_limit(every):
    assert "scattered" not in measure(lambda number, size: number < 10 or number % every == 0)
    assert sum("scattered" in measure(lose(0.2, 100 * every + seed)) for seed in range(50)) >= 45


@pytest.mark.parametrize(("share", "at_least"), [(0.4, 95), (0.5, 70)])
def test_heavy_loss_is_not_taken_for_a_rate_limit(share, at_least):
    assert sum("scattered" in (measure(lose(share, seed)) or ()) for seed in range(100)) >= at_least


def test_a_rate_limit_that_recovers_while_the_sender_pauses_is_no_loss():
    assert "scattered" not in measure(lambda number, size: number in (20, 21, 170, 171) or number % 9 == 5)


def test_a_blip_is_no_loss():
    assert measure(lambda number, size: not 5 <= number < 30)["lost"] == 0


@pytest.mark.parametrize("answered", [0, 5, 30])
def test_a_cut_or_a_rate_limit_gives_no_figure(answered):
    assert measure(lambda number, size: number < answered) is None


@pytest.mark.skipif(os.geteuid() != 0, reason="raw sockets need root")
def test_the_kernel_answers_every_echo():
    networks = [{"pve1": "127.0.0.1", "pve2": "127.0.0.2"}, {"pve2": "127.0.1.2"}, {"pve1": "a", "pve2": "b"}]
    bursts = burst.start_bursts("pve1", networks)()
    assert 0 <= bursts["127.0.0.2"].pop("round_trip_ms") < 5
    assert bursts == {"127.0.0.2": {"sent": 40, "lost": 0, "limit": None, "mtu": 9000}}
