"""What a node reports of an upgrade, by the real dpkg-query on a database of the test's own."""

import re
import subprocess

import pytest
from pve_corosync.messages import format_finding
from pve_corosync.node import files, packages

from tests.support.fakes import fake_dpkg

pytestmark = pytest.mark.slow


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    return tmp_path


def test_packages_are_unfinished_once_apt_has_ended(root):
    states = {"corosync": "installed", "old": "config-files", "kernel": "half-configured", "pve": "unpacked"}
    fake_dpkg.write_database(root, states)
    with fake_dpkg.hold_lock(root) as pid:
        assert packages.list_unfinished() == [] and str(pid) in packages.list_installers()[0]
    assert packages.list_unfinished() == packages.list_installers() == ["kernel", "pve"]


def test_a_database_that_cannot_be_read_is_not_taken_for_a_clean_one(root):
    fake_dpkg.write_database(root, {"corosync": "garbled"})
    with pytest.raises(files.Failed):
        packages.list_unfinished()


def test_the_remedy_before_a_reboot_finishes_the_packages(root):
    fake_dpkg.write_database(root, {"kernel": "half-configured", "pve": "unpacked"})
    remedy = format_finding("reboot-busy", "unfinished", {"what": "", "node": "pve1"})[1]
    command = re.search(r"dpkg [^;]+", remedy)[0].split()
    options = [f"--root={root}", f"--log={root}/dpkg.log", "--force-not-root", "--force-bad-path"]
    (root / "var/lib/dpkg/info").mkdir()
    assert packages.list_unfinished()
    subprocess.run([command[0], *options, *command[1:]], check=True, capture_output=True)
    assert packages.list_installers() == []
