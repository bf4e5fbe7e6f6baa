"""A check that a run cannot repair does not fail that run, and does not have that run as its remedy."""

import shlex

import pytest
from pve_corosync import render
from pve_corosync.diagnosis import verdict
from pve_corosync.messages import format_finding, format_message
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.results import is_success
from pve_corosync.run import checks, failover
from pve_corosync.run.forecast import preview_failover
from pve_corosync.verification import checklist, repairs

from tests.support.simulator.simulated_cluster import cluster

COMMAND = "salt-run corosync.failover"
#: the checks that prove what the phases of a run have done
PROOFS = {
    *checklist.LINK_ITEMS,
    *("primary", "names", "PVE's ssh", "replication", "certificates", "known hosts"),
}


def disable_unit(backend):
    units = {"corosync": "disabled", "pve-cluster": "enabled", "networking": "enabled"}
    backend.sim.daemons["pve2"].next_boot = {"units": units}


def lose_addresses(backend):
    own = backend.gather()[0].nodes["pve2"].own
    lost = {"fate": "lost", "cause": "absent", "names": []}
    backend.sim.daemons["pve2"].next_boot = {"addresses": dict.fromkeys(own, lost)}


def report_on_pve2(**parts):
    def break_it(backend):
        real = backend.corosync_exit_facts
        backend.corosync_exit_facts = lambda name, primary: (
            real(name, primary) | (parts if name == "pve2" else {})
        )

    return break_it


def stop_proxy(backend):
    real = backend.read_kept_facts
    backend.read_kept_facts = lambda name: real(name) | {"stopped_services": ["pveproxy"] * (name == "pve2")}


def ha(lrm="active", fencing="armed", **more):
    facts = {"configured": True, "lrm": lrm, "crm": "active", "state": "armed"} | more
    return {"facts": facts, "status": {"fencing": fencing}}


NO_ADDRESS = {"set": {}, "networks": {}, "problems": [{"code": "datacenter-network-none", "text": "none"}]}
CORRECT_INTERFACES = format_finding(
    "start-address", "", {"node": "pve2", "file": "/etc/network/interfaces", "addresses": []}
)[1]
BY_HAND = [
    ("next start", disable_unit, "salt pve2.site.example service.enable corosync"),
    ("next start", lose_addresses, CORRECT_INTERFACES),
    ("HA", report_on_pve2(ha=ha(lrm="inactive")), "salt pve2.site.example service.start pve-ha-lrm"),
    (
        "HA",
        report_on_pve2(ha=ha(lrm="inactive", disabled=["pve-ha-lrm"], is_needed=True)),
        "service.enable pve-ha-lrm unmask=True && salt pve2.site.example service.start pve-ha-lrm",
    ),
    ("HA", report_on_pve2(ha=ha(fencing="disarmed")), "salt pve1.site.example ha_manager.arm"),
    ("migration network", report_on_pve2(migration=NO_ADDRESS), "datacenter.cfg"),
    ("services", stop_proxy, "salt pve2.site.example service.start pveproxy"),
]


def fail_over(backend):
    screen = ProgressScreen(lambda _text: None, lambda: backend.clock)
    return {"do": "failover"} | failover.FailoverRun(backend.request, backend, screen, COMMAND).run_all()


def test_each_check_proves_the_run_or_is_left_to_a_person():
    """The phase that runs the jobs proves replication; ``test_old_faults.py`` has the rest."""
    always = set(repairs.ADVISERS) - {"replication"}
    assert {item for item, *_ in BY_HAND} == always == set(checklist.ITEMS) - PROOFS


@pytest.mark.parametrize(
    ("disabled", "is_needed", "retcode"),
    [(["pve-ha-lrm"], False, 0), (["pve-ha-lrm"], None, 1), (["pve-ha-crm"], False, 1)],
)
def test_ha_may_be_disabled_on_a_node_that_no_guest_may_use(disabled, is_needed, retcode):
    backend = cluster()
    assert fail_over(backend)["retcode"] == 0
    report_on_pve2(ha=ha(lrm="inactive", disabled=disabled, is_needed=is_needed))(backend)
    assert checks.verify_layout(backend.request, backend)["retcode"] == retcode


def test_ha_that_a_run_has_disarmed_fails_the_last_check_of_a_failover():
    backend = cluster()
    assert fail_over(backend)["retcode"] == 0
    report_on_pve2(ha=ha(fencing="disarmed"))(backend)
    assert checks.verify_layout(backend.request, backend, ends_run=True)["retcode"] == 0
    arm = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA"}
    backend.undo["pve1"] = {"txn": "an earlier run", "since": 0.0, "undo": [arm]}
    assert checks.verify_layout(backend.request, backend, ends_run=True)["retcode"] == 1


@pytest.mark.parametrize(("item", "break_it", "remedy"), BY_HAND)
def test_a_failover_succeeds_and_names_what_it_cannot_repair(item, break_it, remedy):
    backend = cluster()
    break_it(backend)
    report = fail_over(backend)
    assert (report["result"], report["retcode"]) == ("reached", 0), report["summary"]
    assert [row["item"] for row in report["checklist"] if not row["ok"]] == [item]
    (warning,) = [row for row in report["findings"] if row["code"] == "check-by-hand"]
    assert warning["severity"] == "warning" and remedy in warning["remedy"]
    screen = " ".join(" ".join(render.format_report(report)).split())
    assert remedy in screen and COMMAND not in screen and "checks passed" not in report["summary"]
    ends = [note["result"] for note in backend.notes if note["event"] == "ended"]
    assert all(map(is_success, ends))
    assert preview_failover(backend.request, backend)["retcode"] == 0
    assert checks.verify_layout(backend.request, backend)["retcode"] == 1, "corosync.verify still fails"


@pytest.mark.parametrize(
    "parts",
    [{"services": "pveproxy is older"}, {"ha": None, "problems": {"ha": "no answer in time"}}],
    ids=["a check of its own work", "a check that could not be made"],
)
def test_a_run_still_fails_for_anything_else(parts):
    backend = cluster()
    disable_unit(backend)
    report_on_pve2(**parts)(backend)
    report = fail_over(backend)
    assert (report["result"], report["failed"]) == ("failed", "exit checklist")


def test_status_names_no_run_for_a_check_that_no_run_repairs():
    backend = cluster("nominal", dead=())
    daemon = backend.sim.daemons["pve2"]
    daemon.hosts = daemon.hosts | {"pve2": "127.0.1.1"}
    judgment = verdict.of_request(backend.request, backend.gather()[0])
    assert (judgment["kind"], judgment["command"]) == ("wrong", "")
    values = {"node": "pve2", "viewer": "pve2", "value": "127.0.1.1", "primary": "10.66.0.2"}
    cause, remedy = format_finding("name-loopback", "", values)
    assert format_message("check-by-hand", item="next start", seen=f"pve2: {cause}") in judgment["text"]
    assert judgment["also"] == [remedy]


@pytest.mark.parametrize("volume", ["tank:vm-100-disk-0", "tank:a;reboot", "$(reboot)", "tank:*", "a'b"])
def test_a_volume_from_an_error_is_one_word_of_the_printed_command(volume):
    error = f"volume '{volume}' already exists"
    layout = cluster().request.layout
    item = repairs.describe_failed_job(layout, "pve1", "100-0", {"target": "pve2"}, error)
    assert item["remedy"].endswith(shlex.join(["zfs", "rename", volume, f"kept-{volume}"]))
