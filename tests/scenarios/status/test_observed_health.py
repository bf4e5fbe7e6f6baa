"""Status calls healthy or up only what was seen, also where a node is skipped or does not answer."""

import contextlib

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message

from tests.support.incidents.player import Player
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator import simulation

pytestmark = pytest.mark.slow

NAS = "nfs: nas\n\tserver {}\n"


@pytest.fixture
def play():
    """Return a function that plays the events of a sequence under the incidents' rules."""
    with contextlib.ExitStack() as stack:

        def play_events(text):
            sequence = Sequence.parse(text)
            player = Player(stack.enter_context(build_world(sequence)), sequence, lambda *line: None)
            for event in sequence.events:
                player.happen(event)
            return player

        yield play_events


def ask_status(player, arguments=""):
    return player.world.type(f"salt-run corosync.status {arguments}")[0]


def report_storages(player, describe):
    """Have each node add ``describe(node)`` to its exit facts."""
    nodes = player.world.nodes
    usual = nodes.corosync_exit_facts
    nodes.corosync_exit_facts = lambda name, primary: usual(name, primary) | describe(name)


@pytest.mark.parametrize(
    "tried, joined, retcode", [(900, 1000, 0), (1100, 1000, 1), (None, 1000, 1), (900, None, 1)]
)
def test_a_job_has_not_failed_on_a_node_that_joined_after_its_last_attempt(play, tried, joined, retcode):
    player = play("guide/3/generated: highstate")
    error = "command 'ssh root@10.66.0.2 -- pvesr prepare-local-job 200-0' failed: exit code 255"
    job = {"enabled": True, "target": "pve2", "state": error, "fail_count": 1, "last_sync": None}
    facts = {
        "pve1": {"jobs": {"200-0": job}, "last_tries": tried and {"200": {"pve2": tried}}, "joined": 2000},
        "pve2": {"joined": joined},
    }
    report_storages(player, lambda name: facts.get(name, {}))
    assert ask_status(player)["retcode"] == retcode


def set_up_ceph(player, network):
    player.world.sim.storage_cfg = "rbd: guests\n\tpool guests\n"
    player.world.sim.ceph_conf = f"[global]\npublic_network = {simulation.address(network, 0)}/24\n"


@pytest.mark.parametrize(
    "site", ["minimum/3/generated", "home lab, cable as link 1/2/bare", "recommended/3/generated"]
)
def test_the_console_of_a_member_without_its_lan_ends_the_outage(play, site):
    player = play(f"{site}: pve2 loses lan, the network of its minion")
    report = ask_status(player)
    verdict = report["verdict"]
    assert (report["retcode"], verdict["kind"], verdict["on"]) == (1, "dead-link", ["pve2"])
    assert report["networks"]["pve2"]["lan"] == "DOWN" and "failover" not in verdict

    assert player.world.type(verdict["command"], verdict["on"])[0]["retcode"] == 0
    sim = player.world.sim
    assert all(sim.nets[daemon.published] != "lan" for daemon in sim.daemons.values())
    assert ask_status(player)["verdict"]["after_repair"] == ["lan"]


def test_a_failback_waits_for_the_card_of_a_skipped_member(play):
    player = play("minimum/3/generated: pve2 loses lan, the network of its minion; operator")
    assert ask_status(player, "skip=pve2")["verdict"]["after_repair"] == ["lan"]
    versions = [daemon.version for daemon in player.world.sim.daemons.values()]
    report = player.world.type("salt-run corosync.failback skip=pve2")[0]
    assert report["result"] == "refused" and "primary-dead" in [item["code"] for item in report["findings"]]
    assert [daemon.version for daemon in player.world.sim.daemons.values()] == versions


def test_a_run_that_is_refused_after_the_links_does_not_say_that_nothing_changed(play):
    player = play("guide/3/generated: private fails; operator; private returns")
    publish = player.world.publish
    refusal = {"return": "ERROR: /etc/hosts is read-only", "retcode": 1, "success": False}
    player.world.publish = lambda ids, function, *more: (
        dict.fromkeys(ids, refusal) if function == "pve_node.names" else publish(ids, function, *more)
    )
    report = player.world.type("salt-run corosync.failback")[0]
    assert report["summary"] == format_message("refused-later", phases=[report["phases"][0]["phase"]])


def test_a_member_whose_minion_has_stopped_is_no_outage_of_a_network(play):
    report = ask_status(play("recommended/3/generated: the minion of pve2 stops"))
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "silent")
    assert "pve2" not in report["networks"]


def test_a_network_is_not_up_on_a_node_that_reaches_no_peer(play):
    report = ask_status(play("guide/2/generated: pve2 goes off"))
    assert report["networks"]["pve1"]["private"] == "?"


