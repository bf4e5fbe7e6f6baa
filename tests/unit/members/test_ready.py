"""Whether a node may be rebooted: what each fact means for the answer."""

import dataclasses

import pytest
from pve_corosync import commands, render
from pve_corosync.cluster.boot_addresses import BACK, ELSEWHERE, LOST, make_fate
from pve_corosync.cluster.networks import external_servers
from pve_corosync.cluster.response_schemas import checked
from pve_corosync.diagnosis import status
from pve_corosync.members import ready
from pve_corosync.members.ready import RebootFacts
from pve_corosync.members.ready_guests import Stage
from pve_corosync.messages import format_finding, format_message
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.verification import checklist

from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import PUBLIC, VRACK, changed, conf, layout, observed, pillar

WEB, MAIL = (
    {"kind": "vm", "name": "web", "runs": True, "onboot": True},
    {"kind": "ct", "name": "mail", "runs": True, "onboot": False},
)
JOB = {"target": "pve3", "failed": False, "age_s": 240.0, "due": 0}
#: three healthy nodes; of two, the one that stays has one vote of two.
QUIET = {
    "boot": "boot-1",
    "ceph": {"configured": False},
    "guests": {},
    "jobs": {},
    "ha": {"policy": "conditional", "maintenance": False, "services": {}, "states": {}},
    "tasks": [],
    "packages": [],
    "problems": {},
}


def answer(world, own=None, nodes=3, runs=(), name="pve2", **how):
    facts, wrong = checked(QUIET | (own or {}), ready.FACTS_SCHEMA)
    assert not wrong
    cluster = as_cluster(world, layout(nodes=nodes))
    return ready.assess_readiness(cluster, name, RebootFacts.from_dict(facts), runs, **how)


def texts(world):
    return {check.subject: check.text for check in answer(world).checks}


def against(*args, **how):
    return {item["code"]: item for item in answer(*args, **how).find_blockers()}


def with_device(world, votes):
    """Two nodes whose file has a quorum device that gives so many votes."""
    section = "  device {\n    model: net\n    votes: 1\n  }\n"
    for facts in world["nodes"].values():
        text = facts["local"]["text"].replace("quorum {\n", "quorum {\n" + section)
        facts["local"] = facts["cluster_file"] = facts["local"] | {"text": text}
        facts["quorum"] |= {"expected": 3, "total": 2 + votes, "quorum": 2, "qdevice_votes": votes}
    return world


def test_of_three_healthy_nodes_each_may_be_rebooted():
    assert against(observed(3)) == {}


def test_of_two_nodes_the_other_loses_quorum():
    item = against(observed(2), nodes=2)["reboot-quorum"]
    assert item["data"] == {"node": "pve2", "nodes": ["pve1"], "votes": 1, "needed": 2, "away": []}
    assert "corosync.device" in item["remedy"] and item["forceable"]


@pytest.mark.parametrize("votes, code", [(1, set()), (0, {"reboot-quorum"})])
def test_an_arbiter_counts_if_it_votes(votes, code):
    assert set(against(with_device(observed(2), votes), nodes=2)) == code


def test_an_unreachable_node_makes_the_next_reboot_one_too_many():
    world = observed(3)
    del world["nodes"]["pve3"]
    world["silent"] = ["pve3"]
    for facts in world["nodes"].values():
        facts["quorum"] |= {"total": 2, "members": [1, 2]}
    item = against(world)["reboot-quorum"]
    assert item["data"]["away"] == ["pve3"] and "pve3" in item["remedy"]


def test_a_member_that_does_not_answer_forbids_the_reboot():
    """Of two nodes, the other minion is late or stopped: its Corosync is a member all the same."""
    for nodes, codes in ((2, {"reboot-quorum", "reboot-unread"}), (3, {"reboot-unread"})):
        world = observed(nodes)
        del world["nodes"]["pve1"]
        world["silent"] = ["pve1"]
        found = against(world, nodes=nodes)
        assert set(found) == codes
        assert found["reboot-unread"]["data"]["members"] == ["pve1"]
    assert "test.ping" in found["reboot-unread"]["remedy"]


