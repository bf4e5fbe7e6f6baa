"""Reboots in turn: in which order what is done, where they stop, and how the same command goes on."""

import pytest
from pve_corosync import api, commands
from pve_corosync.members import reboot as reboots
from pve_corosync.messages import format_message
from pve_corosync.run.request import Request

from tests.support.simulated_cluster import ARMED, cluster, pillar
from tests.support.simulation import fresh

THREE = ("pve1", "pve2", "pve3")
VZDUMP = ["UPID:pve2:1:vzdump:100:root@pam:"]


@pytest.fixture
def ports():
    return cluster("nominal", dead=(), nodes=THREE)


def reboot(ports, *nodes, force=(), test=False, names=THREE, maintenance=False):
    request = Request(pillar(names), force=force)
    nodes = reboots.chosen(request, nodes)
    return reboots.reboot(request, ports, *nodes, patience=900, maintenance=maintenance, test=test)


def rebooted(ports):
    return [name for function, (name, *_), _kwarg in ports.calls if function == "corosync.reboot_node"]


def begun(node, boot="a"):
    """What the journal has of a reboot that was interrupted."""
    return {"event": "reboot begins", "node": node, "boot": boot, "time": 0.0}


def when_it_is_away(ports, fault):
    """Have a fault begin with the reboot."""
    note = ports.note

    def noted(event, tag="run", **data):
        note(event, tag, **data)
        if event == "reboot begins":
            fault()

    ports.note = noted


def test_nodes_are_rebooted_in_the_order_given_each_whole_before_the_next(ports):
    report = reboot(ports, "pve2", "pve1")
    assert (report["result"], report["retcode"]) == ("done", 0), report
    assert rebooted(ports) == ["pve2", "pve1"]
    assert [row["text"] for row in report["done"]][:5] == [
        format_message("reboot", node="pve2"),
        format_message("reboot/started", node="pve2"),
        format_message("reboot/member", node="pve2"),
        format_message("reboot/in-service", node="pve2"),
        format_message("reboot/checks", node="pve2"),
    ]


def test_it_stops_at_the_first_node_that_is_not_ready(ports):
    ports.tasks["pve2"] = VZDUMP
    report = reboot(ports, "pve1", "pve2", "pve3")
    assert (report["result"], report["retcode"], rebooted(ports)) == ("refused", 1, ["pve1"])
    assert [item["code"] for item in report["findings"]] == ["reboot-busy"] and "pve1" in report["summary"]
    assert reboot(ports, "pve2")["result"] == "refused"
    assert reboot(ports, "pve2", force=["reboot-busy"])["result"] == "done"


def test_a_test_shows_the_gate_for_all_nodes_and_does_nothing(ports):
    ports.tasks["pve2"] = VZDUMP
    report = reboot(ports, "pve1", "pve2", test=True)
    assert {name: row["ready"] for name, row in report["nodes"].items()} == {"pve1": True, "pve2": False}
    assert (report["retcode"], rebooted(ports)) == (1, [])
    assert reboot(ports, "pve1", "pve3", test=True)["result"] == "test"


def test_a_node_that_does_not_come_back_ends_it(ports):
    ports.boots_for = 1e6
    report = reboot(ports, "pve1", "pve2")
    assert (report["result"], rebooted(ports)) == ("failed", ["pve1"])
    (item,) = report["findings"]
    assert item["code"] == "reboot-failed"
    assert format_message("reboot/away", node="pve1", minutes=15.0) in item["text"]
    assert "corosync.reboot pve1,pve2" in item["remedy"]


def test_the_command_to_repeat_has_all_arguments_on_the_screen_and_in_the_journal(ports):
    typed = "salt-run corosync.reboot pve1 maintenance=True force=reboot-quorum"
    ports.boots_for = 1e6
    with commands.for_cluster(None, line=typed):
        report = reboot(with_ha(ports), "pve1", force=["reboot-quorum"], maintenance=True)
    for item in (report["findings"][0], ports.notes[-1]["findings"][0]):
        assert (item["code"], item["remedy"]) == ("reboot-failed", f"correct it, then repeat: {typed}")


