"""One of two nodes dies beside a real arbiter, and another takes its place: by nodes.md and the screens.

Without quorum, a dead node is removed by the runbook.
"""

import json
import re
import shlex
import time

import pytest
from pve_corosync.cluster.ha import FENCE_AFTER

from lab import seed
from lab.cluster import Lab, wait_for
from lab.runbook import commands
from tests.lab.support import arbiter
from tests.lab.support.installed import reinstall_with_minion, type_line
from tests.lab.support.phases import codes, run
from tests.lab.support.seen import QuorumMonitor, list_outages

pytestmark = pytest.mark.nightly

FILES = ("/etc/corosync/corosync.conf", "/etc/pve/corosync.conf")


def write_pillar(lab, nodes, device):
    text = seed.nodes_sls(nodes, lab.networks, lab.naming)
    (lab.record.folder / "pillar/corosync/nodes.sls").write_text(text, encoding="utf-8")
    arbiter.wanted(lab, device, nodes)


def follow(lab, command):
    """Type a runner's command that a screen has printed, and return its report."""
    program, *words = shlex.split(command)
    assert program == "salt-run", command
    code, report = run(lab, *words)
    assert code == 0, report
    return report


def get_remedy(report, code):
    return next(item["remedy"] for item in report["findings"] if item["code"] == code)


def wait_for_rules(lab, node):
    table = ["nft", "list", "table", "ip", "pvefw"]
    wait_for(lambda: lab.exec(node, table).returncode == 0, 60, every=2, what=f"the firewall of {node}")