def test_a_node_without_quorum_forbids_no_reboot_of_the_others():
    world = observed(3)
    world["nodes"]["pve3"]["quorum"] |= {"quorate": False, "total": 1, "members": [3]}
    for name in ("pve1", "pve2"):
        world["nodes"][name]["quorum"] |= {"expected": 3, "total": 3, "members": [1, 2]}
    world["nodes"]["pve1"]["quorum"]["votes"] = world["nodes"]["pve2"]["quorum"]["votes"] = {1: 2, 2: 1}
    assert "reboot-quorum" not in against(world), "pve1 has two votes of three"
    assert "reboot-quorum" not in against(world, name="pve3"), "it has none to lose"
    assert "reboot-quorum" in against(world, name="pve1")


@pytest.mark.parametrize("due, variant", [(1, None), (2, "old")])
def test_a_replica_is_compared_with_its_schedule(due, variant):
    found = against(observed(3), {"jobs": {"101-0": JOB | {"age_s": 5 * 86400.0, "due": due}}})
    if variant:
        text = format_message(f"reboot-replication/{variant}", node="pve2", jobs=["101-0"], age="5 days")
        assert found["reboot-replication"]["text"] == text
    else:
        assert found == {}


def test_an_armed_node_that_loses_quorum_resets_itself_and_nobody_can_force_that():
    world = changed(observed(2), "nodes.pve1.ha.armed", True)
    item = against(world, nodes=2)["reboot-fence"]
    assert (item["data"]["nodes"], item["forceable"]) == (["pve1"], False)
    assert "reboot-fence" not in against(changed(observed(3), "nodes.pve1.ha.armed", True))


def test_guests_that_run_are_named_with_what_moves_each():
    own = {"guests": {"101": WEB, "102": MAIL, "103": WEB | {"runs": False}}, "jobs": {"102-0": JOB}}
    item = against(observed(3), own)["reboot-guests"]
    assert item["data"]["guests"] == ["101 web", "102 mail"] and item["data"]["off"] == ["102"]
    assert "qm migrate 101 pve1 --online --with-local-disks" in item["remedy"]
    assert "pct migrate 102 pve3 --restart" in item["remedy"], "it goes where its replica is"


def test_many_guests_are_moved_by_one_command():
    own = {"guests": {str(number): WEB for number in range(100, 130)}}
    assert "/nodes/pve2/migrateall --target pve1" in against(observed(3), own)["reboot-guests"]["remedy"]


def under_ha(count=3, **own):
    """101 runs on pve2 under HA, which is armed: ``(world, what pve2 reports of itself)``."""
    world = observed(count)
    for facts in world["nodes"].values():
        facts["ha"] = {"armed": True, "configured": True, "resources": ["vm:101"]}
    ha = QUIET["ha"] | {"services": {"vm:101": "started"}}
    return world, {"guests": {"101": WEB}, "ha": ha | own}


@pytest.mark.parametrize(
    ("own", "maintenance", "refuses"),
    [
        ({}, False, "reboot-guests"),
        ({}, True, None),
        ({"policy": "migrate"}, False, None),
        # the shutdown waits until its guests have left, however long that takes
        ({"policy": "migrate", "stuck": ["vm:101"]}, False, "reboot-ha"),
        ({"maintenance": True, "stuck": ["vm:101"]}, False, "reboot-ha"),
        ({"stuck": ["vm:101"]}, True, "reboot-ha"),
        ({"stuck": ["vm:101"]}, False, "reboot-guests"),
        # nobody shuts them down
        ({"disarmed": "freeze", "stuck": ["vm:101"]}, False, "reboot-ha"),
        ({"disarmed": "freeze", "policy": "migrate", "stuck": ["vm:101"]}, True, "reboot-ha"),
        ({"disarmed": "ignore"}, False, "reboot-ha"),
        ({"disarmed": "freeze", "services": {}}, False, "reboot-ha"),
    ],
)
def test_the_effect_on_the_guests_of_ha_is_reported(own, maintenance, refuses):
    world, facts = under_ha(**own)
    result = answer(world, facts, maintenance=maintenance)
    assert [item["code"] for item in result.find_blockers()] == ([refuses] if refuses else [])
    left = result.find_blockers(["reboot-guests", "reboot-ha"])
    assert len(left) == (refuses == "reboot-ha"), "a power cut cannot be forced"


