"""Each kind of fault before every command that judges: all agree with the simulated cluster."""

import math

import pytest
from pve_corosync.fleet import overview

from tests.support.incidents.rules import find_routes

pytestmark = pytest.mark.slow

WATCH = {"failover": "auto", "home": "auto", "healthy_for": 600}


def stall_totem(sim, network):
    """Have writes hang while Corosync prefers a network on which every test packet gets through."""
    network_seconds = sim.network_seconds

    def hang(name):
        daemon = sim.daemons[name]
        numbers = {number for peer in sim.daemons if peer != name for number in sim.up(name, peer)}
        ranked = sorted(numbers, key=lambda number: (-daemon.priority(number), number))
        is_stuck = ranked and sim.nets[daemon.links[ranked[0]][name]] == network
        return math.inf if is_stuck else network_seconds(name)

    sim.network_seconds = hang


def lose_jumbo_frames(sim, network, mtu=9000):
    sim.mtus = {network: mtu}
    sim.drop_large(network, 1500)


def drop_echoes(sim, network):
    sim.no_echo = frozenset(sim.nets.values())


def limit_echoes(sim, network):
    sim.limit_echoes(network)
    sim.close_test_ports(network)


def pass_only_corosync(sim, network):
    drop_echoes(sim, network)
    sim.close_test_ports(network)


FAULTS = {
    "nothing": lambda sim, network: None,
    "5 % loss": lambda sim, network: sim.lose(network, 5),
    "30 % loss": lambda sim, network: sim.lose(network, 30),
    "one bad cable": lambda sim, network: sim.lose(network, 15, "pve2"),
    "1450 bytes": lambda sim, network: sim.drop_large(network, 1450),
    "no jumbo frames": lose_jumbo_frames,
    "1550 over 1500": lambda sim, network: lose_jumbo_frames(sim, network, 1550),
    "a tunnel": lambda sim, network: sim.report_mtu(network, 1400),
    "stuck Totem": stall_totem,
}
FILTERS = {
    "open": lambda sim, network: None,
    "firewall": drop_echoes,
    "hoster": limit_echoes,
    "only Corosync": pass_only_corosync,
}
#: what uses the faulty network: its design, and its name.
PLACES = {
    "Corosync": ("guide", "private"),
    "first ring": ("recommended", "ring0"),
    "second ring": ("recommended", "ring1"),
    "migration": ("recommended", "bulk"),
}


def list_cases():
    """Behind closed test ports only Corosync's own traffic shows a fault."""
    for place in PLACES:
        for name in FILTERS if place == "Corosync" else ("open", "firewall"):
            is_main = (place, name) in (("Corosync", "hoster"), ("migration", "firewall"))
            marks = [] if is_main else [pytest.mark.nightly]
            yield from (pytest.param(place, name, fault, marks=marks) for fault in FAULTS)


def can_write(world):
    world.nodes.wake()
    return all(world.sim.has_quorum(name) and not world.sim.is_disturbed(name) for name in world.running)


def can_transfer(world):
    networks = set(find_routes(world.sim, world.running).values())
    return not any(
        world.sim.is_black_hole(net) or world.sim.loss(net, "pve1", "pve2") > 5 for net in networks
    )


def run(world, command):
    return world.type(f"salt-run corosync.{command}")[0]


@pytest.mark.parametrize(("place", "filter_name", "fault"), [*list_cases()])
def test_all_commands_agree_with_the_cluster(design_world, place, filter_name, fault):
    design, network = PLACES[place]
    world = design_world(f"{design}/3/generated")
    FILTERS[filter_name](world.sim, network)
    FAULTS[fault](world.sim, network)
    is_well = can_write(world) and can_transfer(world)
    verify = run(world, "verify")
    said = {
        "status": run(world, "status")["verdict"]["ok"],
        "console": world.type("salt-call corosync.status", ["pve1"])[0]["verdict"]["ok"],
        "fleet": run(world, "fleet")["clusters"][0]["ok"],
        "verify": not verify["retcode"],
        "checklist": all(item["ok"] for item in verify["checklist"]),
    }
    assert said == dict.fromkeys(said, is_well)
    assert (run(world, "ready pve1")["result"] == "ready") == can_write(world)
    if not can_write(world):
        assert run(world, "reboot pve1")["result"] == "refused"
    world.pillar["watch"] = WATCH
    run(world, "watch_look")
    assert (not world.watch_runs, can_write(world), can_transfer(world)) == (is_well, True, True)


