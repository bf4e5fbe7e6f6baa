"""Reboots in turn: in which order what is done, where they stop, and how the same command goes on."""

import pytest
from pve_corosync import commands
from pve_corosync.api.errors import RunError
from pve_corosync.members import reboot as reboots
from pve_corosync.messages import format_finding, format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.run import Displaced

from tests.support.simulator.simulated_cluster import ARMED, cluster, pillar
from tests.support.simulator.simulation import fresh

pytestmark = pytest.mark.slow

THREE = ("pve1", "pve2", "pve3")
VZDUMP = ["UPID:pve2:1:vzdump:100:root@pam:"]


@pytest.fixture
def backend():
    return cluster("nominal", dead=(), nodes=THREE)


def reboot(backend, *nodes, force=(), test=False, names=THREE, maintenance=False):
    request = build_request(load_config(pillar(names)), force=force)
    nodes = reboots.select_nodes(request, nodes)
    return reboots.reboot(request, backend, *nodes, patience=900, maintenance=maintenance, test=test)


def rebooted(backend):
    return [name for function, (name, *_), _kwarg in backend.calls if function == "corosync.reboot_node"]


def begun(node, boot="a"):
    """What the journal has of a reboot that was interrupted."""
    return {"event": "reboot begins", "node": node, "boot": boot, "time": 0.0}


def when_it_is_away(backend, fault):
    """Have a fault begin with the reboot."""
    note = backend.write_journal

    def noted(event, tag="run", **data):
        note(event, tag, **data)
        if event == "reboot begins":
            fault()

    backend.write_journal = noted


def test_nodes_are_rebooted_in_the_order_given_each_whole_before_the_next(backend):
    report = reboot(backend, "pve2", "pve1")
    assert (report["result"], report["retcode"]) == ("done", 0), report
    assert rebooted(backend) == ["pve2", "pve1"]
    assert [row["text"] for row in report["done"]][:7] == [
        format_message("reboot", node="pve2"),
        format_message("reboot/started", node="pve2"),
        format_message("reboot/member", node="pve2"),
        format_message("reboot/as-before"),
        format_message("reboot/in-service", node="pve2"),
        format_message("reboot/as-before"),
        format_message("reboot/checks", node="pve2"),
    ]


def test_the_run_stops_at_the_first_node_that_is_not_ready(backend):
    backend.tasks["pve2"] = VZDUMP
    report = reboot(backend, "pve1", "pve2", "pve3")
    assert (report["result"], report["retcode"], rebooted(backend)) == ("refused", 1, ["pve1"])
    assert [item["code"] for item in report["findings"]] == ["reboot-busy"] and "pve1" in report["summary"]
    assert reboot(backend, "pve2")["result"] == "refused"
    assert reboot(backend, "pve2", force=["reboot-busy"])["result"] == "done"


def test_a_test_shows_the_gate_for_all_nodes_and_does_nothing(backend):
    backend.tasks["pve2"] = VZDUMP
    report = reboot(backend, "pve1", "pve2", test=True)
    assert {name: row["ready"] for name, row in report["nodes"].items()} == {"pve1": True, "pve2": False}
    assert (report["retcode"], rebooted(backend)) == (1, [])
    assert reboot(backend, "pve1", "pve3", test=True)["result"] == "test"


def test_a_node_that_does_not_come_back_ends_the_run(backend):
    backend.boots_for = 1e6
    report = reboot(backend, "pve1", "pve2")
    assert (report["result"], rebooted(backend)) == ("failed", ["pve1"])
    (item,) = report["findings"]
    assert item["code"] == "reboot-failed"
    assert format_message("reboot/away", node="pve1", minutes=15.0) in item["text"]
    assert "corosync.reboot pve1,pve2" in item["remedy"]


def test_the_command_to_repeat_has_all_arguments_on_the_screen_and_in_the_journal(backend):
    typed = "salt-run corosync.reboot pve1 maintenance=True force=reboot-quorum"
    backend.boots_for = 1e6
    with commands.for_cluster(None, line=typed):
        report = reboot(with_ha(backend), "pve1", force=["reboot-quorum"], maintenance=True)
    _text, remedy = format_finding("reboot-failed", "", {"error": "", "again": typed})
    assert remedy.endswith(typed)
    for item in (report["findings"][0], backend.notes[-1]["findings"][0]):
        assert (item["code"], item["remedy"]) == ("reboot-failed", remedy)


