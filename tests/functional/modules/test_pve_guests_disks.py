"""Guests that have lost their disks with their node: what the node finds, and what the master makes of it."""

import json
import time

import pytest
from pve_corosync.diagnosis import verdict
from pve_corosync.messages import MESSAGES
from pve_corosync.node import files
from pve_corosync.run.checks import verify_layout
from pve_corosync.run.guest_disks import add_missing_disks
from pve_corosync.tools import storage, zfs
from pve_corosync.verification.guest_disks import check_guest_disks
from salt.exceptions import CommandExecutionError

from tests.support.fakes._pve_world import World
from tests.support.simulator.guest_cluster import GuestCluster
from tests.support.simulator.joining_cluster import Joining, rebuild

pytestmark = pytest.mark.slow

STORAGES = "zfspool: tank\n\tpool rpool/data\n\nlvmthin: thin\n\tvgname pve\n\nnfs: nas\n\tserver 192.0.2.9\n"
FIRST, SECOND = DISKS = ["tank:vm-200-disk-0", "tank:vm-200-disk-1"]
GUESTS = {
    "qemu-server/200": f"scsi0: {FIRST},size=1G\nefidisk0: efitype=4m,file={SECOND}\n",
    "qemu-server/201": (
        "scsi0: tank:base-9-disk-0/vm-201-disk-0\nscsi1: nas:201/vm-201-disk-0.raw\n"
        "scsi2: /dev/disk/by-path/pci-0:1\nide2: tank:vm-201-cloudinit,media=cdrom\n"
        "unused0: tank:vm-201-disk-1\n\n[old]\nscsi3: tank:vm-201-disk-2\n"
    ),
    "lxc/202": "rootfs: thin:vm-202-disk-0,size=1G\nmp0: /srv,mp=/srv\n",
}
LOST = {"folder": "qemu-server", "disks": DISKS, "missing": DISKS, "unreadable": []}
PVESR = """
case "$1" in
    list) echo "JobID Target Schedule Rate Enabled"; echo "200-0 local/pve2 */15 - yes" ;;
    status) echo "JobID Enabled Target LastSync NextSync Duration FailCount State"
            echo "200-0 Yes local/pve2 - pending - 0 OK" ;;
esac
"""
ZFS = """
case "$*" in
    "list -H -t snapshot -o name") awk '$1 ~ /@/ {print $1}' TABLE ;;
    "list -H -p -o name,written,inconsistent,clones") awk '$1 !~ /@/' TABLE ;;
    *) shift 5; printf '%s\\t\\n' "$@" | grep -Ff - TABLE ;;
esac
"""
BASE = "vm-200-disk-0@__replicate_200-0_1700000000__"


def format_row(name, written=0, inconsistent=0, clones="-"):
    return f"rpool/data/{name}\t{written}\t{inconsistent}\t{clones}\n"


def set_rows(world, *rows):
    world.file("zfs-table", "".join(["rpool/data\t0\t0\t-\n", *rows]))
    world.tool("zfs", ZFS.replace("TABLE", str(world.root / "zfs-table")))


def set_datasets(world, *names):
    set_rows(world, *map(format_row, names))


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    world.mount()
    world.file("etc/pve/storage.cfg", STORAGES)
    ids = {}
    for path, text in GUESTS.items():
        world.file(f"etc/pve/nodes/{files.host()}/{path}.conf", text)
        ids[path[-3:]] = {"node": files.host(), "type": "lxc" if "lxc" in path else "qemu"}
    world.file("etc/pve/.vmlist", json.dumps({"ids": ids}))
    peers = {"pve2": {"id": 2, "online": 1, "ip": "192.0.2.2"}}
    world.file("etc/pve/.members", json.dumps({"nodename": "pve1", "version": 1, "nodelist": peers}))
    set_datasets(world, "vm-201-disk-0")
    world.tool("lvs", "echo '  Volume group \"pve\" not found' >&2; exit 5")
    world.file("etc/pve/replication.cfg", "local: 200-0\n\ttarget pve2\n")
    world.tool("pvesr", PVESR)
    world.tool("ssh", "echo 192.0.2.1 51000 192.0.2.2 22")
    return world


