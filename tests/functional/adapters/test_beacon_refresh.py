"""The beacon in Salt's own beacon system."""

import pytest
import salt.beacons

from tests.support.salt_loaders import REPO, build_minion_opts


@pytest.mark.releases
def test_a_refresh_loads_no_other_beacon(tmp_path):
    """That would block the minion for seconds, and log an error for each one that lacks a library."""
    opts = build_minion_opts(tmp_path / "root")
    opts |= {"beacons_dirs": [str(REPO / "_beacons")], "beacons": {"corosync": [{"interval": 1}]}}
    system = salt.beacons.Beacon(opts, {})
    system.close_beacons()
    assert "corosync.beacon" in system.beacons
    assert system.beacons.loaded_files == {"corosync"}