def test_the_same_command_resumes_an_interrupted_reboot(backend):
    """pve1 was rebooted, pve2 is on its way."""
    backend.earlier = [begun("pve1"), begun("pve2")]
    for name in ("pve1", "pve2"):
        backend.sim.daemons[name].boot, backend.sim.daemons[name].booted = "b", 0.0
    backend.sim.harm("pve2", "it is off")
    backend.away["pve2"] = 400.0  # longer than pve1 would be given to have all its links
    report = reboot(backend, "pve1", "pve2", "pve3")
    assert (report["result"], rebooted(backend)) == ("done", ["pve3"])
    backend.earlier = [begun("pve1", boot="b")]
    assert reboot(backend, "pve1")["result"] == "done"
    assert rebooted(backend) == ["pve3", "pve1"], "it had only been asked to"


def test_a_node_that_was_rebooted_since_by_someone_else_is_rebooted(backend):
    """The interrupted run has seen pve1 in the boot b; of pve2 it has seen nothing."""
    back = {"event": "rebooted", "node": "pve1", "boot": "b", "time": 60.0}
    backend.earlier = [begun("pve1"), back, begun("pve2")]
    backend.sim.daemons["pve1"].boot, backend.sim.daemons["pve1"].booted = "b", 0.0
    backend.sim.daemons["pve2"].boot = "b"
    backend.sim.daemons["pve2"].booted = 5000.0
    report = reboot(backend, "pve1", "pve2")
    assert (report["result"], rebooted(backend)) == ("done", ["pve2"])
    assert format_message("rebooted/earlier", summary="", nodes=["pve1"]) in report["summary"]
    backend.sim.daemons["pve1"].boot = "c"
    backend.calls.clear()
    reboot(backend, "pve1", "pve2")
    assert "pve1" in rebooted(backend)


@pytest.mark.parametrize(
    "why, text, seconds",
    [
        ("Access denied", format_message("reboot/refused", node="pve1", why="Access denied"), 10),
        ("", format_message("reboot/not-begun", node="pve1", seconds=60), 70),
    ],
    ids=["systemd refuses it", "it is swallowed"],
)
def test_a_reboot_that_does_not_begin_is_reported_soon(backend, why, text, seconds):
    backend.returns["systemctl reboot", "pve1"] = why
    report = reboot(backend, "pve1", "pve2")
    assert (report["result"], report["findings"][0]["text"]) == ("failed", text)
    assert backend.clock < seconds


def test_a_node_without_its_network_is_not_back_though_another_one_is_off():
    """The same items of the checklist failed before, for pve5."""
    nodes = [f"pve{number}" for number in range(1, 6)]
    backend = cluster("nominal", dead=(), nodes=nodes)
    backend.sim.harm("pve5", "it is off")
    when_it_is_away(backend, lambda: backend.sim.gone.update({("vrack", "pve2"), ("public", "pve2")}))
    report = reboots.reboot(
        build_request(load_config(pillar(nodes)), skip=["pve5"]), backend, "pve2", patience=900
    )
    assert report["result"] == "failed" and "pve2" in report["findings"][0]["text"], report


def test_a_network_that_fails_meanwhile_ends_the_run_with_the_failover():
    for moment in (lambda backend: None, lambda backend: setattr(backend, "boots_for", 600.0)):
        backend = cluster("nominal", dead=(), nodes=THREE)
        moment(backend)
        when_it_is_away(backend, lambda backend=backend: backend.sim.dead.add("vrack"))
        report = reboot(backend, "pve2")
        assert report["result"] == "failed" and backend.clock < 120, backend.clock
        assert report["findings"][0]["command"].startswith("salt-run corosync.failover"), report["findings"]


def test_the_machine_of_the_master_is_refused_before_anything_is_done(backend):
    backend.sim.daemons["pve3"].boot = backend.boot
    report = reboot(backend, "pve1", "pve3")
    assert (report["result"], rebooted(backend)) == ("refused", [])
    assert [item["code"] for item in report["findings"]] == ["reboot-master"]


def test_replication_that_failed_while_the_node_was_offline_is_repeated(backend):
    job = {"enabled": True, "target": "pve2", "state": "cannot connect", "fail_count": 1, "last_sync": "x"}
    backend.jobs = {"pve1": {"100-0": job}}
    assert reboot(backend, "pve2")["result"] == "done"
    assert ("pvesr.run", ["pve1"]) in [call[:2] for call in backend.calls]


def test_guests_that_ha_moves_back_are_waited_for(backend):
    when_it_is_away(backend, lambda: backend.unsettled.update(pve1={"vm:100": "on pve2"}))
    report = reboot(backend, "pve1")
    assert report["result"] == "failed" and "vm:100 on pve2" in report["findings"][0]["text"]