def test_only_local_disks_that_a_guest_needs_are_missed(node):
    missing = node.salt["pve_guests.missing_disks"]()
    assert [*missing] == ["200", "202"] and missing["200"] == LOST
    assert missing["202"]["unreadable"] == ["thin"]


def test_no_job_is_started_until_the_disks_are_back(node):
    node.salt["pve_guests.missing_disks"]()
    done = node.salt["pvesr.run_all"]()
    assert done["ok"] and [*done["skipped"]] == ["200-0"]
    assert not node.salt["pvesr.run"]("200-0", check=False)["ok"]
    assert node.calls("pvesr run") == []
    set_datasets(node, "vm-200-disk-0", "vm-200-disk-1", "vm-201-disk-0")
    node.tool("lvs", "echo '  vm-202-disk-0'")
    assert node.salt["pvesr.run"]("200-0")["ok"]
    listings = node.calls("zfs")
    assert node.salt["pvesr.run"]("200-0")["ok"] and node.calls("zfs") == listings


def test_a_pool_that_hangs_is_not_empty(node):
    node.tool("zfs", "echo 'pool I/O is currently suspended' >&2; exit 1")
    assert node.salt["pve_guests.missing_disks"]()["200"] == LOST | {"unreadable": ["tank"]}


def test_the_age_of_a_replica_is_that_of_its_newest_snapshot():
    snapshots = [
        f"{pool}/vm-200-disk-0@__replicate_200-0_{int(time.time()) - hours * 3600}__"
        for pool, hours in (("rpool/data", 2), ("rpool/data", 5), ("backup", 1))
    ]
    snapshots.append("rpool/data/vm-200-disk-1@manual")
    times = zfs.parse_sync_times(
        "\n".join(snapshots), {FIRST.partition(":")[0]: {"type": "zfspool", "place": "rpool/data"}}
    )
    assert {disk: (time.time() - synced) // 3600 for disk, synced in times.items()} == {FIRST: 2}


def test_a_question_about_some_guests_raises_no_doubt_about_the_others(node):
    assert node.salt["pve_guests.missing_disks"](guests=["200", "201"]) == {"200": LOST}
    assert not list(node.root.rglob("disks-in-doubt"))


def test_a_node_finds_its_volumes_without_the_clusters_storages(node):
    node.file("etc/pve/storage.cfg", f"{STORAGES}\nzfspool: gone\n\tpool gone\n\ndir: local\n\tpath /vz\n")
    node.file(
        f"etc/pve/nodes/{files.host()}/lxc/202.conf", "rootfs: thin:a\nmp0: gone:b\nmp1: local:202/c.raw\n"
    )
    pools = node.salt["pve_guests.describe"](node=files.host())["pools"]
    node.file("etc/pve/storage.cfg", "")
    node.file("vz/images/202/c.raw", "")
    set_rows(node, format_row("vm-200-disk-0", 512), format_row(BASE), format_row("deeper/vm-200-disk-1"))
    node.tool("lvs", "echo '  a'")
    plain = {"synced": None, "is_written": False}
    assert node.salt["pve_guests.volumes"](pools) == {
        "tank": {FIRST: {"synced": 1700000000, "is_written": True}},
        "gone": None,
        "thin": {"thin:a": plain},
        "local": {"local:202/c.raw": plain},
    }
    node.tool("zfs", "echo 'pool I/O is currently suspended' >&2; exit 1")
    with pytest.raises(CommandExecutionError):
        node.salt["pve_guests.volumes"](pools)


def list_volumes(node, section):
    pools = storage.parse_pools(section)
    (volumes,) = node.salt["pve_guests.volumes"](pools).values()
    return volumes and [*volumes]


@pytest.mark.parametrize("option", ["", " 1", " yes", " /mnt"])
def test_a_folder_counts_only_while_its_file_system_is_mounted(node, option):
    section = f"dir: bulk\n\tpath /mnt/bulk\n\tis_mountpoint{option}\n\tcontent-dirs iso=a,images=disks\n"
    node.file("mnt/bulk/disks/200/vm-200-disk-0.raw", "")
    node.file("proc/mounts", "/dev/sda1 / ext4 rw 0 0\n")
    assert list_volumes(node, section) is None
    node.file("proc/mounts", f"/dev/sdb1 {'/mnt' if '/' in option else '/mnt/bulk'} ext4 rw 0 0\n")
    assert list_volumes(node, section) == ["bulk:200/vm-200-disk-0.raw"]


def test_a_folder_that_cannot_be_listed_is_not_empty(node):
    node.file("mnt/bulk/images/README", "")
    assert list_volumes(node, "dir: bulk\n\tpath /mnt/bulk\n") == {}
    (node.root / "mnt/bulk/images/200").symlink_to("200")  # a loop fails for root too
    assert list_volumes(node, "dir: bulk\n\tpath /mnt/bulk\n") is None


def test_the_volumes_of_other_types(node):
    assert list_volumes(node, "dir: bulk\n\tpath /mnt/bulk\n") is None
    node.file("mnt/bulk/images/200/vm-200-disk-0/disk.raw", "")
    assert list_volumes(node, "btrfs: bulk\n\tpath /mnt/bulk\n") == ["bulk:200/vm-200-disk-0.raw"]
    node.tool("pvesm", "echo \"storage 'odd' does not exist\" >&2; exit 255")
    assert list_volumes(node, "plugin: odd\n") is None
    node.tool("pvesm", "printf '%s Format Type\\n' Volid odd:vm-200-disk-0")
    assert list_volumes(node, "plugin: odd\n") == ["odd:vm-200-disk-0"]


@pytest.mark.parametrize("size", [0, 4096])
def test_a_later_snapshot_does_not_hide_what_was_written_since_the_replication(node, size):
    early = [format_row("vm-200-disk-0"), format_row("vm-200-disk-0@early", 512), format_row(BASE, 512)]
    set_rows(node, *early, format_row("vm-200-disk-0@hourly", size))
    assert read_tank(node) == {FIRST: {"synced": 1700000000, "is_written": bool(size)}}


def read_tank(node):
    return node.salt["pve_guests.volumes"](storage.parse_pools(STORAGES))["tank"]


def test_more_snapshots_than_fit_on_a_command_line(node):
    later = [format_row(f"vm-200-disk-0@{number:0220}", int(number == 9999)) for number in range(10000)]
    set_rows(node, format_row("vm-200-disk-0"), format_row(BASE), *later)
    assert read_tank(node)[FIRST]["is_written"]


def test_a_snapshot_may_vanish_between_two_listings(node):
    complaint = f"echo \"cannot open 'rpool/data/{BASE}': dataset does not exist\" >&2; exit 1"
    set_datasets(node, "vm-200-disk-0", BASE)
    node.tool("zfs", ZFS.replace("TABLE", str(node.root / "zfs-table")).replace("shift 5", complaint))
    assert [*read_tank(node)] == [FIRST]


@pytest.mark.parametrize(
    ("clones", "is_receiving"),
    [("", None), ("rpool/test", None), ("rpool/test,rpool/data/vm-200-disk-0/%recv", True)],
)
@pytest.mark.parametrize("base", [BASE, "vm-200-disk-0@before-upgrade"])
def test_half_an_increment_is_seen_at_its_base_snapshot(node, base, clones, is_receiving):
    set_rows(node, format_row("vm-200-disk-0"), format_row(base, clones=clones))
    assert read_tank(node)[FIRST].get("is_receiving") == is_receiving


def test_half_a_first_copy_is_no_disk(node):
    set_rows(node, format_row("vm-200-disk-0", 4096, inconsistent=1), format_row("vm-200-disk-1"))
    assert [*read_tank(node)] == [SECOND]


def test_pools_that_could_be_imported_are_only_listed(node):
    node.tool(
        "zpool", "printf '   pool: tank\\n     id: 7\\n  state: ONLINE\\n config:\\n\\n\\ttank ONLINE\\n'"
    )
    assert node.salt["pve_guests.importable_pools"]() == ["tank"] and node.calls("zpool") == ["zpool import"]
    node.tool("zpool", "echo 'no pools available to import' >&2; exit 1")
    assert node.salt["pve_guests.importable_pools"]() == []
    node.tool("zpool", "echo 'cannot discover pools: permission denied' >&2; exit 1")
    with pytest.raises(CommandExecutionError):
        node.salt["pve_guests.importable_pools"]()


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ("mp0: /mnt/app,mp=/app,shared=1", ["/mnt/app"]),
        ("mp0: mp=/app,volume=/mnt/app", ["/mnt/app"]),
        ("mp0: nas:120/vm-120-disk-1.raw,mp=/app", []),
        ("dev0: gid=44,path=/dev/dri/card0", ["/dev/dri/card0"]),
        ("lxc.mount.entry: /dev/net/tun dev/net/tun none bind", ["/dev/net/tun"]),
        ("hookscript: local:snippets/hook.pl", ["local:snippets/hook.pl"]),
        ("lxc.hook.mount: PASSWD=x /usr/local/bin/unlock --key y", ["lxc.hook.mount"]),
        ("lxc.hook.pre-start = /usr/local/bin/unlock;PASSWD=x", ["lxc.hook.pre-start"]),
        ("lxc.mount.entry: //admin:x@nas/app app cifs password=x", ["lxc.mount.entry"]),
        ("lxc.hook.mount: /usr/local/bin/unlock --key y", ["/usr/local/bin/unlock"]),
        ("lxc.mount.entry: /dev/dri dev/dri none bind,optional,create=dir", []),
        ("[old]\nmp0: /mnt/app,mp=/app", []),
    ],
)
def test_the_needs_of_a_guest_are_read_from_its_configuration(node, line, paths):
    config = f"rootfs: nas:120/vm-120-disk-0.raw\nnet0: name=eth0,bridge=vmbr1,tag=5\n{line}\n"
    node.file(f"etc/pve/nodes/{files.host()}/lxc/202.conf", config)
    guest = node.salt["pve_guests.describe"](guest="202")["guests"]["202"]
    assert (guest["host_paths"], guest["bridges"], guest["disks"]) == (paths, ["vmbr1"], [])


