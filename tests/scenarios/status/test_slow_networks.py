"""Networks that delay packets and lose none: what status says, what moves, and what is refused."""

import pytest

pytest.importorskip("salt")

from pve_corosync import render

from tests.support.incidents.watch_duty import WATCH
from tests.support.simulator.confirmations import let_confirmation_expire
from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.protected_cluster import (
    cut,
    get_version,
    list_errors,
    list_name_networks,
    open_cluster,
    run,
    succeed,
)

pytestmark = pytest.mark.slow


def vary(names, first, *more):
    """Parametrize a test; all cases but the first run only at night."""
    rows = [row if isinstance(row, tuple) else (row,) for row in more]
    nightly = [pytest.param(*row, marks=pytest.mark.nightly) for row in rows]
    return pytest.mark.parametrize(names, [first, *nightly])


def delay(world, network, ms):
    world.sim.delay(network, ms)
    world.settle()


def find_slow(report):
    """Return ``{network: ms}`` of the unstable networks, none of which may be said to lose packets."""
    rows = [item["data"] for item in report["findings"] if item["code"] == "network-unstable"]
    assert not any(row["loss_percent"] for row in rows)
    return {row["network"]: row["round_trip_ms"] for row in rows}


def get_carrier(world):
    return world.sim.rank_connected("pve1", "pve2")[0]


def watch(world, checks=4):
    """Have the armed watch check, with time for a failback in between; return its moves."""
    world.pillar["watch"] = WATCH | {"home": "auto", "boot_grace": 0}
    decisions = []
    for _ in range(checks):
        decisions.append(run(world, "watch_look")["decision"]["do"])
        world.nodes.sleep(WATCH["healthy_for"])
    return [do for do in decisions if do in ("failover", "go-on", "home")]


def edit_exchanges(world, edit):
    """Pass each node's name, and its result for each peer, to a function."""
    exchange = world.nodes.pve_probe_links

    def answer(name, **arguments):
        result = exchange(name, **arguments)
        for link in result["links"].values():
            for row in link["peers"].values():
                edit(name, row)
        return result

    world.nodes.pve_probe_links = answer


def test_the_watch_leaves_a_ring_whose_writes_hang_and_returns_only_after_the_delay():
    with open_cluster(protect=False) as world:
        delay(world, "private", 1400)
        assert watch(world, 6) == ["failover"]
        assert get_carrier(world) == "public"
        world.sim.repair("private")
        assert watch(world, 1) == [], "the wait begins only now"
        assert watch(world) == ["home"]
        assert get_carrier(world) == "private"


@vary(
    "setup, ms, nodes",
    ("guide/3", 1400, ["pve1", "pve2", "pve3"]),
    ("guide/3", 1400, ["pve3"]),
    ("guide/2", 600, ["pve2"]),
    ("guide/3", 2500, []),
)
@vary("is_typed", False, True)
def test_a_slow_ring_over_which_no_membership_forms_is_left(setup, ms, nodes, is_typed):
    with open_cluster(setup, protect=False) as world:
        world.sim.without_mtu = frozenset(("private", name) for name in nodes)
        delay(world, "private", ms)
        assert len(world.sim.partitions()) > 1
        if is_typed:
            world.follow(world.ask_status()["command"])
        else:
            assert watch(world, 2) == ["failover"]
        assert (world.sim.partitions(), get_carrier(world)) == ([[*world.running]], "public")


@vary(
    "setup, protect, network, ms",
    ("guide/2", False, "private", 600),
    ("guide/2", True, "private", 800),
    ("guide/2", True, "private", 2000),
    ("guide/2", True, "private", 3000),
    ("rented/2", False, "private", 500),
    ("rented/2", False, "public", 800),
    ("recommended/3", False, "bulk", 510),
)
def test_status_names_a_slow_network_in_use_and_the_watch_stays(setup, protect, network, ms):
    with open_cluster(setup, protect) as world:
        delay(world, network, ms)
        for line in ("salt-run corosync.status", "salt-call corosync.status"):
            (report,) = world.type(line, ["pve1"])
            assert (report["retcode"], find_slow(report)) == (1, {network: ms})
            assert f"{ms:,}" in report["verdict"]["text"] and not report["verdict"]["command"]
            assert not {"link-counting", "network-unmeasured"} & {row["code"] for row in report["findings"]}
        version = get_version(world)
        assert (watch(world), get_version(world)) == ([], version)


