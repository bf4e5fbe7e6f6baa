"""HA and the guest of a dead node, at HA's real times."""

import pytest

from lab import seed
from lab.cluster import Lab, wait_for
from tests.lab.support.phases import run

pytestmark = [pytest.mark.nightly, pytest.mark.waits]

ON_PVE1, ON_PVE2 = (seed.GUEST[0].format(node=node) for node in ("pve1", "pve2"))


def wait_for_service(lab, node):
    line = f"service vm:100 ({node}, started)"
    wait_for(lambda: line in lab.exec("pve1", ["ha-manager", "status"]).stdout, 60, every=2, what=line)


def is_stuck(lab):
    return any(item["code"] == "ha-manager-stuck" for item in run(lab, "corosync.status")[1]["findings"])


def test_status_names_the_manager_that_an_early_move_has_stopped(lab_prefix):
    with Lab(f"{lab_prefix}-fence", nodes=2) as lab:
        lab.wait_minions()
        lab.exec("pve2", ["systemctl", "stop", "pve-ha-crm"], check=True)  # a new manager takes 120 s more
        lab.exec("pve1", ["mv", ON_PVE1, ON_PVE2], check=True)
        lab.exec("pve1", ["ha-manager", "add", "vm:100", "--state", "started"], check=True)
        wait_for_service(lab, "pve2")
        lab.crash("pve2")
        wait_for(lambda: not lab.quorate("pve1"), 30, what="the loss of quorum")

        code, report = run(lab, "corosync.remove", "pve2", "force=remove-no-quorum")
        assert code == 0, report
        (remedy,) = [item["remedy"] for item in report["findings"] if item["code"] == "remove-guests"]
        assert "mv " not in remedy and "corosync.recover" not in remedy

        lab.exec("pve1", ["mv", ON_PVE2, ON_PVE1], check=True)
        assert not is_stuck(lab)
        wait_for(lambda: is_stuck(lab), 330, every=40, what="the warning")
        assert (
            "pve2/qemu-server/100.conf"
            in lab.exec("pve1", ["journalctl", "-u", "pve-ha-crm", "-n", "20"]).stdout
        )

        lab.exec("pve1", ["mv", ON_PVE1, ON_PVE2], check=True)
        wait_for_service(lab, "pve1")
        assert not is_stuck(lab)
