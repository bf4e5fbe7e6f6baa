"""The rules of a failover, a firewall that nobody confirms, and the probe that finds a filtered port."""

import json

import pytest

from lab.cluster import wait_for
from lab.consoles import type_in_turn
from lab.patience import patient
from tests.lab.support.firewall import list_open_nodes
from tests.lab.support.phases import PUBLIC


@pytest.fixture
def cluster(lab):
    """The two nodes without a firewall."""
    yield lab
    lab.salt("pve*", "pve_firewall.remove", check=True)
    for node in lab.nodes:  # backups; a reset for them alone would take longer than the test
        lab.exec(node, ["rm", "-rf", "/var/lib/pve-corosync"], check=True)


def whole(lab):
    """Insist that corosync's links and Salt are as they were."""
    assert lab.call("pve*", "test.ping", check=True) == {"pve1": True, "pve2": True}
    for node in lab.nodes:
        said = lab.exec(node, ["corosync-cfgtool", "-s"]).stdout
        assert said.count(":\tconnected") == 1 and "disconnected" not in said, said
        assert lab.quorate(node) and lab.writable(node)


@pytest.mark.nightly
def test_a_failover_on_the_consoles_closes_its_ports_also_for_the_next_boot(lab):
    lab.salt_run("corosync.status", check=True)  # leaves the pillar on the nodes
    assert list_open_nodes(lab) == lab.nodes
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    screens = type_in_turn(lab, ["salt-call", "--local", "corosync.apply", "degraded=True"])
    print(*(screen for _code, screen in screens.values()), sep="\n")
    assert [code for code, _screen in screens.values()] == [0, 0]
    assert list_open_nodes(lab) == []
    lab.crash("pve2")
    lab.boot("pve2")
    wait_for(lambda: all(map(lab.healthy, lab.nodes)), 120, what="pve2 to rejoin")
    assert list_open_nodes(lab) == []
    assert lab.exec("pve1", ["nft", "list", "table", "inet", "pve_corosync"]).stdout.count("drop") == 1
    lab.wait_minions()


@pytest.mark.nightly
def test_a_table_that_nobody_confirms_undoes_itself(cluster):
    seconds = round(patient(4))  # the table has to be seen before they are over
    words = ["pve1", "pve_firewall.apply", f"confirm={seconds}"]
    told = cluster.call(*words, check=True)["pve1"]
    assert told["changed"] and f"undoes itself in {seconds} s" in told["notes"][0], told

    def tables():
        return cluster.exec("pve1", ["nft", "list", "tables"], check=True).stdout

    assert "pve_corosync" in tables()
    assert cluster.exec("pve1", ["test", "-e", "/etc/pve-corosync/firewall.nft"]).returncode != 0

    def is_gone():
        cluster.exec("pve1", ["systemctl", "daemon-reload"], check=True)  # it must not restart the countdown
        return "pve_corosync" not in tables()

    wait_for(is_gone, 60, every=1, what="the table to be gone")
    whole(cluster)


def probe(lab):
    """Return exit code and report; where a minion began late on a busy machine, of the same command again."""
    for _ in range(3):
        done = lab.salt_run("--out=json", "corosync.probe", "degraded")
        report = json.loads(done.stdout)
        if "probe-silent" not in [item["code"] for item in report["findings"]]:
            break
    return done.returncode, report


@pytest.mark.nightly
def test_a_filtered_port_is_found_and_its_rule_opens_it(cluster):
    rules = (
        "table inet shut { chain in { type filter hook input priority 0; "
        "udp dport 5405 iifname public0 drop; }; }"
    )
    cluster.exec("pve2", ["nft", "-f", "-"], stdin=rules, check=True)
    code, report = probe(cluster)
    assert (code, report["result"]) == (1, "failed"), report
    (problem,) = report["findings"]
    assert (problem["code"], problem["data"]) == (
        "port-filtered",
        {"link": 0, "network": "public", "port": 5405, "nodes": ["pve1", "pve2"]},
    )
    rule = f"ip saddr {PUBLIC['pve1']} udp dport 5405 accept"
    assert f"'{rule}'" in problem["remedy"] and "on pve2" in problem["remedy"]
    assert {(way["from"], way["to"]) for way in report["ways"] if not way["arrives"]} == {("pve1", "pve2")}
    cluster.exec("pve2", ["nft", "insert", "rule", "inet", "shut", "in", *rule.split()], check=True)
    code, report = probe(cluster)
    assert (code, report["findings"]) == (0, []), report
    assert {way["link"] for way in report["ways"]} >= {"0 public", "1 vrack"}
    assert all(way["arrives"] and way["mtu"] == 1500 and way["latency_us"] > 0 for way in report["ways"])
    cluster.exec("pve2", ["nft", "delete", "table", "inet", "shut"], check=True)
