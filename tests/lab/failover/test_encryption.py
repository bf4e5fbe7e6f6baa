"""The manual's steps turn encryption on in a running cluster, which may then fail over."""

import re

import pytest

from lab.cluster import wait_for
from tests.lab.support.highstates import ring_id
from tests.lab.support.links import version
from tests.lab.support.phases import codes, run

pytestmark = pytest.mark.nightly

CONF = "/etc/pve/corosync.conf"


def set_secauth(lab, value):
    """Edit a copy of the cluster's file, move it over the original, and wait until all daemons run it."""
    number = version(lab, "pve1") + 1
    text = re.sub(r"secauth: \w+", f"secauth: {value}", lab.read("pve1", CONF))
    lab.write(
        "pve1", "/root/corosync.conf.new", re.sub(r"config_version: \d+", f"config_version: {number}", text)
    )
    lab.exec(
        "pve1", ["sh", "-c", f"cp /root/corosync.conf.new {CONF}.new && mv {CONF}.new {CONF}"], check=True
    )
    wait_for(lambda: all(version(lab, node) == number for node in lab.nodes), 30, what="the reload")


def count_encrypted(lab):
    """Return how many packets knet has encrypted on pve1."""
    command = ["corosync-cmapctl", "-m", "stats", "-g", "stats.knet.handle.tx_crypt_packets"]
    return int(lab.exec("pve1", command, check=True).stdout.split()[-1])


def is_encrypting(lab):
    before = count_encrypted(lab)
    lab.exec("pve1", ["sh", "-c", "date > /etc/pve/written && rm /etc/pve/written"], check=True)
    return count_encrypted(lab) > before


def test_encryption_is_turned_on_without_a_restart_and_the_failover_follows(lab):
    lab.wait_minions()
    set_secauth(lab, "off")
    wait_for(lambda: not is_encrypting(lab), 10, what="packets in clear")
    assert [run(lab, f"corosync.{name}")[0] for name in ("status", "probe")] == [1, 1]
    assert codes(run(lab, "corosync.failover")[1]) == ["crypto-off"]

    ring = ring_id(lab, "pve1")
    set_secauth(lab, "on")
    wait_for(lambda: is_encrypting(lab), 10, what="encrypted packets")
    assert ring_id(lab, "pve1") == ring
    assert [run(lab, f"corosync.{name}")[0] for name in ("probe", "status", "failover")] == [0, 0, 0]