def test_the_same_command_goes_on_where_it_was_interrupted(ports):
    """pve1 was rebooted, pve2 is on its way."""
    ports.earlier = [begun("pve1"), begun("pve2")]
    for name in ("pve1", "pve2"):
        ports.sim.daemons[name].boot = "b"
    ports.sim.harm("pve2", "it is off")
    ports.away["pve2"] = 400.0  # longer than pve1 would be given to have all its links
    report = reboot(ports, "pve1", "pve2", "pve3")
    assert (report["result"], rebooted(ports)) == ("done", ["pve3"])
    ports.earlier = [begun("pve1", boot="b")]
    assert reboot(ports, "pve1")["result"] == "done"
    assert rebooted(ports) == ["pve3", "pve1"], "it had only been asked to"


def test_a_node_that_was_rebooted_since_by_someone_else_is_rebooted(ports):
    """The interrupted run has seen pve1 in the boot b; of pve2 it has seen nothing."""
    back = {"event": "rebooted", "node": "pve1", "boot": "b", "time": 60.0}
    ports.earlier = [begun("pve1"), back, begun("pve2")]
    ports.sim.daemons["pve1"].boot = "b"
    ports.sim.daemons["pve2"].boot = "b"
    ports.sim.daemons["pve2"].booted = 5000.0
    report = reboot(ports, "pve1", "pve2")
    assert (report["result"], rebooted(ports)) == ("done", ["pve2"])
    assert format_message("rebooted/earlier", summary="", nodes=["pve1"]) in report["summary"]
    ports.sim.daemons["pve1"].boot = "c"
    ports.calls.clear()
    reboot(ports, "pve1", "pve2")
    assert "pve1" in rebooted(ports)


@pytest.mark.parametrize(
    "why, text, seconds",
    [
        ("Access denied", format_message("reboot/refused", node="pve1", why="Access denied"), 10),
        ("", format_message("reboot/not-begun", node="pve1", seconds=60), 70),
    ],
    ids=["systemd refuses it", "it is swallowed"],
)
def test_a_reboot_that_does_not_begin_is_reported_soon(ports, why, text, seconds):
    ports.returns["systemctl reboot", "pve1"] = why
    report = reboot(ports, "pve1", "pve2")
    assert (report["result"], report["findings"][0]["text"]) == ("failed", text)
    assert ports.clock < seconds


def test_a_node_without_its_network_is_not_back_though_another_one_is_off():
    """The same items of the checklist failed before, for pve5."""
    nodes = [f"pve{number}" for number in range(1, 6)]
    ports = cluster("nominal", dead=(), nodes=nodes)
    ports.sim.harm("pve5", "it is off")
    when_it_is_away(ports, lambda: ports.sim.gone.update({("vrack", "pve2"), ("public", "pve2")}))
    report = reboots.reboot(Request(pillar(nodes), skip=["pve5"]), ports, "pve2", patience=900)
    assert report["result"] == "failed" and "pve2" in report["findings"][0]["text"], report


def test_a_network_that_dies_meanwhile_ends_it_with_the_failover():
    for moment in (lambda ports: None, lambda ports: setattr(ports, "boots_for", 600.0)):
        ports = cluster("nominal", dead=(), nodes=THREE)
        moment(ports)
        when_it_is_away(ports, lambda ports=ports: ports.sim.dead.add("vrack"))
        report = reboot(ports, "pve2")
        assert report["result"] == "failed" and ports.clock < 120, ports.clock
        assert report["findings"][0]["command"].startswith("salt-run corosync.failover"), report["findings"]


def test_the_machine_of_the_master_is_refused_before_anything_is_done(ports):
    ports.sim.daemons["pve3"].boot = ports.boot
    report = reboot(ports, "pve1", "pve3")
    assert (report["result"], rebooted(ports)) == ("refused", [])
    assert [item["code"] for item in report["findings"]] == ["reboot-master"]


def test_replication_that_failed_while_the_node_was_away_is_made_up_for(ports):
    job = {"enabled": True, "target": "pve2", "state": "cannot connect", "fail_count": 1, "last_sync": "x"}
    ports.jobs = {"pve1": {"100-0": job}}
    assert reboot(ports, "pve2")["result"] == "done"
    assert ("pvesr.run", ["pve1"]) in [call[:2] for call in ports.calls]


