"""An upgrade and a downgrade of nodes that run: nobody restarts a minion, and the watch goes on."""

import contextlib
import json
import sys
import time

import pytest
from pve_corosync import __version__

from lab.naming import ORDINARY
from lab.patience import patient
from lab.shell import wait_for
from lab.simulated import Lab
from tests.compat import releases
from tests.support.package_layout import REPO
from tests.support.salt_site import PILLAR, SIM

SETTINGS = {
    "reactor": [{"salt/beacon/*/corosync/*": ["salt://reactor/watch.sls"]}],
    "fileserver_list_cache_time": 0,
    "fileserver_interval": 1,
}
PROBE = """
import sys

def version():
    "Return the version of the package if this job has inherited the code of a step."
    return "pve_corosync.node.step" in sys.modules and sys.modules["pve_corosync"].__version__
"""


@contextlib.contextmanager
def watched(tmp_path, forking, tree):
    """A lab that serves a tree, with an armed watch whose beacons have reported."""
    pillar, served, own = tmp_path / "pillar", tmp_path / "served", tmp_path / "own"
    pillar.mkdir()
    (pillar / "top.sls").write_text("base: {'*': [corosync]}\n")
    watch = {"failover": "degraded", "hold": 1}
    (pillar / "corosync.sls").write_text(json.dumps({"corosync": PILLAR | {"watch": watch}}))
    (own / "_modules").mkdir(parents=True)
    (own / "_modules/inherited.py").write_text(PROBE)
    served.symlink_to(tree / "states")
    lab = Lab(
        python=sys.executable,
        runner=forking,
        pillar=pillar,
        states=[SIM, own, served],
        settings=SETTINGS,
        naming=ORDINARY,
    )
    with lab:
        result = lab.exec(
            "master", ["salt", "--out=json", "--static", "pve*", "state.apply", "corosync.watch"]
        )
        by_minion = json.loads(result.stdout)
        assert len(by_minion) == 2, result
        for states in by_minion.values():
            assert {state["result"] for state in states.values()} == {True}, result
        heard = lab.folder / "master/salt/var/cache/salt/master/pve-corosync/prod/watch.json"
        wait_for(heard.exists, 30, what="a check of the watch")
        yield lab


def serve(lab, tree):
    served = lab.states[-1]
    served.unlink()
    served.symlink_to(tree / "states")
    lab.sync()


def call(lab, function):
    """Return the answers of all minions."""
    return [
        *json.loads(lab.exec("master", ["salt", "--out=json", "--static", "pve*", function]).stdout).values()
    ]


def await_preloading(lab):
    wait_for(lambda: call(lab, "inherited.version") == [__version__] * 2, 30, what="jobs to inherit the code")


def await_failover(lab):
    lab.cut("vrack")
    end = time.monotonic() + patient(30)
    while not all(map(lab.quorate, lab.nodes)):
        assert time.monotonic() < end, lab.exec("master", ["salt-run", "corosync.watch"]).stdout
        time.sleep(0.2)


@pytest.mark.nightly
def test_a_watch_that_was_armed_before_the_upgrade_fails_over_after_it(tmp_path, forking):
    with watched(tmp_path, forking, releases.unpack(releases.LAST_UNPACKED, tmp_path / "old")) as lab:
        serve(lab, REPO)
        await_preloading(lab)
        await_failover(lab)


@pytest.mark.nightly
def test_minions_that_hold_this_release_in_memory_fail_over_after_a_downgrade(tmp_path, forking):
    with watched(tmp_path, forking, REPO) as lab:
        await_preloading(lab)
        serve(lab, releases.unpack(releases.PREVIOUS, tmp_path / "old"))
        assert [row["version"] for row in call(lab, "corosync.project_version")] == ["0.16.0"] * 2
        await_failover(lab)


@pytest.mark.nightly
def test_the_watch_syncs_a_node_that_has_missed_the_upgrade_once_quorum_is_back(tmp_path, forking):
    def list_published():
        return {row["ip"] for view in call(lab, "pmxcfs.members") for row in view["nodelist"].values()}

    with watched(tmp_path, forking, releases.unpack(releases.PREVIOUS, tmp_path / "old")) as lab:
        served = lab.states[-1]
        served.unlink()
        served.symlink_to(REPO / "states")
        lab.exec("master", ["salt-run", "corosync.watch", "pause=600"], 60, check=True)
        lab.exec("master", ["salt-run", "--out=quiet", "saltutil.sync_all"], 60, check=True)
        lab.exec("master", ["salt", "--timeout=120", "pve1*", "saltutil.sync_all"], 150, check=True)
        assert sorted(row["version"] for row in call(lab, "corosync.project_version")) == [
            "0.16.0",
            __version__,
        ]
        before = list_published()

        lab.cut("vrack")
        lab.exec("master", ["salt-run", "corosync.watch", "resume=True"], 60, check=True)
        await_failover(lab)
        state = lab.folder / "master/salt/var/cache/salt/master/pve-corosync/prod/watch.json"
        last = wait_for(lambda: json.loads(state.read_text())["last"], 120, what="the end of the failover")
        assert last["ok"], lab.exec("master", ["salt-run", "corosync.report"], 60).stdout
        assert [row["version"] for row in call(lab, "corosync.project_version")] == [__version__] * 2
        assert list_published().isdisjoint(before)