@vary("protect, ms", (False, 500), (False, 1400), (True, 800), (True, 1400))
def test_no_failback_goes_onto_a_slow_network(protect, ms):
    with open_cluster(protect=protect) as world:
        cut(world, "private")
        succeed(world, "failover")
        delay(world, "private", ms)
        cut(world)
        version = get_version(world)
        assert run(world, "status")["verdict"]["after_repair"] == ["private"]
        report = run(world, "failback")
        assert (list_errors(report), find_slow(report)) == (["network-unstable"], {"private": ms})
        world.pillar["failback"] = "auto"
        for _ in range(2):
            world.highstate("pve1")
            world.nodes.sleep(3600)
        delay(world, "private", 3000)  # now no pong is in time, and the link is down
        assert run(world, "failback")["result"] == "refused"
        assert (get_version(world), list_name_networks(world)) == (version, {"public"})
        world.sim.repair("private")
        succeed(world, "failback")


@vary(
    "call, protect, ms",
    ("probe", False, 3000),
    ("probe", True, 800),
    ("failover", False, 800),
    ("failover", True, 800),
    ("apply degraded", False, 500),
)
def test_a_rehearsal_or_a_planned_move_waits_for_a_late_answer_and_refuses(call, protect, ms):
    with open_cluster(protect=protect) as world:
        delay(world, "public", ms)
        report = run(world, call)
        assert report["retcode"] and find_slow(report) == {"public": ms}
        assert (get_carrier(world), list_name_networks(world)) == ("private", {"private"})


@vary("call", "apply moved", "failover moved", "move_primary moved")
def test_the_names_alone_do_not_move_onto_a_slow_network(call):
    with open_cluster(protect=False) as world:
        layouts = world.pillar["layouts"]
        layouts["moved"] = layouts["nominal"] | {"primary": "public"}
        delay(world, "public", 800)
        assert find_slow(run(world, call)) == {"public": 800}
        assert list_name_networks(world) == {"private"}


@vary("ms, is_routed", (120, True), (30, False), (490, False), (490, True))
def test_a_shorter_delay_is_shown_and_changes_nothing_else(ms, is_routed):
    with open_cluster(protect=False) as world:
        world.sim.routed = frozenset(["public"] * is_routed)
        delay(world, "private", ms)
        delay(world, "public", ms)
        assert watch(world, 2) == []
        for call in ("probe", "failover degraded", "failback"):
            assert not find_slow(succeed(world, call))
            report = succeed(world, "status")
            assert [row["round_trip_ms"] for row in report["traffic"]] == [ms]
            assert f" {ms} " in " ".join(render.format_report(report, 200))


@vary(
    "network, layout", ("bulk", "avoid-bulk"), ("lan", "avoid-lan-via-bulk"), ("bulk", "avoid-lan-via-bulk")
)
def test_a_network_whose_answers_come_after_the_pings_can_be_left_and_entered(network, layout):
    with open_cluster("recommended/2", protect=False) as world:
        delay(world, network, 450)
        for call in (f"failover {layout}", "status", "plan", "failback", "verify"):
            succeed(world, call)


@vary("call", "failover", "failover degraded")
@vary(
    "fault, ms", ("cut", 800), ("cut", 450), ("routed", 800), ("routed", 450), ("loss", 800), ("delay", 600)
)
def test_delay_refuses_no_rescue(call, fault, ms):
    with open_cluster(protect=False) as world:
        delay(world, "public", ms)
        if fault == "loss":
            world.sim.lose("private", 10)
        elif fault == "delay":
            delay(world, "private", 1400)
        else:
            world.sim.routed = frozenset(["public"] * (fault == "routed"))
            cut(world, "private")
        succeed(world, call)
        assert (get_carrier(world), list_name_networks(world)) == ("public", {"public"})


