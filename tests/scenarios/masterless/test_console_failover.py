"""The runbook's "Master cut off", with the real execution modules on simulated nodes."""

import collections
import shlex

import pytest
from pve_corosync.messages import format_message

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_minion import DENIED, Minion, PeerSsh

pytestmark = pytest.mark.slow

PLAIN = "salt-call --local corosync.failover"


def type_on(site, name, command):
    """Return the report of a command line on a node's console."""
    program, local, function, *words = shlex.split(command)
    assert (program, local) == ("salt-call", "--local"), command
    options = dict(word.split("=") for word in words if "=" in word)
    options = {key: True if value == "True" else value for key, value in options.items()}
    if function in ("corosync.apply", "corosync.failover", "corosync.failback"):
        options["patience"] = 0  # nobody types on the next console meanwhile
    site.backend.sleep(1)  # a run on a node is named by its second
    minion = Minion(site.backend, name, site.pillar, is_local=True)
    return minion.call(function, *(word for word in words if "=" not in word), **options)


def ask_status(site, name):
    return type_on(site, name, "salt-call --local corosync.status")["verdict"]


def is_working(site):
    return site.has_quorum() and site.sim.dead.isdisjoint(site.traffic().values())


@pytest.mark.parametrize("down", ["lan", "bulk"])
def test_a_console_sees_a_network_without_a_link_and_moves_its_traffic(down):
    with build_site(DESIGNS["recommended"]) as site:
        before = site.state()
        assert ask_status(site, "pve2")["kind"] == "healthy"
        site.sim.dead = {down}
        (command,) = {ask_status(site, name)["command"] for name in site.nodes}
        everywhere = format_message("down", networks=[down], nodes=[format_message("all-nodes")])
        assert everywhere in ask_status(site, "pve2")["text"]
        report = type_on(site, "pve2", PLAIN)
        assert report["result"] == "reached" and report["layout"] in command.split()
        assert is_working(site) and site.links() == ["ring0", "ring1"]
        site.sim.dead = set()
        assert type_on(site, "pve1", PLAIN)["result"] == "already", "a repeat does not fail back"
        assert type_on(site, "pve3", ask_status(site, "pve3")["command"])["result"] == "reached"
        assert site.state() == before


@pytest.mark.parametrize("is_plain", [True, False], ids=["plain", "as status names it"])
@pytest.mark.parametrize(
    ("design", "down"),
    [
        ("guide", {"private"}),
        ("recommended", {"ring0", "ring1"}),
        ("recommended", {"ring0", "ring1", "lan"}),
        ("minimum, migration network", {"ring0", "lan"}),
    ],
)
def test_three_consoles_name_one_command_that_does_the_whole_job(design, down, is_plain, capsys):
    with build_site(DESIGNS[design]) as site:
        site.sim.dead = set(down)
        command = ask_status(site, "pve1")["command"]
        for name in site.nodes:
            assert {ask_status(site, other)["command"] for other in site.nodes} == {command}, name
            report = type_on(site, name, PLAIN if is_plain else command)
        assert report["result"] == "reached" and is_working(site), report
        assert capsys.readouterr().err.splitlines().count(f"  {command}") == 2


@pytest.mark.parametrize("down", ["lan", "bulk"])
def test_a_console_refuses_the_failback_before_the_repair(down):
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {down}
        type_on(site, "pve2", PLAIN)
        before = site.state(), dict(site.backend.reached)
        report = type_on(site, "pve2", "salt-call --local corosync.failback")
        assert (report["result"], report["findings"][0]["code"]) == ("refused", "primary-dead")
        assert (site.state(), site.backend.reached) == before


def test_every_console_skips_a_node_that_is_off():
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = {"private"}
        site.sim.harm("pve3", "it is off")
        command = ask_status(site, "pve1")["command"]
        assert "skip=pve3" in command
        first = type_on(site, "pve1", PLAIN)["verdict"]
        assert (first["command"], first["on"]) == (command, ["pve2"])
        assert {ask_status(site, name)["command"] for name in ("pve1", "pve2")} == {command}
        assert type_on(site, "pve2", PLAIN)["next"][0].endswith(command)
        assert type_on(site, "pve2", command)["result"] == "reached"
        public = {name: site.pillar["nodes"][name]["addresses"]["public"] for name in ("pve1", "pve2")}
        assert public.items() <= site.backend.published().items()


