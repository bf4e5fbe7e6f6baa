"""What the first command sees of a network that loses packets, on three nodes."""

import json
from functools import partial

import pytest

from lab.cluster import wait_for
from tests.lab.support.phases import codes, fail_back_while_connected, heal, run
from tests.support.repeats import repeat_weekly

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

#: as Proxmox VE's firewall: ICMP is dropped, and UDP passes only as the reply to a packet of this node.
FIREWALL = """table inet strict {
    chain input {
        type filter hook input priority 0;
        ct state established,related accept
        udp dport 5405-5412 accept
        meta l4proto { icmp, udp } drop
    }
}
"""


@pytest.fixture(params=repeat_weekly(True, False), ids=["firewall", "echoes"])
def site(booted_three, request):
    lab = booted_three
    lab.reset(force=True)  # Totem can stay stuck after packet loss
    lab.wait_minions()
    for node in lab.nodes if request.param else ():
        lab.exec(node, ["nft", "-f", "-"], stdin=FIREWALL, check=True)
    yield lab
    for node in lab.nodes:
        lab.exec(node, ["nft", "delete", "table", "inet", "strict"])


def ask_status(lab, console=None):
    """Return the report of status, and the data of its findings on unstable networks."""
    if console:
        done = lab.exec(console, ["salt-call", "--local", "--out=json", "corosync.status"], timeout=120)
        report = json.loads(done.stdout)["local"]
    else:
        report = run(lab, "corosync.status")[1]
    print(report["verdict"]["text"], report["verdict"]["command"], codes(report, None))
    return report, [item["data"] for item in report["findings"] if item["code"] == "network-unstable"]


def ask_loss(lab, console):
    """Return the percentage that status tells; 0 if it admits that busy nodes have missed the exchange."""
    report, (data,) = ask_status(lab, console)
    assert data["network"] == "vrack" and report["retcode"] and report["verdict"]["command"]
    assert data["loss_percent"] or "network-unmeasured" in codes(report, None)
    return data["loss_percent"]


def test_status_sees_each_fault_and_its_end(site):
    report, unstable = ask_status(site)
    assert (report["verdict"]["kind"], unstable) == ("healthy", [])

    site.drop_large_packets("vrack", 1014)
    report, (data,) = ask_status(site)
    assert (data["network"], data["largest_packet"]) == ("vrack", 1000)
    assert not any(row["writable"] for row in report["state"])
    assert "corosync.failover" in report["verdict"]["command"]
    heal(site)
    wait_for(lambda: ask_status(site)[0]["verdict"]["kind"] == "healthy", 90, what="a healthy status")

    site.lose_packets("vrack", 20, "pve2")
    report, (data,) = ask_status(site)
    assert all("pve2" in pair for pair in data["pairs"]) and 5 <= data["loss_percent"] <= 35
    site.heal()

    site.lose_packets("vrack", 20)
    for console in (None, "pve1"):
        assert 10 <= wait_for(partial(ask_loss, site, console), 60, what="a measured loss") <= 35


@pytest.mark.weekly
def test_no_run_moves_onto_a_network_that_loses_packets(site):
    for _ in range(5):  # however busy the machine is, a sound network loses nothing
        for facts in site.call("pve*", "corosync.facts", check=True).values():
            assert not any(row["lost"] or row["limit"] for row in facts["bursts"].values()), facts["bursts"]

    site.lose_packets("public", 15, "pve2")  # it has no link
    code, report = run(site, "corosync.probe", "degraded")
    assert code and "network-unstable" in codes(report)
    assert max(way["loss_percent"] or 0 for way in report["ways"]) >= 5
    site.heal()

    assert run(site, "corosync.failover")[0] == 0
    site.lose_packets("vrack", 20, "pve2")
    report = fail_back_while_connected(site)[1]
    assert report["result"] == "refused" and "network-unstable" in codes(report)
    heal(site)
    assert run(site, "corosync.failback")[0] == 0


@pytest.mark.weekly
def test_status_sees_a_link_that_flaps_while_it_is_up(booted_three):
    lab = booted_three
    lab.reset(force=True)
    lab.wait_minions()
    for _ in range(3):
        lab.cut("vrack", "pve2")
        wait_for(lambda: not lab.quorate("pve2"), 30, what="the link to fail")
        heal(lab)
        wait_for(lambda: all(map(lab.quorate, lab.nodes)), 30, what="quorum")
    report, (data,) = ask_status(lab)
    assert data["failures"] >= 3 and all("pve2" in pair for pair in data["pairs"])
    assert "corosync.failover" in report["verdict"]["command"]
