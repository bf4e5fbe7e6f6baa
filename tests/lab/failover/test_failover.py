"""Failovers that are not the story's: a lost card, a killed run, and what is late or cut off meanwhile."""

import json
import threading
import time

import pytest

from lab.cluster import wait_for
from lab.runbook import commands
from lab.seed import MASTER, MORE_PILLAR
from tests.lab.support.links import DEGRADED, addresses, cut_off, healthy, reach, version
from tests.lab.support.phases import PUBLIC, codes, heal, logins, run, typed

pytestmark = pytest.mark.nightly

CODE = "/var/cache/salt/minion/extmods/modules/corosync_masterless.py"


@pytest.fixture
def cluster(lab):
    """The two nodes in their first state, and their minions answer."""
    lab.wait_minions()
    return lab


def test_a_lost_card_is_one_command(cluster):
    """One node has lost its vRack card altogether, with the address."""
    cluster.lose_card("pve2", "vrack")
    wait_for(lambda: not any(map(cluster.quorate, cluster.nodes)), 40, what="the nodes to lose quorum")
    code, said = typed(cluster, "Network card failed", 0)
    assert code == 0 and said.startswith("prod failed over to public at"), said
    assert "When vrack is repaired" in " ".join(said.split()), said
    healthy(cluster)
    assert addresses(cluster) == DEGRADED


@pytest.mark.core
def test_a_run_whose_master_process_was_killed_is_gone_on_with(cluster):
    """Its step still ends on the nodes; the next run takes over, and plans from what that step left."""
    cut_off(cluster)
    first = version(cluster, "pve1")
    results = []
    words = ["salt-run", "corosync.apply", "degraded"]
    running = threading.Thread(target=lambda: results.append(cluster.exec("master", words, timeout=60)))
    running.start()
    wait_for(
        lambda: f"config_version: {first + 1}\n" in cluster.read("pve1", "/etc/corosync/corosync.conf"),
        30,
        every=0.05,
        what="step 1 on pve1",
    )
    cluster.exec("master", ["pkill", "-9", "-f", " ".join(words)], check=True)
    running.join()
    assert results[0].returncode in (-9, 137), results
    _, report = run(cluster, "corosync.status")
    assert "run-dead" in codes(report, "info") and "run-busy" not in codes(report)
    code, said = typed(cluster, "Run interrupted", 0)
    assert code == 1 and "Fail over: salt-run corosync.failover" in said and "ended unexpectedly" in said, (
        said
    )
    assert typed(cluster, "Run interrupted", 1)[0] == 0
    name = run(cluster, "corosync.journal", "last=1")[1]["runs"][0]["jid"]
    code, said = typed(cluster, "Run interrupted", 2, instead=[("20261126031200000000", name)])
    assert code == 0 and "degraded" in said, said
    report = reach(cluster, "degraded")
    assert report["from_version"] == first + 1 and [row["ok"] for row in report["done"]].count(False) == 0
    healthy(cluster)
    assert addresses(cluster) == DEGRADED


@pytest.mark.weekly
def test_a_public_side_that_is_slow_to_come(cluster):
    """Corosync's packets pass on one node's public side only some seconds after the failover has begun."""
    cut_off(cluster)
    rules = "table inet slow { chain in { type filter hook input priority 0; udp dport 5405-5412 drop; }; }"
    cluster.exec("pve2", ["nft", "-f", "-"], stdin=rules, check=True)
    begin = version(cluster, "pve2")

    def open_later():
        wait_for(lambda: version(cluster, "pve2") > begin, 60, every=0.1, what="the first reload on pve2")
        time.sleep(5)
        cluster.exec("pve2", ["nft", "delete", "table", "inet", "slow"], check=True)

    opened = threading.Thread(target=open_later)
    opened.start()
    try:
        report = reach(cluster, "degraded")
    finally:
        opened.join()
    first = report["done"][0]
    assert first["number"] == 1 and first["seconds"] >= 5, report["done"]
    healthy(cluster)


