"""A stall that no failover can end, and that is no reason for the watch to stop a node either."""

import contextlib
import time

from lab.network import PUBLIC, address
from lab.stability import StabilityMonitor
from tests.lab.support.phases import run
from tests.lab.support.watching import watch

WATCHED_S = 70


def read_corosync_starts(lab):
    words = ["systemctl", "show", "--property=InvocationID,ActiveState", "corosync"]
    return [lab.exec(node, words, check=True).stdout for node in lab.nodes]


def assert_no_node_is_stopped(lab, fault):
    """Keep the nodes apart on the public network, and let the watch check them during a fault."""
    peers = ", ".join(address(node, PUBLIC) for node in lab.nodes)
    rule = f"iif != lo ip saddr {{ {peers} }} drop"
    table = f"table inet apart {{ chain peers {{ type filter hook input priority 0; {rule}; }}; }}"
    before = read_corosync_starts(lab)
    with contextlib.ExitStack() as undo:
        for node in lab.nodes:
            lab.exec(node, ["nft", "-f", "-"], stdin=table, check=True)
            undo.callback(lab.exec, node, ["nft", "delete", "table", "inet", "apart"])
        with StabilityMonitor(lab) as monitor, fault:
            begun = time.time()
            while time.time() < begun + WATCHED_S:
                run(lab, "corosync.watch_look")
                print(f"{time.time() - begun:.0f} s: {watch(lab)['said']['text']}")
                time.sleep(5)
            gap_s = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
    print(f"{gap_s:.1f} s without a write")
    assert read_corosync_starts(lab) == before
    assert gap_s > 5, "the fault has stalled the writes"