def test_a_node_that_missed_a_swap_of_the_links_is_sent_to_take_the_newer_file():
    with build_site(DESIGNS["minimum"], pillar="old") as site:
        old = site.sim.daemons["pve2"].local
        site.type("salt-run corosync.failover degraded")
        site.sim.harm("pve1", "it is off")
        site.sim.daemons["pve2"].start(old)
        site.sim.settle()
        verdicts = [ask_status(site, name) for name in ("pve2", "pve3")]
        assert [(row["command"].split()[-1], row["on"]) for row in verdicts] == [
            ("rejoin=True", ["pve2"])
        ] * 2
        assert type_on(site, "pve2", verdicts[0]["command"])["result"] == "reached"
        assert ["pve2", "pve3"] in site.sim.partitions()


def test_a_console_does_not_add_a_link_on_a_network_that_is_down():
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {"ring0", "ring1", "lan"}
        command = f"{PLAIN} avoid-ring0+ring1-via-lan"
        report = type_on(site, "pve1", command)
        assert (report["result"], report["findings"][0]["code"]) == ("refused", "substitute-down")
        assert type_on(site, "pve1", f"{command} force=substitute-down")["result"] == "waiting"


def refuse_logins(monkeypatch, site, is_begun, seconds):
    """Have pve1 refuse root's key for some seconds, from the first command for which `is_begun` holds."""
    ask, refused = PeerSsh.ask, []

    def answer(ssh, name, address, command, *more):
        now = site.backend.clock
        if name == "pve1" and (now < refused[0] + seconds if refused else is_begun(command)):
            refused.append(now)
            return DENIED
        return ask(ssh, name, address, command, *more)

    monkeypatch.setattr(PeerSsh, "ask", answer)
    return refused


@pytest.mark.parametrize(
    ("seconds", "result"), [(8, "reached"), (600, "failed")], ids=["restart", "for good"]
)
@pytest.mark.parametrize("when", ["asked to move its names", "read after this node's names moved"])
def test_a_console_waits_for_a_node_that_restarts_pve_cluster(monkeypatch, when, seconds, result):
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {"lan"}
        own = site.sim.daemons["pve2"]
        before = own.published

        def is_begun(command):
            return "corosync.follow_phase" in command if "asked" in when else own.published != before

        refused = refuse_logins(monkeypatch, site, is_begun, seconds)
        report = type_on(site, "pve2", PLAIN)
        assert refused and report["result"] == result, report
        assert round(refused[1] - refused[0], 3) >= 5, "sshd bans an address that it refuses more often"


@pytest.fixture
def last_console():
    """A cluster whose only link is down, after the failover was typed on all consoles but that of pve2."""
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = {"private"}
        for name in ("pve1", "pve3"):
            type_on(site, name, PLAIN)
        yield site


def fail_over_patiently(site):
    minion = Minion(site.backend, "pve2", site.pillar, is_local=True)
    return minion.call("corosync.apply", "degraded", degraded=True, patience=120)


def test_a_console_gives_up_an_address_that_keeps_refusing_the_login(last_console):
    sim = last_console.sim
    sim.no_login = frozenset({"public"})

    report = fail_over_patiently(last_console)

    assert list(collections.Counter(sim.refused_logins).values()) == [4, 4]
    reasons = [item["text"] for item in report["findings"] if item["code"] == "peer-unreachable"]
    assert ["Permission denied" in text and "firewall.md" in text for text in reasons] == [True, True]
    assert last_console.has_quorum()


@pytest.mark.parametrize("seconds", [1, 14])
def test_a_console_reaches_a_node_that_restarts_pve_cluster_when_the_run_begins(
    monkeypatch, last_console, seconds
):
    refused = refuse_logins(monkeypatch, last_console, lambda _command: True, seconds)

    report = fail_over_patiently(last_console)

    assert refused and report["result"] == "reached", report
    assert is_working(last_console)


def test_a_console_joins_the_failover_of_a_peer_with_quorum_although_another_is_unreachable(
    monkeypatch, last_console
):
    refuse_logins(monkeypatch, last_console, lambda _command: True, 1)

    report = type_on(last_console, "pve2", PLAIN)

    assert report["layout"] == "degraded"
    assert last_console.has_quorum()
