import json
import pathlib
import time

import pytest
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._pve_world import World

pytestmark = pytest.mark.slow

ARMED = """\
quorum OK
master pve1 (active, Tue Nov 18 10:00:00 2025)
fencing armed (CRM watchdog active)
lrm pve1 (active, watchdog active, Tue Nov 18 10:00:02 2025)
lrm pve2 (idle, watchdog standby, Tue Nov 18 10:00:01 2025)
service vm:100 (pve1, started)
"""
DISARMED = """\
quorum OK
master pve1 (active, Tue Nov 18 10:00:00 2025) - disarmed, resource mode: freeze
fencing disarmed, resource mode: freeze (CRM watchdog released)
lrm pve1 (disarm mode, watchdog released, Tue Nov 18 10:00:02 2025)
lrm pve2 (disarm mode, watchdog released, Tue Nov 18 10:00:01 2025)
service vm:100 (pve1, started)
"""
OLD = """\
quorum OK
master pve1 (active, Tue Nov 18 10:00:00 2025)
lrm pve1 (active, Tue Nov 18 10:00:02 2025)
lrm pve2 (idle, Tue Nov 18 10:00:01 2025)
service vm:100 (pve1, started)
"""


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr("socket.gethostname", lambda: "pve1")
    world.mount()
    world.units(pve_ha_lrm="active", pve_ha_crm="active")
    world.file("etc/pve/ha/resources.cfg", "vm: 100\n\tstate started\n")
    (tmp_path / "armed").write_text(ARMED)
    (tmp_path / "disarmed").write_text(DISARMED)
    (tmp_path / "now").write_text(ARMED)
    world.tool("dpkg-query", "printf 5.1.3")
    world.tool(
        "ha-manager",
        """
        case "$*" in
            status) cat "$WORLD/now" ;;
            "crm-command disarm-ha freeze")
                cp "$WORLD/disarmed" "$WORLD/now"
                rm -rf "$WORLD/root/run/watchdog-mux.active" ;;
            "crm-command arm-ha") cp "$WORLD/armed" "$WORLD/now" ;;
            *) exit 1 ;;
        esac
        """,
    )
    world.watchdog = pathlib.Path(world.root / "run/watchdog-mux.active")
    world.watchdog.mkdir()
    world.path = tmp_path
    return world


def test_facts_need_no_perl(node):
    assert node.salt["ha_manager.facts"]() == {
        "configured": True,
        "armed": True,
        "watchdog": True,
        "lrm": "active",
        "crm": "active",
        "disabled": [],
        "is_needed": None,
        "disarm_supported": True,
        "state": "armed: the watchdog is open (LRM active, CRM active)",
    }
    assert node.calls("ha-manager") == []


def test_facts_follow_the_machine_and_not_what_the_status_says(node):
    node.watchdog.rmdir()
    node.units(pve_ha_lrm="inactive")
    node.tool("dpkg-query", "printf 4.0.6")
    node.file("etc/pve/ha/resources.cfg", "vm: 100\n\tstate ignored\n")
    facts = node.salt["ha_manager.facts"]()
    assert (facts["configured"], facts["armed"], facts["lrm"], facts["disarm_supported"]) == (
        False,
        False,
        "inactive",
        False,
    )


@pytest.mark.parametrize(("allowed", "is_needed"), [("pve2,pve3", False), ("pve1,pve2", True)])
def test_facts_say_whether_a_guest_may_need_the_services_that_are_disabled(node, allowed, is_needed):
    node.units(pve_ha_lrm="inactive")
    (node.path / "disabled-pve-ha-lrm").touch()
    node.file(
        "etc/pve/ha/rules.cfg", f"node-affinity: a\n\tresources vm:100\n\tnodes {allowed}\n\tstrict 1\n"
    )
    facts = node.salt["ha_manager.facts"]()
    assert (facts["disabled"], facts["is_needed"]) == (["pve-ha-lrm"], is_needed)


