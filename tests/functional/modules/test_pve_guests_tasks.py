"""What one node reports of guests that an interrupted migration or ``startall`` has left behind."""

import json

import pytest
from salt.exceptions import CommandExecutionError

from tests.support.fakes._pve_world import World
from tests.support.fakes.fake_proc import add_process

pytestmark = pytest.mark.slow

BOOTED = 1_800_000_000
NO_QUORUM = "Starting VM 100\nTASK ERROR: cluster not ready - no quorum?\n"
CONFIGS = {
    "100": "onboot: 1\n",  # it runs
    "101": "onboot: 1\n",
    "102": "onboot: 1\ntemplate: 1\n",
    "103": "onboot: 1\n",  # HA has it
    "104": "memory: 512\n",
    "105": "onboot: 1\n",
    "106": "lock: migrate\n",
    "107": "lock: backup\n[old]\nlock: migrate\n",
}


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr("pve_corosync.node.files.host", lambda: "pve1")
    monkeypatch.setattr("pve_corosync.node.files.booted", lambda: BOOTED)
    node = World(tmp_path, monkeypatch)
    node.mount()
    node.file(
        "etc/pve/.vmlist", json.dumps({"ids": {vmid: {"node": "pve1", "type": "qemu"} for vmid in CONFIGS}})
    )
    for vmid, text in CONFIGS.items():
        node.file(f"etc/pve/nodes/pve1/qemu-server/{vmid}.conf", text)
    node.file("etc/pve/ha/resources.cfg", "vm: 103\n\tstate started\n")
    rows = (f"{vmid} name {'running' if vmid == '100' else 'stopped'} 512 1.00 0" for vmid in CONFIGS)
    node.tool("qm", "\n".join(f"echo '{row}'" for row in rows))
    return node


def format_upid(kind, guest="", started=BOOTED + 30):
    return f"UPID:pve1:{4711:08X}:0000AAAA:{started:08X}:{kind}:{guest}:root@pam:"


def end_task(node, kind, log, started, guest=""):
    upid = format_upid(kind, guest, started)
    node.file(f"var/log/pve/tasks/{started % 16:X}/{upid}", log)
    with (node.root / "var/log/pve/tasks/index").open("a") as index:
        print(upid, f"{started + 10:08X}", log.splitlines()[-1].removeprefix("TASK "), file=index)


def list_unstarted(node):
    return node.salt["pve_guests.interrupted"]()["unstarted"]


def test_the_guests_that_a_dead_startall_has_missed_are_named_until_somebody_handles_them(node):
    end_task(node, "startall", NO_QUORUM, BOOTED + 30)
    assert list_unstarted(node) == ["101", "105"]
    end_task(node, "qmshutdown", "TASK OK", BOOTED + 300, "105")
    assert list_unstarted(node) == ["101"]
    end_task(node, "startall", "TASK OK", BOOTED + 400)
    assert list_unstarted(node) == []


@pytest.mark.parametrize(
    ("log", "started"),
    [
        pytest.param("waiting for quorum ...\ngot quorum\nTASK OK", BOOTED + 30, id="it went well"),
        pytest.param("TASK ERROR: received interrupt", BOOTED + 30, id="somebody stopped it"),
        pytest.param(NO_QUORUM, BOOTED - 300, id="before the boot"),
    ],
)
def test_any_other_startall_names_no_guest_and_starts_no_program(node, log, started):
    node.file("etc/pve/nodes/pve1/qemu-server/106.conf", "memory: 512\n")
    end_task(node, "startall", log, started)
    assert list_unstarted(node) == [] and not node.calls("qm")


def test_the_lock_of_a_migration_is_reported_only_without_its_task(node):
    assert node.salt["pve_guests.interrupted"]()["locked"] == {"106": "qm"}
    add_process(node.root, 4711, [f"task {format_upid('qmigrate', '106')}"])
    assert node.salt["pve_guests.interrupted"]()["locked"] == {}


def test_only_a_locked_vm_with_a_qemu_counts_as_running(node):
    assert node.salt["pve_guests.interrupted"]()["running"] == []
    node.file("etc/pve/nodes/pve1/qemu-server/100.conf", "lock: migrate\n")
    assert node.salt["pve_guests.interrupted"]()["running"] == ["100"]


def test_a_lock_is_reported_although_qm_fails(node):
    node.tool("qm", "echo 'ipcc_send_rec[1] failed: Connection refused' >&2; exit 255")
    answer = node.salt["pve_guests.interrupted"]()
    assert (answer["locked"], answer["running"]) == ({"106": "qm"}, [])


@pytest.mark.parametrize("lock", ["backup", "snapshot", "snapshot-delete", "clone"])
def test_the_lock_of_another_task_is_stale_only_while_no_work_runs(node, lock):
    node.file("etc/pve/nodes/pve1/qemu-server/107.conf", f"lock: {lock}\n")
    node.file("etc/pve/nodes/pve1/qemu-server/104.conf", "lock: suspended\n")  # it needs no task
    add_process(node.root, 4711, [f"task {format_upid('vncproxy', '107')}"])
    assert node.salt["pve_guests.interrupted"]()["stale_locks"] == {"107": {"lock": lock, "program": "qm"}}
    add_process(node.root, 4711, [f"task {format_upid('vzdump')}"])
    assert node.salt["pve_guests.interrupted"]()["stale_locks"] == {}


def test_a_state_is_requested_only_for_a_guest_that_ha_manages(node):
    node.tool("ha-manager", "exit 0")
    for vmid in ("104", "999"):
        with pytest.raises(CommandExecutionError, match=vmid):
            node.salt["pve_guests.request_state"](vmid, "stopped")
    assert node.salt["pve_guests.request_state"]("103", "stopped") is True
    assert node.calls("ha-manager") == ["ha-manager set vm:103 --state stopped"]
