"""HA's moves after a join or a recovery, and the commands that the screens print against them."""

import pytest

from tests.support.simulator.guest_cluster import STORAGES, GuestCluster
from tests.support.simulator.guest_commands import list_commands, type_all, type_command
from tests.support.simulator.simulation import address

ON_NAS = "rootfs: nas:120/vm-120-disk-0.raw,size=8G\n"


def select(report, code):
    return [item for item in report["findings"] if item["code"] == code]


def prefer(cluster, service, nodes, kind="rule"):
    """Give a service a rule or a group; a ``strict`` or ``restricted`` one allows no other nodes."""
    if kind in ("rule", "strict"):
        text = (
            f"node-affinity: home\n\tresources {service}\n\tnodes {nodes}\n\tstrict {int(kind == 'strict')}\n"
        )
        cluster.texts["ha/rules.cfg"] = text
    else:
        text = f"group: home\n\tnodes {nodes}\n\trestricted {int(kind == 'restricted')}\n"
        cluster.texts["ha/groups.cfg"] = text
        cluster.resources[service]["group"] = "home"


def run_container(more="", disks=0, kind="rule"):
    """Return a cluster in which HA runs container 120 on pve1, and prefers the reinstalled pve2."""
    cluster = GuestCluster()
    cluster.provided["pve1"] |= {"vmbr7", "/mnt/shared/app"}
    cluster.add_guest("120", "pve1", {"pve1": 60}, "lxc", disks, ha="started", more=more)
    prefer(cluster, "ct:120", "pve2", kind)
    return cluster


NEEDS = {
    "a copy of its disk": ("", 1),
    "a mount": (ON_NAS + "mp0: /mnt/shared/app,mp=/app,shared=1\n", 0),
    "a bridge": (ON_NAS + "net0: name=eth0,bridge=vmbr7,type=veth\n", 0),
}


@pytest.mark.parametrize("need", NEEDS)
def test_a_forced_join_interrupts_the_container(need):
    cluster = run_container(*NEEDS[need])
    assert cluster.type("rebuild", force=["rebuild-failback"])["result"] == "rebuilt"
    cluster.wait(30)
    assert cluster.interrupted == {"120"}


@pytest.mark.parametrize("kind", ["rule", "group", "strict", "restricted"])
@pytest.mark.parametrize("need", NEEDS)
def test_the_printed_commands_hold_a_container_until_the_node_is_ready(need, kind):
    cluster = run_container(*NEEDS[need], kind)
    report = cluster.type("rebuild")
    (item,) = select(report, "rebuild-failback")
    assert (report["result"], cluster.effects, item["data"]["guest"]) == ("refused", 0, "120")
    (hold, _), (release, _) = list_commands(item["remedy"])
    assert type_command(cluster, hold) == ""
    assert cluster.type("rebuild")["result"] == "rebuilt"
    cluster.wait(60)
    assert cluster.running == {("120", "pve1")} and not cluster.interrupted
    cluster.provided["pve2"] = cluster.provided["pve1"]
    assert type_command(cluster, release) == ""
    cluster.wait(60)
    assert cluster.running == {("120", "pve2")}


def test_the_disks_are_replicated_before_the_container_is_released():
    cluster = run_container(disks=1)
    cluster.replication["120-0"] = {"target": "pve2", "source": "pve1"}
    cluster.run_scheduler = lambda: None  # the job is not due yet
    (item,) = select(cluster.type("rebuild"), "rebuild-failback")
    hold, *later = list_commands(item["remedy"])
    assert type_command(cluster, *hold) == "" and cluster.type("rebuild")["result"] == "rebuilt"
    assert later[0] == ("pvesr run --id 120-0", "pve1")
    assert [type_command(cluster, *command) for command in later] == ["", ""]
    cluster.wait(60)
    assert cluster.running == {("120", "pve2")} and not cluster.interrupted


