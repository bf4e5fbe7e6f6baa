"""What status names in the course of an incident. Each command is typed, and the cluster is judged."""

import contextlib

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message

from tests.support.incidents.outages import boot
from tests.support.simulator.network_designs import DESIGNS, Design, build_site

FAILBACK = "salt-run corosync.failback"
USERS = ("names", "migration", "replication")


class Operator:
    """Somebody who reads status and types what it names."""

    def __init__(self, site):
        self.site = site
        self.sim = site.sim
        self.type = site.type

    def verdict(self):
        return self.site.status()["verdict"]

    def follow(self):
        """Type the command that status names, which must succeed; return it."""
        command = self.verdict()["command"]
        report = self.type(command)
        assert report["retcode"] == 0, (command, [item["text"] for item in report["findings"]])
        return command

    def interrupt(self, command, function):
        """Type a command, and press Ctrl-C when it is about to call a function on the nodes."""
        world = self.site.world
        publish = world.publish

        def publish_or_interrupt(minions, called, *args):
            if called == function:
                del world.publish
                raise KeyboardInterrupt
            return publish(minions, called, *args)

        world.publish = publish_or_interrupt
        with contextlib.suppress(KeyboardInterrupt, SystemExit):
            self.type(command)
        assert "publish" not in vars(world), f"{function} was not called"

    def cut_off(self, network, node):
        self.sim.dead |= {(network, node, peer) for peer in self.site.nodes if peer != node}

    def find_names(self, *nodes):
        """Return the networks on which some nodes look for each other."""
        daemons = [self.sim.daemons[name] for name in nodes]
        return {self.sim.nets[row.hosts[name]] for row in daemons for name in nodes}


@pytest.fixture
def operate():
    with contextlib.ExitStack() as stack:

        def build(design, count=3, pillar="generated"):
            site = stack.enter_context(build_site(DESIGNS.get(design, design), count, pillar))
            return Operator(site)

        yield build


# ---- an unfinished run


def test_an_interrupted_failover_is_not_resumed_onto_a_network_that_has_failed_since(operate):
    operator = operate("minimum, migration network", 2)
    operator.sim.dead = {"lan"}
    operator.interrupt(operator.verdict()["command"], "pve_node.publish_address")
    operator.sim.dead = {"bulk"}
    verdict = operator.verdict()
    assert verdict["command"] == "salt-run corosync.failover avoid-bulk"
    assert any("corosync.journal" in note for note in verdict["also"])
    operator.follow()
    assert operator.site.traffic() == dict.fromkeys(USERS, "lan")


def test_an_interrupted_failback_is_not_named_while_its_network_is_down_again(operate):
    operator = operate("home lab, cable as link 0", 2)
    operator.sim.dead = {"lan"}
    operator.follow()
    operator.sim.dead = set()
    operator.interrupt(FAILBACK, "corosync.refresh_services")
    assert operator.verdict()["command"] == FAILBACK
    operator.sim.dead = {"lan"}
    assert operator.follow() == "salt-run corosync.failover avoid-lan-via-cable"
    assert operator.site.traffic() == dict.fromkeys(USERS, "cable")


def test_a_run_is_resumed_without_a_node_that_has_gone_off_since(operate):
    operator = operate("guide")
    operator.sim.dead = {"private"}
    operator.interrupt("salt-run corosync.failover degraded", "corosync.refresh_services")
    operator.sim.harm("pve3", "it is off")
    assert operator.follow().endswith(" skip=pve3")


def test_a_failover_that_chose_its_layout_is_resumed_by_that_name(operate):
    operator = operate("rented", pillar="bare")
    operator.sim.dead = {"public"}
    operator.interrupt("salt-run corosync.failover", "corosync.refresh_services")
    operator.sim.dead = set()
    assert operator.follow() == "salt-run corosync.failover avoid-public-via-private"


# ---- two networks


@pytest.mark.parametrize("pillar", ["generated", "old", "bare"])
def test_one_run_ends_the_outage_of_the_link_and_the_names(operate, pillar):
    operator = operate(Design(("ring0",), "lan", unused=("bulk", "cable")), pillar=pillar)
    operator.sim.dead = {"ring0", "lan", "bulk"}
    operator.follow()
    assert operator.site.has_quorum()
    assert operator.site.traffic() == dict.fromkeys(USERS, "cable")


def test_one_run_ends_the_outage_of_the_link_and_the_migration_network(operate):
    operator = operate(Design(("private",), "private", "bulk", unused=("public",)))
    operator.sim.dead = {"private", "bulk"}
    assert operator.follow() == "salt-run corosync.failover avoid-bulk+private-via-public"
    assert operator.site.traffic() == dict.fromkeys(USERS, "public")


def test_a_routed_substitute_that_does_not_answer_comes_last(operate):
    operator = operate(Design(("private",), "private", unused=("lan", "public")))
    substitute = operator.site.pillar["layouts"]["degraded"]["primary"]
    operator.sim.routed = {substitute}
    operator.sim.dead = {"private", substitute}
    operator.follow()
    assert operator.site.has_quorum()
    assert operator.site.traffic()["names"] not in operator.sim.dead


def test_no_link_is_named_on_a_routed_network_that_has_failed(operate):
    operator = operate("home lab", pillar="old")
    operator.sim.routed = {"cable"}
    operator.sim.dead = {"cable"}
    operator.follow()
    operator.cut_off("lan", "pve1")
    verdict = operator.verdict()
    assert (verdict["kind"], verdict["command"]) == ("cut-off", "")