@pytest.mark.weekly
def test_a_node_that_loses_the_master_in_a_step(cluster):
    """Its answer cannot come back for some seconds: the outcome is asked for, and the run goes on."""
    cut_off(cluster)
    result = {}
    thread = threading.Thread(
        target=lambda: result.update(
            done=cluster.salt_run("--out=json", "corosync.apply", "degraded", timeout=240)
        )
    )
    begin = version(cluster, "pve2")
    thread.start()
    rules = (
        "table inet lost { chain out { type filter hook output priority 0; tcp dport { 4505, 4506 } drop; };"
        " chain in { type filter hook input priority 0; tcp sport { 4505, 4506 } drop; }; }"
    )
    wait_for(lambda: version(cluster, "pve2") == begin + 3, 60, every=0.05, what="the third reload on pve2")
    cluster.exec("pve2", ["nft", "-f", "-"], stdin=rules, check=True)
    time.sleep(9)
    cluster.exec("pve2", ["nft", "delete", "table", "inet", "lost"], check=True)
    thread.join()
    done = result["done"]
    assert done.returncode == 0, done.stdout + done.stderr
    report = json.loads(done.stdout)
    assert report["result"] == "reached"
    assert max(row["seconds"] for row in report["done"]) > 8, "a step waited for the node"
    healthy(cluster)


@pytest.mark.weekly
def test_a_cluster_of_other_code_is_told_how_to_get_the_same(cluster):
    """pve2 has another byte."""
    cluster.exec("pve2", ["sh", "-c", 'echo "#" >>"$0"', CODE], check=True)
    cluster.salt("pve2", "saltutil.refresh_modules", check=True)
    code, report = run(cluster, "corosync.status")
    assert code == 1 and report["verdict"]["command"] == cluster.retarget(commands("Code differs")[0]), report
    assert typed(cluster, "Code differs", 0)[0] == 0
    assert typed(cluster, "Code differs", 1)[0] == 0
    code, report = run(cluster, "corosync.status")
    assert "code-differs" not in codes(report, None), report


#: what moves the cluster: an operator, an orchestration, the run of many clusters, a check of the watch.
CALLERS = {
    "operator": "corosync.failover",
    "orchestration": "state.orchestrate orch.failover",
    "many": "corosync.many prod",
    "watch": "corosync.watch_look cluster=prod",
}


@pytest.mark.weekly
@pytest.mark.parametrize("caller", CALLERS)
def test_a_node_that_is_not_installed_yet_keeps_nobody_from_a_failover(cluster, caller):
    """The pillar has it already; and there is one journal of one run, whoever calls."""
    new = {"nodeid": 3, "addresses": {"vrack": "10.66.0.3", "public": "198.51.103.10"}}
    more = {"nodes": {"pve3": new}, "watch": {"failover": "degraded", "hold": 1}}
    cluster.write(MASTER, MORE_PILLAR, json.dumps({"corosync": more}))
    try:
        cut_off(cluster)
        done = cluster.salt_run(*CALLERS[caller].split(), timeout=400)
        print(done.stderr, done.stdout, sep="\n")
        assert done.returncode == 0, done
        healthy(cluster)
        assert addresses(cluster) == DEGRADED
        (last, *_) = run(cluster, "corosync.journal", "last=1")[1]["runs"]
        assert (last["result"], last["layout"], len(last["phases"])) == ("reached", "degraded", 6), last
    finally:
        cluster.write(MASTER, MORE_PILLAR, "{}\n")


@pytest.mark.weekly
def test_replication_follows_from_a_network_that_is_pinned_and_returns(cluster):
    """Proxmox advises to pin replication and migration to the private network, which then fails."""
    config, note = "/etc/pve/datacenter.cfg", "/etc/pve/priv/pve-corosync-datacenter.json"
    pinned = (
        "keyboard: de\nmigration: insecure,network=10.66.0.0/24\nreplication: secure,network=10.66.0.0/24\n"
    )
    cluster.write("pve1", config, pinned)
    try:
        cut_off(cluster)
        code, said = typed(cluster, "Quorum lost", 0)
        assert code == 0 and "checks passed" in said, said
        assert cluster.read("pve2", config) == "keyboard: de\nmigration: secure\nreplication: secure\n"
        assert logins(cluster, "pve2")[-1] == PUBLIC["pve1"]
        heal(cluster)
        code, report = run(cluster, "corosync.failback")
        assert code == 0, report
        assert cluster.read("pve2", config) == pinned
        assert cluster.exec("pve2", ["ls", note]).returncode
        log = cluster.read("pve1", "/var/log/pve/replicate/100-0")
        over = "" if cluster.suite == "bookworm" else " over 10.66.0.0/24"  # PVE 8 logs no network
        assert f"using secure transmission{over}," in log
    finally:
        cluster.exec("pve1", ["rm", "-f", config])