def test_facts_without_pmxcfs_say_so(node):
    (node.pve / "local").unlink()
    assert node.salt["ha_manager.facts"]()["configured"] is None


def test_the_listing_decides_where_there_is_no_package(node):
    node.tool("dpkg-query", "exit 1")
    node.tool("ha-manager", 'echo "       ha-manager crm-command disarm-ha <resource-mode>"')
    assert node.salt["ha_manager.facts"]()["disarm_supported"] is True
    node.tool("ha-manager", 'echo "       ha-manager crm-command stop <sid> <timeout>"')
    assert node.salt["ha_manager.facts"]()["disarm_supported"] is False


@pytest.mark.parametrize("text", [ARMED, OLD])
def test_armed_reads_both_texts(node, text):
    (node.path / "now").write_text(text)
    told = node.salt["ha_manager.armed"]()
    assert told["armed"] is True and told["cluster"] is True
    assert told["evidence"]["status"]["quorate"] is True


def test_armed_without_a_status_still_tells_the_machine(node):
    node.tool("ha-manager", "echo 'Unable to load access control list: Connection refused' >&2; exit 111")
    told = node.salt["ha_manager.armed"]()
    assert told["armed"] is True and told["cluster"] is None
    assert "Connection refused" in told["evidence"]["status"]


def test_disarm_and_arm_read_the_effect_back(node):
    told = node.salt["ha_manager.disarm"](timeout=5)
    assert (told["changed"], told["fencing"], told["watchdog"]) == (True, "disarmed", False)
    assert node.salt["ha_manager.disarm"](timeout=5)["changed"] is False
    assert node.calls("ha-manager crm-command disarm") == ["ha-manager crm-command disarm-ha freeze"]
    told = node.salt["ha_manager.arm"](timeout=5)
    assert (told["changed"], told["fencing"]) == (True, "armed")
    assert node.salt["ha_manager.arm"](timeout=5)["changed"] is False


def test_disarm_that_leaves_the_watchdog_open_is_an_error(node):
    (node.path / "now").write_text(DISARMED)
    with pytest.raises(CommandExecutionError, match=r"watchdog-mux.active exists"):
        node.salt["ha_manager.disarm"](timeout=0.2)


def test_disarm_is_refused_on_old_versions_without_quorum_and_for_bad_modes(node):
    with pytest.raises(SaltInvocationError, match="freeze, ignore"):
        node.salt["ha_manager.disarm"]("stop")
    node.mount(writable=False)
    with pytest.raises(CommandExecutionError, match="not quorate"):
        node.salt["ha_manager.disarm"]()
    node.tool("dpkg-query", "printf 5.1.2")
    with pytest.raises(CommandExecutionError, match="stop_lrm on all nodes"):
        node.salt["ha_manager.disarm"]()
    assert node.calls("ha-manager crm-command") == []


def test_wait_released_tells_who_holds_it(node):
    with pytest.raises(CommandExecutionError, match="still open"):
        node.salt["ha_manager.wait_released"](timeout=0.2)
    node.watchdog.rmdir()
    assert node.salt["ha_manager.wait_released"](timeout=0)["watchdog"] is False


def test_stop_and_start_in_order(node):
    (node.path / "now").write_text(OLD.replace("lrm pve1 (active", "lrm pve1 (restart mode"))
    node.hook("on-stop", '[ "$1" != pve-ha-crm ] || rm -rf "$WORLD/root/run/watchdog-mux.active"')
    told = node.salt["ha_manager.stop_lrm"](timeout=5)
    assert (told["state"], told["changed"], node.watchdog.exists()) == ("inactive", True, True)
    assert node.salt["ha_manager.stop_lrm"](timeout=5)["changed"] is False
    told = node.salt["ha_manager.stop_crm"](timeout=5)
    assert (told["state"], told["changed"], node.watchdog.exists()) == ("inactive", True, False)
    assert node.salt["ha_manager.start_crm"](timeout=5)["state"] == "active"
    assert node.salt["ha_manager.start_lrm"](timeout=5)["changed"] is True
    assert node.salt["ha_manager.start_lrm"](timeout=5)["changed"] is False
    done = [line.split()[1::1] for line in node.calls("systemctl st")]
    assert done == [
        ["stop", "--no-block", "pve-ha-lrm.service"],
        ["stop", "--no-block", "pve-ha-crm.service"],
        ["start", "pve-ha-crm.service"],
        ["start", "pve-ha-lrm.service"],
    ]


