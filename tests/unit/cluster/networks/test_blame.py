"""Whether a network or the nodes are at fault, and the evidence for that."""

import pytest
from pve_corosync.cluster.networks import blame, samples
from pve_corosync.cluster.networks.blame import Culprit, Evidence
from pve_corosync.cluster.networks.quality import Quality, combine, rate_bursts
from pve_corosync.cluster.node import Node
from pve_corosync.tools import corosync, pause_record

NOW = 1763900000.0
STATS = """stats.schedmiss.0.delay (flt) = 6012.345215
stats.schedmiss.0.timestamp (u64) = 1763899998000
stats.schedmiss.1.delay (flt) = 3100.000000
stats.schedmiss.1.timestamp (u64) = 1763899900000
stats.schedmiss.2.delay (flt) = 9000.000000
stats.schedmiss.2.timestamp (u64) = 1763890000000
"""
LOGGED = (
    "{} pve1 corosync[412]:   [MAIN  ] Corosync main process was not scheduled {}for {} ms "
    "(threshold is 2920.0000 ms). Consider token timeout increase.\n"
)
PAUSES = [{"ago": 2.0, "seconds": 6.0}, {"ago": 100.0, "seconds": 3.1}]


@pytest.mark.parametrize(
    ("evidence", "culprit"),
    [
        ({"loses_packets": True, "has_paused": True}, Culprit.NETWORK),
        ({"loses_packets": False, "has_link_failed": True}, Culprit.NETWORK),
        ({"loses_packets": False, "is_resending": True}, Culprit.NETWORK),
        ({"has_link_failed": True, "is_resending": True, "has_paused": True}, Culprit.PAUSE),
        ({"do_all_writes_hang": True, "has_paused": True}, Culprit.PAUSE),
        ({"do_all_writes_hang": True, "loses_packets": False}, Culprit.NODES),
        ({"do_all_writes_hang": True}, Culprit.NETWORK),
        ({}, Culprit.NODES),
    ],
)
def test_the_evidence_blames_the_network_or_a_node(evidence, culprit):
    assert blame.find_culprit(Evidence(**evidence)) is culprit


@pytest.mark.parametrize(
    ("counts", "is_resending"),
    [([7, 8, 8, 9, 10], True), ([7, 7, 900, 901, 901], False), ([1, 2, 3, 4, *[4] * 5], False)],
    ids=["it keeps resending", "a new membership", "that is over"],
)
def test_retransmits_count_only_in_several_recent_samples(counts, is_resending):
    node = Node("", {"links": {"pve2": {0: {"connected": True}}}})
    assert samples.is_resending([samples.Sample(at, node, n) for at, n in enumerate(counts)]) is is_resending


def test_the_stats_and_the_log_have_the_same_recent_pauses():
    log = LOGGED.format("1763899900.000000", "", "3100.0000")
    log += LOGGED.format("1763899998.000000", "(@1763899998000) ", "6012.3452")
    assert pause_record.parse_stats(corosync.cmap(STATS), NOW) == pause_record.parse_log(log, NOW) == PAUSES


def test_pauses_from_before_the_clock_was_set_back_excuse_nothing():
    assert pause_record.parse_stats(corosync.cmap(STATS), NOW - 3600) == []


@pytest.mark.parametrize(
    ("lost", "found", "limit"),
    [
        (51, 1480, None),
        (51, 1492, None),
        (84, 1400, None),
        (51, 1000, 1000),
        (0, 1492, 1492),
        (2, 1492, 1492),
    ],
)
def test_a_size_limit_counts_unless_random_loss_explains_it(lost, found, limit):
    measured = rate_bursts([{"sent": 100, "lost": lost, "limit": found, "mtu": 1500, "udp": True}] * 2)
    assert (measured.limit, measured.is_unstable) == (limit, True)


@pytest.mark.parametrize("unmeasured", [{"stalls": True}, {"flaps": 3, "has_outages": True}])
def test_paths_without_a_burst_do_not_lower_the_loss_of_their_network(unmeasured):
    paths = [Quality(0.2), Quality(**unmeasured), Quality(**unmeasured)]
    assert combine(paths).percent == 20