# ---- a node that cannot be brought back


def test_the_majority_is_helped_if_no_network_reaches_one_node(operate):
    operator = operate("rented, private migration")
    operator.cut_off("public", "pve1")
    operator.sim.dead.add("private")
    assert operator.follow().endswith(" skip=pve1")
    assert ["pve2", "pve3"] in operator.sim.partitions()
    assert "network=" not in operator.site.backend.datacenter_cfg


def test_a_node_with_old_files_restores_the_majority(operate):
    operator = operate("guide")
    operator.sim.harm("pve3", "it is off")
    operator.sim.dead = {"private"}
    operator.follow()
    operator.cut_off("public", "pve2")
    operator.sim.silent.clear()
    boot(operator.sim, "pve3")
    assert operator.follow().endswith(" skip=pve2")
    assert ["pve1", "pve3"] in operator.sim.partitions()
    assert operator.find_names("pve1", "pve3") == {"public"}


def test_no_start_is_named_for_a_node_that_cannot_ask_the_others(operate):
    operator = operate("guide")
    operator.sim.harm("pve3", "corosync is stopped")
    operator.sim.dead = {"private", "public"}
    verdict = operator.verdict()
    assert verdict["command"] == ""
    assert verdict["text"].endswith(format_message("repair", networks=["private"]))


# ---- the failback


@pytest.mark.parametrize("design", ["home lab", "rented"])
def test_no_failback_leads_to_a_routed_network_that_does_not_answer(operate, design):
    operator = operate(design)
    routed = operator.site.traffic()["migration"]
    operator.sim.routed = {routed}
    operator.sim.dead = {routed}
    operator.follow()
    report = operator.site.status()
    assert (report["verdict"]["kind"], report["retcode"]) == ("dead-link", 1)
    assert operator.type(FAILBACK)["result"] == "refused"
    assert routed not in operator.site.traffic().values()


def test_an_unused_network_without_cables_does_not_block_the_failback(operate):
    operator = operate(Design(("lan",), "lan", "bulk", unused=("cable",)))
    before = operator.site.state()
    operator.sim.dead = {"cable"}
    assert operator.verdict()["ok"]
    operator.sim.dead.add("bulk")
    assert operator.follow() == "salt-run corosync.failover avoid-bulk"
    operator.sim.dead = {"cable"}
    assert operator.follow() == FAILBACK
    assert operator.site.state() == before


def test_a_repair_that_nothing_shows_is_not_announced(operate):
    operator = operate("home lab")
    operator.sim.dead = {"cable"}
    operator.follow()
    operator.site.backend.returns = {("corosync.ping", name): "not available" for name in operator.site.nodes}
    verdict = operator.verdict()
    fields = {"networks": ["cable"], "probe": "salt-run corosync.probe nominal", "layout": "nominal"}
    ending = format_message("away/unseen", cluster="", place="\0", **fields).partition("\0")[2]
    assert verdict["text"].endswith(ending)


# ---- the screen


@pytest.mark.parametrize("down", ["ring0", "bulk"])
def test_status_has_a_column_for_each_network_while_one_is_down(operate, down):
    operator = operate("recommended")
    operator.sim.dead = {down}
    rows = [line.split() for line in render.format_report(operator.site.status(), 110)]
    head = next(row for row in rows if row[:2] == ["node", "corosync"])
    cells = dict(zip(head, rows[rows.index(head) + 2]))
    states = {"ring0": "up", "ring1": "up", "lan": "ready", "bulk": "ready", down: "DOWN"}
    assert {network: cells[network] for network in states} == states


def test_a_network_that_one_node_has_lost_is_down_in_its_row_only(operate):
    operator = operate("recommended")
    operator.cut_off("ring0", "pve2")
    networks = operator.site.status()["networks"]
    assert [networks[node]["ring0"] for node in operator.site.nodes] == ["up", "DOWN", "up"]


def test_a_refusal_gives_its_reason_once(operate, capsys):
    operator = operate("recommended")
    operator.sim.harm("pve3", "it is off")
    report = operator.type(FAILBACK)
    screen = " ".join([*capsys.readouterr(), *render.format_report(report, 110)])
    assert " ".join(screen.split()).count(report["findings"][0]["text"]) == 1


def test_a_run_that_does_not_help_names_the_command_that_status_names(operate):
    operator = operate("rented, private migration")
    operator.cut_off("public", "pve1")
    operator.sim.dead.add("private")
    command = operator.verdict()["command"]
    assert operator.type("salt-run corosync.plan")["verdict"]["command"] == command
    assert operator.type(FAILBACK)["verdict"]["command"] == command


def test_the_preview_of_a_failback_is_refused_like_the_run(operate):
    operator = operate("recommended")
    operator.sim.dead = {"bulk"}
    operator.follow()
    assert operator.type(f"{FAILBACK} test=True")["result"] == "refused"


def test_networks_that_are_down_between_the_same_nodes_are_named_in_one_clause(operate):
    operator = operate("recommended")
    operator.sim.dead = {"ring0", "ring1"}
    clause = format_message("down", networks=["ring0", "ring1"], nodes=[format_message("all-nodes")])
    assert clause in operator.verdict()["text"]


def test_a_later_failback_is_distinguished_from_one_for_now(operate):
    operator = operate("guide")
    operator.sim.dead = {"private"}
    operator.follow()
    assert operator.verdict()["after_repair"] == ["private"]
    operator.sim.dead = {"public"}
    assert "after_repair" not in operator.verdict()
    assert operator.follow() == FAILBACK
