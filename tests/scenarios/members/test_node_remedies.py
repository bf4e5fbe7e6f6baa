"""The remedy of each finding on a rebuild, a removal or a recovery leads on."""

import pytest

pytest.importorskip("salt")

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.remedies.operator import Operator

pytestmark = pytest.mark.slow

REBUILD = "salt-run corosync.rebuild pve3"
REMOVE = "salt-run corosync.remove pve3"
RECOVER = "salt-run corosync.recover 100"


@pytest.fixture
def fresh(open_cluster):
    """Three nodes, of which pve3 was reinstalled."""
    premises = open_cluster()
    premises.reinstall("pve3")
    return premises


# ---- a rebuild


def test_a_joining_node_that_is_off_is_looked_for(open_cluster):
    premises = open_cluster()
    premises.world.power_off("pve3")
    item = find_finding(lambda: premises.world.run("corosync.rebuild", "pve3"), "rebuild-silent/error")
    assert item["command"].endswith("test.ping")
    follow_remedy(premises, REBUILD, "rebuild-silent/error", lambda item: premises.reinstall("pve3"))


def test_a_dead_member_is_skipped(open_cluster):
    premises = open_cluster("4")
    premises.lose("pve2")
    premises.install("pve6", is_synced=True)
    follow_remedy(premises, "salt-run corosync.rebuild pve6", "rebuild-silent/skip")


def test_a_dead_member_whose_vote_is_missing_is_removed(fresh):
    fresh.lose("pve2")
    item = find_finding(lambda: fresh.world.run("corosync.rebuild", "pve3"), "rebuild-silent/no-quorum")
    operator = Operator(fresh)
    operator.carry_out(REBUILD, item["text"])
    operator.obey(REBUILD)
    assert fresh.list_quorate() == ["pve1", "pve3"]


def test_a_node_that_is_not_empty_is_reset(fresh):
    fresh.sim.daemons["pve3"].key = "f" * 64

    def reset(item):
        assert "rm -f /etc/corosync/corosync.conf /etc/corosync/authkey" in item["remedy"]
        fresh.sim.daemons["pve3"].key = None

    follow_remedy(fresh, REBUILD, "rebuild-not-empty", reset)


def test_a_stopped_member_is_started(open_cluster):
    premises = open_cluster("5")
    premises.reinstall("pve3")
    premises.sim.harm("pve2", "corosync is stopped")
    follow_remedy(premises, REBUILD, "rebuild-not-level/stopped")


@pytest.mark.parametrize(("line", "key"), [(REBUILD, "rebuild-not-level"), (REMOVE, "remove-not-level")])
def test_files_that_differ_are_made_equal(fresh, line, key):
    daemon = fresh.sim.daemons["pve2"]
    daemon.local = daemon.local.replace("debug: off", "debug: on")
    fresh.sim.settle = lambda: None  # pmxcfs copies the file only after a change
    follow_remedy(fresh, line, key)


def test_a_nodeid_that_is_taken_is_corrected(open_cluster):
    premises = open_cluster()
    premises.install("pve6", is_synced=True)
    nodes = premises.pillar["nodes"]
    ids = {name: nodes[name]["nodeid"] for name in ("pve1", "pve6")}
    nodes["pve1"]["nodeid"], nodes["pve6"]["nodeid"] = ids["pve6"], ids["pve1"]

    def correct(item):
        assert item["data"]["node"] == "pve1"
        for name, nodeid in ids.items():
            nodes[name]["nodeid"] = nodeid

    follow_remedy(premises, "salt-run corosync.rebuild pve6", "rebuild-nodeid", correct)


def test_the_network_of_a_link_is_added_to_the_pillar(fresh):
    fresh.pillar["layouts"] = {"nominal": {"links": {0: {"network": "public"}}, "primary": "public"}}
    nodes = fresh.pillar["nodes"]
    addresses = {name: row["addresses"].pop("private") for name, row in nodes.items()}

    def add(item):
        for name, address in addresses.items():
            nodes[name]["addresses"]["private"] = address

    follow_remedy(fresh, f"{REBUILD} test=True", "rebuild-link", add)


def test_a_missing_address_is_added(fresh):
    fresh.sim.gone.add(("private", "pve3"))
    follow_remedy(fresh, REBUILD, "rebuild-address", lambda item: fresh.sim.gone.clear())


def test_the_old_entry_is_removed_to_get_quorum_before_the_join(open_cluster):
    premises = open_cluster("2")
    premises.guests.add("100", "pve2", replica="pve1")
    premises.reinstall("pve2")
    premises.guests.copies["100"] = {"pve1"}
    follow_remedy(premises, "salt-run corosync.rebuild pve2 test=True", "rebuild-no-quorum")
    assert premises.list_quorate() == ["pve1"]


def test_a_rebuilt_node_gets_the_qdevice_once_the_arbiter_is_back(open_cluster):
    premises = open_cluster("2Q")
    premises.reinstall("pve2")
    premises.arbiter.respond, respond = (lambda *call: {"retcode": 1}), premises.arbiter.respond
    line = "salt-run corosync.rebuild pve2"
    follow_remedy(
        premises, line, "rebuild-qdevice/open", lambda item: vars(premises.arbiter).update(respond=respond)
    )
    assert premises.sim.is_served("pve2")


def test_a_rebuilt_node_gets_the_qdevice_once_the_pillar_names_the_arbiters_minion(open_cluster):
    premises = open_cluster("2Q")
    premises.reinstall("pve2")
    del premises.pillar["device"]["minion"]
    line = "salt-run corosync.rebuild pve2"
    follow_remedy(
        premises, line, "rebuild-qdevice", lambda item: premises.pillar.update(device=premises.device)
    )
    assert premises.sim.is_served("pve2")


