"""Nodes whose sshd, pveproxy or own firewall is closed on the network that a failover moves them to."""

import pytest
from pve_corosync import render
from pve_corosync.watch.followup import REST_TRIES

from tests.support.simulator.firewall_scenes import apply_state
from tests.support.simulator.simulated_firewall import FIREWALL_ON
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

FAILOVER = "salt-run corosync.failover"
PROBE = "salt-run corosync.probe"
STATUS = "salt-run corosync.status"
VERIFY = "salt-run corosync.verify"
PAIR = ("pve1", "pve2")
PUBLIC = frozenset({"public"})
#: the faults that spare the login, each with its finding.
FAULTS = [
    ("no_web", "web-unreachable"),
    ("no_pveproxy", "web-unreachable"),
    ("no_forwarding", "forwarding-refused"),
]


def list_findings(report, code):
    return [item for item in report["findings"] if item["code"] == code]


@pytest.mark.parametrize(("fault", "logins"), [("no_ssh", 0), ("no_sshd", 0), ("no_login", 2)])
def test_the_probe_fails_on_ssh_with_one_login_for_each_direction(plain_world, fault, logins):
    world = plain_world(PAIR)
    setattr(world.sim, fault, PUBLIC)

    (report,) = world.type(PROBE)

    assert report["retcode"] == 1
    assert [item["data"]["node"] for item in list_findings(report, "ssh-refused")] == ["pve1", "pve2"]
    assert len(world.sim.refused_logins) == logins


@pytest.mark.parametrize(
    ("tool", "line"),
    [
        ("fail2ban", "ignoreip = 127.0.0.1/8 ::1 10.66.0.1 10.66.0.2 198.51.100.1 198.51.100.2"),
        ("crowdsec", "ip: [10.66.0.1, 10.66.0.2, 198.51.100.1, 198.51.100.2]"),
        ("sshguard", "198.51.100.1"),
    ],
)
def test_the_probe_prints_the_line_that_exempts_the_nodes_from_a_ban_tool(plain_world, tool, line):
    world = plain_world(PAIR)
    world.nodes.returns["pve_probe.find_ban_tools", "pve2"] = {"tools": [tool]}

    (report,) = world.type(PROBE)

    (item,) = list_findings(report, "ban-tool")
    assert report["retcode"] == 0 and item["data"]["nodes"] == ["pve2"]
    assert line in map(str.strip, render.format_report(report))


def list_closed(report, code="web-unreachable"):
    """Return the nodes that a report names for their port 8006, or for another code."""
    return [node for item in list_findings(report, code) for node in item["data"]["nodes"]]


def find_names(world):
    return {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}


@pytest.mark.parametrize(("fault", "code"), FAULTS)
def test_what_would_not_follow_the_names_fails_the_probe_until_it_is_repaired(plain_world, fault, code):
    world = plain_world(PAIR)
    assert world.type(PROBE)[0]["retcode"] == 0
    setattr(world.sim, fault, PUBLIC)

    (report,) = world.type(PROBE)

    assert (report["retcode"], list_closed(report, code)) == (1, [*PAIR])
    verdict = world.ask_status()
    assert verdict["next"]["ok"] is False and verdict["command"] == f"{PROBE} degraded"
    setattr(world.sim, fault, frozenset())
    assert world.type(verdict["command"])[0]["retcode"] == 0
    assert world.ask_status()["next"]["ok"]


@pytest.mark.parametrize(("fault", "code"), FAULTS)
@pytest.mark.parametrize("line", [FAILOVER, "salt-call --local corosync.failover degraded"])
def test_what_would_not_follow_the_names_refuses_a_planned_failover(plain_world, fault, code, line):
    world = plain_world(PAIR)
    setattr(world.sim, fault, PUBLIC)

    for words in (f"{line} test=True", line) if line == FAILOVER else (line,):
        (report,) = world.type(words, PAIR[:1])
        assert (report["result"], find_names(world)) == ("refused", {"vrack"})
        assert f"force={code}" in list_findings(report, code)[0]["remedy"]

    assert world.type(f"{line} force={code}", PAIR)[-1]["retcode"] == 0
    assert find_names(world) == {"public"}


@pytest.mark.parametrize(("fault", "code"), FAULTS)
def test_what_is_closed_on_both_networks_is_only_a_warning(plain_world, fault, code):
    world = plain_world(PAIR)
    setattr(world.sim, fault, PUBLIC | {"vrack"})

    for line in (PROBE, FAILOVER):
        (report,) = world.type(line)
        assert (report["retcode"], list_closed(report, code)) == (0, [*PAIR])


