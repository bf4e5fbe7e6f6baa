"""A fault that no run cures is no unfinished run, and neither is a run whose work is done."""

import pytest
from pve_corosync import render

from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

LOST_SNAPSHOT = "No common base snapshot on volume(s) tank:subvol-102-disk-0"
REMEDY = "name,creation,written"


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"]) as site:
        yield site


def break_job(site, error=LOST_SNAPSHOT):
    """Give pve3 a replication job to pve1 that fails each time, and another one that works."""
    backend = site.backend
    errors = {"102-0": error, "105-0": ""}
    listed = {"enabled": True, "target": "pve1", "last_sync": "2025-11-01_03:00:00"}
    jobs = {
        job: listed | {"state": text or "OK", "fail_count": 999 * bool(text)} for job, text in errors.items()
    }
    backend.jobs["pve3"] = jobs
    backend.pvesr_list = lambda name: jobs

    def run_all(name, targets, timeout, budget):
        way = {"from": backend.published()[name], "to": backend.published()["pve1"]}
        row = {"target": "pve1", "running": False, "seconds": 1.0, "log": [], "seen": {"addresses": []}}
        row |= {"path": {"address": way["to"], "source": "members"}, "probe": {"ok": True, "connection": way}}
        done = {job: row | {"ok": not text, "error": text} for job, text in errors.items() if name == "pve3"}
        failed = {job: row["error"] for job, row in done.items() if row["error"]}
        return {"ok": not failed, "jobs": done, "failed": failed, "running": {}, "skipped": {}}

    backend.pvesr_run_all = run_all


def read_screen(report):
    return " ".join(" ".join(render.format_report(report)).split())


def watch(site, checks):
    for _ in range(checks):
        site.world.run("corosync.watch_look")
        site.backend.sleep(120)
    return [layout for layout, _skip in site.world.watch_runs]


def test_status_names_the_remedy_of_a_broken_job_and_no_run(site):
    break_job(site)
    report = site.status()
    assert (report["retcode"], report["verdict"]["command"]) == (1, "")
    assert "102-0" in read_screen(report) and REMEDY in read_screen(report)


def test_a_job_that_an_outage_has_stopped_is_only_to_be_run(site):
    break_job(site, "command '/usr/bin/ssh root@10.66.0.1 -- pvesr prepare-local-job' failed: exit code 255")
    assert "salt-run corosync.replicate" in read_screen(site.status())


@pytest.mark.parametrize("error", [LOST_SNAPSHOT, "zfs error: cannot open 'tank': dataset does not exist"])
@pytest.mark.parametrize("has_ha", [False, True])
def test_a_broken_job_fails_no_run_and_does_not_hide_the_failback(site, error, has_ha):
    break_job(site, error)
    for daemon in site.sim.daemons.values() if has_ha else ():
        daemon.ha = {"armed": True, "configured": True, "resources": ["vm:100"]}
    before = site.state()
    for dead, command in (({"private"}, "failover"), (set(), "failback")):
        site.sim.dead = dead
        site.backend.sleep(600)
        status = site.status()
        assert (status["retcode"], status["verdict"]["command"]) == (1, f"salt-run corosync.{command}")
        report = site.type(status["verdict"]["command"])
        assert (report["result"], report["retcode"]) == ("reached", 0) and "102-0" in read_screen(report)
    assert "102-0" in read_screen(status)
    assert site.state() == before and not site.status()["verdict"]["command"]


@pytest.mark.parametrize("command", ["replicate", "verify"])
def test_the_commands_that_ask_about_the_job_still_fail(site, command):
    break_job(site)
    assert site.type(f"salt-run corosync.{command}")["retcode"] == 1


@pytest.mark.parametrize(
    "error", ["ssh: connect to host 198.51.100.1 port 22: No route to host", "client_loop: send: Broken pipe"]
)
def test_a_job_that_does_not_get_through_fails_the_run(site, error):
    break_job(site, error)
    report = site.type("salt-run corosync.failover degraded")
    assert (report["retcode"], report["failed"]) == (1, "replication")
    assert site.status()["verdict"]["command"] == "salt-run corosync.failback"


def test_with_a_broken_job_the_watch_runs_one_failover_and_one_failback(site):
    break_job(site)
    site.pillar["watch"] = {"failover": "auto", "home": "auto", "healthy_for": 60}
    before = site.state()
    site.sim.dead = {"private"}
    assert watch(site, 4) == ["degraded"]
    site.sim.dead = set()
    assert watch(site, 6) == ["degraded", "nominal"] and site.state() == before


def test_highstate_fails_back_despite_a_broken_job(site):
    break_job(site)
    site.pillar |= {"failback": "auto", "failback_after": 0}
    before = site.state()
    site.sim.dead = {"private"}
    site.type("salt-run corosync.failover")
    site.sim.dead = set()
    site.highstate()
    assert site.state() == before


def interrupt(site, command, changes):
    """Kill a run after so many changes, and let its locks expire."""
    left = iter(range(changes - 1, -99, -1))
    site.world.on_change = lambda: setattr(site.world, "is_killed", next(left) <= 0)
    assert site.type(command)["result"] == "interrupted"
    site.world.on_change = lambda: None
    site.backend.sleep(1000)
    assert site.status()["verdict"]["kind"] == "last-run"


@pytest.mark.parametrize("changes", [1, 2, 3, 4, 6])
def test_a_failback_that_highstate_has_completed_is_over(site, changes):
    site.pillar |= {"failback": "auto", "failback_after": 0}
    before = site.state()
    site.type("salt-run corosync.failover degraded")
    interrupt(site, "salt-run corosync.failback", changes)
    site.highstate()
    assert site.state() == before
    report = site.status()
    assert (report["retcode"], report["verdict"]["kind"]) == (0, "healthy")
    assert "corosync.journal" not in read_screen(report)
    assert site.world.run("corosync.fleet")["retcode"] == 0


def test_a_failover_that_highstate_has_completed_is_over(site):
    interrupt(site, "salt-run corosync.failover degraded", 5)
    site.highstate()
    report = site.status()
    assert (report["retcode"], report["verdict"]["command"]) == (0, "salt-run corosync.failback")


def test_a_run_is_not_over_while_a_certificate_is_left(site):
    site.pillar["certificates"] = "renew"
    site.backend.returns["pve_certs.update", "pve2"] = "no space left"
    assert site.type("salt-run corosync.failover degraded")["failed"] == "certificates"
    assert site.status()["verdict"]["kind"] == "last-run"