def test_the_crm_is_not_stopped_while_an_lrm_needs_it(node, monkeypatch):
    with pytest.raises(CommandExecutionError, match="pve-ha-lrm still runs"):
        node.salt["ha_manager.stop_crm"]()
    node.units(pve_ha_lrm="inactive")
    (node.path / "now").write_text(
        ARMED.replace("lrm pve2 (idle, watchdog standby", "lrm pve2 (active, watchdog active")
    )
    with pytest.raises(CommandExecutionError, match="LRM of pve2 is still active"):
        node.salt["ha_manager.stop_crm"](timeout=0.2)
    assert node.calls("systemctl stop") == []


def test_the_lrm_is_not_stopped_where_it_would_not_let_go(node):
    node.mount(writable=False)
    with pytest.raises(CommandExecutionError, match="not quorate.*watchdog"):
        node.salt["ha_manager.stop_lrm"]()
    node.mount()
    node.units(pve_ha_crm="inactive")
    (node.path / "now").write_text(ARMED.replace("master pve1 (active", "master pve1 (old timestamp - dead?"))
    with pytest.raises(CommandExecutionError, match="no CRM is active"):
        node.salt["ha_manager.stop_lrm"]()
    assert node.calls("systemctl stop") == []


def test_without_quorum_and_unarmed_both_stop_at_once(node):
    node.mount(writable=False)
    node.watchdog.rmdir()
    (node.path / "now").write_text(ARMED.replace("quorum OK", "quorum No quorum on node 'pve1'!"))
    assert node.salt["ha_manager.stop_lrm"](timeout=5)["state"] == "inactive"
    assert node.salt["ha_manager.stop_crm"](timeout=5)["state"] == "inactive"


def test_an_lrm_that_does_not_end_is_named_and_left_alone(node):
    node.hook("on-stop", 'echo deactivating >"$WORLD/units/$1"')
    with pytest.raises(CommandExecutionError, match="has not ended.*do not kill it"):
        node.salt["ha_manager.stop_lrm"](timeout=0.2)
    assert node.calls("systemctl kill") == []


def test_stop_crm_keeps_one_timeout_for_all_that_it_waits_for(node):
    node.units(pve_ha_lrm="inactive")
    node.hook("on-stop", "sleep 2")  # the stop takes what there is, and the watchdog stays open
    with pytest.raises(CommandExecutionError, match=r"after [01] s: .*still open"):
        node.salt["ha_manager.stop_crm"](timeout=2.2)


KEPT_FREE = """\
quorum OK
master pve1 (active, Tue Nov 18 10:00:00 2025) - disarmed, resource mode: freeze
fencing disarmed, resource mode: freeze (CRM watchdog released)
lrm pve1 (disarm mode, watchdog released, Tue Nov 18 10:00:02 2025)
lrm pve2 (maintenance mode, watchdog active, Tue Nov 18 10:00:01 2025)
service vm:100 (pve1, freeze)
"""


def test_disarm_beside_a_node_in_maintenance_mode(node):
    """The status says "watchdog active" for it as long as it is in that mode."""
    (node.path / "disarmed").write_text(KEPT_FREE)
    assert node.salt["ha_manager.disarm"](timeout=5)["changed"] is True
    (node.path / "now").write_text(KEPT_FREE.replace("(pve1, freeze)", "(pve2, ignore)"))
    with pytest.raises(CommandExecutionError, match="watchdog of pve2 active"):
        node.salt["ha_manager.disarm"](timeout=0.1)