def test_what_ha_moves_back_is_waited_for(ports):
    when_it_is_away(ports, lambda: ports.unsettled.update(pve1={"vm:100": "on pve2"}))
    report = reboot(ports, "pve1")
    assert report["result"] == "failed" and "vm:100 on pve2" in report["findings"][0]["text"]


def test_what_was_wrong_before_does_not_stop_it(ports):
    job = {"enabled": True, "target": "pve3", "state": "no such volume", "fail_count": 9, "last_sync": "x"}
    ports.jobs = {"pve2": {"100-0": job}}
    report = reboot(ports, "pve1")
    assert report["result"] == "done" and "replication" in report["summary"]
    ports.called = ports.clock + 20.0
    assert reboot(ports, "pve1")["result"] == "failed"
    ports.earlier, ports.called = ports.notes, 1e9
    report = reboot(ports, "pve1")
    assert report["result"] == "done" and "replication" in report["summary"], "nor the same command again"


def test_what_the_reboot_has_healed_does_not_count_as_failed(ports):
    job = {"enabled": True, "target": "pve3", "state": "no such volume", "fail_count": 9, "last_sync": "x"}
    ports.jobs = {"pve2": {"100-0": job}}
    when_it_is_away(ports, lambda: ports.jobs.clear())
    assert reboot(ports, "pve1")["summary"] == format_message("rebooted", nodes=["pve1"])


@pytest.mark.parametrize("facts", [None, fresh("pve4", 4)])
def test_a_node_that_has_not_joined_yet_is_not_waited_for(ports, facts):
    """Nor does it count as wrong before the reboot: a link that stays down would pass then, too."""
    ports.sim.planned = {"pve4": facts}
    report = reboots.reboot(Request(pillar((*THREE, "pve4"))), ports, "pve2", patience=900)
    assert (report["result"], report["summary"]) == ("done", format_message("rebooted", nodes=["pve2"]))


def test_an_operators_command_goes_first(ports):
    ports.called = 20.0
    report = reboot(ports, "pve1", "pve2")
    assert (report["result"], rebooted(ports)) == ("failed", ["pve1"])
    assert format_message("gives-way") in report["findings"][0]["text"]


@pytest.mark.parametrize("nodes, force", [(["pve9"], []), ([], []), (["pve1"], ["reboot-fence"])])
def test_bad_input_is_refused_before_anything_is_asked(ports, nodes, force):
    with pytest.raises(api.RunError):
        reboot(ports, *nodes, force=force)
    assert ports.calls == []


HA = ("ha_manager.maintenance", "ha_manager.disarm", "corosync.reboot_node", "ha_manager.arm")


def test_a_loss_of_quorum_that_was_accepted_is_no_outage():
    """One of two nodes: without it, the other one has no quorum for some minutes."""
    ports = cluster("nominal", dead=(), nodes=THREE[:2])
    assert reboot(ports, "pve2", names=THREE[:2], force=["reboot-quorum"])["result"] == "done"


def with_ha(ports):
    ports.ha = {name: ARMED for name in ports.sim.daemons}
    for daemon in ports.sim.daemons.values():
        daemon.ha = {"configured": True}
    return ports


def of_ha(ports):
    """What was done about HA around the reboot, in its order; the mode with its new value."""
    return [call.get("enable", function) for function, _, call in ports.calls if function in HA]


def test_ha_moves_its_guests_away_first_and_back_afterwards(ports):
    report = reboot(with_ha(ports), "pve1", "pve2", maintenance=True)
    assert (report["result"], report["retcode"]) == ("done", 0), report
    assert of_ha(ports) == [True, "corosync.reboot_node", False] * 2
    assert ports.kept_free == set()


def test_a_cluster_without_ha_has_nothing_to_move(ports):
    assert reboot(ports, "pve1", maintenance=True)["result"] == "done"
    assert of_ha(ports) == ["corosync.reboot_node"]


def test_ha_is_disarmed_after_its_guests_have_left_if_the_other_node_loses_quorum():
    """In any other order the guests are killed with their node, or never leave it."""
    ports = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    how = {"names": THREE[:2], "force": ["reboot-quorum"]}
    report = reboot(ports, "pve2", maintenance=True, **how)
    assert report["result"] == "done", report
    order = [True, "ha_manager.disarm", "corosync.reboot_node", "ha_manager.arm", False]
    assert of_ha(ports) == order and ports.undo == {}