@pytest.mark.parametrize(
    "reported, key, blocks_a_run",
    [
        ({"obstacles": {"vm:101": ["hostpci0"]}}, "reboot-unmovable", True),
        ({"obstacles": {"ct:101": ["hostpci0"]}}, "reboot-unmovable/container", True),
        ({"failed": ["vm:101"], "services": {}}, "reboot-ha/error", True),
        ({"barred": ["vm:101"]}, "reboot-unmovable/rules", False),
        ({"maintenance": True}, "reboot-unmovable/maintenance", False),
        ({"unchecked": ["vm:101"]}, "reboot-unread/migration", False),
    ],
)
def test_a_guest_that_may_not_leave_forbids_the_reboot_unless_a_run_sees_it_leave(
    reported, key, blocks_a_run
):
    world, facts = under_ha(policy="migrate", **reported)
    (item,) = answer(world, facts).find_blockers()
    guests = list(reported.get("obstacles", ["vm:101"]))
    assert item["text"] == format_message(key, node="pve2", guests=guests, obstacles=["hostpci0"])
    assert bool(against(world, facts, stage=Stage.BEFORE_EVACUATION)) == blocks_a_run
    assert set(against(world, facts, stage=Stage.AFTER_EVACUATION)) == {"reboot-ha"}


@pytest.mark.parametrize(
    "kind, servers, is_lost",
    [
        ("nfs", [VRACK["pve2"]], True),
        ("cifs", ["pve2.example.org"], True),
        ("nfs", [VRACK["pve3"]], False),
        ("nfs", ["127.0.0.1"], False),
        ("rbd", [VRACK["pve2"], VRACK["pve3"]], False),
        ("rbd", [], False),
        ("pbs", [VRACK["pve2"]], False),
    ],
)
def test_the_server_of_a_storage_of_other_nodes_is_not_ready(kind, servers, is_lost):
    world = observed(3)
    for name in ("pve1", "pve2"):
        storages = {"tank": {"type": kind, "servers": servers}}
        world["nodes"][name]["servers"] = external_servers.describe_servers(name) | {"storages": storages}
    lost = {code: item["data"] for code, item in against(world).items()}
    assert lost == (
        {"reboot-storage": {"node": "pve2", "storage": "tank", "nodes": ["pve1"]}} if is_lost else {}
    )


@pytest.mark.parametrize("unread", ["what HA has on the node", "the resources of HA"])
def test_no_force_reboots_the_guests_of_a_disarmed_ha_though_one_source_is_unread(unread):
    world, facts = under_ha(disarmed="freeze")
    if unread == "the resources of HA":
        world["nodes"]["pve2"]["ha"]["resources"] = None
    else:
        world["nodes"]["pve2"]["ha"]["disarm"] = {"mode": "freeze"}
        facts["ha"] = None
    left = answer(world, facts).find_blockers(["reboot-guests", "reboot-unread"])
    assert [item["code"] for item in left] == ["reboot-ha"]


def test_ha_that_is_in_use_and_not_reported_is_not_known():
    """It may be moving a guest to the node, or reset the other one of two."""
    assert set(against(under_ha()[0], {"ha": None})) == {"reboot-unread"}
    assert against(observed(3), {"ha": None}) == {}, "a cluster without HA"
    found = against(changed(observed(2), "nodes.pve1.ha", None), nodes=2)
    assert found["reboot-unread"]["data"]["members"] == ["pve1"]


def test_unknown_facts_of_a_later_release_are_ignored():
    more = {"new": 1}
    own = {"guests": {"101": WEB | more}, "jobs": {"101-0": JOB | more}, "ha": QUIET["ha"] | more}
    assert set(against(observed(3), own)) == {"reboot-guests"}


def test_a_guest_that_stopped_while_ha_is_disarmed_does_not_count():
    world, facts = under_ha(disarmed="freeze")
    facts["guests"] = {"101": WEB | {"runs": False}}
    assert answer(world, facts).find_blockers() == []


def test_the_commands_around_a_reboot_with_ha_are_in_their_order():
    world, facts = under_ha(count=2)
    result = answer(world, facts, nodes=2)
    assert [*result.manual_steps] == [
        "salt pve1 ha_manager.maintenance pve2",
        "salt pve1 ha_manager.disarm",
        "salt-run corosync.reboot pve2 force=reboot-quorum",
        "salt pve1 ha_manager.arm",
        "salt pve1 ha_manager.maintenance pve2 enable=False",
    ]
    report = {"do": "ready", "cluster": "prod"} | ready.build_report({"pve2": result})
    shown = "\n".join(render.format_report(report))
    assert "  2. salt pve1 ha_manager.disarm\n  3. salt-run" in shown
    assert [*answer(*under_ha()).manual_steps] == [
        "salt pve1 ha_manager.maintenance pve2",
        "salt-run corosync.reboot pve2",
        "salt pve1 ha_manager.maintenance pve2 enable=False",
    ]
    assert set(against(world, facts, nodes=2, maintenance=True)) == {"reboot-quorum"}


