"""The way back on real daemons: the network of a return dies in its middle, with a master and without."""

import contextlib
import json
import threading

import pytest

from lab.cluster import wait_for
from tests.lab.support.links import DEGRADED, NOMINAL, addresses, healthy, reach, version
from tests.lab.support.phases import codes, heal, run

NO_MASTER = (
    "table inet lost { chain out { type filter hook output priority 0; tcp dport { 4505, 4506 } drop; };"
    " chain in { type filter hook input priority 0; tcp sport { 4505, 4506 } drop; }; }"
)


@pytest.fixture
def degraded(lab):
    """Two nodes with the layout degraded in force, reached while every network is whole."""
    lab.wait_minions()
    report = reach(lab, "degraded")
    assert {step["act"] for step in report["steps"]} == {"cluster"}, "all through the cluster file"
    assert len(report["rings"]) == 1, "without a change of membership"
    return lab


@contextlib.contextmanager
def returning(lab, *more):
    """A return to nominal that runs for the block, which begins when the vRack takes over the traffic."""
    steps = run(lab, "corosync.plan", "nominal")[1]["steps"]
    (tried,) = [step for step in steps if "trial" in step]
    results = []
    words = ["salt-run", "--out=json", "corosync.apply", "nominal", *more]
    thread = threading.Thread(target=lambda: results.append(lab.exec("master", words, timeout=240)))
    thread.start()
    try:
        wait_for(
            lambda: all(version(lab, node) >= tried["version"] for node in lab.nodes),
            60,
            every=0.05,
            what="the step that prefers the vRack",
        )
        yield results
    finally:
        thread.join()


def timers(lab):
    words = ["systemctl", "list-units", "--all", "--no-legend", "pve-corosync-back*"]
    return [lab.exec(node, words).stdout.strip() for node in lab.nodes]


def gone_back(lab):
    """Wait until the nodes have gone back and are done with it: the files are replaced meanwhile."""
    wait_for(lambda: timers(lab) == ["", ""], 120, every=1, what="the nodes to go back")
    healthy(lab)
    assert addresses(lab) == DEGRADED


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_return_whose_network_dies_goes_back_by_itself(degraded):
    with returning(degraded) as results:
        degraded.cut("vrack")
    report = json.loads(results[0].stdout)
    assert (results[0].returncode, report["result"]) == (1, "failed"), results[0]
    assert "went-back" in codes(report, "warning") and report["back"]["result"] == "reached", report
    healthy(degraded)
    assert addresses(degraded) == DEGRADED
    assert timers(degraded) == ["", ""]
    heal(degraded)
    reach(degraded, "nominal")
    assert addresses(degraded) == NOMINAL


@pytest.mark.nightly
@pytest.mark.core
def test_a_return_whose_network_and_master_die_is_gone_back_from_by_the_nodes(degraded):
    degraded.exec("master", ["mkdir", "-p", "/etc/salt/master.d"], check=True)
    degraded.write("master", "/etc/salt/master.d/patience.conf", "pve_corosync:\n  outcome_patience: 2\n")
    try:
        with returning(degraded):
            degraded.cut("vrack")
            degraded.exec("master", ["pkill", "-9", "-f", "corosync.apply nominal"], check=True)
            for node in degraded.nodes:
                degraded.exec(node, ["nft", "-f", "-"], stdin=NO_MASTER, check=True)
        assert all(timers(degraded))
        gone_back(degraded)
    finally:
        degraded.exec("master", ["rm", "/etc/salt/master.d/patience.conf"])
        for node in degraded.nodes:
            degraded.exec(node, ["nft", "delete", "table", "inet", "lost"])
            degraded.exec(node, ["lab-reset", "minion"])  # its connection would try again a minute later
    degraded.wait_minions()
    heal(degraded)
    reach(degraded, "nominal")