@pytest.mark.parametrize("name", ["Vidéos", "déjà", "Årsta", "写真"])
def test_a_path_beyond_ascii_is_found_and_named_as_it_is_written(node, name):
    """The second byte of à and of Å is a blank or a line end, if it is read as a character."""
    node.file(f"tank/{name}/images/202/vm-202-{name}.raw", "x")
    node.file("etc/pve/storage.cfg", f"dir: media\n\tpath /tank/{name}\n\tis_mountpoint yes\n")
    node.file("proc/mounts", f"tank/media /tank/{name} zfs rw 0 0\n")
    config = f"rootfs: media:202/vm-202-{name}.raw\nmp0: /tank/{name},mp=/media\n"
    node.file(f"etc/pve/nodes/{files.host()}/lxc/202.conf", config)
    inventory = node.salt["pve_guests.describe"](guest="202")
    guest = inventory["guests"]["202"]
    assert guest["host_paths"] == [f"/tank/{name}"]
    assert node.salt["pve_guests.check_needs"](guest["host_paths"]) == {f"/tank/{name}": True}
    assert [*node.salt["pve_guests.volumes"](inventory["pools"])["media"]] == guest["disks"]


def test_a_node_reports_which_needs_it_provides(node):
    node.file("srv/app/data", "x")
    (node.root / "srv/bare").mkdir()
    (node.root / "srv/device").symlink_to("/dev/null")
    needs = {"/srv/app": True, "/srv/device": True, "/srv/bare": None, "/srv/gone": False, "pve": False}
    assert node.salt["pve_guests.check_needs"]([*needs]) == needs
    for script, answer in (("echo '  vm-1-disk-0'", True), ("echo 'Global lock failed' >&2; exit 5", None)):
        node.tool("lvs", script)
        assert node.salt["pve_guests.check_needs"](["pve"]) == {"pve": answer}


