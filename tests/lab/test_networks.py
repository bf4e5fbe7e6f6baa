"""A cluster with four networks: each time the operator types what the screen says."""

import json
import re
import shlex

import pytest
from phases import flat, run, texts

from lab.cluster import MASTER, Lab, wait_for
from lab.seed import MORE_PILLAR

pytestmark = pytest.mark.nightly

DATACENTER = "/etc/pve/datacenter.cfg"
MIGRATION = "migration: secure,network=10.67.0.0/24\n"


@pytest.fixture(scope="module")
def booted_four(lab_prefix):
    with Lab(f"{lab_prefix}-four", networks=4) as lab:
        yield lab


@pytest.fixture
def site(booted_four):
    """Links and names on the vRack; migration and an NFS server on the third network."""
    lab = booted_four
    lab.write(MASTER, MORE_PILLAR, "{}")
    lab.reset()
    lab.wait_minions()
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    lab.write("pve1", DATACENTER, MIGRATION)
    lab.write("pve1", "/etc/pve/storage.cfg", "nfs: nas\n\tserver 10.67.0.50\n\texport /srv\n")
    return lab


def show_status(lab):
    done = lab.salt_run("corosync.status")
    print(done.stdout)
    return done.returncode, flat(done.stdout)


def follow_status(lab):
    """Type the command that status names; return it and its screen."""
    report = run(lab, "corosync.status")[1]
    print(texts(report))
    verdict = report["verdict"]
    assert verdict["command"], verdict
    done = lab.exec(MASTER, shlex.split(verdict["command"]), timeout=300)
    print(verdict, done.stderr, done.stdout, sep="\n")
    assert done.returncode == 0
    return verdict["command"], flat(done.stdout)


def edit_nominal(lab, **layout):
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"layouts": {"nominal": layout}}}))
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)


def test_status_notices_the_migration_network_without_a_link(site):
    for node in site.nodes:  # as Proxmox's firewall does
        rules = 'table inet shut { chain in { type filter hook input priority 0; iifname "fourth0" drop; }; }'
        site.exec(node, ["nft", "-f", "-"], stdin=rules, check=True)
    code, said = show_status(site)
    assert code == 0 and "A failure of third would stop migration, replication and the storage nas" in said
    assert "DOWN" not in said
    site.cut("third", "pve2")
    code, said = show_status(site)
    assert code == 1 and "third is down" in said and "the storage nas uses third" in said
    assert "corosync.failback" not in said
    site.heal()
    wait_for(lambda: show_status(site)[0] == 0, 30, what="status to see the repair")


def test_a_second_ring_is_added_by_following_the_screen(site):
    number, network = re.search(
        r"add a second link: `(\d): \{network: (\w+)\}`", show_status(site)[1]
    ).groups()
    edit_nominal(site, links={number: {"network": network}})
    assert follow_status(site)[0] == "salt-run corosync.apply"
    for node in site.nodes:
        assert f"ring{number}_addr" in site.read(node, "/etc/corosync/corosync.conf") and site.connected(node)
    assert show_status(site)[0] == 0
