"""Setup on clusters as public reports describe them, with made-up names and addresses."""

import copy
import re

import pytest
from pve_corosync import render
from pve_corosync.history.journal import find_last_test
from pve_corosync.pillar.config import load_config

pytest.importorskip("salt")

from tests.support.fakes.imitated_master import list_codes
from tests.support.remedies import damages
from tests.support.remedies.damages import NEW_SUBNET, OLD_SUBNET, REMOVED
from tests.support.remedies.newcomer import PILLAR, open_newcomer
from tests.support.simulator import simulation

pytestmark = pytest.mark.slow


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


@pytest.fixture
def newcomer():
    with open_newcomer(4) as newcomer:
        yield newcomer


def read_conf(newcomer):
    return newcomer.sim.daemons["pve2"].cluster


def read_comment(newcomer):
    return " ".join(re.findall(r"(?m)^# (.*)", newcomer.master.read(PILLAR)))


def get_finding(report, code):
    (item,) = [item for item in report["findings"] if item["code"] == code]
    return item


def test_a_healthy_cluster_gets_no_verdict_and_no_warning_of_damage(newcomer):
    report = newcomer.install()
    assert report["verdicts"] == {} and all(code.startswith("protect-") for code in list_codes(report))


def test_in_an_outage_the_failover_comes_before_highstate_and_probe(newcomer):
    damages.stop_switch(newcomer.premises, None)
    screen = "\n".join(render.format_report(newcomer.install(), 200))
    assert re.findall(r"corosync\.(?:fail|probe)\w*|state\.apply", screen) == [
        "corosync.failover",
        "state.apply",
        "corosync.probe",
    ]


@pytest.mark.parametrize("is_failed_over", [False, True])
def test_a_probe_in_the_outage_names_the_network_and_counts_for_nothing_afterwards(is_failed_over):
    with open_newcomer(2) as newcomer:
        world = newcomer.premises.world
        damages.stop_switch(newcomer.premises, None)
        newcomer.install()
        if is_failed_over:
            world.type("salt-run corosync.failover")

        (report,) = world.type("salt-run corosync.probe")

        assert report["retcode"] == 1 and "ssh-refused" not in list_codes(report)
        assert ("port-filtered" if is_failed_over else "primary-dead") in list_codes(report)
        past = world.run("corosync.journal")["runs"]
        assert past[0]["phases"][0]["phase"] == "probe" and not world.nodes.rehearsed
        last_test = find_last_test(past, load_config(world.pillar).get_layout())
        assert last_test is None

        newcomer.premises.set_dead()
        world.nodes.sleep(600)
        assert newcomer.obey_status()["ok"]
        assert world.type("salt-run corosync.probe")[0]["retcode"] == 0


def test_a_node_that_has_missed_a_second_vote_returns_and_the_vote_stays(newcomer):
    sim = newcomer.sim
    old = read_conf(newcomer)
    damages.boot_with(sim, simulation.conf({0: "private"}, [*sim.daemons], 6, votes={"pve2": 2}), sim.daemons)
    damages.boot_with(sim, old, ["pve1"])
    report = newcomer.install(protect=False)
    assert sim.daemons["pve1"].has_quit and "pve1" in report["verdicts"]["prod"]["text"]
    assert "adopt-edit" not in list_codes(report)
    newcomer.finish(report)
    assert sim.daemons["pve1"].votes["pve2"] == 2


@pytest.mark.parametrize("rebooted", [nightly([]), ["pve1"], nightly(["pve4"])], ids=str)
def test_a_new_subnet_that_only_the_daemons_know_reaches_all_files(newcomer, rebooted):
    """Only the local files were edited, at the same version, and pmxcfs has written the old ones back."""
    old = read_conf(newcomer)
    damages.change_subnet(newcomer.premises, None)
    for daemon in newcomer.sim.daemons.values():
        daemon.start(old.replace(OLD_SUBNET, NEW_SUBNET))
    damages.boot_with(newcomer.sim, old, rebooted)
    report = newcomer.install(protect=False)
    assert report["verdicts"] and OLD_SUBNET not in str(newcomer.premises.pillar)
    assert read_comment(newcomer).count(NEW_SUBNET) <= 2  # not once for each pair of nodes
    newcomer.finish(report)
    assert OLD_SUBNET not in read_conf(newcomer)


