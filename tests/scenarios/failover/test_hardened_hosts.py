"""Nodes whose sshd, pveproxy or own firewall is closed on the network that a failover moves them to."""

import pytest

PROBE = "salt-run corosync.probe"
PUBLIC = frozenset({"public"})


def list_findings(report, code):
    return [item for item in report["findings"] if item["code"] == code]


@pytest.mark.parametrize(("fault", "logins"), [("no_ssh", 0), ("no_sshd", 0), ("no_login", 2)])
def test_the_probe_fails_on_ssh_with_one_login_for_each_direction(plain_world, fault, logins):
    world = plain_world(("pve1", "pve2"))
    setattr(world.sim, fault, PUBLIC)

    (report,) = world.type(PROBE)

    assert report["retcode"] == 1
    assert [item["data"]["node"] for item in list_findings(report, "ssh-refused")] == ["pve1", "pve2"]
    assert len(world.sim.refused_logins) == logins
