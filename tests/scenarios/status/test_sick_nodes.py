"""What is stopped, missing or refuses is never reported as fine."""

import errno

import pytest
from pve_corosync.node import etc_pve_client, timed_write

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_machine import Machine

pytestmark = pytest.mark.slow

STATUS, VERIFY, READY = (f"salt-run corosync.{call}" for call in ("status", "verify", "ready pve1"))
CONSOLE = "salt-call --local corosync.status"
SICK = "pve2"


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"]) as built:
        yield built


def type_command(site, command):
    return site.type(command, SICK if command == CONSOLE else None)


def change_answer(site, method, change):
    """Have the sick node add ``change(answer)`` to what a method of the simulation returns."""
    usual = getattr(site.backend, method)

    def answer(name, *args, **kwargs):
        value = usual(name, *args, **kwargs)
        return value | change(value) if name == SICK else value

    setattr(site.backend, method, answer)


def report(method="corosync_exit_facts", **parts):
    return lambda site, _monkeypatch=None: change_answer(site, method, lambda _value: parts)


def report_unread(part):
    return report(**{part: None, "problems": {part: "no answer in time"}})


def report_within(part, method="corosync_exit_facts", **keys):
    return lambda site, _=None: change_answer(site, method, lambda value: {part: value[part] | keys})


def harm(fault):
    return lambda site, _monkeypatch: site.sim.harm(SICK, fault)


def stop(*services):
    return report("report_facts", stopped_services=list(services))


def refuse_writes(site, monkeypatch):
    """Have the sick node's pmxcfs refuse every write, while its mode says writable; return who refuses."""
    refusing = {SICK}
    usual = Machine.ask_etc_pve

    def ask(machine, request, timeout):
        if request["do"] != "read" and machine.name in refusing:
            raise etc_pve_client.NoAnswer("/etc/pve: Device or resource busy", errno=errno.EBUSY)
        return usual(machine, request, timeout)

    monkeypatch.setattr(Machine, "ask_etc_pve", ask)
    site.backend.corosync_time_write = lambda name: site.backend.run_on_node(name, timed_write.time_write)
    change_answer(site, "corosync_exit_facts", lambda _value: site.backend.corosync_time_write(SICK))
    return refusing


def report_ha(**units):
    facts = {"configured": True, "lrm": "active", "crm": "active", "state": "armed"}
    return report_within("ha", facts=facts | units)


FAILED_JOB = {"enabled": True, "target": "pve1", "state": "no space", "fail_count": 3, "last_sync": None}
NO_HOST_KEY = {"pve1": {"present": False, "ok": False, "why": "pve1 has no host key"}}
ALL = (STATUS, VERIFY, READY, CONSOLE)
#: each subject of a check, broken, and the commands that depend on it.
FAULTS = {
    "corosync is stopped": (harm("corosync is stopped"), ALL),
    "corosync hangs": (harm("corosync hangs"), ALL),
    "pmxcfs is stopped": (harm("/etc/pve is not mounted"), ALL),
    "pmxcfs hangs": (harm("/etc/pve hangs"), ALL),
    "pmxcfs refuses writes": (refuse_writes, ALL),
    "the minion is stopped": (harm("the minion is silent"), (STATUS, VERIFY, READY)),
    "the authkey is missing": (harm("the key is missing"), (STATUS, VERIFY, CONSOLE)),
    "the disk is full": (harm("the disk is full"), (STATUS, CONSOLE)),
    **{
        f"{service} is stopped": (stop(service), (STATUS, VERIFY, CONSOLE))
        for service in ("pve-firewall", "pvestatd", "pvedaemon", "pveproxy", "pvescheduler")
    },
    "the LRM is stopped": (report_ha(lrm="inactive"), (STATUS, VERIFY)),
    "the CRM has failed": (report_ha(crm="failed"), (STATUS, VERIFY)),
    "HA's resources cannot be read": (report_ha(configured=None), (STATUS, VERIFY)),
    "sshd is stopped": (report_within("ssh", pve1={"ok": False, "error": "refused"}), (STATUS, VERIFY)),
    "the name does not resolve": (report_within("resolved", pve2=[]), (STATUS, VERIFY)),
    "the certificate is missing": (
        report_within("certificates", certificate=None, faults=["none"]),
        (STATUS, VERIFY),
    ),
    "a host key is missing": (report_within("certificates", known_hosts=NO_HOST_KEY), (STATUS, VERIFY)),
    "a replication job fails": (report(jobs={"100-0": FAILED_JOB}), (VERIFY,)),
    "a storage is inactive": (report(storages={"local": False}), (STATUS,)),
    **{
        f"no answer on {part}": (report_unread(part), (STATUS, VERIFY))
        for part in ("resolved", "certificates", "jobs", "ha", "migration", "services")
    },
    "no answer on storages": (report_unread("storages"), (STATUS,)),
}


