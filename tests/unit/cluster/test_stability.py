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
