"""What begins a network's stable period anew."""

import pytest
from pve_corosync.cluster.networks.stability import extend_period

KEPT = {"since": 100, "marks": [["pve1", "pve2", 1, 3]], "pings": [[500, 80]]}


@pytest.mark.parametrize(
    ("change", "since"),
    [
        pytest.param({}, 100, id="nothing"),
        pytest.param({"pings": [[1100, 84]]}, 100, id="a few lost pings"),
        pytest.param({"pings": [[1100, 180]]}, 700, id="many lost pings"),
        pytest.param({"pings": [[20, 0]]}, 700, id="a restart"),
        pytest.param({"marks": [["pve1", "pve2", 1, 4]]}, 700, id="a failure"),
        pytest.param({"since": 50}, 50, id="the clock was set back"),
    ],
)
def test_the_period_lasts_while_the_counters_show_no_fault(change, since):
    assert extend_period(KEPT, KEPT | {"since": 700, "pings": [[1100, 80]]} | change)["since"] == since


@pytest.mark.parametrize(
    ("booted", "since"),
    [
        pytest.param({"pve1": 15, "pve2": 25}, 100, id="late answers"),
        pytest.param({"pve1": 510, "pve2": 520}, 600, id="the clock was set forward by 500 s"),
        pytest.param({"pve1": 10, "pve2": 690}, 100, id="one node has rebooted"),
        pytest.param({}, 100, id="an earlier release"),
    ],
)
def test_time_that_the_clock_skips_does_not_count(booted, since):
    fresh = KEPT | {"since": 700, "booted": booted}
    period = extend_period(KEPT | {"booted": {"pve1": 10, "pve2": 20}}, fresh)
    assert period["since"] == extend_period(period, fresh)["since"] == since