def manager(node, disarm=None, request=(), states=(), **services):
    """Write what HA's manager keeps: its services as ``vm100={"node": …}``."""
    states = {"pve1": "online", "pve2": "online"} | dict(states)
    rows = {
        f"{name[:2]}:{name[2:]}": {"state": "started", "running": 1} | row for name, row in services.items()
    }
    status = {
        "timestamp": int(time.time()),
        "master_node": "pve2",
        "node_status": states,
        "node_request": {name: {"maintenance": 1} for name in request},
        "service_status": rows,
    }
    if disarm:
        status["disarm"] = {"mode": disarm, "state": "disarmed"}
    node.file("etc/pve/ha/manager_status", json.dumps(status))


@pytest.mark.parametrize(
    ("text", "policy"),
    [
        ("", "conditional"),
        ("ha: shutdown_policy=migrate\nkeyboard: de\n", "migrate"),
        ("keyboard: de\n", "conditional"),
    ],
)
def test_what_ha_does_at_a_reboot(node, text, policy):
    node.file("etc/pve/datacenter.cfg", text)
    manager(node, vm100={"node": "pve1"})
    own = {
        "policy": policy,
        "maintenance": False,
        "state": "online",
        "failed": [],
        "disarmed": "",
        "services": {"vm:100": "started"},
        "stuck": [],
        "kept_free": [],
        "unsettled": {},
        "attempts": {},
        "staying": {},
        "states": {"vm:100": "started"},
    }
    assert node.salt["ha_manager.at_reboot"]() == own
    assert node.calls("ha-manager") == []
    manager(node, disarm="freeze", vm100={"node": "pve1", "state": "freeze"})
    assert node.salt["ha_manager.at_reboot"]() == own | {
        "disarmed": "freeze",
        "services": {"vm:100": "freeze"},
        "states": {"vm:100": "freeze"},
        "stuck": ["vm:100"],
    }


def test_unused_ha_does_nothing_at_a_reboot(node):
    node.file("etc/pve/ha/resources.cfg", "")
    assert node.salt["ha_manager.at_reboot"]()["services"] == {}


def test_a_status_that_is_damaged_is_no_good_news(node):
    node.file("etc/pve/ha/manager_status", "{")
    with pytest.raises(CommandExecutionError, match="/etc/pve/ha/manager_status cannot be used"):
        node.salt["ha_manager.at_reboot"]()


def test_maintenance_takes_the_guests_off_a_node_and_waits_until_they_are_back(node):
    there = {"state": "migrate", "node": "pve2", "target": "pve1"}
    manager(node, request=["pve1"], states={"pve1": "maintenance"}, vm100={"node": "pve2"})
    for name, row in {"kept": {"node": "pve2"}, "coming": there, "back": {"node": "pve1"}}.items():
        kept = {"request": ["pve1"], "states": {"pve1": "maintenance"}} if name == "kept" else {}
        manager(node, vm100=row, **kept)
        (node.path / name).write_text((node.pve / "ha/manager_status").read_text())
    manager(node, vm100={"node": "pve1"})
    node.tool(
        "ha-manager",
        """
        status="$WORLD/root/etc/pve/ha/manager_status"
        case "$*" in
            "crm-command node-maintenance enable pve1") cp "$WORLD/kept" "$status" ;;
            "crm-command node-maintenance disable pve1")
                cp "$WORLD/coming" "$status"
                (sleep 1; cp "$WORLD/back" "$status") >/dev/null 2>&1 & ;;
            *) exit 1 ;;
        esac
        """,
    )
    change = node.salt["ha_manager.maintenance"]
    assert change("pve1") == {"maintenance": True, "services": {}, "changed": True}
    assert change("pve1")["changed"] is False
    assert change("pve1", enable=False) == {
        "maintenance": False,
        "services": {"vm:100": "started"},
        "changed": True,
    }


