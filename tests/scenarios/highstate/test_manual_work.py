"""Highstate leaves a node alone that somebody has taken out on purpose."""

import pytest
from pve_corosync.commands import REJOIN

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.simulated_machine import Machine

pytestmark = pytest.mark.slow


@pytest.fixture
def starts(monkeypatch):
    """The units that the nodes start or restart."""
    units, systemctl = [], Machine._systemctl

    def record(machine, words):
        units.extend(words[-1:] if words[0] in ("start", "restart") else ())
        return systemctl(machine, words)

    monkeypatch.setattr(Machine, "_systemctl", record)
    return units


def open_cluster(size):
    return build_world(Sequence.parse(f"recommended/{size}/generated"))


def stop_corosync(world, name):
    world.nodes.service_stop(name, "corosync")
    world.settle()


def test_highstate_starts_a_stopped_corosync_if_nothing_shows_a_purpose(starts):
    with open_cluster(2) as world:
        stop_corosync(world, "pve2")
        assert world.highstate("pve2")["corosync.ring_layout"]["result"]
        assert starts == ["corosync.service"]


def test_highstate_does_not_undo_pvecm_expected_and_names_the_command_that_does(starts):
    with open_cluster(2) as world:
        stop_corosync(world, "pve2")
        world.sim.expect_votes("pve1", 1)
        state = world.highstate("pve2")["corosync.ring_layout"]
        assert (state["result"], state["changes"], starts) == (False, {}, [])
        assert REJOIN in " ".join(state["comment"].split())
        world.type(f"salt-call --local {REJOIN}", ["pve2"])
        assert starts == ["corosync.service"]


@pytest.mark.parametrize("is_corosync_stopped", [True, False])
def test_highstate_starts_nothing_beside_a_pmxcfs_in_local_mode(starts, is_corosync_stopped):
    with open_cluster(3) as world:
        if is_corosync_stopped:
            stop_corosync(world, "pve3")
        world.sim.daemons["pve3"].local_mode = True
        state = world.highstate("pve3")["corosync.ring_layout"]
        assert (state["result"], state["changes"], starts) == (False, {}, [])
        # the start of pve-cluster would start a stopped Corosync with whatever file that has
        remedy = REJOIN if is_corosync_stopped else "systemctl start pve-cluster"
        assert remedy in " ".join(state["comment"].split())


def test_highstate_leaves_a_node_alone_on_which_both_services_were_stopped(starts):
    with open_cluster(3) as world:
        stop_corosync(world, "pve3")
        world.sim.harm("pve3", "/etc/pve is not mounted")
        state = world.highstate("pve3")["corosync.ring_layout"]
        assert (state["result"], state["changes"], starts) == (False, {}, [])
        assert REJOIN in " ".join(state["comment"].split())
        world.type(f"salt-call --local {REJOIN}", ["pve3"])
        assert starts == ["pve-cluster.service", "corosync.service"]