def is_green(answer):
    return answer["retcode"] == 0 and answer.get("verdict", {}).get("kind", "healthy") == "healthy"


def list_codes(answer):
    return [item["code"] for item in answer["findings"]]


def test_all_commands_are_green_on_a_sound_cluster(site):
    assert [command for command in ALL if not is_green(type_command(site, command))] == []


@pytest.mark.parametrize("fault", FAULTS)
def test_no_command_stays_green_if_its_subject_is_broken(site, monkeypatch, fault):
    cause, commands = FAULTS[fault]
    cause(site, monkeypatch)
    assert [command for command in commands if is_green(type_command(site, command))] == []


@pytest.mark.parametrize("part", ["guests", "jobs", "ha", "tasks", "packages", "ceph"])
def test_a_node_is_not_ready_if_a_part_of_it_cannot_be_read(site, part):
    report("corosync_ready_facts", **{part: None})(site)
    report_within("ha", "report_facts", configured=True)(site)
    assert "reboot-unread" in list_codes(site.type(f"salt-run corosync.ready {SICK}"))


def test_after_a_full_disk_nothing_is_green_until_pmxcfs_is_restarted(site, monkeypatch):
    site.sim.harm(SICK, "the disk is full")
    refusing = refuse_writes(site, monkeypatch)
    restart = f"salt {site.backend.request.minions[SICK]} service.restart pve-cluster"
    verdict = site.status()["verdict"]
    assert "df -h" in verdict["command"] and any(restart in line for line in verdict["also"])

    site.sim.daemons[SICK].full = False
    status = site.status()
    assert (status["retcode"], status["verdict"]["command"]) == (1, restart)
    assert [row["node"] for row in status["state"] if not row["writable"]] == [SICK]
    assert site.type(VERIFY)["verdict"]["command"] == restart
    assert list_codes(site.type(READY)) == ["reboot-writes"]

    refusing.clear()
    assert is_green(site.status())


def test_the_watch_names_a_pmxcfs_that_refuses_and_moves_nothing(site, monkeypatch):
    site.pillar["watch"] = {"failover": "auto"}
    refuse_writes(site, monkeypatch)
    before = site.state()
    for _ in range(3):
        decision = site.world.run("corosync.watch_look")["decision"]
        site.backend.sleep(60)
    assert decision["remedy"].endswith("service.restart pve-cluster")
    assert site.state() == before and not site.world.watch_runs


def test_status_names_the_start_of_each_stopped_service(site):
    stop("pvedaemon", "pveproxy")(site)
    minion = site.backend.request.minions[SICK]
    starts = [f"salt {minion} service.start {service}" for service in ("pvedaemon", "pveproxy")]
    assert site.status()["verdict"]["command"] == " && ".join(starts)


def test_a_stopped_service_fails_no_run_and_does_not_hide_the_failback(site):
    stop("pveproxy")(site)
    failover = site.type("salt-run corosync.failover")
    assert failover["retcode"] == 0 and "service-stopped" in list_codes(failover)
    status = site.status()
    assert status["retcode"] == 1 and "corosync.failback" in status["verdict"]["command"]
    assert site.type(status["verdict"]["command"])["retcode"] == 0


@pytest.mark.parametrize("command", [STATUS, VERIFY, CONSOLE])
def test_a_failed_ha_service_gets_a_warning(site, command):
    report_within("ha", "report_facts", failed=["vm:100"])(site)
    findings = type_command(site, command)["findings"]
    assert [item["data"] for item in findings if item["code"] == "ha-service-failed"] == [
        {"service": "vm:100"}
    ]