def test_a_guest_that_does_not_leave_is_named(node):
    manager(node, request=["pve1"], states={"pve1": "maintenance"}, vm100={"node": "pve1"})
    with pytest.raises(CommandExecutionError, match=r"HA still has on pve1: vm:100 \(started\)"):
        node.salt["ha_manager.maintenance"]("pve1", timeout=0.1)
    assert node.salt["ha_manager.maintenance"]("pve1", timeout=0)["services"] == {"vm:100": "started"}
    with pytest.raises(CommandExecutionError, match="pve9 is no node of HA; there are: pve1, pve2"):
        node.salt["ha_manager.maintenance"]("pve9")


@pytest.mark.parametrize("kept", [[], ["pve1"]])
def test_maintenance_is_refused_at_once_while_ha_is_disarmed(node, kept):
    """HA ignores the command then, and moves nothing."""
    manager(node, disarm="freeze", request=kept, vm100={"node": "pve1", "state": "freeze"})
    order = "HA is disarmed.*ha_manager.arm, ha_manager.maintenance pve1, ha_manager.disarm"
    with pytest.raises(CommandExecutionError, match=order):
        node.salt["ha_manager.maintenance"]("pve1")
    assert node.calls("ha-manager") == []


def test_maintenance_of_a_node_that_is_free_already_is_no_error_while_ha_is_disarmed(node):
    kept = {"request": ["pve1"], "states": {"pve1": "maintenance"}}
    manager(node, disarm="freeze", vm100={"node": "pve2", "state": "freeze"}, **kept)
    assert node.salt["ha_manager.maintenance"]("pve1")["changed"] is False


def test_a_node_that_is_off_cannot_be_emptied(node):
    manager(node, states={"pve2": "unknown"}, vm100={"node": "pve2"})
    with pytest.raises(CommandExecutionError, match=r"HA does not reach pve2 \(unknown\)"):
        node.salt["ha_manager.maintenance"]("pve2")


def test_a_node_is_armed_before_its_watchdog_opens(node):
    node.watchdog.rmdir()
    manager(node, vm100={"node": "pve1", "state": "freeze"})
    facts = node.salt["ha_manager.facts"]()
    assert (facts["armed"], facts["watchdog"]) == (True, False) and "about to open" in facts["state"]
    node.mount(writable=False)
    assert node.salt["ha_manager.facts"]()["armed"] is False, "no watchdog opens without quorum"


@pytest.mark.parametrize(
    "queued, now, call, sent",
    [
        ("disarm-ha freeze", ARMED, ["arm"], "arm-ha"),
        ("arm-ha", DISARMED, ["disarm"], "disarm-ha freeze"),
        (
            "enable-node-maintenance pve1",
            ARMED,
            ["maintenance", "pve1", False],
            "node-maintenance disable pve1",
        ),
    ],
)
def test_a_command_follows_its_queued_opposite_and_waits_for_the_manager(node, queued, now, call, sent):
    manager(node)
    (node.path / "now").write_text(now)
    node.watchdog.rmdir()
    node.file("etc/pve/ha/crm_commands", f"{queued}\n")
    node.tool("ha-manager", '[ "$1" != status ] || cat "$WORLD/now"')
    with pytest.raises(CommandExecutionError, match="has not (taken|ended)"):
        node.salt[f"ha_manager.{call[0]}"](*call[1:], timeout=0.01)
    assert node.calls("ha-manager crm-command") == [f"ha-manager crm-command {sent}"]


@pytest.mark.parametrize(
    "change", [("pve1 (active, watch", "pve1 (disarm mode, watch"), ("started", "freeze")]
)
def test_arm_waits_until_the_services_are_managed_again(node, change):
    manager(node)
    (node.path / "now").write_text(DISARMED)
    (node.path / "armed").write_text(ARMED.replace(*change))
    with pytest.raises(CommandExecutionError, match="has not resumed its work on pve1"):
        node.salt["ha_manager.arm"](timeout=0.01)


CLONE = "zfs:base-900-disk-0/vm-100-disk-0"


def bar_pve2(service, cause):
    return {"not_allowed_nodes": {"pve2": {"blocking-ha-resources": [{"sid": service, "cause": cause}]}}}


