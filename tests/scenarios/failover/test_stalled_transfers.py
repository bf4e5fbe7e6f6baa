"""A send hangs on a simulated cluster: which commands free it, and what the screens say meanwhile."""

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message

from tests.support.builders.checklist_facts import JOB
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

FAILOVER = "salt-run corosync.failover"
END = "pvesr.end_stalled"


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"], count=2) as built:
        yield built


def strand_send(site, **changes):
    """Let a send from pve1 hang on the names' present network; return ``{node: [its stall]}``."""
    nodes = site.backend
    common = {"pid": 7, "guest": "100", "job": "100-0", "volume": "tank:vm-100-disk-0", "task": ""}
    common |= {"seconds": 60, "cause": "unanswered"}
    stalls = {name: [] for name in site.nodes} | {
        name: [common | {"kind": kind, "peer": peer, "address": nodes.published()[peer]} | changes]
        for name, kind, peer in (("pve1", "send", "pve2"), ("pve2", "receive", "pve1"))
    }

    def end_stalled(name, nodes=None):
        hosts = site.sim.daemons[name].hosts
        jobs = [row for row in stalls[name] if not row["task"]]
        ended = [
            row
            for row in jobs
            if nodes is None or row["peer"] in nodes or hosts[row["peer"]] != row["address"]
        ]
        stalls[name] = [row for row in stalls[name] if row not in ended]
        return {"ended": ended, "left": stalls[name]}

    report_facts, report_exit = nodes.report_facts, nodes.corosync_exit_facts
    nodes.report_facts = lambda name: report_facts(name) | {"transfers": stalls[name]}
    nodes.corosync_exit_facts = lambda name, primary: report_exit(name, primary) | {"stalls": stalls[name]}
    nodes.pvesr_stalled = stalls.get
    nodes.pvesr_end_stalled = end_stalled
    nodes.jobs["pve1"] = {"100-0": JOB | {"state": "SYNCING"}, "101-0": JOB}
    return stalls


def set_ha(site, is_armed):
    for daemon in site.sim.daemons.values():
        daemon.ha = {"armed": is_armed, "configured": is_armed}


def select(report, code):
    return [item for item in report["findings"] if item["code"] == code]


def test_a_failover_with_nothing_in_flight_makes_no_call_for_it(site):
    site.sim.dead = {"private"}
    assert not site.type(FAILOVER)["retcode"] and END not in site.world.called


@pytest.mark.parametrize("is_armed", [False, True])
def test_a_failover_frees_both_ends_before_any_job(site, is_armed):
    set_ha(site, is_armed)
    stalls = strand_send(site)
    site.sim.dead = {"private"}
    assert "100-0" in site.type(f"{FAILOVER} test=True")["changes"]["later"]["services"]
    assert site.status()["retcode"] and not {END, "pvesr.stalled"} & {*site.world.called}
    report = site.type(FAILOVER)
    assert not report["retcode"] and not any(stalls.values())
    assert [item["data"]["kind"] for item in select(report, "replication-ended")] == ["send", "receive"]
    calls = [name for name in site.world.called if name in (END, "pvesr.run_all")]
    assert calls[0] == END and (calls[-1] == END) == is_armed


def test_the_watch_frees_both_ends(site):
    site.world.pillar["watch"] = {"failover": "auto"}
    stalls = strand_send(site)
    site.sim.dead = {"private"}
    for _ in range(3):
        site.world.run("corosync.watch_look")
        site.backend.sleep(15)
    assert site.has_quorum() and not any(stalls.values())


def test_a_run_gives_up_the_send_to_a_node_that_is_off():
    with build_site(DESIGNS["guide"], count=3) as site:
        stalls = strand_send(site)
        site.world.power_off("pve2")
        site.world.settle()
        report = site.type("salt-run corosync.failback skip=pve2")
        assert not report["retcode"] and not stalls["pve1"], report["findings"]


def test_a_failover_on_the_consoles_frees_both_ends(site):
    site.status()
    stalls = strand_send(site)
    site.sim.dead = {"private"}
    site.world.type("salt-call --local corosync.apply degraded=True", ["pve1", "pve2"])
    assert site.has_quorum() and not any(stalls.values())


