"""Whatever adds a link on a public network also closes its ports to other machines."""

import pytest
from pve_corosync.run.run import Run

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.firewall_scenes import THREE, apply_state, edit_by_hand, is_settled
from tests.support.simulator.member_site import MemberSite
from tests.support.simulator.simulated_firewall import FIREWALL_ON, FirewallPrograms

#: another customer of the hoster, in the nodes' public subnet.
NEIGHBOUR = "198.51.100.77"
CLOSE = "pve_firewall.close_ports"
FAILOVER = "salt-run corosync.failover"
CONSOLE = "salt-call --local corosync.apply"
FAILOVERS = pytest.mark.parametrize(
    "line", [FAILOVER, f"{CONSOLE} degraded=True"], ids=["master", "consoles"]
)


@pytest.fixture
def world():
    with open_plain_world(THREE) as world:
        world.nodes.cluster_fw, world.sim.exposed = None, frozenset({"public"})
        yield world


def list_open(world):
    """Return the nodes whose table does not keep a neighbour from Corosync."""
    tables = {name: world.sim.read_table(name) for name in THREE}
    return [name for name, table in tables.items() if not table or table.accepts("udp", NEIGHBOUR, 5405)]


def cut_vrack(world):
    world.sim.dead.add("vrack")
    world.settle()


@pytest.fixture
def closings(world, monkeypatch):
    """For each call that closes ports: whether its nodes had quorum then."""
    calls, ask = [], Run.ask

    def note_call(run, nodes, function, *arguments, **options):
        if function == CLOSE and nodes:  # without nodes, no job is published
            calls.append(all(map(world.sim.has_quorum, nodes)))
        return ask(run, nodes, function, *arguments, **options)

    monkeypatch.setattr(Run, "ask", note_call)
    return calls


@FAILOVERS
def test_a_failover_before_the_first_highstate_closes_its_ports_and_leaves_ssh_open(world, line):
    world.pillar["firewall"] = {"management": []}
    cut_vrack(world)
    assert world.type(line, THREE)[-1]["retcode"] == 0
    assert list_open(world) == [] and world.sim.partitions() == [[*THREE]]
    assert all(world.sim.admits_ssh(NEIGHBOUR, name) for name in THREE)
    world.power_off("pve2")
    world.boot("pve2")
    assert list_open(world) == [] and world.sim.partitions() == [[*THREE]]


def test_a_failover_on_one_console_closes_the_ports_of_its_peers_and_names_one_that_cannot(
    world, monkeypatch
):
    run_nft = FirewallPrograms._nft

    def fail_on_pve3(machine, *arguments):
        return (127, "nft: not found") if machine.name == "pve3" else run_nft(machine, *arguments)

    monkeypatch.setattr(FirewallPrograms, "_nft", fail_on_pve3)
    (report,) = world.type(f"{CONSOLE} degraded degraded=True", ["pve1"])
    warnings = [item["data"]["nodes"] for item in report["findings"] if item["code"] == "firewall-missing"]
    assert (report["retcode"], warnings, list_open(world)) == (0, [["pve3"]], ["pve3"])


def test_a_console_closes_no_port_before_quorum_is_back(world):
    cut_vrack(world)
    (report,) = world.type(f"{CONSOLE} degraded=True", ["pve1"])
    assert report["result"] == "waiting" and list_open(world) == [*THREE]


@FAILOVERS
@pytest.mark.parametrize("has_rules", [False, True])
def test_a_failover_asks_only_nodes_that_have_quorum_and_lack_the_rules(world, closings, line, has_rules):
    apply_state(world, THREE if has_rules else ())
    cut_vrack(world)
    assert world.type(line, THREE)[-1]["retcode"] == 0
    assert all(closings) and bool(closings) != has_rules


@pytest.mark.parametrize("line", ["salt-run corosync.apply", CONSOLE], ids=["master", "console"])
@pytest.mark.parametrize("with_rules", [(), ("pve1",)], ids=["no rules", "rules on pve1"])
def test_a_link_edit_closes_its_ports_on_every_node_and_its_preview_on_none(world, line, with_rules):
    apply_state(world, with_rules)
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    before = list_open(world)
    world.type(f"{line} test=True", ["pve1"])
    assert list_open(world) == before
    assert world.type(line, ["pve1"])[-1]["retcode"] == 0
    assert list_open(world) == []


def test_a_highstate_on_one_node_closes_the_ports_of_the_link_that_it_adds_to_all(world):
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert all(row["result"] for row in world.highstate("pve1").values())
    assert list_open(world) == []


