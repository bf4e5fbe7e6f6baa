"""The worst outages of three nodes on four networks, by the runbook: from the master and the consoles."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import network, shell
from lab.cluster import MASTER, Lab, wait_for
from lab.consoles import type_in_turn
from lab.runbook import commands
from lab.seed import MORE_PILLAR
from tests.lab.support.links import VRACK, addresses, version
from tests.lab.support.phases import codes, flat, heal, members, run, typed
from tests.support.routed_outage import silence_public

pytestmark = pytest.mark.main_release

DATACENTER = "/etc/pve/datacenter.cfg"
MIGRATION = "migration: secure,network=10.67.0.0/24\n"
RINGS = ("vrack", "fourth")


@pytest.fixture(scope="module")
def booted_site(lab_prefix):
    with Lab(f"{lab_prefix}-site", nodes=3, networks=4) as lab:
        yield lab


def set_pillar(lab, pillar):
    lab.write(MASTER, MORE_PILLAR, json.dumps(pillar))
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)


@pytest.fixture
def guide(booted_site):
    """Link and names on the vRack, and migration on the third network."""
    lab = booted_site
    lab.write(MASTER, MORE_PILLAR, "{}")
    lab.reset()
    lab.wait_minions()
    set_pillar(lab, {})
    lab.write("pve1", DATACENTER, MIGRATION)
    return lab


@pytest.fixture
def recommended(guide):
    """Two rings of their own, the names and the master on public, and migration on the third network."""
    nominal = {"links": {1: {"network": "fourth"}}, "primary": "public"}
    degraded = {"primary": "vrack"}  # so it does not help if the rings are down
    set_pillar(guide, {"corosync": {"layouts": {"nominal": nominal, "degraded": degraded}}})
    assert run(guide, "corosync.failback")[0] == 0
    return guide


def lose_quorum(lab, *networks):
    for name in networks:
        lab.cut(name)
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")


def has_names_on(lab, name):
    wanted = {node: network.address(node, name) for node in lab.nodes}
    return all(members(lab, node) == wanted for node in lab.nodes)


def ask_console(lab, node):
    done = lab.exec(node, ["salt-call", "--local", "--out=json", "corosync.status"], timeout=120)
    return json.loads(done.stdout)["local"]["verdict"]


@pytest.mark.nightly
def test_the_plain_command_ends_the_loss_of_both_rings(recommended):
    lab = recommended
    lose_quorum(lab, *RINGS)
    code, said = typed(lab, "Quorum lost", 0)
    assert code == 0 and "Layout avoid-fourth+vrack-via-public" in said
    assert all(map(lab.healthy, lab.nodes)) and has_names_on(lab, "public")
    assert lab.read("pve1", DATACENTER) == MIGRATION
    assert run(lab, "corosync.failover")[1]["result"] == "already"


@pytest.mark.nightly
@pytest.mark.weekly
def test_one_run_ends_the_loss_of_the_link_and_the_migration_network(guide):
    lose_quorum(guide, "third", "vrack")
    code, report = run(guide, "corosync.failover")
    assert code == 0 and report["layout"].startswith("avoid-third+vrack-via-")
    assert all(map(guide.healthy, guide.nodes)) and "10.67.0.0" not in guide.read("pve1", DATACENTER)
    assert report["verdict"]["command"] == "salt-run corosync.failback"
    heal(guide)
    assert run(guide, "corosync.failback")[0] == 0
    assert guide.read("pve1", DATACENTER) == MIGRATION and has_names_on(guide, "vrack")


@pytest.mark.nightly
@pytest.mark.weekly
@pytest.mark.parametrize("has_backup_link", [False, True], ids=["last step", "second step"])
def test_a_network_that_fails_again_in_a_failback_without_a_node_costs_no_quorum(guide, has_backup_link):
    lab, running = guide, ("pve1", "pve2")
    lose_quorum(lab, "vrack")
    assert run(lab, "corosync.failover")[0] == 0
    lab.crash("pve3")
    lab.heal()

    def find_whole_plan():
        """The plan keeps the substitute until the repaired link has connected."""
        steps = run(lab, "corosync.plan", "nominal", "skip=pve3")[1].get("steps")
        return steps and "public" not in steps[-1]["links"].values() and steps

    plan = wait_for(find_whole_plan, 90, every=1)
    step = plan[1 if has_backup_link else -1]
    assert ("public" in step["links"].values()) == has_backup_link

    with ThreadPoolExecutor(1) as pool:
        failback = pool.submit(run, lab, "corosync.failback", "skip=pve3")
        wait_for(lambda: all(version(lab, node) >= step["version"] for node in running), 90, every=0.05)
        lab.cut("vrack")
        code, report = failback.result()
    assert (code, report["result"]) == (1, "failed") and "address-duplicate" not in codes(report)
    assert "went-back" in codes(report, "warning")
    assert all(lab.quorate(node) and lab.writable(node) for node in running)

    lab.heal()
    lab.boot("pve3")
    lab.wait_minions()
    wait_for(lambda: lab.quorate("pve1") and lab.quorate("pve2"), 30)
    for _ in range(3):
        if command := run(lab, "corosync.status")[1]["verdict"]["command"]:
            print(lab.exec(MASTER, shlex.split(command), timeout=400))
    assert run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy"
    assert addresses(lab) == {0: set(VRACK.values())} and has_names_on(lab, "vrack")


@pytest.mark.nightly
@pytest.mark.weekly
def test_no_failback_leads_migration_onto_a_routed_network_that_is_down(guide):
    migration = "migration: secure,network=198.51.0.0/16\n"
    guide.write("pve1", DATACENTER, migration)
    with silence_public(guide):
        code, report = run(guide, "corosync.failover")
        assert (code, report["layout"], report["verdict"]["kind"]) == (0, "avoid-public", "dead-link")
        code, report = run(guide, "corosync.failback")
        assert (code, report["result"]) == (1, "refused") and "primary-dead" in codes(report)
        assert guide.read("pve1", DATACENTER) != migration
    assert run(guide, "corosync.failback")[0] == 0 and guide.read("pve1", DATACENTER) == migration


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_console_moves_the_names_when_the_lan_is_lost_with_the_master(recommended):
    lab = recommended
    lab.cut("public")
    code, said = typed(lab, "Master cut off", 1, on="pve2")
    assert code == 1 and "public is down" in said
    assert len({ask_console(lab, node)["command"] for node in lab.nodes}) == 1
    assert typed(lab, "Master cut off", 0, on="pve2")[0] == 0
    assert all(map(lab.healthy, lab.nodes)) and has_names_on(lab, "third")
    heal(lab)
    failback = ask_console(lab, "pve3")["command"]
    assert lab.exec("pve3", shlex.split(failback), timeout=400).returncode == 0
    assert has_names_on(lab, "public")


@pytest.mark.nightly
def test_three_consoles_end_the_loss_of_both_rings_and_the_lan(recommended):
    lab = recommended
    lose_quorum(lab, "public", *RINGS)
    (command,) = {ask_console(lab, node)["command"] for node in lab.nodes}
    screens = type_in_turn(lab, shlex.split(commands("Master cut off")[0]))
    for node, (code, screen) in screens.items():
        print(f"--- {node}: exit code {code}", screen, sep="\n")
    first, second, third = (flat(screens[node][1]) for node in lab.nodes)
    assert "Now go to pve2 and pve3" in first and command in first
    assert "Now go to pve3" in second and command in second
    assert "QUORUM IS BACK" in second and "QUORUM IS BACK" in third
    assert [code for code, _screen in screens.values()] == [0, 0, 0]
    assert all(map(lab.healthy, lab.nodes)) and has_names_on(lab, "third")


@pytest.mark.nightly
@pytest.mark.weekly
def test_the_console_moves_the_names_of_a_node_that_has_lost_the_network_of_the_master(guide):
    lab = guide
    nominal = {"links": {1: {"network": "public"}}, "primary": "public"}
    set_pillar(lab, {"corosync": {"layouts": {"nominal": nominal}}})
    assert run(lab, "corosync.failback")[0] == 0
    lab.lose_packets("public", 100, node="pve2")  # its card hangs, and keeps the carrier

    def ask_master():
        report = run(lab, "corosync.status")[1]
        return report if report["verdict"]["kind"] == "dead-link" else None

    report = wait_for(ask_master, 90, every=1)
    verdict = report["verdict"]
    print(verdict)
    assert verdict["on"] == ["pve2"] and report["networks"]["pve2"]["public"] == "DOWN"
    done = lab.exec("pve2", shlex.split(verdict["command"]), timeout=400)
    assert done.returncode == 0, done.stdout
    assert all(map(lab.healthy, lab.nodes)) and has_names_on(lab, "third")
    assert ask_master()["verdict"]["after_repair"] == ["public"]

    heal(lab)
    wait_for(lambda: run(lab, "corosync.status")[1]["verdict"]["kind"] == "away", 180, every=1)
    assert run(lab, "corosync.failback")[0] == 0 and has_names_on(lab, "public")


@pytest.fixture
def one_switch(guide):
    """The cables of the third network end on the vRack's switch."""

    def plug_into(switch):
        for node in guide.nodes:
            shell.run(["ip", "-n", guide.network.hub, "link", "set", f"t-{node}", "master", switch])

    plug_into("vrack")
    yield guide
    plug_into("third")


@pytest.mark.nightly
@pytest.mark.weekly
def test_an_arp_reply_from_another_card_does_not_hide_a_pulled_cable(one_switch):
    lab = one_switch
    assert run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy"
    lab.cut("third", "pve2")
    addresses = {node: network.address(node, "third") for node in lab.nodes}
    argv = ["salt-call", "--local", "--out=json", "corosync.ping", f"networks={json.dumps([addresses])}"]
    assert json.loads(lab.exec("pve1", argv, timeout=120).stdout)["local"][addresses["pve2"]] is True
    code, report = run(lab, "corosync.status")
    assert (code, report["verdict"]["kind"], report["networks"]["pve2"]["third"]) == (1, "dead-link", "DOWN")
    assert ask_console(lab, "pve1")["kind"] == "dead-link"
