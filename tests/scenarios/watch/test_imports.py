"""The watch and status on an import that can roll back or destroy a disk, on simulated nodes."""

import pytest
from pve_corosync.findings import found
from pve_corosync.watch.state import State
from pve_corosync.watch.store import REPEAT_AFTER_S, WatchStore

from tests.support.incidents.world import Master, open_plain_world
from tests.support.simulator.importer import VOLUME, Importer

pytestmark = pytest.mark.slow


@pytest.fixture
def node():
    with open_plain_world() as world:
        world.pillar["watch"] = {"failover": "degraded"}
        yield Importer(world)


def list_codes(report):
    return [item["code"] for item in report["findings"]]


@pytest.mark.parametrize("is_replication", [False, True])
def test_an_armed_watch_ends_an_orphan_and_counts_no_failover(node, is_replication):
    if is_replication:
        node.recover_guest()
    report, events = node.check()
    assert not node.imports and report["result"] == events[-1] == "watch-import-ended"
    assert not node.world.nodes.mails
    assert "ended" not in events and not node.world.watch_runs and "steps" not in report
    assert node.check()[0]["result"] == "watch-healthy"


def test_the_daily_limit_withholds_the_ending_of_no_import(node):
    store = WatchStore(Master(node.world, ""), "prod")
    store.save(State(failovers=[node.world.now] * 3))
    assert node.check()[0]["result"] == "watch-import-ended" and not node.imports
    assert len(store.load().failovers) == 3


def test_an_import_that_the_node_fails_to_end_is_reported(node):
    node.recover_guest()
    node.world.nodes.returns["pvesr.end_orphans", "pve1"] = "ERROR: zfs was killed, but still waits"
    report, events = node.check()
    assert events == ["watch-import"] and "pvesr.end_receives 100" in report["decision"]["remedy"]


def test_a_migrations_import_that_survives_its_kill_is_reported(node):
    node.world.nodes.pvesr_end_orphans = lambda name, test=False: (
        node.end_orphans(name, test) if test else "ERROR"
    )
    assert node.check()[1][-1] == "watch-import"


@pytest.mark.parametrize("is_paused", [False, True])
def test_a_watch_that_may_not_act_reports_the_orphan_and_stops_calling_the_cluster_healthy(node, is_paused):
    if is_paused:
        node.world.run("corosync.watch", pause=7200)
    else:
        node.world.pillar["watch"] = {}
    report, events = node.check()
    assert events[-1] == "watch-import" and report["decision"]["remedy"].endswith("pvesr.end_stalled")
    assert node.check()[1] == []
    node.world.nodes.sleep(REPEAT_AFTER_S)
    assert node.check()[1] == ["watch-import"] and node.imports
    assert node.world.run("corosync.watch")["watch"]["said"]["code"] == "watch-import"


def test_a_second_endangered_guest_is_reported_at_once(node):
    node.world.pillar["watch"] = {}
    node.recover_guest()
    node.check()
    node.more_facts = {"receiving_guests": ["100", "101"]}
    assert node.check()[1] == ["watch-import"]


def test_an_endangered_disk_does_not_hide_an_outage(node):
    node.world.pillar["watch"] = {}
    node.recover_guest()
    node.world.sim.dead.add("vrack")
    node.world.settle()
    assert "watch-only-tells" in node.check()[1]


def test_an_import_without_proof_is_no_news(node):
    node.is_orphan = False
    report, events = node.check()
    assert report["result"] == "watch-healthy" and events == ["watch-healthy"] and node.imports


def test_a_cluster_without_an_import_costs_no_further_call(node):
    node.imports = []
    node.check()
    assert not [function for function in node.world.called if function.startswith("pvesr.")]


def test_a_failover_does_not_wait_for_the_imports(node):
    node.is_orphan = False
    node.world.sim.dead.add("vrack")
    node.world.settle()
    node.check()
    assert node.world.watch_runs and "pvesr.end_orphans" not in node.world.called