def test_a_new_subnet_that_corosync_conf_lacks_is_taken(newcomer):
    damages.change_subnet(newcomer.premises, None)
    report = newcomer.install(protect=False)
    assert get_finding(report, "adopt-renumbered")["text"] in read_comment(newcomer)
    newcomer.finish(report)
    assert OLD_SUBNET not in read_conf(newcomer)


@pytest.mark.parametrize(("answer", "asks"), [([f"{OLD_SUBNET}2"], False), ("ifquery has failed", True)])
def test_old_addresses_that_a_node_may_still_configure_stay(newcomer, answer, asks):
    damages.change_subnet(newcomer.premises, None)
    newcomer.premises.world.nodes.returns["pve_node.configured_addresses", "pve2"] = answer
    report = newcomer.install()
    assert newcomer.premises.pillar["layouts"]["nominal"]["links"][0] == {"network": "net0"}
    assert ("adopt-renumbered" in list_codes(report)) == asks
    if asks:
        answer_with_new_subnet(newcomer, report)


def answer_with_new_subnet(newcomer, report):
    """Follow the remedy: the new subnet's name in place of the old one, one link, and no old address."""
    remedy = get_finding(report, "adopt-renumbered")["remedy"]
    assert "corosync:layouts" in remedy and "corosync:nodes" in remedy
    pillar = newcomer.premises.pillar
    for layout in pillar["layouts"].values():
        layout.update(links={0: {"network": "private"}}, primary="private")
    for row in pillar["nodes"].values():
        del row["addresses"]["net0"]
    assert newcomer.obey_status()["ok"]
    assert OLD_SUBNET not in read_conf(newcomer) + str(pillar)


@pytest.mark.parametrize("outdated", [["pve2"], ["pve1", "pve2", "pve3", "pve4"]], ids=["one", "all"])
def test_a_name_on_the_old_subnet_is_ignored_while_another_name_shows_the_new_one(newcomer, outdated):
    damages.change_subnet(newcomer.premises, None)
    for name in outdated:
        daemon = newcomer.sim.daemons[name]
        daemon.hosts[name] = daemon.published = f"{OLD_SUBNET}{daemon.number}"
    report = newcomer.install(protect=False)
    if len(outdated) == len(newcomer.remaining):
        assert OLD_SUBNET in str(newcomer.premises.pillar)
        answer_with_new_subnet(newcomer, report)
    else:
        assert OLD_SUBNET not in str(newcomer.premises.pillar)
        newcomer.finish(report)
    assert OLD_SUBNET not in read_conf(newcomer) + str(newcomer.premises.world.nodes.published())


def test_a_tunnel_that_is_down_on_all_nodes_is_not_replaced_by_the_public_network():
    with open_newcomer(2, "rented") as newcomer:
        sim = newcomer.sim
        for name in newcomer.remaining:
            sim.remove_address("private", name)
        addresses = sim.addresses  # the hoster has put both servers into one subnet
        sim.addresses = lambda name: {
            card: [row.replace("/24", "/0") for row in rows] for card, rows in addresses(name).items()
        }
        report = newcomer.install()
        assert get_finding(report, "adopt-renumbered")["data"]["network"] == "net0"
        newcomer.finish(report)
        assert newcomer.premises.list_links() == ["private", "public"]


def test_a_stopped_clone_is_not_taken_for_the_member_that_runs_without_a_minion(newcomer, monkeypatch):
    nodes, member = newcomer.premises.world.nodes, newcomer.sim.daemons["pve3"]
    report_facts = nodes.report_facts
    with monkeypatch.context() as patch:
        patch.setattr(member, "runs", False)
        clone = copy.deepcopy(report_facts("pve3"))
    with monkeypatch.context() as patch:
        patch.setattr(nodes, "report_facts", lambda name: clone if name == "pve3" else report_facts(name))
        (error,) = newcomer.master.type()["findings"]
    assert (error["code"], error["data"]) == ("adopt-twice", {"node": "pve3"})
    assert not newcomer.master.read_pillar(simulation.minion("pve1"))
    assert newcomer.install()["verdicts"] == {}  # the member's own minion answers


