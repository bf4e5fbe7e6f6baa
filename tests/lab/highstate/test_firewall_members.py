"""A wrong pillar and work by hand, on real daemons: the firewall state shuts no member out."""

import itertools
import json
import time

import pytest
from pve_corosync.node.foreign_addresses import RECORD

from lab.cluster import MASTER, Lab, wait_for
from lab.network import CARD, PUBLIC, VRACK, address
from lab.seed import MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.highstates import all_unmet, changes, highstate
from tests.lab.support.links import addresses
from tests.lab.support.phases import members, run
from tests.lab.support.reinstalled import reinstall

CLUSTER_FW = "/etc/pve/firewall/cluster.fw"
TABLE_FILE = "/etc/pve-corosync/firewall.nft"
#: longer than Corosync needs to notice a lost link, and than pve-firewall to load its files.
NOTICE_S = 4
LOAD_S = 12


def move_to(prefix):
    return {f"pve{number}": {"addresses": {"vrack": f"{prefix}.{number}"}} for number in (1, 2)}


TYPO = {"nodes": {"pve2": {"addresses": {"vrack": "10.66.0.22"}}}}
MISTAKES = {
    "a typo": TYPO,
    "another cluster": {"cluster_name": "test", "nodes": move_to("10.99.0")},
    "a subnet that no node has": {"nodes": move_to("10.99.0")},
}


def edit_pillar(lab, edit):
    """Lay an edit over the pillar, with SSH for the nodes only."""
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"firewall": {"management": []}} | edit}))


def has_ssh(lab):
    """Return whether each node opens a new connection to the name of each other one."""
    pairs = itertools.permutations(lab.nodes, 2)
    command = ["timeout", "3", "bash", "-c", 'exec 3<>"/dev/tcp/$0/22"']
    return all(lab.exec(one, [*command, members(lab, one)[two]]).returncode == 0 for one, two in pairs)


def read_rules(lab):
    return lab.exec("pve1", ["cat", CLUSTER_FW, TABLE_FILE]).stdout


def check_harmless(lab, mistake, seconds):
    edit_pillar(lab, mistake)
    with StabilityMonitor(lab) as monitor:
        since = time.time()
        assert all_unmet(highstate(lab, "pve*", "corosync"))
        time.sleep(seconds)
        assert monitor.list_problems(since) == []
    assert has_ssh(lab) and all(map(lab.connected, lab.nodes))


def remove_rules(lab):
    lab.write(MASTER, MORE_PILLAR, "{}")
    lab.salt("pve*", "pve_firewall.remove", check=True)
    for node in lab.nodes:  # backups; a reset for them alone would take longer
        lab.exec(node, ["rm", "-rf", "/var/lib/pve-corosync"], check=True)


@pytest.mark.core
def test_a_mistyped_ring_address_costs_neither_quorum_nor_ssh(lab):
    try:
        check_harmless(lab, TYPO, NOTICE_S)
        assert "10.66.0.2" in read_rules(lab) and "10.66.0.22" not in read_rules(lab)
    finally:
        remove_rules(lab)


@pytest.fixture(scope="module", params=["nftables", "pve-firewall"])
def site(request, lab_prefix):
    with Lab(f"{lab_prefix}-{request.param[:3]}") as lab:
        lab.wait_minions()
        if request.param == "pve-firewall":
            lab.write("pve1", CLUSTER_FW, "[OPTIONS]\nenable: 1\n")
            listing = ["nft", "list", "table", "ip", "pvefw"]
            for node in lab.nodes:  # the firewall drops a connection that is older than its rules
                wait_for(lambda node=node: not lab.exec(node, listing).returncode, 60, what="the firewall")
                lab.exec(node, ["lab-reset", "minion"], check=True)
            lab.wait_minions()
        yield lab


@pytest.mark.nightly
def test_a_mistyped_public_address_is_not_admitted_by_the_first_node_that_applies_it(site):
    edit_pillar(site, {"nodes": {"pve2": {"addresses": {PUBLIC: "198.18.7.7"}}}})
    try:
        assert all_unmet(highstate(site, "pve1*", "corosync.firewall")) == {}
        assert address("pve2", PUBLIC) in read_rules(site) and "198.18.7.7" not in read_rules(site)
        assert all_unmet(highstate(site, "pve*", "corosync.firewall")) == {}
        assert not any(map(changes, highstate(site, "pve*", "corosync.firewall").values()))
    finally:
        edit_pillar(site, {})
    assert all_unmet(highstate(site, "pve*", "corosync.firewall")) == {}
    assert site.exec("pve2", ["test", "-e", f"/etc/pve/{RECORD}"]).returncode == 1