@pytest.mark.parametrize("job", [JOB | {"failed": True}, JOB | {"age_s": None}])
def test_an_old_replica_forbids_the_reboot(job):
    assert against(observed(3), {"jobs": {"101-0": JOB, "102-0": job}})["reboot-replication"]["data"][
        "jobs"
    ] == ["102-0"]


def test_a_file_that_breaks_the_next_start_forbids_the_reboot_and_cannot_be_forced():
    world = observed(3)
    facts = world["nodes"]["pve2"]
    text = facts["local"]["text"].replace("config_version: 5", "config_version: 4")
    facts["local"] = facts["local"] | {"text": text, "version": 4}
    item = against(world)["reboot-start"]
    assert not item["forceable"] and "corosync.apply" in item["remedy"]
    assert against(world, name="pve1") == {}


def test_a_link_that_is_down_is_shown_and_is_no_reason():
    vrack, public = ({"addresses": row, "options": {}} for row in (VRACK, PUBLIC))
    world = observed(3, conf({0: vrack, 1: public}, nodes=3))
    assert format_message("ready-links", networks=["vrack"]) in texts(world)["links"]
    for name, facts in world["nodes"].items():
        for peer in facts["links"]:
            facts["links"][peer][0]["connected"] = {name, peer} != {"pve1", "pve3"}
    assert format_message("ready-links-spare", networks=["vrack (pve1-pve3)"]) in texts(world)["links"]
    assert against(world) == {}


def test_a_key_that_no_run_corrects_is_named():
    text = conf(nodes=3).replace("quorum {\n", "system {\n  priority: high\n}\n\nquorum {\n")
    item = against(observed(3, text))["reboot-start"]
    values = item["data"] | {
        "key": "system.priority",
        "in_file": format_message("in-cluster-file", version=6),
    }
    assert item["remedy"] == format_finding("reboot-start", "key", values)[1]


NOT_BACK = {
    "networking is disabled": (
        "next_boot.units.networking",
        "disabled",
        "salt pve2 service.enable networking",
    ),
    "it has no key": ("authkey", None, format_finding("authkey-missing", "", {"node": "pve2"})[1]),
    "another key": ("authkey.sha256", "cd" * 32, format_finding("authkey-differs", "", {"groups": []})[1]),
    "its name leads to the loopback": ("names.pve2", ["127.0.1.1"], "/etc/hosts"),
    "another host name": ("next_boot.name", "debian", "hostnamectl set-hostname pve2"),
    "an address that is gone": (
        "next_boot.addresses",
        {PUBLIC["pve2"]: make_fate(BACK), VRACK["pve2"]: make_fate(LOST, "absent")},
        "/etc/network/interfaces",
    ),
}


@pytest.mark.parametrize("path, value, remedy", NOT_BACK.values(), ids=NOT_BACK)
def test_a_fault_that_keeps_a_node_from_coming_back_is_named(path, value, remedy):
    world = changed(observed(3), f"nodes.pve2.{path}", value)
    item = against(world)["reboot-start"]
    assert remedy in item["remedy"] and item["forceable"] == (path == "next_boot.addresses")
    status_ = status.build_status("prod", parse_pillar(pillar(3)), as_cluster(world), [])
    assert status_["retcode"] == 1, "status says so by day"
    (row,) = checklist.checklist(as_cluster(world, layout(nodes=3)), ["next start"])
    assert not row["ok"] and "pve2: " in row["seen"], "and so does verify"


def test_an_address_from_a_dhcp_server_comes_back():
    leased = dict.fromkeys((PUBLIC["pve2"], VRACK["pve2"]), make_fate(ELSEWHERE))
    world = changed(observed(3), "nodes.pve2.next_boot.addresses", leased)
    assert against(world) == {}


def test_unreported_boot_facts_are_not_known():
    world = observed(3)
    del world["nodes"]["pve2"]["next_boot"]
    item = against(world)["reboot-unread"]
    parts = ["corosync", "pve-cluster", "networking", "/etc/hostname", "/etc/network/interfaces"]
    assert item["text"] == format_message("start-unread", node="pve2", parts=parts) and item["forceable"]
    (row,) = checklist.checklist(as_cluster(world, layout(nodes=3)), ["next start"])
    assert row["ok"], "an earlier release reports none of it"


