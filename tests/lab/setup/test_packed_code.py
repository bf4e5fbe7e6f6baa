"""Nodes that have the package as one archive, as after setup."""

import shlex
import subprocess

import pytest
from pve_corosync import __version__
from pve_corosync.node import watch_timer

from lab import package
from lab.cluster import MASTER, wait_for
from lab.consoles import type_in_turn
from lab.runbook import commands
from tests.compat import releases
from tests.lab.support.installed import HIGHSTATE, PIP, SETUP, type_line, type_pip, upload
from tests.lab.support.phases import PUBLIC, VRACK, codes, heal, members, run, starts, undisturbed

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(3000)]

EXTMODS = "/var/cache/salt/minion/extmods"
ARCHIVE = f"{EXTMODS}/utils/pve_corosync/__code__.zip"


def count_synced_files(lab):
    found = lab.exec("pve1", ["find", EXTMODS, "-type", "f", "!", "-name", "*.pyc"], check=True)
    return len(found.stdout.splitlines())


def check_release(lab, version):
    about = run(lab, "corosync.about")[1]
    assert {about["version"], *(row["version"] for row in about["nodes"].values())} == {version}
    code, status = run(lab, "corosync.status")
    assert code == 0 and "code-differs" not in codes(status, "warning"), status


def check_alarm(lab):
    """Run it as it runs long after a sync."""
    lab.exec("pve1", ["touch", "-d", "-1 hour", f"{EXTMODS}/utils/pve_corosync/__init__.py"], check=True)
    lab.exec("pve1", ["systemctl", "start", "pve-corosync-watch-alarm.service"], check=True)
    lab.exec("pve1", ["systemctl", "is-active", watch_timer.TIMER], check=True)


@pytest.mark.core
def test_consoles_fail_over_and_back_without_a_master_after_a_repair_and_a_reboot(boot):
    lab = boot("salt")
    type_pip(lab, PIP)
    type_line(lab, f"{SETUP} protect=False && {HIGHSTATE}")
    assert count_synced_files(lab) <= 80
    type_line(lab, "salt-run saltutil.sync_all --out=quiet")
    check_release(lab, __version__)

    lab.exec("pve2", ["truncate", "--size=1000", ARCHIVE], check=True)
    refused = lab.exec("pve2", ["salt-call", "--local", "corosync.status"], timeout=300)
    screen = refused.stdout + refused.stderr
    print(screen, lab.salt_run("corosync.status").stdout)
    assert refused.returncode and screen.count(ARCHIVE) == 1 and "Traceback" not in screen
    assert "salt-call saltutil.sync_all" in screen
    assert "saltutil.sync_all" in run(lab, "corosync.status")[1]["verdict"]["command"]
    lab.exec("pve2", ["salt-call", "saltutil.sync_all"], timeout=300, check=True)
    check_release(lab, __version__)

    lab.exec(MASTER, ["systemctl", "stop", "salt-master"], timeout=300, check=True)
    lab.crash("pve2")
    lab.boot("pve2")
    wait_for(lambda: all(map(lab.healthy, lab.nodes)), 120, what="pve2 to rejoin")
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    with undisturbed(lab):
        screens = type_in_turn(lab, shlex.split("salt-call --local corosync.failover"))
    assert [code for code, _screen in screens.values()] == [0, 0], screens
    assert all(lab.healthy(node) and members(lab, node) == PUBLIC for node in lab.nodes)

    heal(lab)
    with undisturbed(lab):
        lab.exec("pve2", ["salt-call", "--local", "corosync.failback"], timeout=300, check=True)
    assert all(lab.healthy(node) and members(lab, node) == VRACK for node in lab.nodes)


@pytest.mark.weekly
def test_setup_upgrades_from_single_files(boot, tmp_path):
    subprocess.run(
        ["tar", "x", "-C", tmp_path], input=releases.run_git("archive", releases.LAST_UNPACKED), check=True
    )
    old = package.build_wheel(tmp_path / "build", tmp_path)
    lab = boot("salt")
    upload(lab, old.parent)
    type_pip(lab, PIP, f"/root/{old.name}")
    type_line(lab, f"{SETUP} protect=True && {HIGHSTATE}", timeout=400)
    check_release(lab, "0.13.0")
    pip, setup = commands("Upgrade", "upgrade.md")
    type_pip(lab, pip)
    lab.wait_minions()
    started = starts(lab, "salt-minion", "corosync")

    type_line(lab, setup)
    assert count_synced_files(lab) <= 80
    check_release(lab, __version__)
    check_alarm(lab)
    type_line(lab, HIGHSTATE)
    check_alarm(lab)
    assert starts(lab, "salt-minion", "corosync") == started
