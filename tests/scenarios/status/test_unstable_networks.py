"""Networks that lose packets or drop large ones: what status says, and where a run refuses to go."""

import contextlib
import math
import re

import pytest

pytest.importorskip("salt")

from pve_corosync import messages
from pve_corosync.render.screen_blocks import format_findings

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator import simulation

pytestmark = pytest.mark.slow

STATUS = "salt-run corosync.status"
FAILBACK = "salt-run corosync.failback"
FAULTS = {
    "all cables": lambda sim, network: sim.lose(network, 20),
    "one cable": lambda sim, network: sim.lose(network, 20, "pve2"),
    "black hole": lambda sim, network: sim.drop_large(network),
}
with_each_fault = pytest.mark.parametrize("fault", FAULTS)
with_and_without_firewall = pytest.mark.parametrize("firewall", [False, True], ids=["echoes", "firewall"])


@contextlib.contextmanager
def open_site(design="guide", pillar="generated", firewall=False):
    with build_world(Sequence(design, 3, pillar)) as world:
        world.sim.no_echo = frozenset(world.design.networks if firewall else ())
        yield world


def run(world, line):
    return world.type(line, ["pve1"])[0]


def list_unstable(report):
    return [item for item in report["findings"] if item["code"] == "network-unstable"]


def fail_over_and_repair(world, network):
    world.sim.dead.add(network)
    world.settle()
    assert run(world, "salt-run corosync.failover")["retcode"] == 0
    world.sim.repair(network)
    world.settle()


@with_each_fault
@with_and_without_firewall
@pytest.mark.parametrize("line", [STATUS, "salt-call corosync.status"])
def test_the_first_status_has_the_figure_the_place_and_the_failover(fault, firewall, line):
    with open_site(firewall=firewall) as world:
        FAULTS[fault](world.sim, "private")
        report = run(world, line)
    (finding,) = list_unstable(report)
    size = 1000 if fault == "black hole" else None
    assert (finding["data"]["loss_percent"], finding["data"]["largest_packet"]) == (0 if size else 20, size)
    assert (["pve1", "pve3"] in finding["data"]["pairs"]) == (fault != "one cable")
    verdict = report["verdict"]
    assert (verdict["kind"], report["retcode"]) == ("unstable", 1)
    assert finding["text"] in verdict["text"]
    assert "corosync.failover" in verdict["command"]
    assert [(row["quorate"], row["writable"]) for row in report["state"]] == [(True, False)] * 3
    marked = [name for name, row in report["networks"].items() if row["private"] == "UNSTABLE"]
    assert marked == (["pve2"] if fault == "one cable" else ["pve1", "pve2", "pve3"])


@with_and_without_firewall
@pytest.mark.parametrize("percent", [0, 1])
def test_a_sound_network_raises_no_alarm(firewall, percent):
    with open_site(firewall=firewall) as world:
        world.sim.lose("private", percent)
        report = run(world, STATUS)
    assert (report["verdict"]["kind"], report["retcode"], list_unstable(report)) == ("healthy", 0, [])


@with_each_fault
@pytest.mark.parametrize("design, network", [("recommended", "ring1"), ("guide", "public")])
def test_a_backup_link_or_a_spare_network_is_only_a_warning(fault, design, network):
    with open_site(design) as world:
        FAULTS[fault](world.sim, network)
        report = run(world, STATUS)
    assert [item["severity"] for item in list_unstable(report)] == ["warning"]
    assert all(row["writable"] for row in report["state"])
    assert report["verdict"]["kind"] == "healthy"


@pytest.mark.parametrize("network", ["ring1", "bulk"], ids=["with a link", "without one"])
@pytest.mark.parametrize(("percent", "kind"), [(20, "dead-link"), (5, "healthy")])
def test_a_storage_suffers_from_a_port_that_loses_packets(network, percent, kind):
    with open_site("recommended") as world:
        portal = simulation.address(network, 50)
        world.sim.storage_cfg = f"iscsi: san\n\tportal {portal}\n\ttarget iqn.2005-10.example:a\n"
        world.nodes.datacenter_cfg = ""
        world.sim.lose(network, percent, "pve2")
        report = run(world, STATUS)
    (finding,) = list_unstable(report)
    verdict = report["verdict"]
    assert (verdict["kind"], report["retcode"]) == (kind, int(kind != "healthy"))
    assert not verdict["command"] and (finding["text"] in verdict["text"]) == (kind != "healthy")


