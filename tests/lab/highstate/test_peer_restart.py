"""A highstate that asks a peer just as that restarts pve-cluster, as in an upgrade of its package."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.node.etc_pve_lock import BASE, LOCK

from lab.cluster import wait_for
from tests.lab.support.highstates import all_unmet, highstate, wanted
from tests.lab.support.links import DEGRADED, addresses

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.main_release]

#: pve1 has two addresses of pve2 to try.
REFUSALS = 2


def count_refused_logins(lab, since):
    # Not by unit: the journal cannot tell the unit of a process that has ended already.
    log = lab.exec("pve2", ["journalctl", f"--since=@{since:.3f}", "--identifier=sshd-session"]).stdout
    return log.count("closed by authenticating user root")


def test_a_highstate_goes_on_once_the_peer_has_restarted_pve_cluster(lab):
    lab.wait_minions()
    lab.exec("pve2", ["mkdir", "-p", f"{BASE}/{LOCK}"], check=True)
    lab.exec("pve2", ["systemctl", "stop", "pve-cluster"], check=True)
    since = time.time()

    with ThreadPoolExecutor() as pool:
        states = pool.submit(highstate, lab, "pve1", wanted("degraded"))
        wait_for(lambda: count_refused_logins(lab, since) >= REFUSALS, 60, every=0.1, what="refused logins")
        lab.exec("pve2", ["systemctl", "start", "pve-cluster"], check=True)
        wait_for(lambda: lab.writable("pve2"), 20, every=0.1, what="pve2 to rejoin")
        lab.exec("pve2", ["rmdir", f"{BASE}/{LOCK}"], check=True)

    assert all_unmet(states.result()) == {}
    assert addresses(lab) == DEGRADED