def test_a_guest_is_taken_only_from_its_node_and_after_ha_has_let_go(node):
    old, new = (f"etc/pve/nodes/{name}/qemu-server/300.conf" for name in ("other", files.host()))
    node.file(old, "lock: backup\n")
    node.file("etc/pve/.vmlist", json.dumps({"ids": {"300": {"node": "other", "type": "qemu"}}}))
    node.file("etc/pve/ha/resources.cfg", "vm: 300\n\tstate disabled\n")
    node.tool("qm", "true")

    def take(source, state):
        node.file("etc/pve/ha/manager_status", json.dumps({"service_status": {"vm:300": {"state": state}}}))
        return node.salt["pve_guests.take"](300, source)

    for source, state in (("other", "request_stop"), ("other", "freeze"), ("third", "stopped")):
        with pytest.raises(CommandExecutionError):
            take(source, state)
    assert take("other", "stopped")
    assert [(node.root / name).exists() for name in (old, new)] == [False, True]
    assert len(node.calls("qm unlock 300")) == 1


def lose_disks(**replicas):
    """Return three nodes. The reinstalled pve2 owns guest 200.

    :param replicas: ``{disk: age}`` of a node, or its error.
    """
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {}, disks=2)
    for name, ages in replicas.items():
        if isinstance(ages, str):
            cluster.returns["pve_guests.volumes", name] = ages
        else:
            rows = {disk: {"synced": cluster.begun - age, "is_written": False} for disk, age in ages.items()}
            cluster.pools[name] = rows
    return cluster


