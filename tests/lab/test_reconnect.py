"""The minions after the master was cut off, with the state ``corosync.minion``."""

import time

import pytest

from lab.cluster import MASTER, wait_for

pytestmark = [pytest.mark.nightly, pytest.mark.waits]

SETTINGS = "/etc/salt/minion.d/reconnect.conf"
#: a master of Salt 3008 drops a minion that has not answered its heartbeats for 40 s.
CUT_S = 50


@pytest.fixture
def configured_lab(lab):
    def read_starts():
        words = ["systemctl", "show", "-p", "InvocationID", "salt-minion"]
        return {lab.exec(node, words, check=True).stdout for node in lab.nodes}

    before = read_starts()
    lab.salt("-t", "60", "pve*", "state.apply", "corosync.minion", check=True)
    wait_for(lambda: before.isdisjoint(read_starts()), 30, what="the restart of the minions")
    lab.wait_minions()
    yield lab
    lab.heal()
    for node in lab.nodes:
        lab.exec(node, ["rm", SETTINGS], check=True)
        lab.exec(node, ["systemctl", "restart", "salt-minion"], check=True)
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