@pytest.mark.parametrize("is_armed", [False, True])
@pytest.mark.parametrize("repeats_run", [False, True])
def test_what_a_run_has_missed_fails_status_until_the_next_command(site, is_armed, repeats_run):
    set_ha(site, is_armed)
    stalls = strand_send(site)
    site.backend.returns[END, "pve1"] = "ss: no answer in time"
    site.sim.dead = {"private"}
    report = site.type(FAILOVER)
    assert report["retcode"] and select(report, "replication-unfreed")
    site.backend.returns.clear()
    status = site.status()
    (finding,) = select(status, "replication-hangs")
    assert status["retcode"] and (END in finding["command"]) == is_armed
    site.type(FAILOVER if repeats_run else finding["command"])
    assert not any(stalls.values()) and not select(site.status(), "replication-hangs")


def test_a_hanging_job_is_never_healthy_but_a_long_one_is(site):
    strand_send(site)
    (item,) = (row for row in site.type("salt-run corosync.verify")["checklist"] if not row["ok"])
    assert (item["item"], item["where"]) == ("replication", ["pve1", "pve2"]) and "101-0" in item["seen"]
    site.type(site.status()["verdict"]["command"])
    assert site.status()["verdict"]["kind"] == "healthy"


def test_status_shows_the_command_while_the_failed_network_is_still_down(site):
    old = site.backend.published()["pve2"]
    site.sim.dead = {"private"}
    site.type(FAILOVER)
    strand_send(site, address=old)
    assert "salt-run corosync.replicate degraded" in "\n".join(render.format_report(site.status()))


@pytest.mark.parametrize("kind", ["migration", "backup"])
def test_a_task_that_hangs_is_a_warning(site, kind):
    task = "UPID:pve1:00000007:0A:0B:type:100:root@pam:"
    strand_send(site, kind=kind, task=task, job="")
    site.sim.dead = {"private"}
    for report in (site.type(FAILOVER), site.status()):
        finding = select(report, "task-hangs")[0]
        assert finding["severity"] == "warning" and task in finding["remedy"]


def test_a_failed_job_has_the_cause_from_its_log_and_its_next_try(site):
    failure = {"state": "command 'ssh' failed: exit code 255", "fail_count": 1, "cause": "dataset is busy"}
    site.backend.jobs["pve1"] = {"100-0": JOB | failure | {"next_sync": "2026-11-23_09:45:07"}}
    (item,) = (row for row in site.type("salt-run corosync.verify")["checklist"] if not row["ok"])
    assert "dataset is busy" in item["seen"] and "09:45:07" in item["seen"]


@pytest.mark.parametrize("can_stop", [True, False, None])
def test_the_command_that_stops_a_migration_is_printed_only_while_that_is_safe(site, can_stop):
    task = "UPID:pve1:00000007:0A:0B:vzmigrate:100:root@pam:"
    strand_send(site, kind="migration", task=task, job="", can_stop=can_stop)
    remedy = select(site.status(), "task-hangs")[0]["remedy"]
    assert ("pvesh delete" in remedy) == bool(can_stop)
    assert remedy.endswith("salt-call --local pvesr.end_stalled"), "its import outlives it"


@pytest.mark.parametrize("due", ["2026-11-23_09:45:07", "pending"])
def test_a_job_that_awaits_its_next_try_is_not_left_to_the_operator(site, due):
    shown = format_message("next-try/pending") if due == "pending" else "09:45:07"
    failure = {"state": "command 'ssh' failed: exit code 137", "fail_count": 1, "next_sync": due}
    site.backend.jobs["pve1"] = {"100-0": JOB | failure}
    site.sim.dead = {"private"}
    set_ha(site, True)
    report = site.type(FAILOVER)
    (waiting,) = select(report, "replication-waiting")
    assert report["retcode"] == 0 and not select(report, "check-by-hand")
    assert waiting["data"]["next_try"] == due and shown in waiting["text"] and shown in report["summary"]


