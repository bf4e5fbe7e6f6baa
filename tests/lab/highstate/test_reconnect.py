"""The state ``corosync.minion``: reconnecting to the master, and the cache of jobs."""

import time

import pytest

from lab.cluster import MASTER, wait_for
from lab.seed import MINION_SETTINGS, read_minion_settings

pytestmark = [pytest.mark.nightly, pytest.mark.waits]

OWN_SETTINGS = "/etc/salt/minion.d/own.conf"
CACHE = "/var/cache/salt/minion/minion_jobs"
#: a master of Salt 3008 drops a minion that has not answered its heartbeats for 40 s.
CUT_S = 50


def apply_and_await_restart(lab):
    """Apply the state to nodes whose settings differ from it."""

    def read_starts():
        words = ["systemctl", "show", "-p", "InvocationID", "salt-minion"]
        return {lab.exec(node, words, check=True).stdout for node in lab.nodes}

    before = read_starts()
    lab.salt("-t", "60", "pve*", "state.apply", "corosync.minion", check=True)
    wait_for(lambda: before.isdisjoint(read_starts()), 30, what="the restart of the minions")
    lab.wait_minions()


@pytest.fixture
def configured_lab(lab):
    for node in lab.nodes:
        lab.exec(node, ["rm", MINION_SETTINGS], check=True)
    apply_and_await_restart(lab)
    yield lab
    lab.heal()
    lab.wait_minions()


def test_the_minions_answer_soon_after_the_cable_of_the_master_is_back(configured_lab):
    """With Salt's defaults, a minion notices only after 300 s that the master has dropped it."""
    lab = configured_lab
    lab.cut("public", MASTER)
    time.sleep(CUT_S)
    lab.heal("public")
    repaired = time.monotonic()
    everybody = dict.fromkeys(lab.nodes, True)
    wait_for(lambda: lab.call("-t", "3", "pve*", "test.ping") == everybody, 15, what="the minions' answers")
    print(f"the minions answer {time.monotonic() - repaired:.0f} s after the repair")


def test_highstate_ends_the_caching_of_jobs_unless_the_administrator_wants_it(lab):
    for node in lab.nodes:
        lab.write(node, MINION_SETTINGS, read_minion_settings() + "cache_jobs: True\n")
        lab.exec(node, ["lab-reset", "minion"], check=True)
    lab.wait_minions()
    lab.write("pve2", OWN_SETTINGS, "cache_jobs: True\n")
    try:
        apply_and_await_restart(lab)
        for node in lab.nodes:  # the step by hand of an upgrade from 0.10.0
            lab.exec(node, ["rm", "-rf", CACHE], check=True)
        again = lab.call("-t", "60", "pve*", "state.apply", "corosync.minion", check=True)
        assert not any(state["changes"] for states in again.values() for state in states.values())
        assert not has_cache(lab, "pve1") and has_cache(lab, "pve2")
    finally:
        lab.exec("pve2", ["rm", "-rf", OWN_SETTINGS, CACHE], check=True)
        lab.exec("pve2", ["lab-reset", "minion"], check=True)
        lab.wait_minions()


def has_cache(lab, node):
    return lab.exec(node, ["test", "-d", CACHE]).returncode == 0