def test_status_and_verify_fail_until_the_named_command_has_ended_the_import(node):
    assert node.world.run("corosync.verify")["retcode"] == 1
    report = node.world.run("corosync.status")
    assert report["retcode"] == 1 and "import-orphaned" in list_codes(report)
    node.world.type(report["verdict"]["command"])
    assert node.world.run("corosync.status")["retcode"] == node.world.run("corosync.verify")["retcode"] == 0


def test_status_on_the_console_names_a_command_without_a_master(node):
    (report,) = node.world.type("salt-call --local corosync.status", ["pve1"])
    assert report["retcode"] == 1 and report["verdict"]["command"] == "salt-call --local pvesr.end_stalled"


def test_a_failover_ends_the_orphan_and_names_its_volume(node):
    report = node.world.run("corosync.failover")
    (ended,) = [item for item in report["findings"] if item["code"] == "import-ended"]
    assert report["retcode"] == 0 and ended["data"]["volume"] == VOLUME


# ---- the QEMU of a live migration


def select(report, code):
    (item,) = [item for item in report["findings"] if item["code"] == code]
    return item


@pytest.mark.parametrize(("owner", "case"), [("pve2", "vm"), ("pve1", "vm-here")])
def test_status_names_an_orphaned_qemu_until_its_command_has_ended_it(node, owner, case):
    node.leave_qemu(owner)
    assert node.world.run("corosync.verify")["retcode"] == 1
    report = node.world.run("corosync.status")
    expected = found("import-orphaned", case, node="pve1", guest="100", volume="")
    assert report["retcode"] == 1 and select(report, "import-orphaned")["text"] == expected["text"]
    node.world.type(report["verdict"]["command"])
    assert not node.imports and node.world.run("corosync.status")["retcode"] == 0


def test_an_armed_watch_ends_an_orphaned_qemu(node):
    node.leave_qemu("pve2")
    report, events = node.check()
    assert not node.imports and events[-1] == "watch-import-ended" and not node.world.watch_runs
    assert report["findings"] == [found("watch-import-ended", "vm", node="pve1", guest="100", volume="")]


@pytest.mark.parametrize("wants_mail", [True, False])
def test_root_gets_one_mail_on_an_ended_qemu_because_its_vm_may_need_a_start(node, wants_mail):
    node.world.pillar["watch"]["mail"] = wants_mail
    node.leave_qemu("pve1")
    (ended,) = node.check()[0]["findings"]
    node.check()
    bodies = [message.get_content() for _node, message in node.world.nodes.mails]
    assert [ended["remedy"] in body for body in bodies] == [True] * wants_mail


def test_the_mail_on_a_failover_of_the_watch_names_the_qemu_that_it_has_ended(node):
    node.leave_qemu("pve1")
    node.world.sim.dead = {"vrack"}
    node.world.settle()
    for _ in range(4):
        node.check()
        node.world.nodes.sleep(30)
    ended = found("import-ended", "vm", node="pve1", guest="100", volume="")
    bodies = [message.get_content() for _node, message in node.world.nodes.mails]
    assert not node.imports and "start" in ended["remedy"]
    assert sum(ended["text"] in body and ended["remedy"] in body for body in bodies) == 1


def test_a_failover_ends_an_orphaned_qemu(node):
    node.leave_qemu("pve2")
    report = node.world.run("corosync.failover")
    expected = found("import-ended", "vm", node="pve1", guest="100", volume="")
    assert report["retcode"] == 0 and select(report, "import-ended")["text"] == expected["text"]
    assert "VM 100" in str(report["phases"])


def test_the_qemu_of_a_running_migration_is_no_news(node):
    node.leave_qemu("pve2")
    node.is_orphan = False
    assert node.check()[1] == ["watch-healthy"] and node.world.run("corosync.status")["retcode"] == 0