def test_the_qdevice_is_removed_before_a_node_is_added(open_cluster):
    premises = open_cluster("2Q")
    premises.install("pve6", is_synced=True)
    follow_remedy(premises, "salt-run corosync.rebuild pve6", "add-qdevice")


def test_an_old_key_that_a_member_may_use_is_dropped_by_hand(fresh):
    fresh.world.nodes.pvecm_own_keys = lambda name: []
    follow_remedy(fresh, REMOVE, "rebuild-old-key/authorized_keys")


# ---- a removal


def test_a_member_is_powered_off(open_cluster):
    follow_remedy(open_cluster(), REMOVE, "remove-alive/member")


def test_a_node_that_runs_corosync_outside_the_membership_is_powered_off(open_cluster):
    premises = open_cluster()
    premises.set_dead(("private", "pve3", "pve1"), ("private", "pve3", "pve2"))
    follow_remedy(premises, REMOVE, "remove-alive")


def test_a_node_that_only_answers_is_powered_off(open_cluster):
    premises = open_cluster()
    premises.sim.harm("pve3", "corosync is stopped")
    follow_remedy(premises, REMOVE, "remove-answers")


def test_a_node_that_is_only_cut_off_is_powered_off_at_its_console(open_cluster):
    premises = open_cluster("2")
    premises.sim.harm("pve2", "corosync is stopped", "the minion is silent")
    line = "salt-run corosync.remove pve2 force=remove-no-quorum"
    follow_remedy(premises, line, "remove-alive/ssh", lambda item: premises.lose("pve2"))


def test_another_dead_node_is_skipped(open_cluster):
    premises = open_cluster("5")
    premises.lose("pve2")
    premises.lose("pve3")
    follow_remedy(premises, REMOVE, "remove-not-level/silent")


def test_the_qdevice_goes_with_a_dead_node(open_cluster):
    premises = open_cluster("2Q")
    premises.lose("pve2")
    follow_remedy(premises, "salt-run corosync.remove pve2", "remove-qdevice")


def test_a_qdevice_that_was_kept_by_force_is_removed(open_cluster):
    premises = open_cluster("2Q")
    premises.lose("pve2")
    line = "salt-run corosync.remove pve2 force=remove-qdevice"
    follow_remedy(premises, line, "remove-qdevice/kept")
    assert premises.list_quorate() == ["pve1"] and not premises.has_device_vote()


def test_the_second_of_two_dead_nodes_is_removed_for_quorum(open_cluster):
    premises = open_cluster()
    premises.lose("pve2")
    premises.lose("pve3")
    premises.pillar["skip"] = ["pve2"]
    follow_remedy(premises, f"{REMOVE} force=remove-no-quorum", "remove-no-quorum/still")
    assert premises.list_members() == ["pve1"]


def test_the_guests_of_a_dead_node_are_moved(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve3", replica="pve2")
    premises.lose("pve3")
    follow_remedy(premises, REMOVE, "remove-guests")
    assert (premises.guests.homes, premises.guests.copies) == ({"100": "pve2"}, {"100": {"pve2", "pve3"}})


def test_the_jobs_to_a_dead_node_are_deleted(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve2", replica="pve3")
    premises.lose("pve3")
    follow_remedy(premises, REMOVE, "remove-replication")
    assert (premises.guests.homes, premises.guests.copies) == ({"100": "pve2"}, {"100": {"pve2", "pve3"}})


def test_a_removed_node_is_deleted_from_the_pillar(open_cluster):
    premises = open_cluster()
    premises.lose("pve3")
    find_finding(lambda: premises.world.run("corosync.remove", "pve3"), "remove-in-pillar")
    premises.forget("pve3")
    assert premises.world.run("corosync.verify")["retcode"] == 0


# ---- a recovery


def test_the_guest_of_a_dead_node_is_moved_to_its_replica(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve3", replica="pve2")
    premises.lose("pve3")
    follow_remedy(premises, RECOVER, "recover-refused/gone")
    assert premises.guests.homes == {"100": "pve2"}


def test_the_guest_of_a_removed_node_is_moved_to_its_replica(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve3", replica="pve2")
    premises.lose("pve3")
    assert premises.world.run("corosync.remove", "pve3", force="remove-guests")["result"] == "removed"
    premises.forget("pve3")
    follow_remedy(premises, RECOVER, "recover-refused/gone")


def test_the_minion_of_a_guests_node_is_made_to_answer(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve3", replica="pve2")
    stopped = premises.world.stopped_minions
    stopped.add("pve3")
    follow_remedy(premises, RECOVER, "recover-refused/silent", lambda item: stopped.clear())
    assert premises.guests.homes == {"100": "pve3"}


def test_a_recovery_waits_for_quorum(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve3", replica="pve2")
    premises.set_dead("private")
    follow_remedy(premises, RECOVER, "recover-refused/quorum")


def test_the_holder_of_the_best_copy_joins_first(fresh):
    fresh.guests.add("100", "pve1", replica="pve3")
    fresh.guests.copies["100"] = {"pve3"}
    follow_remedy(fresh, RECOVER, "recover-refused/fresh")
    assert fresh.guests.homes == {"100": "pve3"}


def test_the_holder_of_the_best_copy_gets_quorum_first(open_cluster):
    premises = open_cluster()
    premises.guests.add("100", "pve1", replica="pve3")
    premises.guests.copies["100"] = {"pve3"}
    premises.set_dead(("private", "pve3", "pve1"), ("private", "pve3", "pve2"))
    follow_remedy(premises, RECOVER, "recover-refused/holder")
    assert premises.guests.homes == {"100": "pve3"}