def turn_on_firewall(lab, nodes):
    lab.write(nodes[0], "/etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
    for node in nodes:
        wait_for_rules(lab, node)
        lab.exec(node, ["lab-reset", "minion"], check=True)
    lab.wait_minions()


@pytest.fixture
def pair(lab_prefix):
    """pve1 and pve2 with a QDevice and the firewall; pve3 is new, lacks our code, and is in no pillar."""
    with Lab(f"{lab_prefix}-replace", nodes=3) as lab:
        arbiter.start(lab)
        reinstall_with_minion(lab, "pve3")
        wait_for(lambda: "pve3" not in lab.members("pve1"), 30, what="pve3 to leave")
        lab.exec("pve1", ["pvecm", "delnode", "pve3"], check=True)
        wait_for(lambda: "pve3" not in lab.read("pve2", "/etc/corosync/corosync.conf"), 30, what="the file")
        lab.exec("pve1", ["rm", "-r", "/etc/pve/nodes/pve3"], check=True)
        turn_on_firewall(lab, ["pve1", "pve2"])
        write_pillar(lab, ["pve1", "pve2"], arbiter.DEVICE | {"prefer": "pve1"})
        follow(lab, "salt-run corosync.device")
        yield lab


@pytest.mark.timeout(1200)
def test_a_dead_node_is_replaced_and_the_survivor_keeps_quorum(pair):
    lab = pair
    refuse_beside_a_node_that_only_the_arbiter_sees(lab)
    begun = time.time()
    lab.crash("pve2")
    wait_for(lambda: lab.members("pve1") == ["pve1"] and lab.writable("pve1"), 60, what="pve1 to go on")

    with QuorumMonitor(lab) as removal:
        assert {*codes(run(lab, "corosync.remove", "pve2")[1])} == {"remove-qdevice", "remove-replication"}
        arbiter.wanted(lab, False, ["pve1"])
        report = run(lab, "corosync.remove", "pve2")[1]
        assert codes(report) == ["remove-replication"]
        deletion = re.search(r"pvesr delete [^;]+", get_remedy(report, "remove-replication"))[0]
        lab.exec("pve1", shlex.split(deletion), check=True)
        lab.exec("pve1", ["pvesr", "run"], check=True)  # as the scheduler does each minute
        assert follow(lab, "salt-run corosync.remove pve2")["result"] == "removed"
    assert "Qdevice" not in lab.exec("pve1", ["corosync-quorumtool"]).stdout
    before_join = list_outages(lab, "pve1", begun)
    print(f"removal: {removal.lost.count('pve1')} of {removal.samples} samples without quorum, {before_join}")
    assert "pve1" not in removal.lost
    assert sum(before_join) < 1, "Corosync drops the vote a moment before it lowers the quorum"

    write_pillar(lab, ["pve1", "pve3"], arbiter.DEVICE)
    type_line(lab, f"salt-key -y -d {lab.minion('pve2')}")
    *first, rebuild, highstate = (line.replace("pve4", "pve3") for line in commands("Add a node", "nodes.md"))
    for line in first:
        type_line(lab, lab.retarget(line))
    report = follow(lab, rebuild)
    wait_for_rules(lab, "pve3")
    type_line(lab, lab.retarget(highstate))
    with QuorumMonitor(lab) as setup:
        follow(lab, get_remedy(report, "device-differs"))
    outages = list_outages(lab, "pve1", begun)
    print(f"device: {setup.lost.count('pve1')} of {setup.samples} samples without quorum; in all {outages}")
    assert set(setup.lost) == {"pve2"}
    assert len(outages) <= len(before_join) + 1 and max(outages) < FENCE_AFTER, "only the join costs quorum"
    assert run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy"

    lab.crash("pve1")
    wait_for(lambda: lab.members("pve3") == ["pve3"] and lab.writable("pve3"), 60, what="pve3 to go on")
    remove_beside_a_dead_arbiter(lab, "pve1", "pve3")


def refuse_beside_a_node_that_only_the_arbiter_sees(lab):
    rules = "iifname lo accept; tcp sport 5403 accept;"
    table = (
        f"table inet cut {{ chain input {{ type filter hook input priority -50; policy drop; {rules} }}; }}"
    )
    table += "\nadd chain inet cut output { type filter hook output priority 0; }"
    table += "\nadd rule inet cut output udp dport 5405-5412 drop\n"
    lab.exec("pve2", ["nft", "-f", "-"], stdin=table, check=True)
    wait_for(lambda: lab.members("pve1") == ["pve1"] and lab.writable("pve1"), 60, what="pve1 to go on")
    arbiter.wanted(lab, False, ["pve1"])
    assert "remove-alive" in codes(run(lab, "corosync.remove", "pve2")[1])
    arbiter.wanted(lab, arbiter.DEVICE, ["pve1"])


def remove_beside_a_dead_arbiter(lab, dead, survivor):
    lab.exec(seed.MASTER, ["systemctl", "stop", "arbiter", "corosync-qnetd"], check=True)
    wait_for(lambda: not lab.quorate(survivor), 60, what=f"{survivor} to lose the arbiter's vote")
    arbiter.wanted(lab, False, [survivor])
    assert "remove-no-quorum" in codes(run(lab, "corosync.remove", dead)[1]) and not lab.quorate(survivor)

    begun = time.time()
    assert follow(lab, f"salt-run corosync.remove {dead} force=remove-no-quorum")["result"] == "removed"
    print(f"dead arbiter: the removal took {time.time() - begun:.1f} s")
    assert lab.quorate(survivor) and lab.writable(survivor)
    assert list_outages(lab, survivor, begun) == [], "once quorum is back, it stays"
    assert "Qdevice" not in lab.exec(survivor, ["corosync-quorumtool"]).stdout
    (text,) = {lab.read(survivor, path) for path in FILES}
    assert dead not in text and "device {" not in text
    write_pillar(lab, [survivor], False)
    verdict = run(lab, "corosync.status")[1]["verdict"]
    assert verdict["kind"] == "healthy", verdict


def test_a_removal_without_quorum_reaches_a_member_whose_minion_is_stopped(lab_prefix):
    """The reload on pve1 lowers the expected votes of its whole membership, and pmxcfs brings the file."""
    with Lab(f"{lab_prefix}-silent", nodes=4) as lab:
        lab.wait_minions()
        lab.write(seed.MASTER, seed.MORE_PILLAR, json.dumps({"corosync": {"skip": ["pve2", "pve3"]}}))
        lab.salt("pve1", "saltutil.refresh_pillar", "wait=True")
        lab.exec("pve2", ["systemctl", "stop", "salt-minion"], check=True)
        lab.crash("pve3")
        lab.crash("pve4")
        wait_for(lambda: sorted(lab.members("pve1")) == ["pve1", "pve2"], 60, what="pve3 and pve4 to leave")
        assert not lab.quorate("pve1")

        assert follow(lab, "salt-run corosync.remove pve4 force=remove-no-quorum")["result"] == "removed"
        wait_for(lambda: "pve4" not in lab.read("pve2", FILES[0]), 30, what="the file on pve2")
        nodelist = ["corosync-cmapctl", "nodelist.node."]
        wait_for(lambda: "pve4" not in lab.exec("pve2", nodelist, check=True).stdout, 10, what="its reload")
        assert all(lab.quorate(node) and lab.writable(node) for node in ("pve1", "pve2"))