@pytest.mark.parametrize("network", ["ring1", "bulk", "lan"])
def test_the_nodes_without_a_carrier_are_named_for_a_network_that_is_down(network):
    with open_site("recommended") as world:
        read_facts = world.nodes.read_kept_facts
        world.nodes.read_kept_facts = lambda name: (
            read_facts(name) | {"no_carrier": [network] * (name != "pve2")}
        )
        world.sim.dead.add(network)
        world.settle()
        text = run(world, STATUS)["verdict"]["text"]
    assert messages.format_message("down/cards", network=network, nodes=["pve1", "pve3"]) in text


def test_the_preferred_of_two_links_is_left():
    with open_site("recommended") as world:
        world.sim.lose("ring0", 30)
        assert run(world, STATUS)["verdict"]["kind"] == "unstable"
        assert run(world, "salt-run corosync.failover")["layout"] == "avoid-ring0"


def test_migration_leaves_an_unstable_network_without_a_link():
    with open_site("recommended") as world:
        world.sim.lose("bulk", 20)
        assert run(world, run(world, STATUS)["verdict"]["command"])["layout"] == "avoid-bulk"


@pytest.mark.parametrize("percent, is_left", [(5, True), (15, False), (20, False), (40, False)])
def test_only_a_clearly_better_network_is_worth_a_failover(percent, is_left):
    with open_site() as world:
        world.sim.lose("private", 20)
        world.sim.lose("public", percent)
        verdict = run(world, STATUS)["verdict"]
    assert (verdict["kind"], bool(verdict["command"])) == ("unstable", is_left)


@pytest.mark.parametrize("lossy, stable", [("lan", "cable"), ("cable", "lan")])
def test_a_stable_substitute_is_preferred(lossy, stable):
    with open_site("recommended, replication apart", "bare") as world:
        world.sim.dead |= {"ring0", "ring1", "bulk"}
        world.sim.lose(lossy, 20)
        world.settle()
        report = run(world, "salt-run corosync.failover")
        assert report["retcode"] == 0
        assert not world.sim.is_disturbed("pve1")
        assert world.sim.nets[world.sim.daemons["pve1"].published] == stable


def test_an_unstable_substitute_is_better_than_none():
    with open_site() as world:
        world.sim.dead.add("private")
        world.sim.lose("public", 10)
        world.settle()
        assert "corosync.failover" in run(world, STATUS)["verdict"]["command"]
        run(world, "salt-run corosync.failover")
        assert world.sim.has_quorum("pve1")


@with_each_fault
@with_and_without_firewall
@pytest.mark.parametrize("design, network", [("guide", "private"), ("recommended", "bulk")])
def test_a_failback_waits_for_the_real_repair(fault, firewall, design, network):
    with open_site(design, firewall=firewall) as world:
        fail_over_and_repair(world, network)
        FAULTS[fault](world.sim, network)
        assert run(world, STATUS)["verdict"]["after_repair"] == [network]
        version = world.sim.daemons["pve1"].version
        report = run(world, FAILBACK)
        errors = [item["code"] for item in report["findings"] if item["severity"] == "error"]
        assert report["result"] == "refused"
        assert errors == ["network-unstable"]
        assert world.sim.daemons["pve1"].version == version
        world.sim.repair(network)
        assert run(world, FAILBACK)["retcode"] == 0


@with_and_without_firewall
def test_a_failback_from_a_console_is_refused_too(firewall):
    with open_site(firewall=firewall) as world:
        fail_over_and_repair(world, "private")
        world.sim.lose("private", 20, "pve2")
        report = run(world, "salt-call corosync.apply nominal names=True")
    assert (report["result"], len(list_unstable(report))) == ("refused", 1)


@with_and_without_firewall
def test_a_new_link_on_an_unstable_network_needs_force(firewall):
    with open_site(firewall=firewall) as world:
        world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
        world.sim.lose("public", 20)
        assert run(world, "salt-run corosync.apply")["result"] == "refused"
        report = run(world, "salt-run corosync.apply force=network-unstable")
        assert (report["result"], [*world.sim.daemons["pve1"].links]) == ("reached", [0, 1])


@with_and_without_firewall
def test_the_probe_reports_loss_and_packet_size(firewall):
    with open_site(firewall=firewall) as world:
        world.sim.lose("public", 20)
        world.sim.drop_large("public", 1200)
        report = run(world, "salt-run corosync.probe degraded")
    ways = [way for way in report["ways"] if "public" in way["link"]]
    assert {(way["loss_percent"], way["mtu"]) for way in ways} == {(20, 1200)}
    assert (report["retcode"], [item["severity"] for item in list_unstable(report)]) == (1, ["error"])


