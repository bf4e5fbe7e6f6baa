"""A cluster with four networks: each time the operator types what the screen says."""

import json
import re
import shlex
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab.cluster import MASTER, Lab, wait_for
from lab.network import address
from lab.seed import MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.highstates import all_unmet, changes, highstate
from tests.lab.support.phases import flat, heal, members, run, texts

pytestmark = pytest.mark.main_release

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


@pytest.mark.nightly
@pytest.mark.weekly
def test_status_notices_the_migration_network_without_a_link(site):
    for node in site.nodes:  # as Proxmox's firewall does
        rules = 'table inet shut { chain in { type filter hook input priority 0; iifname "fourth0" drop; }; }'
        site.exec(node, ["nft", "-f", "-"], stdin=rules, check=True)
    code, said = show_status(site)
    assert code == 0 and "If third fails, migration, replication and the storage nas stop." in said
    assert "DOWN" not in said
    site.cut("third", "pve2")
    code, said = show_status(site)
    assert code == 1 and "third is down" in said and "the storage nas uses third" in said
    assert "corosync.failback" not in said
    site.heal()
    wait_for(lambda: show_status(site)[0] == 0, 30, what="status to see the repair")


@pytest.mark.nightly
def test_a_second_ring_is_added_by_following_the_screen(site):
    number, network = re.search(
        r"add a second link: `(\d): \{network: (\w+)\}`", show_status(site)[1]
    ).groups()
    edit_nominal(site, links={number: {"network": network}})
    assert follow_status(site)[0] == "salt-run corosync.apply"
    for node in site.nodes:
        assert ("pve_corosync" in site.exec(node, ["nft", "list", "tables"]).stdout) == (network == "public")
        assert f"ring{number}_addr" in site.read(node, "/etc/corosync/corosync.conf") and site.connected(node)
    assert show_status(site)[0] == 0


@pytest.mark.nightly
@pytest.mark.weekly
@pytest.mark.parametrize(
    ("links", "primary", "down"),
    [
        pytest.param({}, "vrack", ["third"], id="migration without a link"),
        pytest.param(
            {1: {"network": "third"}},
            "vrack",
            ["third"],
            id="migration with a link",
            marks=pytest.mark.weekly,
        ),
        pytest.param(
            {1: {"network": "fourth"}},
            "public",
            ["vrack", "fourth"],
            id="both dedicated links",
            marks=pytest.mark.weekly,
        ),
    ],
)
def test_failover_and_failback_with_a_highstate_in_between(site, links, primary, down):
    edit_nominal(site, links=links, primary=primary)
    assert run(site, "corosync.failback")[0] == 0
    assert all_unmet(highstate(site)) == {}
    hosts = site.read("pve1", "/etc/hosts")
    for network in down:
        site.cut(network)
    if links:
        wait_for(lambda: not any(map(site.connected, site.nodes)), 40, what="the links to go down")
    if "vrack" in down:
        wait_for(lambda: not any(map(site.quorate, site.nodes)), 40, what="the nodes to lose quorum")
    said = follow_status(site)[1]
    assert ("the storage nas uses third, which is down" in said) == ("third" in down)
    for rows in highstate(site).values():
        assert changes(rows) == {}
    assert all(map(site.healthy, site.nodes))
    assert site.read("pve1", "/etc/hosts") == hosts
    assert (site.read("pve1", DATACENTER) == MIGRATION) == ("third" not in down)
    heal(site)
    assert follow_status(site)[0] == "salt-run corosync.failback"
    assert (site.read("pve1", DATACENTER), site.read("pve1", "/etc/hosts")) == (MIGRATION, hosts)
    assert show_status(site)[0] == 0


#: a file of pve1, and a text that it has from a moment of the failover on.
MOMENTS = {
    "links": ("/etc/pve/corosync.conf", address("pve1", "public")),
    "names": ("/etc/hosts", address("pve1", "public")),
    "certificates": ("/etc/pve/priv/pve-corosync.json", "certificate"),
}
FAULTS = {"loss": "numgen random mod 100 < 30", "cut": "", "large": "meta length gt 1000"}


def disturb_public(lab, match):
    """Drop packets between the nodes, and none of the master."""
    peers = ", ".join(address(node, "public") for node in lab.nodes)
    chain = f"type filter hook prerouting priority -300; iif != lo ip saddr {{ {peers} }} {match} drop;"
    for node in lab.nodes:
        lab.exec(
            node, ["nft", "-f", "-"], stdin=f"table inet fault {{ chain in {{ {chain} }}; }}", check=True
        )


@pytest.mark.parametrize(
    ("moment", "fault"),
    [
        pytest.param("names", "loss", marks=pytest.mark.nightly),
        pytest.param("links", "loss", marks=pytest.mark.nightly),
        pytest.param("certificates", "cut", marks=[pytest.mark.nightly, pytest.mark.weekly]),
        pytest.param("certificates", "large", marks=[pytest.mark.nightly, pytest.mark.weekly]),
    ],
)
def test_a_failover_leaves_a_substitute_that_fails_during_the_run(site, moment, fault):
    path, text = MOMENTS[moment]
    if moment == "certificates":
        site.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"certificates": "renew"}}))
        site.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    site.cut("vrack")
    wait_for(lambda: not any(map(site.quorate, site.nodes)), 40, what="the nodes to lose quorum")
    with StabilityMonitor(site) as monitor, ThreadPoolExecutor() as pool:
        command = pool.submit(site.salt_run, "corosync.failover", timeout=400)
        wait_for(
            lambda: command.done() or text in site.exec("pve1", ["cat", path]).stdout,
            120,
            every=0.1,
            what=moment,
        )
        assert not command.done(), command.result()
        begun = time.time()
        disturb_public(site, FAULTS[fault])
        done = command.result()
        longest = max(monitor.find_longest_gap(node, begun) for node in site.nodes)
    print(done.stderr, done.stdout, f"longest time without a write: {longest:.0f} s", sep="\n")
    assert done.returncode == 0 and longest < SAFE_LOSS
    assert "links to degraded" in done.stderr and "links to avoid-vrack-via-third" in done.stderr
    assert all(map(site.healthy, site.nodes))
    assert not {*members(site, "pve1").values()} & {address(node, "public") for node in site.nodes}
