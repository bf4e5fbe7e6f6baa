#!py
"""Reactor of pve-corosync: an event from the beacon `corosync` starts a check of the watch.
pve-corosync.conf in the manual's folder has its entry for the master.

The event is only a trigger, and the check asks the nodes itself. See watch.md in the manual.

Any accepted minion can send thousands of such events a second, under any name. Each runner call blocks the reactor for
0.1 s or more, which would delay a real event. So repeated events and those of unknown minions are dropped here.
"""

import contextlib
import os
import time

#: what the beacon calls its events; it sends each kind once a second at most.
KINDS, PAUSE_S = ("begin", "change", "still", "alive"), 0.5


def run():
    minion, kind = data.get("id"), tag.rpartition("/")[2]
    if not isinstance(minion, str) or "/" in minion or kind not in KINDS or not accepted(minion):
        return {}
    if lately(os.path.join(__opts__["cachedir"], "pve-corosync", "watch", f"{minion}.{kind}")):
        return {}
    wanted = [{"minion": minion}, {"kind": kind}, {"wrong": bool(data.get("wrong"))}]
    return {"look at the cluster": {"runner.corosync_heard.event": [{"args": wanted}]}}


def accepted(minion):
    """Tell whether a minion has an accepted key; of keys that are kept elsewhere only the runner can tell."""
    if __opts__.get("keys.cache_driver", "localfs_key") != "localfs_key":
        return True
    return os.path.isfile(os.path.join(__opts__["pki_dir"], "minions", minion))


def lately(mark):
    """Tell whether the last event like this one is no older than the pause, and note this one if it is."""
    with contextlib.suppress(OSError):
        if 0 <= time.time() - os.stat(mark).st_mtime < PAUSE_S:
            return True
    with contextlib.suppress(OSError):  # without a mark, as on a full disk, the runner decides
        os.makedirs(os.path.dirname(mark), mode=0o700, exist_ok=True)
        with open(mark, "w"):
            os.utime(mark)
    return False