@pytest.mark.parametrize("faults", [(), ("corosync is stopped",), ("it is off",)])
def test_a_skipped_node_is_not_counted(play, faults):
    player = play("guide/4/generated: the pillar skips pve3")
    player.world.sim.harm("pve3", *faults)
    player.judge.accept_state()
    verdict = ask_status(player)["verdict"]
    _key, data, _skip = player.world.messages[verdict["text"]]
    assert (verdict["kind"], data["count"], data["skipped"]) == ("healthy", 3, ["pve3"])
    assert "pve3" in verdict["also"][0]


def test_highstate_starts_corosync_only_once_the_node_is_no_longer_skipped(play):
    player = play("guide/4/generated: the pillar skips pve3")
    world = player.world
    world.sim.harm("pve3", "corosync is stopped")
    player.judge.accept_state()
    assert world.highstate("pve3")["corosync.ring_layout"]["result"] is True
    assert not world.sim.daemons["pve3"].runs
    player.happen("the pillar skips no node")
    world.highstate("pve3")
    assert world.sim.has_quorum("pve3")


@pytest.mark.parametrize("inactive", [{"pve1", "pve2", "pve3"}, {"pve2"}])
def test_an_inactive_storage_is_not_healthy(play, inactive):
    player = play("minimum/3/generated:")
    player.world.sim.storage_cfg = NAS.format(simulation.address("lan", 50))
    report_storages(player, lambda name: {"storages": {"local": True, "nas": name not in inactive}})
    report = ask_status(player)
    assert (report["retcode"], report["verdict"]["kind"], report["verdict"]["command"]) == (1, "wrong", "")
    assert "storage-inactive" in [item["code"] for item in report["findings"]]


def test_a_storage_that_cannot_be_read_is_neither_healthy_nor_an_alarm(play):
    player = play("minimum/3/generated:")
    report_storages(player, lambda name: {"storages": None, "problems": {"storages": "timed out"}})
    report = ask_status(player)
    assert (report["retcode"], report["verdict"]["kind"]) == (0, "unverified")


def test_a_network_in_use_that_no_node_could_test_is_neither_healthy_nor_an_alarm(play):
    player = play("home lab/3/generated:")
    publish = player.world.publish
    player.world.sim.no_echo = {"cable"}
    player.world.publish = lambda ids, function, *more: (
        {} if function in ("corosync.ping", "pve_probe.links") else publish(ids, function, *more)
    )
    report = ask_status(player)
    assert (report["retcode"], report["verdict"]["kind"]) == (0, "unverified")


def test_a_node_that_is_cut_off_from_a_routed_ceph_network_is_noticed(play):
    player = play("guide/3/generated/routed=public:")
    set_up_ceph(player, "public")
    assert ask_status(player)["verdict"]["kind"] == "healthy"
    player.happen("public fails on pve2")
    report = ask_status(player)
    assert (report["retcode"], report["networks"]["pve2"]["public"]) == (1, "DOWN")


@pytest.mark.parametrize("name", ["corosync", "node", "votes", "HA"])
def test_a_network_does_not_replace_a_column_of_its_name(play, name):
    player = play("minimum/3/bare:")
    for row in player.world.pillar["nodes"].values():
        row["addresses"][name] = row["addresses"].pop("ring0")
    player.world.pillar["layouts"]["nominal"]["links"][0]["network"] = name
    rows = [line.split() for line in render.format_report(ask_status(player), 150)]
    assert ["pve1", "active", "yes", "3/3", "writable", "-", "up", "up"] in rows


def test_a_stopped_minion_does_not_hide_that_the_migration_network_of_its_node_is_down(play):
    player = play("recommended/3/generated: the minion of pve3 stops; bulk fails on pve3")
    report = ask_status(player)
    assert (report["verdict"]["on"], report["networks"]["pve3"]["bulk"]) == (["pve3"], "DOWN")
    player.world.type(report["verdict"]["command"], ["pve3"])
    player.happen("the minion of pve3 starts")
    player.happen("expect working")


def test_the_fleet_does_not_call_a_cluster_healthy_whose_skipped_member_has_lost_a_link(play):
    player = play("recommended/4/generated: the pillar skips pve4; ring1 fails on pve4")
    (row,) = player.world.type("salt-run corosync.fleet")[0]["clusters"]
    assert (row["kind"], row["ok"], row["command"]) == ("dead-link", False, "")


def test_a_planned_failover_is_not_ok_while_a_storage_is_inactive(play):
    player = play("guide/3/generated: failover degraded until=4h")
    assert ask_status(player)["retcode"] == 0
    player.world.sim.storage_cfg = NAS.format(simulation.address("private", 50))
    report_storages(player, lambda name: {"storages": {"nas": False}})
    report = ask_status(player)
    assert report["retcode"] == 1 and "nas" in report["verdict"]["also"][0]