def test_an_earlier_fault_does_not_stop_the_run(backend):
    job = {"enabled": True, "target": "pve3", "state": "no such volume", "fail_count": 9, "last_sync": "x"}
    backend.jobs = {"pve2": {"100-0": job}}
    report = reboot(backend, "pve1")
    assert report["result"] == "done" and "replication" in report["summary"]
    backend.called = backend.clock + 20.0
    assert reboot(backend, "pve1")["result"] == "failed"
    backend.earlier, backend.called = backend.notes, 1e9
    report = reboot(backend, "pve1")
    assert report["result"] == "done" and "replication" in report["summary"], "nor the same command again"


def test_a_fault_that_the_reboot_has_healed_does_not_count_as_failed(backend):
    job = {"enabled": True, "target": "pve3", "state": "no such volume", "fail_count": 9, "last_sync": "x"}
    backend.jobs = {"pve2": {"100-0": job}}
    when_it_is_away(backend, lambda: backend.jobs.clear())
    assert reboot(backend, "pve1")["summary"] == format_message("rebooted", nodes=["pve1"])


@pytest.mark.parametrize("facts", [None, fresh("pve4", 4)])
def test_a_node_that_has_not_joined_yet_is_not_waited_for(backend, facts):
    """Nor does it count as wrong before the reboot: a link that stays down would pass then, too."""
    backend.sim.planned = {"pve4": facts}
    report = reboots.reboot(
        build_request(load_config(pillar((*THREE, "pve4")))), backend, "pve2", patience=900
    )
    assert (report["result"], report["summary"]) == ("done", format_message("rebooted", nodes=["pve2"]))


def test_an_operators_command_goes_first(backend):
    backend.called = 20.0
    report = reboot(backend, "pve1", "pve2")
    assert (report["result"], rebooted(backend)) == ("failed", ["pve1"])
    assert Displaced().finding["text"] in report["findings"][0]["text"]


@pytest.mark.parametrize("nodes, force", [(["pve9"], []), ([], []), (["pve1"], ["reboot-fence"])])
def test_bad_input_is_refused_before_anything_is_asked(backend, nodes, force):
    with pytest.raises(RunError):
        reboot(backend, *nodes, force=force)
    assert backend.calls == []


HA = ("ha_manager.maintenance", "ha_manager.disarm", "corosync.reboot_node", "ha_manager.arm")


def test_a_loss_of_quorum_that_was_accepted_is_no_outage():
    """One of two nodes: without it, the other one has no quorum for some minutes."""
    backend = cluster("nominal", dead=(), nodes=THREE[:2])
    assert reboot(backend, "pve2", names=THREE[:2], force=["reboot-quorum"])["result"] == "done"


def with_ha(backend):
    backend.ha = {name: ARMED for name in backend.sim.daemons}
    for daemon in backend.sim.daemons.values():
        daemon.ha = {"configured": True}
    return backend


def of_ha(backend):
    """What was done about HA around the reboot, in its order; the mode with its new value."""
    return [call.get("enable", function) for function, _, call in backend.calls if function in HA]


def test_ha_moves_its_guests_away_first_and_back_afterwards(backend):
    report = reboot(with_ha(backend), "pve1", "pve2", maintenance=True)
    assert (report["result"], report["retcode"]) == ("done", 0), report
    assert of_ha(backend) == [True, "corosync.reboot_node", False] * 2
    assert backend.kept_free == set()


def test_a_cluster_without_ha_has_nothing_to_move(backend):
    assert reboot(backend, "pve1", maintenance=True)["result"] == "done"
    assert of_ha(backend) == ["corosync.reboot_node"]


def test_ha_is_disarmed_after_its_guests_have_left_if_the_other_node_loses_quorum():
    """In any other order the guests are killed with their node, or never leave it."""
    backend = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    how = {"names": THREE[:2], "force": ["reboot-quorum"]}
    report = reboot(backend, "pve2", maintenance=True, **how)
    assert report["result"] == "done", report
    order = [True, "ha_manager.disarm", "corosync.reboot_node", "ha_manager.arm", False]
    assert of_ha(backend) == order and backend.undo == {}