def test_ha_that_cannot_be_disarmed_is_left_to_the_run():
    """Proxmox VE 8, or an upgrade that one node still has to get: the run stops HA's services instead."""
    ports = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    for daemon in ports.sim.daemons.values():
        daemon.ha = {"configured": True, "armed": True}

    def ready():
        return reboots.ask(Request(pillar(THREE[:2])), ports, ports.gather()[0], ["pve2"])["nodes"]["pve2"]

    assert "salt pve1 ha_manager.disarm" in ready()["by_hand"]
    ports.ha["pve1"] = ARMED | {"disarm_supported": False}
    assert "disarm" not in str(ready())
    (remedy,) = [row["remedy"] for row in ready()["checks"] if row["what"] == "HA"]
    assert remedy.endswith("salt-run corosync.reboot pve2 maintenance=True force=reboot-quorum")
    report = reboot(ports, "pve2", names=THREE[:2], force=["reboot-quorum"], maintenance=True)
    assert report["result"] == "done", report
    does = list(dict.fromkeys(what for what, _node in ports.ha_done))
    assert does == ["stop_lrm", "stop_crm", "start_crm", "start_lrm"] and ports.kept_free == set()


def test_what_came_in_the_way_while_guests_left_stops_it_and_the_maintenance_is_named(ports):
    with_ha(ports)
    change = ports.ha_manager_maintenance

    def changed(name, **call):
        ports.tasks["pve1"] = VZDUMP
        return change(name, **call)

    ports.ha_manager_maintenance = changed
    report = reboot(ports, "pve1", maintenance=True)
    assert (report["result"], rebooted(ports)) == ("refused", [])
    assert {item["code"] for item in report["findings"]} == {"reboot-busy", "reboot-maintenance"}


def test_the_maintenance_is_named_wherever_the_run_stops(ports):
    with_ha(ports).returns["systemctl reboot", "pve1"] = "Access denied"
    report = reboot(ports, "pve1", maintenance=True)
    assert [item["code"] for item in report["findings"]] == ["reboot-failed", "reboot-maintenance"]


def test_a_node_that_has_not_joined_yet_is_asked_nothing_about_ha():
    ports = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    ports.sim.planned = {"pve4": None}
    request = Request(pillar((*THREE[:2], "pve4")), force=["reboot-quorum"])
    report = reboots.reboot(request, ports, "pve2", patience=900, maintenance=True)
    assert report["result"] == "done" and "ha_manager.arm" in of_ha(ports), report


def test_a_guest_that_ha_cannot_move_prevents_the_reboot(ports):
    with_ha(ports).stay = {"pve1"}
    report = reboot(ports, "pve1", maintenance=True)
    assert (report["result"], rebooted(ports)) == ("failed", [])
    codes = {item["code"]: item for item in report["findings"]}
    assert "vm:100 (started)" in codes["reboot-failed"]["text"]
    assert "ha_manager.maintenance pve1 enable=False" in codes["reboot-maintenance"]["remedy"]


def test_interrupted_while_ha_is_disarmed_the_same_command_arms_it():
    ports = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    how = {"names": THREE[:2], "force": ["reboot-quorum"], "maintenance": True}
    ports.boots_for, ports.called = 300.0, 60.0
    report = reboot(ports, "pve2", **how)
    assert report["result"] == "failed" and of_ha(ports)[-1] == "corosync.reboot_node"
    assert "ha-left-released" in [item["code"] for item in report["findings"]]
    ports.called, ports.earlier = 1e9, ports.notes
    report = reboot(ports, "pve2", **how)
    assert report["result"] == "done", report
    assert of_ha(ports)[-2:] == ["ha_manager.arm", False] and rebooted(ports) == ["pve2"]


def test_at_the_end_the_command_that_arms_ha_is_named(ports):
    """It was disarmed before: no failed check, but something to do."""
    for daemon in ports.sim.daemons.values():
        daemon.ha = {"disarm": {"mode": "freeze", "state": "disarmed"}}
    report = reboot(ports, "pve1")
    words = {
        "summary": format_message("rebooted/only", nodes=["pve1"]),
        "command": "salt pve1 ha_manager.arm",
    }
    assert report["summary"] == format_message("rebooted/disarmed", **words)
