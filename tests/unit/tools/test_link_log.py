"""Links that flap, in lines that Corosync 3.1.9 has logged."""

import pytest
from pve_corosync.cluster.networks.flapping import is_flapping
from pve_corosync.tools.link_log import parse_failures

DOWN = "  [KNET  ] link: host: 12 link: 0 is down"
OTHER = "  [KNET  ] link: host: 4 link: 1 is down"
RELOAD = "  [CFG   ] Config reload requested by node 4"
START = "  [MAIN  ] Corosync Cluster Engine  starting up"


@pytest.mark.parametrize(
    "lines, flaps",
    [
        ({100: DOWN, 60: DOWN, 50: OTHER, 20: DOWN}, {(12, 0): 3}),
        ({60: DOWN, 50: OTHER, 20: DOWN}, {}),
        ({100: DOWN, 80: DOWN, 60: DOWN}, {}),
        ({100: DOWN, 70: RELOAD, 60: DOWN, 20: DOWN}, {}),
        ({20: DOWN, 60: DOWN, 70: START, 100: DOWN}, {}),
        ({}, {}),
    ],
    ids=["flaps", "twice", "over", "reloaded", "restarted, newest first", "nothing"],
)
def test_only_repeated_recent_failures_of_the_running_link_count(lines, flaps):
    text = "".join(f"{1000 - ago}.123456 pve1 corosync[781]: {line}\n" for ago, line in lines.items())
    failures = parse_failures(text or "-- No entries --\n")
    assert {link: len(times) for link, times in failures.items() if is_flapping(times, now=1000)} == flaps