@pytest.mark.nightly
@pytest.mark.main_release
@pytest.mark.timeout(1200)
def test_wrong_pillars_are_harmless_and_one_edit_moves_the_ring(site):
    for mistake in MISTAKES.values():
        check_harmless(site, mistake, LOAD_S)

    for number, node in enumerate(site.nodes, 1):
        site.exec(node, ["ip", "address", "add", f"10.77.0.{number}/24", "dev", CARD[VRACK]], check=True)
    edit_pillar(site, {"nodes": move_to("10.77.0")})
    with StabilityMonitor(site) as monitor:
        assert all_unmet(highstate(site, "pve*", "corosync")) == {}
        assert all(sample.quorate for samples in monitor.samples.values() for sample in samples)
    assert addresses(site) == {0: {"10.77.0.1", "10.77.0.2"}}
    assert members(site, "pve1") == {"pve1": "10.77.0.1", "pve2": "10.77.0.2"} and has_ssh(site)

    assert all_unmet(highstate(site, "pve*", "corosync")) == {}
    assert "10.66.0." not in read_rules(site) and has_ssh(site)
    assert not any(map(changes, highstate(site, "pve*", "corosync").values()))


@pytest.mark.nightly
@pytest.mark.main_release
@pytest.mark.timeout(1200)
def test_a_node_joins_through_the_table_and_stays_a_member_after_a_boot(lab_prefix):
    with Lab(f"{lab_prefix}-join", nodes=3) as lab:
        lab.wait_minions()
        reinstall(lab, "pve3")
        lab.exec("pve1", ["pvecm", "delnode", "pve3"], check=True)
        two = {node: address(node, VRACK) for node in ("pve1", "pve2")}
        lab.call("-L", "pve1,pve2", "pve_firewall.apply", json.dumps({"vrack": two}), check=True)
        assert "10.66.0.3" not in read_rules(lab) and "10.66.0.2/31" not in read_rules(lab)

        lab.exec("pve3", ["sh", "-c", "test -e ~/.ssh/id_rsa || ssh-keygen -q -N '' -t rsa -f ~/.ssh/id_rsa"])
        key = lab.read("pve3", "/root/.ssh/id_rsa.pub")
        lab.exec("pve1", ["tee", "-a", "/etc/pve/priv/authorized_keys"], stdin=key, check=True)
        host_keys = lab.exec("pve3", ["ssh-keyscan", two["pve1"]], check=True).stdout
        lab.write("pve3", "/root/.ssh/known_hosts", host_keys)
        link = ["--link0", address("pve3", VRACK), "--nodeid", str(lab.naming.nodeid("pve3"))]
        joined = lab.exec("pve3", ["pvecm", "add", two["pve1"], "--use_ssh", *link], timeout=180)
        assert "successfully added node" in joined.stdout, joined
        wait_for(lambda: all(map(lab.healthy, lab.nodes)), 60, what="pve3 to be a member")

        lab.crash("pve1")
        lab.boot("pve1")
        wait_for(lambda: all(map(lab.healthy, lab.nodes)), 90, what="pve1 to see all members again")
        contacted = lab.exec("pve1", ["nft", "list", "set", "inet", "pve_corosync", "contacted4"], check=True)
        assert "10.66.0.3" in contacted.stdout and "10.66.0.3" not in read_rules(lab)


@pytest.mark.nightly
@pytest.mark.main_release
def test_status_names_the_state_that_replaces_a_table_which_drops_a_member(lab):
    old = (
        "table inet pve_corosync { set peers4 { type ipv4_addr; elements = { 10.66.0.1, 10.66.0.22 }; };"
        " chain input { type filter hook input priority -10; udp dport { 5405-5412 } ip saddr @peers4 accept;"
        " udp dport { 5405-5412 } drop; tcp dport 22 ip saddr @peers4 accept; }; }"
    )
    try:
        lab.exec("pve1", ["install", "-D", "/dev/stdin", TABLE_FILE], stdin=old, check=True)
        lab.exec("pve1", ["nft", "-f", TABLE_FILE], check=True)
        wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
        command = run(lab, "corosync.status")[1]["verdict"]["command"]
        assert command == f"salt {lab.minion('pve1')} state.apply corosync.firewall"
        lab.exec(MASTER, command.split(), timeout=120, check=True)
        wait_for(lambda: all(map(lab.healthy, lab.nodes)), 40, what="quorum to return")
    finally:
        remove_rules(lab)
