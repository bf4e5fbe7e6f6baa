"""Nothing moves from a network that works to one that was not seen working."""

import itertools

import pytest
from pve_corosync.cluster.networks.move_guard import MoveGuard
from pve_corosync.tools import datacenter

NODES = ("pve1", "pve2", "pve3")
LAN, SPARE, BULK = ({node: f"10.{net}.0.{n}" for n, node in enumerate(NODES, 1)} for net in (1, 2, 3))
ON_BULK = "migration: secure,network=10.3.0.0/24\n"
ON_NAMES = "migration: secure\n"


def make_guard(down=(), answer=False, pinged=None, **fields):
    """The guard of pve1, whose names are on the LAN; the addresses in ``down`` give ``answer``."""

    def ping(networks, _extra_s):
        peers = [at for addresses in networks for node, at in addresses.items() if node != "pve1"]
        (pinged if pinged is not None else []).extend(peers)
        return {at: answer if at in down else True for at in peers if at not in down or answer != "absent"}

    return MoveGuard(**{"node": "pve1", "names": LAN, "published": LAN, "offline": (), "ping": ping} | fields)


@pytest.mark.parametrize("old_up, new_up", itertools.product((True, False), repeat=2))
def test_only_the_move_from_up_to_down_is_refused(old_up, new_up):
    down = [at for network, up in ((LAN, old_up), (SPARE, new_up)) for at in network.values() if not up]
    assert bool(make_guard(down).check_names(SPARE)) == (old_up and not new_up)


@pytest.mark.parametrize("answer", [False, None, "absent"])
def test_one_node_that_is_not_seen_refuses_the_move(answer):
    refusal = make_guard([SPARE["pve3"]], answer).check_names(SPARE)
    assert SPARE["pve3"] in refusal and SPARE["pve2"] not in refusal


def test_a_node_that_is_off_or_outside_the_quorum_does_not_count():
    assert not make_guard([LAN["pve3"], SPARE["pve3"]]).check_names(SPARE)
    assert not make_guard([SPARE["pve3"]], offline=["pve3"]).check_names(SPARE)


def test_only_its_own_code_overrides_the_guard():
    assert not make_guard(SPARE.values(), force=["primary-dead"]).check_names(SPARE)
    assert make_guard(SPARE.values(), force=["node-silent"]).check_names(SPARE)


def test_the_old_network_is_pinged_only_if_the_new_one_fails():
    pinged = []
    assert not make_guard(LAN.values(), pinged=pinged).check_names(LAN) and not pinged
    assert not make_guard(LAN.values(), pinged=pinged).check_names(SPARE)
    assert pinged == [SPARE["pve2"], SPARE["pve3"]]


def test_a_move_that_stopped_before_the_restart_is_checked_again():
    assert make_guard(SPARE.values(), names=SPARE).check_names(SPARE)
    assert not make_guard(SPARE.values(), names=SPARE, published=SPARE).check_names(SPARE)


def test_the_last_node_does_not_follow_the_others_onto_a_network_that_has_failed():
    published = SPARE | {"pve1": LAN["pve1"]}
    assert make_guard(SPARE.values(), names=SPARE, published=published).check_publication()
    assert not make_guard([SPARE["pve3"]], names=SPARE, published=published).check_publication()


def test_one_peer_that_answers_does_not_allow_a_restart_that_loses_another():
    refusal = make_guard([SPARE["pve3"]], names=SPARE).check_publication()
    assert SPARE["pve3"] in refusal and SPARE["pve2"] not in refusal


def test_a_fresh_node_gets_its_names():
    assert not make_guard(SPARE.values(), names={"pve1": LAN["pve1"]}, published={}).check_names(SPARE)


@pytest.mark.parametrize("down, leaves, returns", [({}, True, True), (BULK, True, False), (LAN, False, True)])
def test_migration_moves_only_onto_a_network_that_is_up(down, leaves, returns):
    guard = make_guard(down.values())
    assert (not guard.check_data(ON_BULK, ON_NAMES, {}, [LAN, BULK], LAN)) == leaves
    assert (not guard.check_data(ON_NAMES, ON_BULK, {}, [LAN, BULK], LAN)) == returns


def test_migration_returns_to_a_network_that_has_left_the_pillar():
    replaced = datacenter.follow(ON_BULK, {}, "avoid-bulk", "nominal", BULK.values(), [LAN, BULK])[1]
    assert not make_guard().check_data(ON_NAMES, ON_BULK, replaced, [LAN], LAN)
    assert make_guard(BULK.values()).check_data(ON_NAMES, ON_BULK, replaced, [LAN], LAN)


def test_a_subnet_without_known_addresses_is_not_seen_working():
    assert "10.3.0.0/24" in make_guard().check_data(ON_NAMES, ON_BULK, {}, [LAN], LAN)


@pytest.mark.parametrize("names", [LAN, SPARE])
def test_a_move_that_goes_ahead_anyway_waits_for_no_late_answer(names):
    def ping(networks, extra_s):
        assert not extra_s
        return {at: at == SPARE["pve2"] for at in networks[0].values()}

    assert not make_guard(ping=ping, names=names).check_names(SPARE)


@pytest.mark.parametrize("names", [LAN, SPARE])
def test_a_late_answer_averts_a_refusal(names):
    def ping(networks, extra_s):
        return {at: at in LAN.values() or extra_s > 0 for at in networks[0].values()}

    assert not make_guard(ping=ping, names=names).check_names(SPARE)
