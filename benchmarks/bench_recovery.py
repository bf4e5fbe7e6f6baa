"""For ``tests/bench``: when quorum and writes return on the nodes of a lab."""

import shlex
import time

from lab.cluster import LabError, wait_for
from lab.stability import StabilityMonitor
from tests.support.quorum_script import QUORATE

WATCHER = f"""{QUORATE}
import os, sys, time
found, end = {{}}, time.monotonic() + 60
def writable():
    try: return bool(os.lstat("/etc/pve/local").st_mode & 0o200)
    except OSError: return False
while writable() and time.monotonic() < end: time.sleep(0.01)  # the mode bits lag behind the quorum
print("watching", flush=True)
while len(found) < 2 and time.monotonic() < end:
    for name, test in (("quorate", quorate), ("writable", writable)):
        if name not in found and test(): found[name] = time.time()
    time.sleep(0.01)
print("seen", found.get("quorate", 0), found.get("writable", 0), flush=True)
"""


def watch(lab):
    for node in lab.nodes:
        lab.exec(
            node,
            [
                "sh",
                "-c",
                "rm -f /run/bench.log; setsid python3 -c %s >/run/bench.log 2>&1 &" % shlex.quote(WATCHER),
            ],
            check=True,
        )
    wait_for(
        lambda: all("watching" in lab.exec(node, ["cat", "/run/bench.log"]).stdout for node in lab.nodes), 20
    )


def seen(lab, start):
    """Return {"quorate": s, "writable": s}: seconds after `start` when the last node had it."""
    logs = {}

    def ended():
        logs.update({node: lab.exec(node, ["cat", "/run/bench.log"]).stdout for node in lab.nodes})
        return all("seen" in text for text in logs.values())

    wait_for(ended, 90)
    rows = [text.split("seen", 1)[1].split() for text in logs.values()]
    if any(float(value) == 0 for row in rows for value in row):
        raise LabError(f"a node did not come back: {logs}")
    return {
        name: max(float(row[place]) for row in rows) - start
        for place, name in enumerate(("quorate", "writable"))
    }


def time_to_lasting_write(lab, monitor):
    """Type the failover, and return the seconds from which no node's writes pause for more than 5 s."""
    typed = time.time()
    result = lab.salt_run("corosync.failover", timeout=300)
    first = monitor.find_first_lasting_write(typed, pause_s=5)
    if result.returncode or first is None:
        raise LabError(f"the failover failed: {result.stdout}{result.stderr}")
    return first - typed


def after_clean_cut(lab):
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 30)
    with StabilityMonitor(lab) as monitor:  # a write in flight at the cut would delay pmxcfs
        return time_to_lasting_write(lab, monitor)


def at_packet_loss(lab):
    with StabilityMonitor(lab) as monitor:
        lab.lose_packets("vrack", 30)
        time.sleep(8)  # as long as Corosync takes to notice a cut
        return time_to_lasting_write(lab, monitor)
