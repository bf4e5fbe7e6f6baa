"""What a node reports of an upgrade, by the real dpkg-query on a database of the test's own."""

import pytest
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
