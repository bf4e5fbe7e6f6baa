"""The faults of the lab's networks, measured with real packets. Only the namespaces are made."""

import json
import sys
import time

import pytest

from lab import host
from lab.cluster import Lab, LabError
from lab.faults import Fault
from lab.network import address
from lab.shell import run

pytestmark = [pytest.mark.nightly, pytest.mark.weekly]

#: a closed port answers each datagram that arrives with "connection refused".
COUNT_ARRIVALS = """
import socket, sys
target, size, count = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
arrived = 0
for _ in range(count):
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.settimeout(0.02)
        sock.connect((target, 9))
        try:
            sock.send(bytes(size))
            sock.recv(1)
        except ConnectionRefusedError:
            arrived += 1
        except OSError:
            pass
print(arrived)
"""


@pytest.fixture
def cables(lab_prefix):
    host.prepare()
    lab = Lab(f"{lab_prefix}-cables", nodes=3)
    with lab.record.change() as record:
        record.update(nodes=lab.nodes, procs={}, cut=[], lost=[])
    try:
        lab.network.create()
        for node in lab.nodes:
            for limit in ("icmp_ratelimit", "icmp_ratemask"):
                inside = ["ip", "netns", "exec", lab.network.namespace(node)]
                run([*inside, "tee", f"/proc/sys/net/ipv4/{limit}"], stdin="0")
        assert [count_arrivals(lab, node) for node in ("pve1", "pve2")] == [10, 10]
        yield lab
    finally:
        lab.down()


def count_arrivals(lab, sender, size=100, count=10):
    inside = ["ip", "netns", "exec", lab.network.namespace(sender)]
    words = [sys.executable, "-I", "-c", COUNT_ARRIVALS, address("pve3", "vrack"), size, count]
    return int(run([*inside, *words]).stdout)


def test_one_cable_loses_packets_until_it_is_healed(cables):
    cables.lose_packets("vrack", 30, "pve1")
    assert 60 < count_arrivals(cables, "pve1", count=200) < 130  # 70 % there, and 70 % of these back
    assert count_arrivals(cables, "pve2") == 10
    cables.heal("public")
    assert [fault.describe() for fault in map(Fault._make, cables.record.read()["faults"])] == [
        "vrack loses 30 %"
    ]
    cables.heal()
    assert count_arrivals(cables, "pve1", count=50) == 50


def test_only_large_packets_are_dropped_also_after_a_boot(cables):
    cables.drop_large_packets("vrack", 1000)
    cables.network.renew("pve1")
    assert [count_arrivals(cables, "pve1", size) for size in (900, 1100)] == [10, 0]


def test_a_flapping_network_goes_down_and_up(cables):
    cables.flap("vrack", down_s=2, up_s=2)
    states = []
    end = time.monotonic() + 60
    while len(states) < 4 and time.monotonic() < end:
        is_up = bool(count_arrivals(cables, "pve1", count=1))
        states += [is_up] if states[-1:] != [is_up] else []
    assert states == [False, True, False, True]


def test_a_bad_value_changes_nothing(cables):
    with pytest.raises(LabError, match="from 1 to 100, not 120"):
        cables.lose_packets("vrack", 120)
    assert "faults" not in cables.record.read()


MEASURE_ECHOES = """
import json, sys
sys.path.insert(0, sys.argv[1])
from pve_corosync.node import burst
burst.GREETING_S = 0.1  # as on a busy node
print(json.dumps(burst.start_bursts("a", [{"a": sys.argv[2], "b": sys.argv[3]}])()[sys.argv[3]]))
"""


@pytest.mark.parametrize("network", ["vrack", "public"])
def test_a_delay_loses_no_echo_and_lasts_until_it_is_healed(cables, network):
    def measure():
        inside = ["ip", "netns", "exec", cables.network.namespace("pve1"), sys.executable, "-BI", "-c"]
        ends = [address(node, network) for node in ("pve1", "pve3")]
        return json.loads(run([*inside, MEASURE_ECHOES, host.REPO / "_utils", *ends]).stdout)

    for round_trip_ms in (300, 140):
        cables.delay(network, round_trip_ms)
        burst = measure()
        assert round_trip_ms <= burst["round_trip_ms"] < 2 * round_trip_ms
        assert (burst["lost"], burst["limit"]) == (0, None)
    with pytest.raises(LabError, match="from 1 to"):
        cables.delay(network, 0)
    cables.heal()
    assert measure()["round_trip_ms"] < 5