def test_ha_that_cannot_be_disarmed_is_left_to_the_run():
    """Proxmox VE 8, or an upgrade that one node still has to get: the run stops HA's services instead."""
    backend = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    for daemon in backend.sim.daemons.values():
        daemon.ha = {"configured": True, "armed": True}

    def ready():
        return reboots.report_readiness(
            build_request(load_config(pillar(THREE[:2]))), backend, backend.gather()[0], ["pve2"]
        )["nodes"]["pve2"]

    assert "salt pve1.site.example ha_manager.disarm" in ready()["by_hand"]
    backend.ha["pve1"] = ARMED | {"disarm_supported": False}
    assert "disarm" not in str(ready())
    (remedy,) = [row["remedy"] for row in ready()["checks"] if row["what"] == "HA"]
    assert remedy.endswith("salt-run corosync.reboot pve2 maintenance=True force=reboot-quorum")
    report = reboot(backend, "pve2", names=THREE[:2], force=["reboot-quorum"], maintenance=True)
    assert report["result"] == "done", report
    does = list(dict.fromkeys(what for what, _node in backend.ha_done))
    assert does == ["stop_lrm", "stop_crm", "start_crm", "start_lrm"] and backend.kept_free == set()


def test_an_obstacle_that_arose_while_guests_left_stops_the_run_and_ends_the_maintenance(backend):
    with_ha(backend)
    change = backend.ha_manager_maintenance

    def changed(name, **call):
        backend.tasks["pve1"] = VZDUMP
        return change(name, **call)

    backend.ha_manager_maintenance = changed
    report = reboot(backend, "pve1", maintenance=True)
    assert (report["result"], rebooted(backend)) == ("refused", [])
    assert {item["code"] for item in report["findings"]} == {"reboot-busy"} and not backend.kept_free


def test_the_maintenance_is_named_although_a_failover_cuts_the_last_look_short(backend):
    when_it_is_away(with_ha(backend), lambda: backend.breaks.update(gather=Displaced()))
    report = reboot(backend, "pve1", maintenance=True)
    assert {item["code"] for item in report["findings"]} >= {"reboot-failed", "reboot-maintenance"}


def test_the_maintenance_of_a_node_that_does_not_return_is_named(backend):
    with_ha(backend).boots_for = 1e6
    report = reboot(backend, "pve1", maintenance=True)
    assert [item["code"] for item in report["findings"]] == ["reboot-failed", "reboot-maintenance"]
    other = backend.request.minions["pve2"]
    assert report["findings"][1]["command"] == f"salt {other} ha_manager.maintenance pve1 enable=False"


def test_a_node_that_has_not_joined_yet_is_asked_nothing_about_ha():
    backend = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    backend.sim.planned = {"pve4": None}
    request = build_request(load_config(pillar((*THREE[:2], "pve4"))), force=["reboot-quorum"])
    report = reboots.reboot(request, backend, "pve2", patience=900, maintenance=True)
    assert report["result"] == "done" and "ha_manager.arm" in of_ha(backend), report


def test_a_guest_that_ha_cannot_move_prevents_the_reboot(backend):
    with_ha(backend).stay = {"pve1"}
    report = reboot(backend, "pve1", maintenance=True)
    assert (report["result"], rebooted(backend)) == ("failed", [])
    codes = {item["code"]: item for item in report["findings"]}
    assert "vm:100 (started)" in codes["reboot-failed"]["text"]
    assert "reboot-maintenance" not in codes and not backend.kept_free


def test_interrupted_while_ha_is_disarmed_the_same_command_arms_it():
    backend = with_ha(cluster("nominal", dead=(), nodes=THREE[:2]))
    how = {"names": THREE[:2], "force": ["reboot-quorum"], "maintenance": True}
    backend.boots_for, backend.called = 300.0, 60.0
    report = reboot(backend, "pve2", **how)
    assert report["result"] == "failed" and of_ha(backend)[-1] == "corosync.reboot_node"
    assert "ha-left-released" in [item["code"] for item in report["findings"]]
    backend.called, backend.earlier = 1e9, backend.notes
    report = reboot(backend, "pve2", **how)
    assert report["result"] == "done", report
    assert of_ha(backend)[-2:] == ["ha_manager.arm", False] and rebooted(backend) == ["pve2"]


def test_at_the_end_the_command_that_arms_ha_is_named(backend):
    """It was disarmed before: no failed check, but something to do."""
    for daemon in backend.sim.daemons.values():
        daemon.ha = {"disarm": {"mode": "freeze", "state": "disarmed"}}
    report = reboot(backend, "pve1")
    words = {
        "summary": format_message("rebooted/only", nodes=["pve1"]),
        "command": "salt pve1.site.example ha_manager.arm",
    }
    assert report["summary"] == format_message("rebooted/disarmed", **words)
