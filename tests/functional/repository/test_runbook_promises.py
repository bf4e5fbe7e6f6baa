"""What the runbook says between its commands; ``test_manual_commands.py`` types the commands themselves."""

import copy

import pytest

from tests.support.incidents.world import Master
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

FAILOVER, FAILBACK = "salt-run corosync.failover", "salt-run corosync.failback"
ON_CONSOLE = "salt-call --local corosync.failover"
REJOIN = "salt pve3.site.example corosync.apply rejoin=True"


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"]) as site:
        yield site


def set_down(site, *networks):
    site.sim.dead = set(networks)
    site.world.settle()


def list_paths(site, network, node):
    peers = [peer for peer in site.nodes if peer != node]
    return [(network, *pair) for peer in peers for pair in ((node, peer), (peer, node))]


def read_daemons(site):
    return copy.deepcopy({name: vars(daemon) for name, daemon in site.sim.daemons.items()})


def test_status_changes_nothing(site):
    for down in ((), ("private",)):
        set_down(site, *down)
        before = read_daemons(site)
        site.status()
        assert read_daemons(site) == before


def test_commands_are_safe_to_repeat_and_the_failback_keeps_quorum(site):
    for down, commands in ((["private"], [FAILOVER, ON_CONSOLE, REJOIN]), ([], [FAILBACK])):
        set_down(site, *down)
        assert site.type(commands[0])["result"] == "reached"
        before = site.state(), site.count_publications(), site.sim.daemons["pve1"].version
        for command in commands:
            assert site.type(command, "pve1")["retcode"] == 0, command
        assert (site.state(), site.count_publications(), site.sim.daemons["pve1"].version) == before
    assert not site.sim.lost


def test_gather_timeout_sets_the_wait_for_the_nodes(site, monkeypatch):
    waits, publish = {}, Master.publish

    def note_wait(master, minions, function, kwarg, wait, **more):
        waits[function] = wait
        return publish(master, minions, function, kwarg, wait, **more)

    monkeypatch.setattr(Master, "publish", note_wait)
    site.world.master_fields["opts"] = Master(site.world, "").opts | {"pve_corosync": {"gather_timeout": 60}}
    site.status()
    assert waits["corosync.facts"] == 60


def test_if_two_networks_fail_on_different_nodes_the_nodes_with_quorum_move_their_traffic():
    with build_site(DESIGNS["rented"]) as site:
        set_down(site, *list_paths(site, "private", "pve3"), *list_paths(site, "public", "pve1"))
        command = site.status()["verdict"]["command"]
        assert "skip=pve3" in command and site.type(command)["retcode"] == 0
        assert {site.sim.nets[site.backend.published()[name]] for name in ("pve1", "pve2")} == {"private"}
        assert not site.sim.has_quorum("pve3")


def test_a_full_disk_refuses_the_failover_and_offers_to_skip_its_node(site):
    site.sim.harm("pve2", "the disk is full")
    set_down(site, "private")
    report = site.type(FAILOVER)
    assert (report["result"], report["verdict"]["command"]) == ("refused", f"{FAILOVER} skip=pve2")
    assert site.type(report["verdict"]["command"])["retcode"] == 0 and site.sim.has_quorum("pve1")


def test_a_network_that_only_corosync_uses_needs_no_command():
    with build_site(DESIGNS["recommended"]) as site:
        set_down(site, "ring0")
        assert not site.status()["verdict"]["command"]
        set_down(site)
        assert site.status()["verdict"]["kind"] == "healthy"


def test_the_last_console_names_a_node_whose_names_did_not_move(site):
    site.world.has_master = False
    set_down(site, "private")
    site.backend.returns["pve_node.publish_address", "pve1"] = "no peer answers"
    finding = site.world.type(ON_CONSOLE, site.nodes)[-1]["findings"][0]
    assert finding["data"]["node"] == "pve1" and "pve1" in finding["remedy"]
    site.backend.returns.clear()
    assert site.type(ON_CONSOLE, "pve1")["retcode"] == 0
    assert site.traffic()["names"] == "public"


def test_a_node_whose_network_loses_packets_does_not_rejoin(site):
    site.sim.harm("pve3", "corosync is stopped")
    site.sim.lose("private", 20, "pve3")
    site.world.settle()
    assert site.type(REJOIN)["result"] == "refused" and not site.sim.daemons["pve3"].runs
    site.sim.repair("private")
    assert site.type(REJOIN)["result"] == "reached"


def test_no_failover_helps_one_of_two_nodes():
    with build_site(DESIGNS["guide"], 2) as site:
        site.world.power_off("pve2")
        assert not site.status()["verdict"]["command"]
        assert site.type(f"{FAILOVER} skip=pve2")["result"] == "refused"


def test_a_failover_warns_of_the_link_of_a_failed_card(site):
    site.sim.gone.add(("private", "pve2"))
    site.world.settle()
    warnings = [item for item in site.type(FAILOVER)["findings"] if item["severity"] == "warning"]
    assert {"address-gone", "link-dead"} & {item["code"] for item in warnings}


def test_the_journal_lists_ten_runs_unless_more_are_asked_for(site):
    for _ in range(11):
        site.type("salt-run corosync.reload_services")
    assert len(site.type("salt-run corosync.journal")["runs"]) == 10
    assert len(site.type("salt-run corosync.journal last=50")["runs"]) == 11


def test_other_code_is_replaced_with_quorum_while_a_link_is_down():
    with build_site(DESIGNS["minimum"]) as site:
        site.world.miss_upgrade("pve2")
        set_down(site, "lan")
        report = site.type(FAILOVER)
        assert report["result"] == "reached" and not site.world.nodes.outdated
        assert "code-differs" not in {item["code"] for item in report["findings"]}
