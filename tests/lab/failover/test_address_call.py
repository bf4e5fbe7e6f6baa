"""The call that gives a running pmxcfs its new address, with real Perl, Salt and Corosync."""

import pytest

from lab.cluster import wait_for
from tests.lab.support.phases import PUBLIC, VRACK, codes, members, run, undisturbed

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

IGNORES = "/etc/lab-pmxcfs-ignores-address"
LOSES = "/run/lab-pmxcfs-loses-broadcasts"


@pytest.fixture
def standin(lab):
    """A lab whose pmxcfs can be told to fail."""
    if lab.exec("pve1", ["grep", "-q", "pmxcfs_lib", "/usr/bin/pmxcfs"]).returncode:
        pytest.skip("only the stand-in of pmxcfs loses or ignores an address on demand")
    lab.wait_minions()
    yield lab
    lab.exec("pve2", ["rm", "-f", IGNORES, LOSES], check=True)


def test_the_master_and_a_console_repeat_a_lost_broadcast(standin):
    lab = standin
    with undisturbed(lab):
        assert "address-needs-restart" not in codes(run(lab, "corosync.probe")[1], None)
        lab.write("pve2", LOSES, "2")
        assert run(lab, "corosync.failover")[0] == 0
        assert [members(lab, node) for node in lab.nodes] == [PUBLIC, PUBLIC]
        lab.write("pve2", LOSES, "2")
        lab.exec("pve1", ["salt-call", "corosync.apply", "nominal", "names=True"], timeout=400, check=True)
        assert [members(lab, node) for node in lab.nodes] == [VRACK, VRACK]
        assert lab.read("pve2", LOSES) == "0"


def test_the_restart_by_hand_finishes_a_move_that_pmxcfs_ignores(standin):
    lab = standin

    def restart():
        lab.exec("pve2", ["systemctl", "restart", "pve-cluster"], check=True)
        wait_for(lambda: lab.writable("pve2"), 30, what="/etc/pve after the restart")

    lab.write("pve2", IGNORES, "")
    restart()
    assert "address-needs-restart" in codes(run(lab, "corosync.probe")[1], "warning")
    with undisturbed(lab):
        code, report = run(lab, "corosync.failover")
    assert (code, codes(report)) == (1, ["members-stale"]), report
    restart()
    assert run(lab, "corosync.failover", "degraded")[0] == 0
    assert [members(lab, node) for node in lab.nodes] == [PUBLIC, PUBLIC]