def test_failed_cards_remain_a_network_although_the_names_are_on_another():
    with open_newcomer(2, "rented") as newcomer:
        for name in newcomer.remaining:
            damages.lose_card(newcomer.premises, name)
        report = newcomer.install()
        assert "adopt-renumbered" not in list_codes(report)
        newcomer.finish(report)
        assert newcomer.premises.list_links() == ["private", "public"]


@pytest.mark.parametrize("is_edit_done", [False, True])
def test_a_local_mode_that_is_left_from_the_edit_of_the_subnet_is_named(newcomer, is_edit_done):
    sim = newcomer.sim
    damages.change_subnet(newcomer.premises, None)
    edited = damages.raise_version(read_conf(newcomer)).replace(OLD_SUBNET, NEW_SUBNET)
    damages.enter_local_mode(newcomer.premises, "pve1")
    sim.daemons["pve1"].cluster = edited
    if is_edit_done:
        damages.boot_with(sim, edited, sim.daemons)
    report = newcomer.install(protect=False)
    assert "pmxcfs -l" in " ".join(render.format_report(report, 500))
    newcomer.finish(report)


@pytest.mark.parametrize("state", [nightly("running"), "stopped", nightly("quorate alone")])
def test_a_removed_node_is_left_alone(newcomer, state):
    old = read_conf(newcomer)
    damages.remove_node(newcomer.premises, None)
    if state == "stopped":
        damages.stop_corosync(newcomer.premises, REMOVED)
    if state == "quorate alone":
        newcomer.sim.expect_votes(REMOVED, 1)
    report = newcomer.install(protect=False)
    minion = simulation.minion(REMOVED)
    assert get_finding(report, "setup-no-member")["data"]["minions"] == [minion]
    assert newcomer.master.read_pillar(minion) == newcomer.master.read_top(minion) == {}
    newcomer.finish(report)
    assert REMOVED not in newcomer.premises.pillar["nodes"] and newcomer.sim.daemons[REMOVED].local == old


def test_an_old_file_with_a_forced_quorum_excludes_no_node_that_has_joined_since(newcomer):
    damages.boot_with(newcomer.sim, simulation.conf({0: "private"}, ["pve1", "pve2", "pve3"], 4), ["pve1"])
    damages.force_quorum(newcomer.premises, None)
    (error,) = newcomer.master.type()["findings"]
    assert (error["code"], error["data"]) == ("adopt-unlisted", {"node": "pve4", "older": ["pve1"]})
    damages.stop_corosync(newcomer.premises, "pve1")
    newcomer.install()
    assert "pve4" in newcomer.premises.pillar["nodes"]


@pytest.mark.parametrize("left", ["the block", nightly("one address"), "the cluster file"])
def test_a_link_that_is_half_removed_returns_only_after_a_warning(newcomer, monkeypatch, left):
    sim = newcomer.sim
    both = simulation.conf({0: "private", 1: "public"}, [*sim.daemons], 5, {1: {"knet_link_priority": 1}})
    damages.boot_with(sim, both, sim.daemons)
    edited = re.sub(
        r" *ring1_addr.*\n", "", damages.raise_version(both), count=3 if left == "one address" else 4
    )
    if left != "the block":
        edited = re.sub(r"  interface \{\n *knet_link_priority[^}]*\}\n", "", edited)
    sim.daemons["pve1"].local = edited
    if left != "the cluster file":
        spread_refused_file(sim, edited, monkeypatch)
    report = newcomer.install(protect=False)
    assert get_finding(report, "adopt-edit")["text"] in read_comment(newcomer)
    assert report["verdicts"]["prod"]["kind"] == "next-start" or left == "the cluster file"
    newcomer.finish(report)
    assert read_conf(newcomer).count("ring1_addr") == 4


def spread_refused_file(sim, text, monkeypatch):
    """Give all nodes a file that Corosync refuses, at a reload and in ``corosync -t``."""
    report_facts = sim.facts

    def add_refusal(name, group):
        why = "Not all nodes have the same number of links" if sim.daemons[name].local == text else ""
        return report_facts(name, group) | {"refused": why}

    monkeypatch.setattr(sim, "facts", add_refusal)
    for daemon in sim.daemons.values():
        daemon.local = daemon.cluster = text
        daemon.refused = True