@pytest.mark.parametrize(
    ("server", "result"),
    [
        ({"type": "nfs", "servers": [address("public", 99)]}, "refused"),
        ({"type": "rbd", "servers": []}, "refused"),
        ({"type": "nfs", "servers": ["192.0.2.9"]}, "rebuilt"),
    ],
)
def test_a_container_needs_an_address_next_to_its_storage(server, result):
    cluster = run_container(ON_NAS)
    servers = {
        "storages": {"nas": server},
        "ceph": [address("public", 0) + "/24"],
        "arbiter": "",
        "interfaces": {},
    }
    cluster.more_facts["pve1"] = {"servers": servers}
    cluster.sim.gone.add(("public", "pve2"))
    assert cluster.type("rebuild")["result"] == result


@pytest.mark.parametrize(
    "storage", ["dir: nas\n\tpath /mnt/nas\n\tshared 1\n", "nfs: nas\n\tserver 192.0.2.9\n\tnodes pve1\n"]
)
def test_a_shared_storage_that_the_node_does_not_connect_by_itself_holds_the_join(storage):
    cluster = run_container(ON_NAS)
    cluster.texts["storage.cfg"] = storage
    assert cluster.type("rebuild")["result"] == "refused"


@pytest.mark.parametrize("why", ["shared storage", "its replica has survived"])
def test_a_container_that_only_restarts_is_named_and_stops_no_join(why):
    cluster = run_container(ON_NAS + "net0: name=eth0,bridge=vmbr7\n")
    cluster.provided["pve2"].add("vmbr7")
    if why == "its replica has survived":
        cluster.add_guest("120", "pve1", {"pve1": 60, "pve2": 60}, "lxc", ha="started")
    cluster.add_guest("121", "pve2", {}, "lxc", disks=0, more="mp0: /bulk,mp=/bulk\n")
    report = cluster.type("rebuild")
    cluster.wait(30)
    assert report["result"] == "rebuilt" and not select(report, "guest-disks-missing")
    assert [item["severity"] for item in select(report, "rebuild-failback")] == ["warning"]
    assert cluster.running == {("120", "pve2")} and not cluster.interrupted


@pytest.mark.parametrize("cause", ["maintenance", "load"])
def test_a_container_that_moves_without_a_rule_is_held_by_having_ha_ignore_it(cause):
    cluster = run_container(disks=1)
    cluster.texts.clear()
    if cause == "maintenance":
        cluster.status["ct:120"]["maintenance_node"] = "pve2"
    else:
        cluster.texts["datacenter.cfg"] = "crs: ha=dynamic,ha-auto-rebalance=1\n"
    (item,) = select(cluster.type("rebuild"), "rebuild-failback")
    hold = list_commands(item["remedy"])[0][0]
    assert (item["severity"], hold) == ("error", "ha-manager set ct:120 --state ignored")
    assert type_command(cluster, hold) == "" and cluster.type("rebuild")["result"] == "rebuilt"


def test_a_better_node_in_maintenance_does_not_keep_the_container_away():
    cluster = run_container(disks=1)
    prefer(cluster, "ct:120", "pve5:3,pve2:2")
    cluster.texts["ha/manager_status"] = '{"node_status": {"pve5": "maintenance"}}'
    assert cluster.type("rebuild")["result"] == "refused"


def lose_guest(state, is_joined=True):
    """Return a cluster in which VM 200 has lost its disk with pve2, and has a replica on pve1."""
    cluster = GuestCluster()
    cluster.add_guest("200", "pve2", {"pve1": 60}, ha=state)
    if is_joined:
        assert cluster.type("rebuild")["result"] == "rebuilt"
    return cluster


@pytest.mark.parametrize("kind", ["rule", "group", "strict", "restricted"])
@pytest.mark.parametrize("state", ["error", "started"])
@pytest.mark.parametrize(("preferred", "is_joined"), [("pve2", True), ("pve5", True), ("pve5", False)])
def test_the_printed_commands_start_a_guest_that_ha_wants_on_a_node_without_its_pool(
    preferred, is_joined, state, kind
):
    cluster = lose_guest(state, is_joined)
    prefer(cluster, "vm:200", preferred, kind)
    allowed = ",".join(name for name in cluster.numbers if name != preferred)
    cluster.texts["storage.cfg"] = STORAGES.replace("\n\n", f"\n\tnodes {allowed}\n\n", 1)
    report = cluster.type("recover", "200")
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (report["result"], item["code"]) == ("refused", "recover-failback")
    undo = {"rule": "--failback 1", "group": "--nofailback 0"}.get(kind, f"--{kind} 1")
    assert undo in item["remedy"]
    cluster.status["vm:200"]["state"] = "error"  # at the latest while the operator reads the screen
    type_all(cluster, item["remedy"])
    cluster.wait(60)
    assert cluster.running == {("200", "pve1")} and cluster.resources["vm:200"]["state"] == "started"