def test_a_firewall_that_limits_echoes_is_no_loss(monkeypatch):
    with open_site() as world:
        report_facts = world.nodes.report_facts

        def limit_echoes(name):
            facts = report_facts(name)
            return facts | {"bursts": {at: row | {"lost": 60} for at, row in facts["bursts"].items()}}

        fail_over_and_repair(world, "private")
        monkeypatch.setattr(world.nodes, "report_facts", limit_echoes)
        assert run(world, FAILBACK)["retcode"] == 0
        assert run(world, STATUS)["verdict"]["kind"] == "healthy"


def test_writes_that_hang_on_a_sound_network_are_not_writable():
    """Totem can stay stuck after the repair, with quorum and the mode bits of a writable /etc/pve."""
    with open_site() as world:
        world.sim.network_seconds = lambda name: math.inf
        report = run(world, STATUS)
    assert (report["verdict"]["kind"], report["retcode"]) == ("unstable", 1)
    assert [(row["writable"], row["stalls"]) for row in report["state"]] == [(False, True)] * 3


def test_a_reload_that_got_through_nowhere_is_one_warning():
    with open_site() as world:
        world.sim.lose("private", 20)
        for daemon in world.sim.daemons.values():
            daemon.local = simulation.conf({0: "private", 2: "public"}, world.running, 6)
        report = run(world, STATUS)
    assert len(report["findings"]) == 14
    shown = re.findall(r"(?m)^WARNING ([\w-]+)", "\n".join(format_findings(report)))
    assert shown == ["network-unstable", "copies-differ", "runtime-version"]


def test_a_link_that_is_down_is_not_the_last_one_left(monkeypatch):
    """Quorum outlasts the only link by some seconds."""
    monkeypatch.setitem(messages.MESSAGES, "dead-link/risk", ("LAST LINK", ""))
    with open_site() as world:
        world.sim.dead.add("private")
        world.sim._groups = lambda: [world.running]
        verdict = run(world, STATUS)["verdict"]
    assert "LAST LINK" not in verdict["text"] and "corosync.failover" in verdict["command"]


@pytest.mark.parametrize("line", [STATUS, "salt-call corosync.status"])
@pytest.mark.parametrize("cut", ["private", ("private", "pve2", "pve3")], ids=["all", "one pair"])
def test_no_node_counts_as_writable_while_quorum_outlasts_a_cut(line, cut):
    with open_site() as world:
        world.sim.dead.add(cut)
        world.sim._groups = lambda: [world.running]
        rows = run(world, line)["state"]
    assert [(row["quorate"], row["writable"]) for row in rows] == [(True, None)] * 3


@pytest.mark.parametrize("line", [STATUS, "salt-call corosync.status"])
def test_a_link_that_flaps_is_unstable_while_it_is_up(line):
    with open_site("recommended") as world:
        world.sim.flaps = {"ring0": 4}
        report = run(world, line)
    assert [item["data"]["failures"] for item in list_unstable(report)] == [4]
    assert report["verdict"]["kind"] == "unstable" and "avoid-ring0" in report["verdict"]["command"]


def test_a_node_to_which_all_links_keep_failing_is_no_fault_of_a_network():
    with open_site("recommended") as world:
        world.sim.flaps = {"ring0": 4, "ring1": 4}
        report = run(world, STATUS)
    assert list_unstable(report) == []
    assert report["verdict"]["kind"] == "wrong"


@pytest.mark.parametrize("line", [FAILBACK, "salt-call corosync.apply nominal names=True"])
@pytest.mark.parametrize("is_repaired", [True, False])
def test_a_failback_waits_to_see_whether_a_link_has_stopped_flapping(line, is_repaired):
    with open_site() as world:
        fail_over_and_repair(world, "private")
        world.sim.flaps = {"private": 4}
        assert run(world, STATUS)["verdict"]["after_repair"] == ["private"]
        calm_at = world.nodes.clock + 30
        sleep = world.nodes.sleep

        def sleep_and_forget(seconds):
            sleep(seconds)
            if is_repaired and world.nodes.clock >= calm_at:
                world.sim.flaps = {}

        world.nodes.sleep = sleep_and_forget
        report = run(world, line)
    assert (report["result"], bool(list_unstable(report))) == (
        ("reached", False) if is_repaired else ("refused", True)
    )