@pytest.mark.parametrize(
    "answer, obstacles, barred",
    [
        ({"local_resources": ["hostpci0"]}, ["hostpci0"], False),
        ({"local_disks": [{"volid": "local:iso/a.iso", "cdrom": 1}]}, ["local:iso/a.iso"], False),
        ({"local_disks": [{"volid": "zfs:vm-100-cloudinit", "cdrom": 1}]}, [], False),
        ({"local_disks": [{"volid": "zfs:vm-100-disk-0", "cdrom": 0}]}, [], False),
        ({"local_disks": [{"volid": "/dev/disk/by-id/ata-1", "cdrom": 0}]}, ["/dev/disk/by-id/ata-1"], False),
        ({"local_disks": [{"volid": CLONE}]}, [f"the linked clone {CLONE}"], False),
        ({"local_disks": [{"volid": "local:7/a.raw"}]}, ["local:7/a.raw, which belongs to guest 7"], False),
        ({"mapped-resource-info": {"usb0": {}, "hostpci0": {"live-migration": 1}}}, ["usb0"], False),
        ({"not_allowed_nodes": {"pve2": {"unavailable_storages": ["fast"]}}}, ["fast"], False),
        (bar_pve2("vm:101", "resource-affinity"), [], True),
        (bar_pve2("vm:102", "resource-affinity"), [], False),  # a stopped guest bars no node
        ({"dependent-ha-resources": ["vm:102"]}, [], True),  # it inherits the rule of that one
    ],
)
def test_proxmox_ve_is_asked_whether_a_guest_can_migrate(node, answer, obstacles, barred):
    manager(node, vm100={"node": "pve1"}, vm101={"node": "pve2"}, vm102={"node": "pve2", "state": "stopped"})
    node.file("etc/pve/ha/rules.cfg", "node-affinity: home\n\tnodes pve1\n\tresources vm:102\n\tstrict 1\n")
    node.tool("pvesh", f"echo '{json.dumps(answer)}'")
    report = node.salt["ha_manager.at_reboot"](preconditions=True)
    assert (report["obstacles"].get("vm:100", []), bool(report["barred"])) == (obstacles, barred)
    assert node.calls("pvesh") == ["pvesh get /nodes/pve1/qemu/100/migrate --output-format json"]


@pytest.mark.parametrize(
    "service, error, obstacles, unchecked",
    [
        ("vm100", "VM is locked (backup)", {"vm:100": ["lock (backup)"]}, []),
        ("ct100", "CT is locked (snapshot)", {"ct:100": ["lock (snapshot)"]}, []),
        ("vm100", "cluster not ready - no quorum?", {}, ["vm:100"]),
        ("ct100", "No 'get' handler defined for '/nodes/pve1/lxc/100/migrate'", {}, []),  # Proxmox VE 8
    ],
)
def test_an_error_of_proxmox_ve_is_an_obstacle_or_no_answer(node, service, error, obstacles, unchecked):
    manager(node, **{service: {"node": "pve1"}})
    node.file("etc/pve/nodes/pve1/lxc/100.conf", "rootfs: local:100/disk.raw\n")
    node.tool("pvesh", f'echo "{error}" >&2; exit 255')
    report = node.salt["ha_manager.at_reboot"](preconditions=True)
    assert (report["obstacles"], report["unchecked"]) == (obstacles, unchecked)


