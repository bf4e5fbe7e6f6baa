"""A reboot is interrupted or fails at every step, and leaves HA and Ceph as it found them.

That holds when it ends, or else after the one command that its report names.
"""

import random

import pytest
from pve_corosync import commands
from pve_corosync.run.run import Interrupted

from tests.support.fakes.ceph_standin import add_ceph
from tests.support.simulator.rebooting_cluster import RebootingCluster

THREE = ("pve1", "pve2", "pve3")
FAULTS = (
    "killed before",
    "killed after",
    "ctrl-c",
    "error",
    "call lost",
    "answer lost",
    "defect",
    "preempted",
)
#: the calls after which something has to be taken back, or has been.
CHANGES = (
    *("ha_manager.maintenance", "ha_manager.disarm", "ha_manager.arm"),
    *("corosync.ceph_noout", "corosync.reboot_node"),
)
#: the nodes, and whether the operator has put pve1 into maintenance mode and set noout on its OSD.
SITES = {"two nodes": (THREE[:2], False), "three nodes": (THREE, False), "prepared": (THREE[:2], True)}


class Killed(BaseException):
    """The process of the run is gone: nothing that it does from here on has an effect."""


class FaultyCluster(RebootingCluster):
    """A step is a call to the nodes, or a series of equal ones. ``fault`` strikes in step ``fault_at``."""

    def __init__(self, nodes, fault, fault_at):
        super().__init__(nodes)
        self.boots_for = 20.0
        self.fault, self.fault_at = fault, fault_at
        self.steps = []
        self.is_killed = False
        self.takes["ha_manager.at_reboot"] = 4.0  # fewer polls

    def write_journal(self, event, tag="run", **data):
        if self.is_killed:
            raise Killed
        super().write_journal(event, tag, **data)

    def call_nodes(self, nodes, function, kwarg, wait, **options):
        if self.is_killed:
            raise Killed
        if self.steps[-1:] != [(function, kwarg)]:
            self.steps.append((function, kwarg))
        fault = self.fault if len(self.steps) - 1 == self.fault_at else ""
        if fault:
            self.fault = ""
        self.is_killed = fault.startswith("killed")
        if fault == "preempted":
            self.called = self.clock
        answers = {}
        if fault not in ("killed before", "error", "call lost", "defect"):
            answers = super().call_nodes(nodes, function, kwarg, wait, **options)
        if self.is_killed:
            raise Killed
        if fault in ("ctrl-c", "defect"):
            raise Interrupted if fault == "ctrl-c" else ZeroDivisionError
        if fault == "error":
            return {name: {"return": "it failed", "retcode": 1, "success": False} for name in nodes}
        return {} if fault == "answer lost" else answers


def read_state(site):
    """Return maintenance mode, HA's arming and noout, once HA has taken its queued commands."""
    site.sleep(40)
    site.wake()
    return set(site.kept_free), site.disarmed, set(site.ceph.noout)


@pytest.fixture
def check(tmp_path_factory, monkeypatch):
    def check_reboot(kind, fault="", fault_at=None):
        nodes, is_prepared = SITES[kind]
        site = FaultyCluster(nodes, fault, fault_at)
        add_ceph(site, THREE, tmp_path_factory.mktemp("nodes"), monkeypatch)
        if is_prepared:
            site.kept_free.add("pve1")
            site.ceph.noout.add("osd.0")
        before = read_state(site)
        line = "salt-run corosync.reboot pve1 maintenance=True force=reboot-quorum"

        def type_command():
            with commands.for_cluster(None, line=line):
                return site.reboot("pve1", force=["reboot-quorum"])

        try:
            report = type_command()
        except (Killed, Interrupted, ZeroDivisionError):
            report = None  # status names the typed command, from the journal
        steps = list(site.steps)
        case = (kind, fault, fault_at, steps[fault_at] if fault else "")
        site.is_killed, site.called = False, 1e9
        if read_state(site) != before:
            was_issued = any(row["event"] == "reboot begins" for row in site.notes)
            assert was_issued or fault in ("killed before", "killed after", "preempted"), case
            assert report is None or report["findings"][0]["remedy"].endswith(line), (case, report)
            assert type_command()["result"] == "done", case
            assert read_state(site) == before, case
        assert site.reboots in ([], [("pve1", [])]), case
        assert all(guest.runs for guest in site.services.values()), case
        return steps

    return check_reboot


@pytest.mark.slow
@pytest.mark.parametrize("kind", SITES)
def test_a_reboot_survives_one_fault_in_each_step(check, kind):
    choose = random.Random(kind).choice
    for number in range(len(check(kind))):
        check(kind, choose(FAULTS), number)


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_a_reboot_survives_each_fault_in_each_step_that_changes_something(check, fault):
    steps = check("two nodes")
    assert {function for function, _kwarg in steps} >= set(CHANGES)
    for number, (function, _kwarg) in enumerate(steps):
        if function in CHANGES:
            check("two nodes", fault, number)


@pytest.mark.nightly
@pytest.mark.parametrize("kind", SITES)
@pytest.mark.parametrize("fault", FAULTS)
def test_a_reboot_survives_each_fault_in_each_step(check, kind, fault):
    for number in range(len(check(kind))):
        check(kind, fault, number)