def test_a_broken_job_is_left_to_the_operator_although_it_has_a_next_try(site):
    failure = {"state": "No common base snapshot", "fail_count": 1, "next_sync": "pending"}
    site.backend.jobs["pve1"] = {"100-0": JOB | failure}
    report = site.type(FAILOVER)
    assert select(report, "check-by-hand") and not select(report, "replication-waiting")


def test_status_and_the_checklist_name_what_interrupted_tasks_have_left(site):
    nodes = site.backend
    more = {"pve1": {"partial_volumes": ["local:100/vm-100-disk-0.raw"]}}
    guests = {"pve1": {"guests": {"locked": {"100": "qm"}, "unstarted": ["101", "102"]}}}
    report_facts, report_exit = nodes.report_facts, nodes.corosync_exit_facts
    nodes.report_facts = lambda name: report_facts(name) | more.get(name, {})
    nodes.corosync_exit_facts = lambda name, primary: report_exit(name, primary) | guests.get(name, {})
    for report in (site.status(), site.type("salt-run corosync.verify")):
        assert "pvesm free local:100/vm-100-disk-0.raw" in select(report, "volume-partial")[0]["remedy"]
        assert "qm unlock 100" in select(report, "guest-locked")[0]["remedy"]
        assert "--vms 101,102" in select(report, "guests-not-started")[0]["remedy"]
    handover = {"kind": "migration", "pid": 7, "guest": "100", "job": "", "volume": "", "task": "UPID:pve2:"}
    more["pve2"] = {"transfers": [handover]}
    assert not select(site.status(), "guest-locked")


def test_status_warns_of_stale_locks_and_of_an_unfinished_upgrade(site):
    locks = {"100": {"lock": "backup", "program": "qm"}, "101": {"lock": "snapshot", "program": "pct"}}
    left = {"guests": {"locked": {}, "stale_locks": locks, "unstarted": []}, "unfinished_packages": ["zfs"]}
    report_exit = site.backend.corosync_exit_facts
    site.backend.corosync_exit_facts = lambda name, primary: (
        report_exit(name, primary) | {"pve1": left}.get(name, {})
    )
    report = site.status()
    backup, snapshot = select(report, "guest-lock-stale")
    assert backup["remedy"].endswith("qm unlock 100") and "pct delsnapshot 101" in snapshot["remedy"]
    assert select(report, "packages-unfinished")[0]["data"] == {"node": "pve1", "packages": ["zfs"]}
    assert report["retcode"] == 0 and site.type(FAILOVER)["retcode"] == 0


def test_an_unfinished_clone_is_not_unlocked(site):
    left = {"locked": {}, "stale_locks": {"100": {"lock": "clone", "program": "qm"}}, "unstarted": []}
    report_exit = site.backend.corosync_exit_facts
    site.backend.corosync_exit_facts = lambda name, primary: report_exit(name, primary) | {"guests": left}
    remedy = select(site.status(), "guest-lock-stale")[0]["remedy"]
    assert remedy.endswith("qm destroy 100 --skiplock") and "qm unlock" not in remedy


def test_a_receive_under_its_guest_has_one_command(site):
    strand_send(site, cause="orphaned")["pve1"].clear()
    report_facts = site.backend.report_facts
    more = {"pve2": {"receiving_guests": ["100"]}}
    site.backend.report_facts = lambda name: report_facts(name) | more.get(name, {})
    for report in (site.status(), site.type("salt-run corosync.verify")):
        assert report["retcode"] and report["findings"][0]["command"].endswith("pvesr.end_receives 100")
        assert "corosync.replicate" not in "\n".join(render.format_report(report))


def test_the_checklist_says_if_a_node_could_not_check_its_transfers(site):
    site.backend.jobs["pve1"] = {"100-0": JOB | {"state": "SYNCING"}}
    report_exit = site.backend.corosync_exit_facts
    unread = {"stalls": None, "problems": {"stalls": "ss: no answer"}}
    site.backend.corosync_exit_facts = lambda name, primary: report_exit(name, primary) | unread
    items = {row["item"]: row for row in site.type("salt-run corosync.verify")["checklist"]}
    assert items["replication"]["ok"] and "ss: no answer" in items["replication"]["seen"]