@pytest.mark.parametrize("command", ["failover", "failover degraded"])
@pytest.mark.parametrize(("filter_name", "fault"), [("open", "stuck Totem"), ("only Corosync", "1450 bytes")])
def test_a_typed_failover_ends_hanging_writes_that_no_burst_explains(
    design_world, command, filter_name, fault
):
    world = design_world("guide/2/generated")
    FILTERS[filter_name](world.sim, "private")
    FAULTS[fault](world.sim, "private")
    assert run(world, "status")["verdict"]["command"] == "salt-run corosync.failover"
    assert run(world, command)["retcode"] == 0 and can_write(world)


def test_one_failover_is_enough_if_reads_hang_behind_the_writes(design_world):
    world = design_world("guide/2/generated")
    world.sim.lose("private", 30)

    def block_reads():
        for name, daemon in world.sim.daemons.items():
            daemon.hung = world.sim.is_disturbed(name)

    block_reads()
    world.on_change = block_reads
    assert run(world, "failover")["retcode"] == run(world, "verify degraded")["retcode"] == 0


def test_one_node_whose_writes_hang_is_no_reason_to_fail_over(design_world):
    world = design_world("guide/3/generated")
    world.pillar["watch"] = WATCH
    world.sim.write_seconds = lambda name: math.inf if name == "pve2" else 0
    status = run(world, "status")
    assert [row["writable"] for row in status["state"]] == [True, False, True]
    assert status["verdict"]["kind"] == run(world, "fleet")["clusters"][0]["kind"] == "read-only"
    assert [item["code"] for item in run(world, "ready pve1")["findings"]] == ["reboot-writes"]
    assert (run(world, "watch_look")["result"], world.watch_runs) == ("watch-nothing-left", [])


def test_one_successful_write_does_not_prove_an_unstable_network_sound(design_world):
    world = design_world("guide/3/generated")
    world.sim.lose("private", 5)
    world.sim.write_seconds = lambda name: 0 if name == "pve2" else math.inf
    assert [row["writable"] for row in run(world, "status")["state"]] == [False, None, False]


def test_only_a_slow_write_is_called_stalled(design_world):
    world = design_world("guide/2/generated")
    world.sim.lose("private", 5)
    world.sim.write_seconds = lambda name: 0
    status = run(world, "status")
    assert status["verdict"]["kind"] == "unstable"
    assert not any(row.get("stalls") for row in status["state"])


@pytest.mark.parametrize("filter_name", ["hoster", "only Corosync"])
def test_status_names_the_ports_that_a_measurement_needs(design_world, filter_name):
    world = design_world("guide/2/generated")
    FILTERS[filter_name](world.sim, "private")
    status = run(world, "status")
    (data,) = [item["data"] for item in status["findings"] if item["code"] == "network-unmeasured"]
    assert (status["retcode"], data) == (0, {"networks": ["private"], "ports": [5413, 5444]})


@pytest.mark.parametrize("failover", ["auto", "degraded"])
@pytest.mark.parametrize(("filter_name", "fault"), [("open", "30 % loss"), ("firewall", "1450 bytes")])
def test_the_watch_acts_while_a_node_is_off(design_world, failover, filter_name, fault):
    world = design_world("guide/3/generated")
    world.pillar["watch"] = WATCH | {"failover": failover}
    world.power_off("pve3")
    world.settle()
    FILTERS[filter_name](world.sim, "private")
    FAULTS[fault](world.sim, "private")
    run(world, "watch_look")
    assert world.watch_runs == [("degraded", ["pve3"])] and can_write(world)


@pytest.mark.parametrize("setup", ["guide/3/generated", "guide/3/bare", "recommended/3/generated"])
@pytest.mark.parametrize("is_down_first", [True, False])
def test_a_lossy_link_may_come_and_go_during_a_failover_without_a_node(design_world, setup, is_down_first):
    world = design_world(setup)
    world.power_off("pve3")
    world.settle()
    world.sim.lose(world.design.links[0], 30)
    world.sim.down_share = is_down_first
    world.on_change = lambda: setattr(world.sim, "down_share", not is_down_first)
    report = run(world, "failover skip=pve3")
    assert report["retcode"] == 0 and can_write(world), report["summary"]


def test_behind_a_firewall_a_member_without_a_minion_is_moved_too(design_world):
    world = design_world("guide/3/generated")
    drop_echoes(world.sim, "private")
    world.sim.lose("private", 30)
    world.stopped_minions.add("pve3")
    world.follow(world.ask_status()["command"])
    assert can_write(world)


def test_migration_does_not_return_to_a_switch_without_jumbo_frames(design_world):
    world = design_world("recommended/2/generated")
    lose_jumbo_frames(world.sim, "bulk")
    assert run(world, "failover")["retcode"] == 0
    report = run(world, "failback")
    sizes = [item["data"]["largest_packet"] for item in report["findings"] if item["severity"] == "error"]
    assert (report["result"], sizes) == ("refused", [1500])


