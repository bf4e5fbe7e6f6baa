"""Remedies around a rebuild: of a wrong name, missing quorum, a skip, and what the join leaves behind."""

import re

import pytest

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.remedies.operator import Operator
from tests.support.remedies.readings import STATUS

pytestmark = pytest.mark.slow

REBUILD = "salt-run corosync.rebuild pve3"


@pytest.fixture
def fresh(open_cluster):
    """Three nodes, of which pve3 was reinstalled."""
    premises = open_cluster()
    premises.reinstall("pve3")
    return premises


def add_diskless_guest(premises, vmid, node):
    premises.guests.add(vmid, node, replica="pve1")
    premises.guests.copies[vmid] = {"pve1"}


def test_a_mistyped_name_is_replaced_by_an_allowed_one(fresh):
    item = find_finding(lambda: fresh.world.run("corosync.rebuild", "pve33"), "rebuild-unknown")
    allowed = re.findall(r"\bpve\d\b", item["text"])
    assert fresh.world.run("corosync.rebuild", allowed[-1])["result"] == "rebuilt"


def test_a_new_node_is_added_to_the_pillar(open_cluster):
    premises = open_cluster()
    premises.install("pve6", is_synced=True)
    entry = premises.pillar["nodes"].pop("pve6")

    def add(item):
        assert "corosync:nodes" in item["remedy"]
        premises.pillar["nodes"]["pve6"] = entry

    follow_remedy(premises, "salt-run corosync.rebuild pve6", "rebuild-unknown", add)
    assert "pve6" in premises.list_quorate()


def test_a_dead_member_that_the_pillar_lacks_is_removed(open_cluster):
    premises = open_cluster("4")
    premises.lose("pve2")
    premises.reinstall("pve3")
    del premises.pillar["nodes"]["pve2"]
    follow_remedy(premises, REBUILD, "node-not-in-pillar/join")
    assert premises.list_quorate() == premises.list_members() == ["pve1", "pve3", "pve4"]


def test_a_live_member_that_the_pillar_lacks_is_added(fresh):
    entry = fresh.pillar["nodes"].pop("pve2")
    follow_remedy(
        fresh, REBUILD, "node-not-in-pillar/join", lambda item: fresh.pillar["nodes"].update(pve2=entry)
    )
    assert fresh.list_quorate() == ["pve1", "pve2", "pve3"]


def test_members_that_are_all_offline_are_started(fresh):
    fresh.world.power_off("pve1")
    fresh.world.power_off("pve2")

    def start(item):
        assert item["command"].endswith("test.ping")
        fresh.world.boot("pve1")
        fresh.world.boot("pve2")
        fresh.world.settle()

    follow_remedy(fresh, REBUILD, "rebuild-silent/facts", start)


def test_an_address_that_the_join_does_not_need_is_added(fresh):
    fresh.sim.gone.add(("public", "pve3"))
    follow_remedy(fresh, REBUILD, "rebuild-address/other", lambda item: fresh.sim.gone.clear())


def test_two_reinstalled_nodes_do_not_wait_for_each_other(fresh):
    fresh.reinstall("pve2")
    add_diskless_guest(fresh, "100", "pve2")
    add_diskless_guest(fresh, "101", "pve3")
    follow_remedy(fresh, f"{REBUILD} test=True", "rebuild-no-quorum")
    assert fresh.list_quorate() == ["pve1"]
    for command in ("recover 100", "recover 101", "rebuild pve3", "rebuild pve2"):
        assert fresh.world.type(f"salt-run corosync.{command}")[0]["retcode"] == 0, command
    assert fresh.guests.homes == {"100": "pve1", "101": "pve1"}
    assert fresh.list_quorate() == ["pve1", "pve2", "pve3"]


@pytest.mark.parametrize("is_gone", [False, True])
def test_an_offline_node_beside_a_reinstalled_one_is_started_or_removed(fresh, is_gone):
    add_diskless_guest(fresh, "100", "pve3")
    fresh.lose("pve2")
    line = "salt-run corosync.recover 100"

    def start(item):
        fresh.gone.clear()
        fresh.world.boot("pve2")
        fresh.world.settle()

    follow_remedy(fresh, line, "rebuild-no-quorum/absent", None if is_gone else start, is_last=not is_gone)
    if is_gone:
        fresh.forget("pve2")  # as the removal says
        assert fresh.world.type(line)[0]["retcode"] == 0
    assert fresh.guests.homes == {"100": "pve1"}


