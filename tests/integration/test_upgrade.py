"""An upgrade of nodes that run: nobody restarts a minion, and the watch goes on."""

import json
import sys
import time

import pytest
from conftest import PILLAR, REPO, SIM

from lab.naming import ORDINARY
from lab.patience import patient
from lab.simulated import Lab

sys.path.insert(0, str(REPO / "tests/compat"))

import releases  # noqa: E402

SETTINGS = {
    "reactor": [{"salt/beacon/*/corosync/*": ["salt://reactor/watch.sls"]}],
    "fileserver_list_cache_time": 0,
    "fileserver_interval": 1,
}


@pytest.fixture
def upgraded(tmp_path, forking):
    """A lab with an earlier release and an armed watch; today's code was synced a moment ago."""
    pillar, served = tmp_path / "pillar", tmp_path / "served"
    pillar.mkdir()
    (pillar / "top.sls").write_text("base: {'*': [corosync]}\n")
    watch = {"failover": "degraded", "hold": 1}
    (pillar / "corosync.sls").write_text(json.dumps({"corosync": PILLAR | {"watch": watch}}))
    served.symlink_to(releases.unpack("4a41133", tmp_path / "old") / "states")
    lab = Lab(
        python=sys.executable,
        runner=forking,
        pillar=pillar,
        states=[SIM, served],
        settings=SETTINGS,
        naming=ORDINARY,
    )
    with lab:
        told = lab.exec("master", ["salt", "--out=json", "--static", "pve*", "state.apply", "corosync.watch"])
        assert told.stdout.count('"result": true') == 2, told
        heard = lab.folder / "master/salt/var/cache/salt/master/pve-corosync/prod/watch.json"
        end = time.monotonic() + patient(30)
        while not heard.exists():  # the beacon has made the minions import what it needs
            assert time.monotonic() < end, "no look of the watch"
            time.sleep(0.2)
        served.unlink()
        served.symlink_to(REPO / "states")
        lab.sync()
        yield lab


@pytest.mark.nightly
def test_a_watch_that_was_armed_before_the_upgrade_fails_over_after_it(upgraded):
    upgraded.cut("vrack")
    end = time.monotonic() + patient(30)
    while not all(map(upgraded.quorate, upgraded.nodes)):
        assert time.monotonic() < end, upgraded.exec("master", ["salt-run", "corosync.watch"]).stdout
        time.sleep(0.2)