@pytest.mark.parametrize(
    "own, runs",
    [
        ({}, ["20261222"]),
        ({"incoming": True}, []),
        ({"tasks": ["UPID:pve2:1:vzdump:100:root@pam:"]}, []),
        ({"ha": QUIET["ha"] | {"policy": "migrate", "services": {"vm:101": "migrate"}}}, []),
        ({"ha": QUIET["ha"] | {"unsettled": {"vm:101": "on pve1"}}}, []),  # it is about to come back
    ],
)
def test_a_running_task_forbids_the_reboot(own, runs):
    assert set(against(observed(3), own, runs=runs)) == {"reboot-busy"}


def test_an_upgrade_that_has_stopped_half_way_forbids_the_reboot():
    packages = ["proxmox-kernel"]
    item = against(observed(3), {"packages": packages, "unfinished_packages": packages})["reboot-busy"]
    assert item["data"]["programs"] == packages and "dpkg --configure -a" in item["remedy"]


def test_a_console_that_is_open_is_no_work():
    assert against(observed(3), {"tasks": ["UPID:pve2:00001267:0A:0B:vncproxy:100:root@pam:"]}) == {}


@pytest.mark.parametrize("part", ["guests", "jobs", "tasks", "packages"])
def test_unreadable_facts_do_not_allow_the_reboot(part):
    found = against(observed(3), {part: None, "problems": {part: "qm list: no answer"}})
    assert found["reboot-unread"]["data"]["error"] == "qm list: no answer"


def test_a_node_that_does_not_answer_is_not_ready():
    world = observed(3)
    del world["nodes"]["pve2"]
    world["silent"] = ["pve2"]
    cluster = as_cluster(world, layout(nodes=3))
    assert [item["code"] for item in ready.assess_readiness(cluster, "pve2", None).find_blockers()] == [
        "reboot-silent"
    ]
    for error, helps in (("MemoryError", "restart"), ("'x' is not available.", "sync_all")):
        (item,) = ready.assess_readiness(cluster, "pve2", None, error=error).find_blockers()
        assert helps in item["remedy"]


def test_the_first_to_go_has_the_fewest_guests_and_the_master_goes_last():
    world = observed(3)
    answers = {name: answer(world, name=name) for name in world["nodes"]}
    answers["pve1"] = dataclasses.replace(answers["pve1"], hosts_master=True)
    assert ready.build_report(answers)["first"] == ["pve2", "pve3", "pve1"]


def test_the_details_of_a_node_are_a_command_on_its_cluster():
    """Also where the report is shown by a process that knows nothing of the call."""
    with commands.for_cluster("a"):
        report = ready.build_report(
            {name: answer(observed(2), name=name, nodes=2) for name in ("pve1", "pve2")}
        )
    lines = render.format_report({"do": "ready", "cluster": "prod"} | report)
    assert lines[-1] == "details: salt-run corosync.ready pve1 cluster=a"


def test_a_forced_finding_does_not_count():
    answers = {"pve2": answer(observed(2), nodes=2)}
    assert (ready.build_report(answers)["result"], ready.build_report(answers)["retcode"]) == ("not yet", 1)
    assert ready.build_report(answers, ["reboot-quorum"])["result"] == "ready"


@pytest.mark.parametrize("cause", ["absent", "card", "no-port", "down", "prefix", "refused"])
def test_only_a_lost_address_is_an_alarm(cause):
    world = observed(3)
    own = as_cluster(world).node("pve2").own
    boot = world["nodes"]["pve2"]["next_boot"]
    boot["addresses"] = dict.fromkeys(own, {"fate": "elsewhere", "cause": "", "names": []})
    assert against(world) == {}
    assert status.build_status("prod", parse_pillar(pillar(3)), as_cluster(world), [])["retcode"] == 0
    boot["addresses"] = dict.fromkeys(own, {"fate": "lost", "cause": cause, "names": ["eno7"]})
    item = against(world)["reboot-start"]
    assert item["forceable"] and ("eno7" in item["text"] + item["remedy"]) == (cause != "absent")
    assert status.build_status("prod", parse_pillar(pillar(3)), as_cluster(world), [])["retcode"] == 1


@pytest.mark.parametrize("nodes", [2, 3])
def test_another_key_on_one_node_can_be_forced_on_the_others(nodes):
    world = changed(observed(nodes), "nodes.pve1.authkey.sha256", "cd" * 32)
    items = against(world, nodes=nodes)
    assert "reboot-start" not in items and items["reboot-unread"]["forceable"]