def rebuild_with_warning(backend):
    report = rebuild(backend)
    assert (report["result"], report["retcode"]) == ("rebuilt", 0)
    (item,) = [item for item in report["findings"] if item["code"].startswith("guest-disks")]
    return item


@pytest.mark.parametrize(
    ("on_pve1", "on_pve5", "holder", "age_s", "has_command"),
    [
        ({FIRST: 900, SECOND: 900}, {FIRST: 50, SECOND: 60}, "pve5", 60, True),
        ({FIRST: 900, SECOND: 900}, {FIRST: 60}, "pve1", 900, False),
        ({}, {FIRST: 60}, "pve5", 60, False),
        ({"tank:vm-100-disk-0": 5}, {}, None, None, False),
        ("zfs hangs", {}, None, None, False),
        ("zfs hangs", {FIRST: 86400, SECOND: 86400}, "pve5", 86400, False),
    ],
)
def test_a_rebuild_succeeds_and_names_the_best_replica(on_pve1, on_pve5, holder, age_s, has_command):
    item = rebuild_with_warning(lose_disks(pve1=on_pve1, pve5=on_pve5))
    age_s = age_s and pytest.approx(age_s, abs=30)
    assert item["data"] == {"guest": "200", "node": "pve2", "disks": DISKS, "replica": holder, "age_s": age_s}
    assert ("command" in item) == has_command
    assert "pve1" in item["text"] or on_pve1 != "zfs hangs"
    if has_command:
        assert item["command"] == "salt-run corosync.recover 200"


def test_a_pool_that_may_have_survived_comes_before_the_replica():
    backend = lose_disks(pve1=dict.fromkeys(DISKS, 60))
    backend.pools["pve2"] = None
    item = rebuild_with_warning(backend)
    assert item["data"]["replica"] == "pve1" and "command" not in item