def test_without_the_printed_commands_the_guest_never_starts():
    cluster = lose_guest("error")
    prefer(cluster, "vm:200", "pve5")
    cluster.absent.add(("pve5", "tank"))
    assert cluster.type("recover", "200")["result"] == "refused"
    assert type_command(cluster, "ha-manager set vm:200 --failback 0")
    assert cluster.type("recover", "200", force=["recover-failback"])["retcode"] and not cluster.running


def test_the_recovery_of_a_disabled_service_names_its_start():
    cluster = lose_guest("error")
    assert type_command(cluster, "ha-manager set vm:200 --state disabled") == ""
    (line,) = cluster.type("recover", "200")["next"]
    type_all(cluster, line)
    cluster.wait(60)
    assert cluster.running == {("200", "pve1")}


def test_one_command_holds_a_container_against_its_rule_and_the_balancer():
    cluster = run_container(disks=1)
    cluster.texts["datacenter.cfg"] = "crs: ha=dynamic,ha-auto-rebalance=1\n"
    (item,) = select(cluster.type("rebuild"), "rebuild-failback")
    assert type_command(cluster, *list_commands(item["remedy"])[0]) == ""
    assert cluster.type("rebuild")["result"] == "rebuilt"


SAN = "lvm: nas\n\tvgname san\n\tshared 1\n"


@pytest.mark.parametrize(
    ("line", "storages", "need"),
    [
        ("dev0: /dev/net/tun\n", STORAGES, "/dev/net/tun"),
        ("hookscript: plain:snippets/a.pl\n", STORAGES, "/mnt/plain/snippets/a.pl"),
        ("", SAN, "san"),
    ],
    ids=["device", "hook script", "shared LVM"],
)
def test_a_join_is_refused_only_for_what_the_node_was_seen_to_lack(line, storages, need):
    cluster = run_container(ON_NAS + line)
    cluster.texts["storage.cfg"] = storages
    assert cluster.type("rebuild", test=True)["result"] == "refused"
    cluster.provided["pve2"].add(need)
    (confirmed,) = select(cluster.type("rebuild", test=True), "rebuild-failback")
    cluster.returns["pve_guests.check_needs", "pve2"] = "'pve_guests.check_needs' is not available."
    (unchecked,) = select(cluster.type("rebuild", test=True), "rebuild-failback")
    assert confirmed["severity"] == unchecked["severity"] == "warning"
    assert confirmed["text"] != unchecked["text"]


@pytest.mark.parametrize(
    ("line", "storages"),
    [("mp0: /mnt/pve/nas/app,mp=/app,shared=1\n", STORAGES), ("", SAN + "\tbase target:nvme-eui.1\n")],
    ids=["mount", "LVM on a base"],
)
def test_what_the_join_provides_is_not_reported_as_missing_before_it(line, storages):
    cluster = run_container(ON_NAS + line)
    cluster.texts["storage.cfg"] = storages
    assert cluster.type("rebuild", test=True)["result"] == "test"


def test_the_balancer_leaves_an_exempt_container_alone():
    cluster = run_container(disks=1)
    cluster.texts = {"datacenter.cfg": "crs: ha=dynamic,ha-auto-rebalance=1\n"}
    cluster.resources["ct:120"]["auto-rebalance"] = 0
    assert not select(cluster.type("rebuild", test=True), "rebuild-failback")


