"""One of two nodes dies beside a real arbiter, and another takes its place: by nodes.md and the screens."""

import re
import shlex
import time

import pytest
from pve_corosync.cluster.ha import FENCE_AFTER

from lab import seed
from lab.cluster import Lab, wait_for
from tests.lab.support import arbiter
from tests.lab.support.phases import codes, run
from tests.lab.support.reinstalled import reinstall
from tests.lab.support.seen import QuorumMonitor, list_outages

pytestmark = pytest.mark.nightly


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


@pytest.fixture(scope="module")
def pair(lab_prefix):
    """pve1 and pve2 with a QDevice; pve3 is freshly installed, and in no pillar."""
    with Lab(f"{lab_prefix}-replace", nodes=3) as lab:
        arbiter.start(lab)
        reinstall(lab, "pve3")
        wait_for(lambda: "pve3" not in lab.members("pve1"), 30, what="pve3 to leave")
        lab.exec("pve1", ["pvecm", "delnode", "pve3"], check=True)
        wait_for(lambda: "pve3" not in lab.read("pve2", "/etc/corosync/corosync.conf"), 30, what="the file")
        write_pillar(lab, ["pve1", "pve2"], arbiter.DEVICE)
        follow(lab, "salt-run corosync.device")
        yield lab


def test_a_dead_node_is_replaced_and_the_survivor_keeps_quorum(pair):
    lab, begun = pair, time.time()
    lab.crash("pve2")
    wait_for(lambda: lab.members("pve1") == ["pve1"] and lab.writable("pve1"), 60, what="pve1 to go on")

    with QuorumMonitor(lab) as removal:
        assert codes(run(lab, "corosync.remove", "pve2")[1]) == ["remove-qdevice"]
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
    lab.salt("-L", "pve1,pve3", "state.apply", "corosync.firewall", check=True)
    report = follow(lab, "salt-run corosync.rebuild pve3")
    with QuorumMonitor(lab) as setup:
        follow(lab, get_remedy(report, "device-differs"))
    outages = list_outages(lab, "pve1", begun)
    print(f"device: {setup.lost.count('pve1')} of {setup.samples} samples without quorum; in all {outages}")
    assert set(setup.lost) == {"pve2"}
    assert len(outages) <= len(before_join) + 1 and max(outages) < FENCE_AFTER, "only the join costs quorum"
    assert run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy"

    lab.crash("pve1")
    wait_for(lambda: lab.members("pve3") == ["pve3"] and lab.writable("pve3"), 60, what="pve3 to go on")
