"""Migration has a network of its own, without a link: its failover does not change config_version."""

import pytest

from lab.cluster import Lab, wait_for
from tests.lab.support import watching
from tests.lab.support.highstates import all_unmet, changes, highstate
from tests.lab.support.phases import run

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

DATACENTER = "/etc/pve/datacenter.cfg"
MIGRATION = "migration: secure,network=10.67.0.0/24\n"
MOVED = "migration: secure\n"


@pytest.fixture(scope="module")
def booted(lab_prefix):
    with Lab(f"{lab_prefix}-missed", nodes=3, networks=3) as lab:
        yield lab


def test_highstate_on_a_node_that_was_off_keeps_the_failover(booted):
    lab = booted
    lab.wait_minions()
    lab.write("pve1", DATACENTER, MIGRATION)
    for _ in range(2):  # the second leaves the note of the fast path
        assert all_unmet(highstate(lab)) == {}
    lab.crash("pve3")
    wait_for(lambda: "pve3" not in lab.members("pve1"), 60, what="pve3 to leave")
    lab.cut("third")
    assert run(lab, "corosync.failover", "avoid-third", "skip=pve3")[0] == 0
    lab.boot("pve3")
    wait_for(lambda: all(map(lab.healthy, lab.nodes)), 120, what="pve3 to join")
    lab.wait_minions()

    # its own record is old, and the names' state alone does not renew it
    (row,) = lab.call("pve3", "state.single", "pve_node.primary", "names")["pve3"].values()
    assert row["result"] and "datacenter" not in row["changes"], row
    done = highstate(lab, "pve3")
    assert all_unmet(done) == {} and changes(done["pve3"]) == {}
    assert lab.read("pve3", DATACENTER) == MOVED

    # the guard holds even if a state names the layout
    (row,) = lab.call("pve3", "state.single", "pve_node.primary", "names", "layout=nominal")["pve3"].values()
    assert row["result"] is False and "network=10.67.0.0/24" in row["comment"], row
    assert "force=" not in row["comment"]
    assert lab.read("pve3", DATACENTER) == MOVED

    lab.heal()
    assert run(lab, "corosync.failback")[0] == 0
    assert lab.read("pve3", DATACENTER) == MIGRATION


@pytest.mark.weekly
def test_metrics_fleet_and_watch_see_the_migration_network(booted):
    with watching.brought(booted) as lab:
        lab.write("pve1", DATACENTER, MIGRATION)
        watching.policy(lab, failover=None)
        lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
        lab.cut("third")
        assert 'network_up{network="third",peer="pve2"} 0' in lab.call("pve1", "corosync.metrics")["pve1"]
        command = run(lab, "corosync.status")[1]["verdict"]["command"]
        assert run(lab, "corosync.fleet")[1]["clusters"][0]["command"].startswith(command)
        assert watching.said(lab, "watch-backup-dead")["remedy"] == command

        watching.policy(lab, failover="auto", primary_hold=5, boot_grace=0)
        watching.acted(lab, "failover")
        assert lab.read("pve2", DATACENTER) == MOVED
        lab.heal()
        watching.acted(lab, "home")
        assert lab.read("pve2", DATACENTER) == MIGRATION