def test_a_run_that_finds_the_link_in_place_closes_its_ports_and_says_so(world):
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    edit_by_hand(world, {0: "vrack", 1: "public"})
    assert [world.run("corosync.apply")["result"] for _ in range(2)] == ["reached", "already"]
    assert list_open(world) == []


def test_a_node_that_was_off_closes_its_ports_when_it_rejoins(world):
    world.power_off("pve3")
    cut_vrack(world)
    assert world.type(f"{FAILOVER} skip=pve3")[-1]["retcode"] == 0
    world.boot("pve3")
    assert list_open(world) == ["pve3"]
    world.follow(world.ask_status()["command"])
    assert list_open(world) == [] and world.sim.partitions() == [[*THREE]]


@pytest.mark.parametrize(("policy", "left_open"), [({"failover": "degraded"}, []), ({}, ["pve3"])])
def test_an_armed_watch_closes_the_ports_of_a_node_that_returns_without_a_run(world, policy, left_open):
    world.pillar["watch"] = policy
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    edit_by_hand(world, {0: "vrack", 1: "public"})
    for name in ("pve1", "pve2"):
        world._get_minion(name).call(CLOSE)
    assert list_open(world) == ["pve3"]
    world.run("corosync.watch_look")
    assert list_open(world) == left_open and world.sim.partitions() == [[*THREE]]


def test_the_watch_mails_that_it_cannot_close_the_ports(world):
    world.pillar["watch"] = {"failover": "degraded"}
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    edit_by_hand(world, {0: "vrack", 1: "public"})
    world.nodes.returns[CLOSE, "pve2"] = "ERROR: nft: not found"
    world.run("corosync.watch_look")
    assert [CLOSE in mail.get_content() for _node, mail in world.nodes.mails] == [True]
    assert list_open(world) == ["pve2"]


@pytest.mark.slow
def test_a_rebuild_closes_the_ports_of_the_reinstalled_node(design_world):
    world = design_world("guide/3/generated")
    world.nodes.cluster_fw, world.sim.exposed = None, frozenset({"public"})
    site = MemberSite(world)
    site.reinstall("pve3")
    assert list_open(world) == ["pve3"]
    site.succeed("salt-run corosync.rebuild pve3")
    assert list_open(world) == [] and world.sim.partitions() == [[*THREE]]


@pytest.mark.parametrize("runs", [1, 2])
def test_a_node_that_cannot_close_its_ports_is_named_and_the_failover_stays(world, runs):
    cut_vrack(world)
    world.nodes.returns[CLOSE, "pve2"] = f"'{CLOSE}' is not available."
    report = [world.type(FAILOVER)[-1] for _ in range(runs)][-1]
    (warning,) = [item for item in report["findings"] if item["code"] == "firewall-missing"]
    assert (report["retcode"], warning["data"]["nodes"], list_open(world)) == (0, ["pve2"], ["pve2"])
    world.nodes.returns.clear()
    world._get_minion("pve2").call(warning["remedy"].split()[-1])
    assert list_open(world) == []


def test_a_node_that_has_missed_an_upgrade_closes_its_ports_after_its_sync(world):
    """The previous release does not report that they are open."""
    world.miss_upgrade("pve2")
    report_facts = world.nodes.report_facts
    world.nodes.report_facts = lambda name: (
        report_facts(name) | ({"lacks_port_rules": False} if name in world.nodes.outdated else {})
    )
    cut_vrack(world)
    assert world.type(FAILOVER)[-1]["retcode"] == 0 and list_open(world) == []
    journal = world.run("corosync.journal")["runs"]
    assert [run["result"] for run in journal] == ["reached"] and world.ask_status()["kind"] == "dead-link"
    assert world.run("corosync.report")["text"].startswith("#")


def test_a_link_on_a_private_network_gets_no_rules(world):
    assert world.run("corosync.apply")["result"] == "already"
    assert world._get_minion("pve1").call(CLOSE) == {"changed": False} and list_open(world) == [*THREE]


@pytest.mark.parametrize("has_state", [False, True])
def test_the_ports_are_closed_beside_proxmox_firewall_which_accepts_them_before_any_rule(world, has_state):
    world.nodes.cluster_fw = FIREWALL_ON
    host_fw = {f"nodes/{name}/host.fw": "[OPTIONS]\nnftables: 1\n" for name in THREE}
    for daemon in world.sim.daemons.values():
        daemon.etc_pve = daemon.etc_pve | host_fw
    if has_state:
        apply_state(world)
        assert is_settled(world)
    else:
        cut_vrack(world)
        world.type(FAILOVER)
    assert list_open(world) == []