@pytest.mark.parametrize("kind", ["rule", "strict"])
@pytest.mark.parametrize(("avoided", "result"), [("pve5", "done"), ("pve1", "refused")])
def test_a_negative_rule_prefers_the_other_nodes(kind, avoided, result):
    cluster = lose_guest("error", is_joined=False)
    cluster.absent.add(("pve5", "tank"))
    prefer(cluster, "vm:200", avoided, kind)
    cluster.texts["ha/rules.cfg"] += "\taffinity negative\n"
    report = cluster.type("recover", "200")
    assert report["result"] == result
    for item in select(report, "recover-failback"):
        type_all(cluster, item["remedy"])
    cluster.wait(60)
    assert cluster.running == {("200", "pve1")}


@pytest.mark.parametrize(
    ("affinity", "node", "state", "failback", "result"),
    [
        ("negative", "pve1", "started", 0, "refused"),
        ("negative", "pve1", "error", 1, "refused"),
        ("negative", "pve1", "stopped", 1, "done"),
        ("negative", "pve5", "started", 1, "done"),
        ("positive", "pve5", "started", 1, "refused"),
        ("positive", "pve1", "started", 1, "done"),
    ],
)
def test_a_recovery_heeds_the_guests_partner(affinity, node, state, failback, result):
    cluster = lose_guest("error", is_joined=False)
    cluster.absent.add(("pve5", "tank"))
    cluster.resources["vm:200"]["failback"] = failback
    cluster.add_guest("300", node, {}, disks=0, ha=state, state=state.replace("error", "started"))
    cluster.texts["ha/rules.cfg"] = (
        f"resource-affinity: a\n\tresources vm:200,vm:300\n\taffinity {affinity}\n"
    )
    report = cluster.type("recover", "200")
    assert report["result"] == result
    for item in select(report, "recover-failback"):
        type_all(cluster, item["remedy"])
    cluster.wait(60)
    assert ("200", "pve1") in cluster.running and cluster.configs["300"][0] == node


def test_a_join_gives_ha_the_node_to_separate_two_guests():
    cluster = run_container(disks=1)
    cluster.add_guest("300", "pve1", {}, disks=0, ha="started")
    cluster.add_guest("301", "pve5", {}, disks=0, ha="started")
    rule = "resource-affinity: a\n\tresources ct:120,vm:300,vm:301\n\taffinity negative\n"
    cluster.texts["ha/rules.cfg"] = rule
    (item,) = select(cluster.type("rebuild"), "rebuild-failback")
    assert type_command(cluster, *list_commands(item["remedy"])[0]) == ""
    assert cluster.type("rebuild")["result"] == "rebuilt"
    cluster.wait(60)
    assert not cluster.interrupted


def test_no_command_edits_a_rule_that_is_not_understood():
    cluster = lose_guest("error", is_joined=False)
    cluster.absent.add(("pve5", "tank"))
    prefer(cluster, "vm:200", "pve5", "strict")
    rules = cluster.texts["ha/rules.cfg"] = cluster.texts["ha/rules.cfg"] + "\tweekdays sat\n"
    report = cluster.type("recover", "200")
    assert "weekdays" in select(report, "ha-unpredictable")[0]["text"]
    type_all(cluster, select(report, "recover-failback")[0]["remedy"])
    cluster.wait(60)
    assert cluster.running == {("200", "pve1")} and cluster.texts["ha/rules.cfg"] == rules


def test_an_unknown_rule_is_named_and_stops_no_join():
    cluster = run_container(disks=1)
    cluster.texts["ha/rules.cfg"] = "tag-affinity: web\n\ttags web\n"
    report = cluster.type("rebuild", test=True)
    (item,) = select(report, "ha-unpredictable")
    assert report["result"] == "test" and "tag-affinity:web" in item["text"]
    type_all(cluster, item["remedy"])
    assert not select(cluster.type("rebuild", test=True), "ha-unpredictable")


@pytest.mark.parametrize("option", ["ha-rebalance-on-start=1", "ha-power-saving=1"])
def test_a_recovery_names_the_schedulers_options_that_it_cannot_predict(option):
    cluster = lose_guest("error", is_joined=False)
    cluster.texts["datacenter.cfg"] = f"crs: ha=static,{option}\n"
    report = cluster.type("recover", "200", test=True)
    assert report["result"] == "test" and select(report, "ha-unpredictable")