@pytest.mark.parametrize(("fault", "code"), FAULTS)
def test_a_failover_in_an_outage_goes_on_and_names_what_has_not_followed(plain_world, fault, code):
    world = plain_world(PAIR)
    setattr(world.sim, fault, PUBLIC)
    assert world.type(PROBE)[0]["retcode"] == 1

    def list_warned(line):
        (report,) = world.type(line)
        assert report["retcode"] == 0
        return list_closed(report, code)

    assert list_warned(STATUS) == []
    world.sim.dead.add("vrack")
    assert list_warned(FAILOVER) == list_warned(f"{VERIFY} degraded") == [*PAIR]
    world.sim.dead.clear()
    world.nodes.sleep(600)
    assert list_closed(world.type(STATUS)[0], code) == [*PAIR]
    assert list_warned("salt-run corosync.failback") == []
    assert world.ask_status()["next"]["ok"] is False, "that failover has not passed the test"


@pytest.mark.parametrize(
    ("has_state", "fault", "by_probe", "by_failover"),
    [
        (False, None, (), ()),
        (False, "no_pveproxy", PAIR, PAIR),
        (False, "no_web", (), PAIR),
        (True, None, (), ()),
        (True, "no_web", PAIR, PAIR),
    ],
)
def test_the_silence_of_proxmoxs_firewall_before_a_failover_is_no_fault(
    plain_world, has_state, fault, by_probe, by_failover
):
    world = plain_world(PAIR)
    world.nodes.cluster_fw = f"{FIREWALL_ON}[RULES]\nIN ACCEPT -p tcp -dport 22\n"
    if has_state:
        apply_state(world, PAIR)
    assert bool(world.sim.find_web_error("public", *PAIR)) != has_state
    if fault:
        setattr(world.sim, fault, PUBLIC)

    assert list_closed(world.type(PROBE)[0]) == [*by_probe]
    world.sim.dead.add("vrack")
    assert list_closed(world.type(FAILOVER)[0]) == [*by_failover]


@pytest.mark.parametrize("answer", ["'pve_certs.try_web_port' is not available.", {}, {"pve1": 5}])
def test_a_missing_answer_on_port_8006_is_no_warning(plain_world, answer):
    world = plain_world(PAIR)
    world.sim.no_web = PUBLIC
    world.nodes.returns["pve_certs.try_web_port", "pve2"] = answer

    (report,) = world.type(PROBE)

    assert report["retcode"] == 0 and list_closed(report) == []


def test_the_mail_on_a_failover_names_a_closed_port_8006():
    with open_watched_cluster("guide/3") as line:
        line.world.sim.no_web = PUBLIC
        line.cut_network("private")
        line.watch(300)
        ((_node, mail),) = line.world.nodes.mails
        assert "8006" in mail.get_content() and "LISTEN_IP" in mail.get_content()
        assert len(line.world.watch_runs) == 1


@pytest.mark.parametrize(("fault", "hint"), [("no_login", "PermitRootLogin"), ("no_sshd", "ListenAddress")])
def test_a_failover_that_fails_on_ssh_names_the_cause_and_the_ban(plain_world, fault, hint):
    world = plain_world(PAIR)
    setattr(world.sim, fault, PUBLIC)
    world.sim.dead.add("vrack")

    (report,) = world.type(FAILOVER)

    refusals = list_findings(report, "ssh-refused")
    assert report["retcode"] == 1 and [item["data"]["node"] for item in refusals] == [*PAIR]
    assert all(hint in item["remedy"] and "fail2ban-client banned" in item["remedy"] for item in refusals)
    setattr(world.sim, fault, frozenset())
    (report,) = world.type(FAILOVER)
    assert report["retcode"] == 0 and not list_findings(report, "ssh-refused")


@pytest.mark.parametrize(
    ("fault", "tries", "hint"),
    [("no_login", 1, "fail2ban-client banned"), ("no_sshd", REST_TRIES, "Connection refused")],
)
def test_the_watch_repeats_a_failover_that_fails_on_ssh_unless_that_earns_a_ban(fault, tries, hint):
    with open_watched_cluster("guide/2") as line:
        setattr(line.sim, fault, PUBLIC)
        line.cut_network("private")
        line.watch(900)
        ((_node, mail),) = line.world.nodes.mails
        assert hint in " ".join(mail.get_content().split())
        assert len(line.world.watch_runs) == tries and not line.outsiders
        assert len(line.sim.refused_logins) <= 2, "one for each direction"
