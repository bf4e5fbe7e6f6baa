"""The master is lost during a failover, and replaced from its backup as the manual says."""

import pytest

from lab.cluster import MASTER
from lab.runbook import commands
from tests.lab.support import installed
from tests.lab.support.installed import type_line
from tests.lab.support.phases import PUBLIC, VRACK, heal, members, run
from tests.lab.support.watching import acted, said

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(3000)]

#: leaves of the product and of Salt's data only what the manual says to back up.
LOSE_MASTER = """
systemctl stop salt-master
salt-pip uninstall -y -q saltext.pve-corosync
rm -rf /opt/pve-corosync /var/cache/salt/*
"""


def test_a_new_master_takes_over_a_cluster_that_has_failed_over(boot):
    lab = boot("root")
    installed.type_pip(lab, installed.PIP)
    installed.protect(lab)
    said(lab, "watch-healthy")
    lab.stop_switch("vrack")
    acted(lab, "failover", "go-on")

    lab.exec(MASTER, ["sh", "-e"], stdin=LOSE_MASTER, check=True)
    install, setup, status = commands("Back up and replace the master", "master.md")
    pip, restart = install.split(" && ")
    installed.type_pip(lab, pip)
    type_line(lab, restart)
    type_line(lab, setup)

    report = run(lab, status.removeprefix("salt-run "))[1]
    assert (report["in_force"], members(lab, "pve1")) == (["degraded"], PUBLIC)
    said(lab, "watch-healing")
    heal(lab)
    assert run(lab, "corosync.failback")[0] == 0 and members(lab, "pve1") == VRACK
