"""The runbook's "The network will not return" on real daemons, followed by a reboot and a highstate."""

import time

import pytest
import yaml

from lab.cluster import Lab, wait_for
from lab.stability import StabilityMonitor
from tests.lab.support.firewall import turn_firewall_on
from tests.lab.support.highstates import all_unmet, changes, highstate
from tests.lab.support.links import addresses, cut_off
from tests.lab.support.phases import PUBLIC, codes, members, run, typed

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

DATACENTER = "/etc/pve/datacenter.cfg"
CLUSTER_FW = "/etc/pve/firewall/cluster.fw"


@pytest.fixture(scope="module")
def lab(lab_prefix):
    """Two nodes behind Proxmox VE's firewall. The test edits the pillar's files, so the lab is its own."""
    with Lab(f"{lab_prefix}-stay") as lab:
        turn_firewall_on(lab)
        lab.write("pve1", DATACENTER, "migration: insecure\nreplication: secure,network=10.66.0.0/24\n")
        yield lab


def give_up_vrack(lab):
    """Edit the pillar as step 2 of the section says."""
    folder = lab.record.folder / "pillar/corosync"
    nodes = yaml.safe_load((folder / "nodes.sls").read_text())
    for row in nodes["corosync"]["nodes"].values():
        del row["addresses"]["vrack"]
    (folder / "nodes.sls").write_text(yaml.safe_dump(nodes))
    (folder / "nominal.sls").write_text((folder / "nominal.sls").read_text().replace("vrack", "public"))
    (folder / "degraded.sls").write_text("")


def list_failover_entries(lab):
    return [line for line in lab.read("pve1", CLUSTER_FW).splitlines() if "pve-corosync-failover" in line]


def test_a_failover_that_is_made_permanent_survives_a_reboot_and_a_highstate(lab):
    cut_off(lab)
    assert typed(lab, "Quorum lost", 0)[0] == 0
    assert lab.read("pve2", DATACENTER) == "migration: secure\nreplication: secure\n"
    entries = list_failover_entries(lab)
    assert entries

    give_up_vrack(lab)
    with StabilityMonitor(lab) as monitor:
        since = time.time()
        assert typed(lab, "The network will not return", 0)[0] == 0
        code, screen = typed(lab, "The network will not return", 1)
        assert code == 0 and "datacenter-stays-secure" in screen and "datacenter-network-none" in screen
        assert typed(lab, "The network will not return", 2)[0] == 0
        assert monitor.list_problems(since) == []
    assert addresses(lab) == {0: {*PUBLIC.values()}}

    boot = lab.read("pve2", "/proc/sys/kernel/random/boot_id")
    code, report = run(lab, "corosync.reboot", "pve2", "force=reboot-quorum,reboot-guests,reboot-replication")
    assert (code, codes(report, None).count("reboot-start")) == (0, 0), report["findings"]
    assert lab.read("pve2", "/proc/sys/kernel/random/boot_id") != boot
    wait_for(lambda: all(map(lab.healthy, lab.nodes)), 60, what="both nodes to have quorum")

    with StabilityMonitor(lab) as monitor:
        since = time.time()
        states = highstate(lab)
        assert all_unmet(states) == {}
        assert monitor.list_problems(since) == []
    for node, rows in states.items():
        assert not [key for key in changes(rows) if key.endswith(("ring_layout", "primary"))], rows
        assert members(lab, node) == PUBLIC
    assert lab.read("pve2", DATACENTER) == "migration: secure\nreplication: secure\n"
    assert list_failover_entries(lab) == entries
    code, status = run(lab, "corosync.status")
    assert (code, status["verdict"]["kind"]) == (0, "healthy"), status["verdict"]