@pytest.mark.parametrize("percent", [10, 20, 30])
def test_free_echoes_show_loss_behind_closed_test_ports(design_world, percent):
    world = design_world("rented/2/generated")
    world.sim.close_test_ports("public")
    world.sim.lose("public", percent)
    assert run(world, "failover")["layout"] == "avoid-public-via-private"
    assert run(world, "failback")["result"] == "refused"


def test_a_fleet_without_time_to_measure_still_sees_hanging_writes(design_world, monkeypatch):
    monkeypatch.setattr(overview, "BUDGET_S", 0)
    world = design_world("guide/2/generated")
    assert run(world, "fleet")["clusters"][0]["kind"] == "healthy", "its echoes leave no doubt"
    drop_echoes(world.sim, "private")
    (row,) = run(world, "fleet")["clusters"]
    assert (row["kind"], row["ok"]) == ("unverified", True) and "healthy" not in row["text"]
    assert any("corosync.status" in line for line in row["also"])
    world.sim.drop_large("private")
    assert run(world, "fleet")["clusters"][0]["kind"] == "unstable"
    assert set(world.called) == {"corosync.fleet_facts"}


@pytest.mark.parametrize("cut", [set(), {"private"}], ids=["healthy", "cut"])
def test_the_usual_status_needs_no_call_for_loss_or_writes(design_world, cut):
    world = design_world("guide/2/generated")
    world.sim.dead = cut
    world.settle()
    run(world, "status")
    assert {"corosync.time_write", "pve_probe.links"}.isdisjoint(world.called)


@pytest.mark.parametrize(
    ("answer", "codes"),
    [
        (..., ["reboot-unread"]),
        ("ERROR: Cannot allocate memory", ["reboot-unread"]),
        ({}, ["reboot-unread"]),
    ],
    ids=["late", "an error", "empty"],
)
def test_a_write_that_is_not_known_allows_no_reboot(design_world, answer, codes):
    world = design_world("guide/3/generated")
    world.nodes.returns["corosync.time_write", "pve2"] = answer
    assert [item["code"] for item in run(world, "ready pve1")["findings"]] == codes


def test_ready_times_the_writes_of_a_majority(design_world):
    world = design_world("guide/3/generated")
    world.sim.dead = {("private", "pve3", peer) for peer in ("pve1", "pve2")}
    world.settle()
    world.sim.write_seconds = lambda name: math.inf
    assert "reboot-writes" in [item["code"] for item in run(world, "ready pve3")["findings"]]


@pytest.mark.parametrize(("fault", "kind"), [("stuck Totem", "unstable"), ("nothing", "read-only")])
def test_a_member_whose_reads_hang_times_a_write_too(design_world, fault, kind):
    world = design_world("guide/3/generated")
    FAULTS[fault](world.sim, "private")
    world.sim.daemons["pve2"].hung = True
    assert run(world, "status")["verdict"]["kind"] == run(world, "fleet")["clusters"][0]["kind"] == kind
    assert "reboot-writes" in [item["code"] for item in run(world, "ready pve1")["findings"]]


def test_a_fleet_without_time_to_measure_distinguishes_limited_echoes_from_loss(design_world, monkeypatch):
    monkeypatch.setattr(overview, "BUDGET_S", 0)
    world = design_world("recommended/2/generated")
    world.sim.limit_echoes("ring0")
    assert run(world, "fleet")["clusters"][0]["kind"] == "unverified"
    world.sim.lose("bulk", 20)
    assert not run(world, "fleet")["clusters"][0]["ok"]


@pytest.mark.parametrize("is_link_down", [True, False])
def test_loss_that_corosync_confirms_needs_no_exchange(design_world, is_link_down):
    world = design_world("guide/3/generated")
    world.power_off("pve3")
    world.settle()
    world.sim.lose("private", 30)
    world.sim.down_share = is_link_down
    assert run(world, "status")["verdict"]["command"] == "salt-run corosync.failover skip=pve3"
    assert ("pve_probe.links" in world.called) != is_link_down


def test_status_waits_once_for_an_offline_node_while_a_daemon_is_busy(design_world):
    world = design_world("guide/3/generated")
    world.power_off("pve3")
    world.settle()
    report_facts = world.nodes.report_facts
    world.nodes.report_facts = lambda name: (
        report_facts(name) | ({"quorum": None} if world.called.count("corosync.facts") == 1 else {})
    )
    run(world, "status")
    asked = [nodes for function, nodes, _arguments in world.calls if function == "corosync.facts"]
    assert asked == [["pve1", "pve2", "pve3"], ["pve1", "pve2"]]
