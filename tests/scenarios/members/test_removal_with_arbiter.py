"""Once the others have left the arbiter, it votes for a removed node that still runs."""

import itertools

import pytest

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.simulator.member_site import get_finding, list_errors

pytestmark = pytest.mark.slow

REMOVE = "salt-run corosync.remove pve2"


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


def open_site(member_site, count=2):
    site = member_site(count)
    site.device["prefer"] = "pve1"
    site.add_device()
    site.pillar["device"] = False
    return site


def isolate(site, name):
    """Leave a node nothing but its connection to the arbiter."""
    site.world.stopped_minions.add(name)
    for network, peer in itertools.product(("private", "public"), {*site.sim.daemons} - {name}):
        site.sim.dead |= {(network, name, peer), (network, peer, name)}
    site.world.settle()


@pytest.mark.parametrize(("count", "options"), [(2, ""), nightly(4, ""), nightly(2, " force=remove-qdevice")])
def test_a_node_that_only_the_arbiter_sees_must_be_powered_off(member_site, count, options):
    site = open_site(member_site, count)
    isolate(site, "pve2")
    for line in (f"{REMOVE}{options} test=True", f"{REMOVE}{options}"):
        report = site.type(line)
        assert report["result"] == "refused" and "remove-alive" in list_errors(report)
    assert "pve2" in site.members and "pve2" not in site.quorate

    site.lose("pve2")
    find_finding(lambda: site.succeed(f"{REMOVE}{options}"), "remove-keep-off")
    assert "pve2" not in site.members


@pytest.mark.nightly
@pytest.mark.parametrize("is_in_pillar", [True, False])
def test_no_force_removes_the_node_that_has_the_arbiters_vote(member_site, is_in_pillar):
    site = open_site(member_site)
    isolate(site, "pve1")
    if not is_in_pillar:
        del site.pillar["nodes"]["pve1"]
    line = "salt-run corosync.remove pve1 force=remove-no-quorum"
    find_finding(lambda: site.type(line), "remove-alive/arbiter")
    assert site.quorate == ["pve1"]


@pytest.mark.parametrize("fault", [{"minion": ""}, nightly({"is_up": False}), nightly({"is_running": False})])
def test_an_arbiter_that_cannot_be_asked_is_named_and_stops_nothing(member_site, fault):
    site = open_site(member_site)
    site.lose("pve2")
    vars(site.arbiter).update(fault)
    line = REMOVE if site.quorate else f"{REMOVE} force=remove-no-quorum"
    find_finding(lambda: site.succeed(f"{line} test=True"), "remove-keep-off/unasked")
    assert get_finding(site.succeed(line), "remove-keep-off")["severity"] == "warning"
    assert site.members == site.quorate == ["pve1"]


@pytest.mark.parametrize("device", ["kept", nightly(None), nightly(False)])
def test_status_warns_of_a_single_node_that_needs_the_arbiter(open_cluster, device):
    premises = open_cluster("2Q")
    premises.lose("pve2")
    premises.world.nodes.pvecm_delnode("pve1", name="pve2")
    premises.forget("pve2")
    if device is None:
        del premises.pillar["device"]
    elif device is False:
        premises.pillar["device"] = False
    follow_remedy(premises, "salt-run corosync.status", "qdevice-single-node")
    premises.arbiter.is_up = False
    premises.world.settle()
    assert premises.list_quorate() == ["pve1"]


@pytest.mark.nightly
def test_a_node_that_was_removed_by_hand_must_stay_off_too(member_site):
    site = open_site(member_site)
    site.lose("pve2")
    site.world.nodes.pvecm_delnode("pve1", name="pve2")
    find_finding(lambda: site.succeed(REMOVE), "remove-keep-off")


def test_nothing_advises_moving_the_guests_of_a_node_that_is_seen_alive(member_site):
    site = open_site(member_site)
    site.world.nodes.returns["pvecm.guests", "pve1"] = {"pve2/qemu-server/200.conf": "0" * 64}
    isolate(site, "pve2")
    assert list_errors(site.type(REMOVE)) == ["remove-alive"]
    site.lose("pve2")
    assert list_errors(site.type(REMOVE)) == ["remove-guests"]