@pytest.mark.parametrize("answer", ["pvesm hangs", {"2 00": LOST}])
def test_a_bad_answer_leaves_the_disks_unknown(answer):
    backend = lose_disks()
    backend.returns["pve_guests.missing_disks", "pve2"] = answer
    assert rebuild_with_warning(backend)["code"] == "guest-disks-unknown"


@pytest.mark.parametrize(
    "sign",
    [
        {"ha": {"status": {"services": {"vm:200": {"node": "pve5", "state": "error"}}}}},
        {"jobs": {"200-0": {"fail_count": 1}}},
    ],
)
def test_a_guest_that_fails_is_checked_on_any_node(sign):
    """HA has recovered it onto pve5, which has no replica and was never reinstalled."""
    backend = GuestCluster()
    backend.add_guest("200", "pve5", {"pve1": 60})
    rebuild(backend)
    cluster = backend.gather()[0]
    cluster = add_missing_disks(backend, cluster.with_nodes(cluster.node("pve5").with_facts(exit=sign)))
    (item,) = check_guest_disks(backend.request.view(cluster))
    assert (item["data"]["node"], item["data"]["replica"]) == ("pve5", "pve1") and item["command"]


def test_every_form_of_the_advice_on_a_replica_warns_against_deleting_the_job():
    forms = [key for key in MESSAGES if key.startswith("guest-disks-missing") and not key.endswith("/none")]
    assert forms and all("{keep}" in MESSAGES[key][0] for key in forms)


def test_verify_fails_but_no_run_does():
    backend = lose_disks()
    rebuild(backend)
    assert [verify_layout(backend.request, backend, ends)["retcode"] for ends in (False, True)] == [1, 0]


@pytest.mark.parametrize(("own", "kind"), [([], "wrong"), (DISKS, "healthy")])
def test_a_cluster_is_healthy_only_once_the_disks_were_seen(own, kind):
    backend = lose_disks(pve2=dict.fromkeys(own, 60))
    rebuild(backend)
    cluster = backend.gather_unlocked()[0]
    assert verdict.of_request(backend.request, cluster)["kind"] == "unverified"
    assert verdict.of_request(backend.request, add_missing_disks(backend, cluster))["kind"] == kind


def test_nodes_without_doubts_are_not_asked():
    backend = Joining("quorum")
    cluster = backend.gather()[0]
    backend.calls.clear()
    assert add_missing_disks(backend, cluster) is cluster and backend.calls == []


@pytest.mark.parametrize("replicated", [DISKS, [SECOND], []])
def test_no_move_is_advised_that_would_overwrite_a_surviving_disk(replicated):
    backend = lose_disks(pve1=dict.fromkeys(replicated, 60))
    backend.pools["pve2"][SECOND] = {"synced": backend.begun - 60, "is_written": True}
    item = rebuild_with_warning(backend)
    assert item["data"]["disks"] == [FIRST] and "corosync.recover" not in str(item)
    assert SECOND in item["text"]


@pytest.mark.parametrize("option", ["disable", "nodes other"])
def test_disks_on_a_disabled_storage_stay_in_doubt(node, option):
    node.file("etc/pve/storage.cfg", f"zfspool: tank\n\tpool rpool/data\n\t{option}\n")
    set_datasets(node, "vm-200-disk-0", "vm-200-disk-1")
    assert node.salt["pve_guests.missing_disks"]()["200"] == LOST | {"unreadable": ["tank"]}
    assert [*node.salt["pvesr.run_all"]()["skipped"]] == ["200-0"]


def test_a_failed_check_is_reported_for_a_node_without_doubts():
    backend = Joining("quorum")
    backend.returns["pve_guests.missing_disks", "pve2"] = "pvesm hangs"
    assert rebuild_with_warning(backend)["code"] == "guest-disks-unknown"
