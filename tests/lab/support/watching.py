"""What the lab tests of the watch share: bringing it to a lab, and what it says and does there."""

import contextlib
import json

from lab.cluster import LabError, wait_for
from lab.patience import patient
from lab.seed import MASTER, MORE_PILLAR
from tests.lab.support.links import addresses
from tests.lab.support.phases import run

KEPT = "/var/cache/salt/master/pve-corosync"


@contextlib.contextmanager
def brought(lab):
    """The cluster with its watch for the block, brought as the documentation says."""
    lab.reset()
    lab.wait_minions()
    policy(lab)

    def applied():
        # on Salt 3006 the minion loads every module it has when it is asked for its beacons
        done = lab.salt("-L", ",".join(lab.nodes), "state.apply", "corosync.watch", timeout=300)
        print(done.stdout, done.stderr)
        return done.returncode == 0

    wait_for(applied, 300, every=5, what="the state of the watch")
    try:
        yield lab
    finally:
        lab.write(MASTER, MORE_PILLAR, "{}\n")
        lab.reset()
        lab.salt("-L", ",".join(lab.nodes), "saltutil.refresh_pillar")
        wait_for(applied, 300, every=5, what="the removal of the watch")
        lab.exec(MASTER, ["rm", "-rf", KEPT])


def forgotten(lab, **more):
    """Let the watch have seen nothing yet, and wait until the daemons prove something; see `policy`."""
    # under its lock, which is of the master's user: a look that is under way would keep what it had read
    gone = (
        '[ ! -e "$d/watch.lock" ] || flock -w 60 "$d/watch.lock" rm -f "$d/watch.json" "$d/watch-pause.json"'
    )
    lab.exec(MASTER, ["sh", "-c", f"for d in {KEPT}/*/; do {gone}; done; rm -rf {KEPT}/watch"], check=True)
    policy(lab, **more)
    assert watch(lab)["armed"]
    wait_for(lambda: _youngest(lab) > 16, 60, every=1, what="the daemons to be no longer fresh")


def _youngest(lab):
    words = ["ps", "-o", "etimes=", "-C", "corosync"]
    return min(int(lab.exec(node, words, check=True).stdout.split()[0]) for node in lab.nodes)


def policy(lab, skip=(), **more):
    """Give the nodes' pillar a watch that goes both ways, but for what is named; skip: nodes to skip.

    A lab has just booted, so a test whose fault stops no write needs ``boot_grace=0``.
    """
    held = {
        "failover": "degraded",
        "hold": round(patient(2)),
        "home": "auto",
        "healthy_for": 15,
        "at_most": 5,
    }
    pillar = {"watch": held | more} | ({"skip": list(skip)} if skip else {})
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": pillar}))


def restart_master(lab):
    lab.exec(MASTER, ["systemctl", "restart", "salt-master"], check=True)
    lab.wait_minions()


def watch(lab, *words):
    """What ``corosync.watch`` says."""
    code, report = run(lab, "corosync.watch", *words)
    assert code == 0, report
    return report["watch"]


def _kept(lab):
    """What the watch keeps on the master: to look there costs next to nothing, a `salt-run` over a second."""
    text = lab.exec(MASTER, ["sh", "-c", f"cat {KEPT}/*/watch.json"]).stdout
    return json.loads(text) if text else {}


def said(lab, code):
    """Wait until the watch says something, and return it."""
    wait_for(lambda: (_kept(lab).get("said") or {}).get("code") == code, 120, what=f"the answer {code}")
    return watch(lab)["said"]


def await_first_check(lab):
    """Have the watch find the cluster healthy; the beacon of a quiet one starts a check only each minute."""
    run(lab, "corosync.watch_look")
    said(lab, "watch-healthy")


def acted(lab, *acts):
    """Wait until the watch has completed a failover or failback, and return its status.

    If it gives up instead, fail at once with the report of its last try.
    """

    def find_last_try():
        state = _kept(lab)
        last = state.get("last") or {}
        return last.get("do") in acts and (last["ok"] or not state.get("goal")) and last

    last = wait_for(find_last_try, 240, every=1, what=f"the end of {' or '.join(acts)}")
    assert last["ok"], lab.salt_run("corosync.report").stdout + lab.salt_run("corosync.verify").stdout
    return watch(lab)


def in_force(lab, links, seconds, nodes=None):
    """Wait until all files have these links."""

    def there():
        try:
            return addresses(lab, nodes) == links
        except (ValueError, LabError):  # the files differ during a step
            return False

    wait_for(there, seconds, every=0.5, what=f"the links {links}")


def runs(lab, layout):
    """The runs to a layout that brought its links, oldest first."""
    code, report = run(lab, "corosync.journal", "last=50")
    assert code == 0, report
    rows = [row for row in report["runs"] if row["layout"] == layout and row["result"] == "reached"]
    return rows[::-1]