@pytest.mark.parametrize(
    "replicas, replicate, is_obstacle, is_barred",
    [
        ([], 1, True, False),
        (["pve2"], 1, False, True),
        (["pve2", "pve3"], 1, False, False),
        (["pve2"], 0, True, False),
    ],
)
def test_a_local_disk_with_a_snapshot_migrates_only_to_its_replica(
    node, replicas, replicate, is_obstacle, is_barred
):
    manager(node, states={"pve3": "online"}, vm100={"node": "pve1"})
    jobs = [f"local: 100-{number}\n\ttarget {name}\n" for number, name in enumerate(replicas)]
    node.file("etc/pve/replication.cfg", "\n".join([*jobs, "local: 1000-0\n\ttarget pve3\n"]))
    disk = {"volid": "zfs:vm-100-disk-0", "replicate": replicate, "referenced_in_snapshot": {"before": 1}}
    node.tool("pvesh", f"echo '{json.dumps({'local_disks': [disk]})}'")
    report = node.salt["ha_manager.at_reboot"](preconditions=True)
    assert report["obstacles"] == (
        {"vm:100": ["snapshot before of zfs:vm-100-disk-0"]} if is_obstacle else {}
    )
    assert bool(report["barred"]) == is_barred


STORAGES = """\
zfspool: zfs
\tpool tank

lvmthin: thin
\tthinpool data

zfspool: fast
\tnodes pve1,pve3

rbd: ceph
\tpool rbd
"""


@pytest.mark.parametrize(
    "config, obstacles",
    [
        ("mp0: /srv/data,mp=/data", ["mp0 (/srv/data)"]),
        ("mp1: mp=/data,volume=/dev/sdb", ["mp1 (/dev/sdb)"]),
        ("mp0: /mnt/nas,mp=/data,shared=1", []),
        ("mp0: thin:vm-100-disk-1,mp=/data", []),
        ("unused0: fast:subvol-100-disk-1", ["storage fast (not on pve2)"]),
        (f"mp0: {CLONE},mp=/data", [f"the linked clone {CLONE}"]),
        ("mp0: ceph:base-900-disk-0/vm-100-disk-0,mp=/data", []),
        ("lock: backup", ["lock (backup)"]),
        ("[old]\nrootfs: thin:vm-100-disk-0", ["snapshot old of thin:vm-100-disk-0"]),
        ("[old]\nrootfs: zfs:subvol-100-disk-0\nmp0: /srv,mp=/srv\nmp1: ceph:vm-100-disk-1,mp=/a", []),
        ("[pve:pending]\nmp0: thin:8,mp=/data", []),
    ],
)
def test_the_mounts_of_a_container_are_read_because_proxmox_ve_does_not_report_them(node, config, obstacles):
    manager(node, states={"pve3": "online"}, ct100={"node": "pve1"})
    node.file("etc/pve/storage.cfg", STORAGES)
    node.file("etc/pve/nodes/pve1/lxc/100.conf", f"rootfs: zfs:subvol-100-disk-0,size=8G\n{config}\n")
    node.tool("pvesh", """echo '{"allowed-nodes":["pve2","pve3"],"not-allowed-nodes":{},"running":1}'""")
    report = node.salt["ha_manager.at_reboot"](preconditions=True)
    assert (report["obstacles"].get("ct:100", []), report["unchecked"]) == (obstacles, [])


def test_a_service_in_the_state_error_is_reported(node):
    manager(node, vm100={"node": "pve1", "state": "error"}, vm101={"node": "pve2", "state": "error"})
    assert node.salt["ha_manager.at_reboot"]()["failed"] == ["vm:100"]


def test_the_cause_of_a_failed_migration_comes_from_the_log_of_its_task(node):
    cause = "can't migrate local disk 'local:iso/a.iso': local cdrom image"
    lines = ["starting migration of VM 100", f"2025-11-18 10:00:00 {cause}", "ERROR: migration aborted"]
    (node.path / "log").write_text(json.dumps([{"t": line} for line in lines]))
    (node.path / "tasks").write_text(json.dumps([{"upid": "UPID:pve1:1", "status": "migration aborted"}]))
    node.tool("pvesh", 'cat "$WORLD/${2##*/}"')
    assert node.salt["ha_manager.migration_error"]("vm:100") == {"cause": cause}
    (node.path / "tasks").write_text("[]")
    assert node.salt["ha_manager.migration_error"]("vm:100") == {"cause": ""}
    with pytest.raises(SaltInvocationError, match="vm:ID, ct:ID"):
        node.salt["ha_manager.migration_error"]("100")
