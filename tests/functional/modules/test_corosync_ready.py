"""What a node reports of its own reboot, through Salt's loader, on recorded tools."""

import os
import subprocess
import sys
import time

import pytest
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._pve_world import World
from tests.support.fakes.fake_proc import add_process

#: as PVE/CLI/qm.pm and pct.pm print them.
QM = """\
      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID       
       101 web                  running    2048              32.00 4711      
       102 VM 102               stopped    512                0.00 0         
       104 db                   paused     512                8.00 99        
"""  # noqa: W291
PCT = """\
VMID       Status     Lock         Name                
103        running                 mail                
"""  # noqa: W291
UUID = "0c2f6d1e-7a52-4b0e-9d55-3f1b8a6c9e01"
WEB = f"""\
name: web
net0: virtio=BC:24:11:0A:0B:0C,bridge=vmbr0
onboot: 1
smbios1: uuid={UUID}
[snap]
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0
onboot: 0
"""
VMLIST = """{"version": 7, "ids": {
"101": {"node": "pve1", "type": "qemu", "version": 2}, "102": {"node": "pve1", "type": "qemu", "version": 2},
"103": {"node": "pve1", "type": "lxc", "version": 2}, "104": {"node": "pve1", "type": "qemu", "version": 2},
"105": {"node": "pve2", "type": "qemu", "version": 2}}}
"""


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    world.mount()
    world.file("proc/sys/kernel/random/boot_id", "boot-1\n")
    world.file("etc/pve/.vmlist", VMLIST)
    world.file("etc/pve/nodes/pve1/qemu-server/101.conf", WEB)
    world.file("etc/pve/nodes/pve1/qemu-server/104.conf", "name: db\n[snap]\nonboot: 1\n")
    (tmp_path / "qm").write_text(QM)
    (tmp_path / "pct").write_text(PCT)
    world.tool("qm", 'cat "$WORLD/qm"')
    world.tool("pct", 'cat "$WORLD/pct"')
    world.tool("pvesr", "exit 0")
    world.tool("ha-manager", "exit 1")
    world.tool("corosync-cfgtool", "exit 0")
    world.tool("systemctl", r"printf 'UnitFileState=%s\n\n' enabled masked enabled")
    world.path = tmp_path
    return world


def test_the_guests_of_this_node_and_whether_they_run_and_start_with_it(node):
    assert node.salt["pve_guests.list"]() == {
        "101": {
            "kind": "vm",
            "name": "web",
            "runs": True,
            "onboot": True,
            "ids": [UUID, "bc:24:11:0a:0b:0c"],
        },
        "102": {"kind": "vm", "name": "VM 102", "runs": False, "onboot": False, "ids": []},
        "104": {"kind": "vm", "name": "db", "runs": True, "onboot": False, "ids": []},
        "103": {"kind": "ct", "name": "mail", "runs": True, "onboot": False, "ids": []},
    }


def test_a_node_without_guests_runs_no_program_to_list_them(node):
    node.file("etc/pve/.vmlist", '{"version": 1}')
    assert node.salt["pve_guests.list"]() == {} and node.calls("qm") == node.calls("pct") == []


@pytest.mark.parametrize("text", ["nonsense", "[]", '{"ids": {"101": {}}}'])
def test_a_list_that_is_not_understood_is_an_error(node, text):
    node.file("etc/pve/.vmlist", text)
    with pytest.raises(CommandExecutionError, match="vmlist"):
        node.salt["pve_guests.list"]()


def test_ready_facts_report_all_that_a_reboot_would_affect(node):
    now = time.strftime("%Y-%m-%d_%H:%M:%S", time.localtime(time.time() - 240))
    row = f"101-0      Yes        local/pve2            {now}  pending   3.118999          0 OK"
    node.file("etc/pve/replication.cfg", "local: 101-0\n\ttarget pve2\n")
    node.tool("pvesr", f"echo '{row}'")
    own = node.salt["corosync.ready_facts"]()
    assert 235 < own["jobs"]["101-0"].pop("age_s") < 260
    assert own["jobs"].pop("101-0") == {"target": "pve2", "failed": False, "due": 1}
    assert (own["boot"], own["tasks"], own["packages"], own["problems"]) == ("boot-1", [], [], {})
    assert (own["ha"]["policy"], own["ha"]["services"], own["ha"]["unsettled"]) == ("conditional", {}, {})


def test_a_part_that_cannot_be_read_hides_no_other(node):
    node.tool("qm", "echo 'Connection refused' >&2; exit 111")
    own = node.salt["corosync.ready_facts"]()
    assert own["guests"] is None and "Connection refused" in own["problems"]["guests"]
    assert own["jobs"] == {}


def test_apt_at_work_is_seen_by_its_locks(node):
    """As apt holds them from its first question to its end, and systemd-logind notes them."""
    lock = node.file("var/lib/dpkg/lock-frontend", "")
    held = "import fcntl, sys; file = open(sys.argv[1], 'rb+'); fcntl.lockf(file, fcntl.LOCK_EX)"
    command = [sys.executable, "-c", f"{held}; print(flush=True); input()", lock]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as apt:
        apt.stdout.readline()
        (seen,) = node.salt["corosync.ready_facts"]()["packages"]
        assert seen.endswith(f"(process {apt.pid})")
    assert node.salt["corosync.ready_facts"]()["packages"] == []
    row = "# This is private data.\nWHAT={}\nMODE={}\nUID=0\nPID={}\nWHO=apt\n"
    pid = os.getpid()
    node.file("run/systemd/inhibit/1", row.format("shutdown", "delay", pid))
    node.file("run/systemd/inhibit/2", row.format("sleep", "block", pid))
    os.mkfifo(node.root / "run/systemd/inhibit/2.ref")
    assert node.salt["corosync.ready_facts"]()["packages"] == []
    node.file("run/systemd/inhibit/3", row.format("shutdown", "block", 2**22 + 1))  # it has ended
    assert node.salt["corosync.ready_facts"]()["packages"] == []
    node.file("run/systemd/inhibit/4", row.format("shutdown:idle", "block", pid))
    assert node.salt["corosync.ready_facts"]()["packages"] == [f"apt (process {pid})"]


def test_a_node_is_rebooted_once_however_often_the_call_arrives(node):
    node.tool("systemd-run", "exit 0")
    assert node.salt["corosync.reboot_node"]("boot-1") == {"reboots": True}
    assert "systemctl reboot" in node.calls("systemd-run")[0]
    node.file("proc/sys/kernel/random/boot_id", "boot-2\n")
    assert node.salt["corosync.reboot_node"]("boot-1") == {"reboots": False}
    assert len(node.calls("systemd-run")) == 1
    with pytest.raises(SaltInvocationError):
        node.salt["corosync.reboot_node"]("")


def test_a_migration_to_this_node_is_seen_by_its_tunnel(node):
    assert node.salt["corosync.ready_facts"]()["incoming"] is False
    add_process(node.root, 4711, ["/usr/bin/perl", "/usr/sbin/qm", "mtunnel"])
    assert node.salt["corosync.ready_facts"]()["incoming"] is True


def test_a_ceph_that_does_not_answer_is_a_problem_of_the_facts(node):
    node.file("etc/pve/ceph.conf", "[global]\n")
    node.tool("ceph", "echo 'error connecting to the cluster' >&2; exit 1")
    facts = node.salt["corosync.ready_facts"]()
    assert facts["ceph"] is None and "error connecting" in facts["problems"]["ceph"]
    assert f"ceph --conf {node.pve}/ceph.conf osd dump --format json" in node.calls("ceph")