def test_a_guest_that_has_vanished_is_restored(fresh):
    guests, nodes = fresh.guests, fresh.world.nodes
    guests.add("100", "pve1", replica="pve2")
    join = nodes.pvecm_add

    def join_and_lose_guest(*args, **options):
        del guests.homes["100"], guests.jobs["100-0"]
        return join(*args, **options)

    def restore(item):
        (path,) = item["data"]["paths"]
        node, vmid = re.fullmatch(r"(\w+)/qemu-server/(\d+)\.conf", path).groups()
        guests.homes[vmid] = node

    nodes.pvecm_add = join_and_lose_guest
    follow_remedy(fresh, REBUILD, "rebuild-guests", restore)
    assert guests.homes == {"100": "pve1"}


@pytest.mark.parametrize("has_failed_over", [False, True])
def test_replication_to_the_rebuilt_node_is_run_at_once(open_cluster, has_failed_over):
    premises = open_cluster()
    nodes = premises.world.nodes
    if has_failed_over:
        premises.set_dead("private")
        assert premises.world.run("corosync.failover")["retcode"] == 0
    premises.reinstall("pve3")
    job = {"enabled": True, "state": "no tunnel", "fail_count": 1, "last_sync": "x", "target": "pve3"}
    nodes.jobs["pve1"] = {"100-0": job}
    run_all = nodes.pvesr_run_all

    def run_jobs(name, **options):
        for job in nodes.jobs.get(name, ()):
            nodes.pvesr_run(name, job, options["timeout"])
        return run_all(name, **options)

    nodes.pvesr_run_all = run_jobs
    follow_remedy(premises, REBUILD, "rebuild-replication")
    assert job["fail_count"] == 0


def test_an_old_host_key_is_dropped(fresh):
    nodes = fresh.world.nodes
    known = {"SHA256:o+l/d": {"type": "ssh-rsa", "fingerprint": "SHA256:o+l/d", "name": "pve3"}}
    nodes.pvecm_old_keys = lambda name, **_keys: {"authorized_keys": [], "known_hosts": [*known.values()]}
    nodes.pvecm_drop_key = lambda name, fingerprint: {"dropped": [known.pop(fingerprint)]}
    follow_remedy(fresh, REBUILD, "rebuild-old-key/known_hosts")
    assert not known


@pytest.mark.parametrize("screen", ["highstate", "status"])
def test_a_reinstalled_node_that_the_pillar_skips_is_no_longer_skipped(fresh, screen):
    fresh.pillar["skip"] = ["pve3"]
    states = fresh.world.highstate("pve3")
    assert not states["corosync.ring_layout"]["result"] and "pve3" not in fresh.list_quorate()
    assert not any("corosync.failback" in row["comment"] for row in states.values())

    operator = Operator(fresh)
    if screen == "status":
        remedy = find_finding(lambda: operator.type(STATUS), "node-skipped/fresh")["remedy"]
    else:
        remedy = " ".join(states["corosync.ring_layout"]["comment"].split())
    operator.carry_out(STATUS, remedy)
    assert fresh.list_quorate() == ["pve1", "pve2", "pve3"], remedy
    assert fresh.world.ask_status()["kind"] == "healthy"


def test_status_says_how_a_command_without_skip_goes_on_beside_an_offline_node(open_cluster):
    premises = open_cluster("5")
    premises.lose("pve2")
    premises.lose("pve3")
    operator = Operator(premises)
    item = find_finding(lambda: operator.type("salt-run corosync.remove pve3"), "remove-not-level/silent")
    (note,) = [note for note in operator.type(item["command"])["verdict"]["also"] if "skip=pve2" in note]
    assert "corosync:skip" in note
    premises.pillar["skip"] = ["pve2"]
    assert operator.type("salt-run corosync.remove pve3")["result"] == "removed"