@vary("design, old", ("guide", "private"), ("recommended", "ring0"))
def test_delay_refuses_no_rollback(design, old):
    with build_site(DESIGNS[design]) as site:
        site.pillar["layouts"]["nominal"]["links"][0] = {"network": DESIGNS[design].networks[-1]}
        assert site.world.run("corosync.apply", confirm=120)["result"] == "reached"
        delay(site.world, old, 800)
        assert let_confirmation_expire(site)[0]["result"] == "reached"
        assert get_carrier(site.world) == old


@pytest.mark.nightly
def test_delay_refuses_no_rejoin():
    with open_cluster("guide/3", protect=False) as world:
        world.power_off("pve3")
        cut(world, "private")
        succeed(world, "failover skip=pve3")
        delay(world, "public", 800)
        world.boot("pve3")
        succeed(world, "failover")
        assert world.sim.partitions() == [["pve1", "pve2", "pve3"]]


@vary(
    "lan_ms, bulk_ms, has_layout, chosen",
    (120, 1, False, "bulk"),
    (11, 4, False, "bulk"),
    (10, 1, False, "lan"),
    (120, 7, False, "lan"),
    (120, 1, True, "lan"),
)
def test_a_derived_failover_prefers_a_near_network(lan_ms, bulk_ms, has_layout, chosen):
    with open_cluster("recommended/2", protect=False) as world:
        layouts = world.pillar["layouts"] = {"nominal": world.pillar["layouts"]["nominal"]}
        if has_layout:
            layouts["degraded"] = {"primary": "lan", "links": {0: {"network": "lan"}}}
        delay(world, "lan", lan_ms)
        delay(world, "bulk", bulk_ms)
        cut(world, "ring0", "ring1")
        succeed(world, "failover")
        assert get_carrier(world) == chosen


@vary(
    "busy, late",
    (["pve1", "pve2"], {"latency_us": 900_000}),
    (["pve1", "pve2"], {"fastest_us": 900_000, "answers": 1}),
    (["pve1"], {"fastest_us": 900_000}),
)
def test_a_busy_node_makes_no_network_slow(busy, late):
    with open_cluster(protect=False) as world:
        world.sim.no_echo = frozenset(["private"])
        edit_exchanges(world, lambda name, row: row.update(late if name in busy else {}))
        assert succeed(world, "status")["traffic"] == [{"link": 0, "network": "private"}]


@vary("down, call", ("private", "failover"), ("public", "status"))
def test_neither_a_rescue_nor_a_healthy_status_waits_for_late_answers(down, call):
    with open_cluster(protect=False) as world:
        cut(world, down)
        succeed(world, call)
        assert "pve_probe.links" not in [function for function, *_ in world.calls]


def test_the_wait_for_late_answers_counts_toward_the_hold():
    def time_rescue(exchange_s):
        with open_cluster("recommended/2", protect=False) as world:
            edit_exchanges(world, lambda _name, _row: world.nodes.sleep(exchange_s / 2))
            world.pillar["watch"] = {"failover": "auto", "boot_grace": 0}
            cut(world, "lan")
            start = world.now
            assert run(world, "watch_look")["decision"]["do"] == "failover"
            return world.now - start

    assert time_rescue(4) == pytest.approx(time_rescue(0), abs=1)


@pytest.mark.nightly
def test_consoles_restore_quorum_over_a_slow_network_without_the_fast_ping():
    with open_cluster(protect=False) as world:
        world.pillar["fast_ping"] = {}
        world.sim.routed = frozenset(["public"])
        for name in world.running:
            world.highstate(name)
        delay(world, "public", 800)
        cut(world, "private")
        world.type("salt-call --local corosync.apply degraded=True", ["pve1", "pve2"])
        assert world.sim.partitions() == [["pve1", "pve2"]]


def test_announced_work_moves_no_name_onto_a_slow_network_behind_a_filter_for_echoes():
    with open_cluster("recommended/2", protect=False) as world:
        world.sim.no_echo = frozenset(["lan", "bulk"])
        delay(world, "bulk", 800)
        assert list_errors(run(world, "failover avoid-lan-via-bulk until=2h")) == ["network-unstable"]
        assert list_name_networks(world) == {"lan"}
