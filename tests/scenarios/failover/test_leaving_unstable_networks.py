"""A failover from a network that loses packets, and a failback whose writes hang."""

import pytest

pytest.importorskip("salt")

from pve_corosync import conf

from tests.support.simulator.failback_site import (
    CONSOLE,
    FAILBACK,
    FAILOVER,
    FAULTS,
    fail_over_and_repair,
    is_stable,
    list_codes,
    open_site,
    rank_networks,
    run,
)

pytestmark = pytest.mark.slow

with_each_fault = pytest.mark.parametrize("fault", FAULTS)
#: a design with one link and one with two, and the network that Corosync prefers there.
with_each_design = pytest.mark.parametrize(
    ("design", "network"), [("guide", "private"), ("minimum", "ring0")]
)


@with_each_design
@with_each_fault
@pytest.mark.parametrize("pillar", ["generated", "old", "bare"])
def test_the_plain_failover_ends_stable(design, network, fault, pillar):
    with open_site(design, pillar) as world:
        FAULTS[fault](world.sim, network)
        assert run(world, FAILOVER)["retcode"] == 0
        assert is_stable(world)
        assert network not in [rank_networks(world, step["conf"])[0] for step in world.steps]


@with_each_design
@with_each_fault
def test_the_consoles_end_stable(design, network, fault):
    with open_site(design) as world:
        FAULTS[fault](world.sim, network)
        reports = world.type(CONSOLE, ["pve1", "pve2", "pve3"])
        assert reports[-1]["retcode"] == 0 and is_stable(world)
        assert len({daemon.local for daemon in world.sim.daemons.values()}) == 1


def test_after_a_clean_cut_the_substitute_outranks_the_network_from_the_first_step_on():
    with open_site() as world:
        world.sim.dead.add("private")
        world.settle()
        assert run(world, FAILOVER)["retcode"] == 0
        assert {rank_networks(world, step["conf"])[0] for step in world.steps} == {"public"}
        assert not any("block" in step or "trial" in step for step in world.steps)


def test_only_the_node_with_the_bad_cable_gives_up_its_quorum():
    with open_site() as world:
        FAULTS["one cable"](world.sim, "private")
        run(world, FAILOVER)
        assert world.nodes.blocks == [("pve2", [0])]


def test_the_preview_shows_the_block_and_blocks_nothing():
    with open_site() as world:
        FAULTS["all cables"](world.sim, "private")
        report = run(world, f"{FAILOVER} test=True")
        (finding,) = (item for item in report["findings"] if item["code"] == "link-block")
        assert finding["data"]["networks"] == ["private"] and report["steps"][0]["block"]["links"] == [0]
        assert not world.nodes.blocks


def test_nothing_is_blocked_if_a_firewall_drops_the_port_of_the_substitute():
    with open_site() as world:
        FAULTS["all cables"](world.sim, "private")
        world.sim.blocked = set(range(5406, 5413))
        report = run(world, FAILOVER)
        assert report["retcode"] == 1 and "port-filtered" in list_codes(report)
        assert not world.steps and not world.nodes.blocks


def test_nothing_is_blocked_if_a_node_refuses_the_files():
    with open_site() as world:
        FAULTS["all cables"](world.sim, "private")
        world.nodes.stage_says["pve3"] = "parse error"
        assert run(world, FAILOVER)["retcode"] == 1
        assert not world.steps and not world.nodes.blocks


@with_each_design
def test_a_failback_keeps_the_working_network_until_the_repaired_one_has_carried_writes(design, network):
    with open_site(design) as world:
        fail_over_and_repair(world, network)
        working = rank_networks(world, world.sim.daemons["pve1"].local)[0]
        assert run(world, FAILBACK)["retcode"] == 0
        first = next(step for step in world.steps if rank_networks(world, step["conf"])[0] == network)
        assert first["trial"] and rank_networks(world, first["conf"]) == [network, working]


@with_each_design
@pytest.mark.parametrize("fault", ["one cable", "black hole"])
@pytest.mark.parametrize("line", [FAILBACK, "salt-call --local corosync.apply nominal names=True"])
def test_a_failback_whose_writes_hang_is_rolled_back(design, network, fault, line):
    with open_site(design) as world:
        fail_over_and_repair(world, network)
        before = conf.parse(world.sim.daemons["pve1"].local).links()
        FAULTS[fault](world.sim, network)
        world.sim.down_share = 0  # a link that is found down refuses the run
        report = run(world, f"{line} force=network-unstable")
        assert report["retcode"] == 1 and "writes-stalled" in list_codes(report)
        assert is_stable(world) and conf.parse(world.sim.daemons["pve1"].local).links() == before


def test_a_network_that_begins_to_lose_packets_after_its_test_is_left_again():
    with open_site() as world:
        fail_over_and_repair(world, "private")
        stage = world.nodes.corosync_stage

        def stage_and_break(name, **call):
            world.sim.drop_large("private")
            return stage(name, **call)

        world.nodes.corosync_stage = stage_and_break
        report = run(world, FAILBACK)
        assert {"writes-stalled", "went-back"} <= set(list_codes(report)) and is_stable(world)


@with_each_fault
def test_a_network_that_fails_after_its_test_writes_is_left_again(fault):
    with open_site() as world:
        fail_over_and_repair(world, "private")
        execute = world.nodes.corosync_step

        def break_and_execute(name, **call):
            if "public" not in call["step"]["links"].values():
                FAULTS[fault](world.sim, "private")
            return execute(name, **call)

        world.nodes.corosync_step = break_and_execute
        before = conf.parse(world.sim.daemons["pve1"].local).links()
        report = run(world, "salt-run corosync.apply nominal")
        assert report["retcode"] == 1 and "went-back" in list_codes(report)
        assert is_stable(world) and conf.parse(world.sim.daemons["pve1"].local).links() == before


def hide_loss(world, links_up, quorate=True):
    """Filter the echoes, and have only some nodes see their links connected, as happens by chance."""
    world.sim.no_echo = frozenset(world.design.networks)
    report_facts = world.nodes.report_facts

    def report_moment(name):
        facts = report_facts(name)
        if not world.steps:
            for links in facts["links"].values():
                links[0]["connected"] = name in links_up
            facts["quorum"]["quorate"] = quorate
        return facts

    world.nodes.report_facts = report_moment


@pytest.mark.parametrize(
    "line", [FAILOVER, f"{FAILOVER} degraded", "salt-run corosync.apply degraded", CONSOLE]
)
@pytest.mark.parametrize(
    ("links_up", "quorate"),
    [(("pve1", "pve2", "pve3"), True), (("pve1", "pve2"), False), (("pve1",), False), ((), True)],
)
def test_loss_behind_a_firewall_is_not_taken_for_a_clean_cut(line, links_up, quorate):
    with open_site() as world:
        world.sim.lose("private", 30)
        hide_loss(world, links_up, quorate)
        assert world.type(line, ["pve1", "pve2", "pve3"] if line == CONSOLE else ["pve1"])[-1]["retcode"] == 0
        assert world.steps[0].get("block") and is_stable(world)


def test_a_failover_that_met_loss_without_any_sign_plans_again():
    with open_site() as world:
        world.sim.lose("private", 30)
        hide_loss(world, links_up=(), quorate=False)
        assert run(world, "salt-run corosync.apply degraded")["retcode"] == 0
        assert not world.steps[0].get("block") and is_stable(world)


def test_force_skips_the_test_writes():
    with open_site() as world:
        fail_over_and_repair(world, "private")
        assert run(world, f"{FAILBACK} force=writes-stalled")["retcode"] == 0
        assert not any("trial" in step for step in world.steps)


@pytest.mark.parametrize("pillar", ["generated", "bare"])
@with_each_fault
def test_a_console_joins_the_failover_that_another_has_begun_while_writes_stall(pillar, fault):
    with open_site("guide, migration network", pillar) as world:
        FAULTS[fault](world.sim, "private")
        first, second = (world.type(CONSOLE, [node])[0] for node in ("pve1", "pve2"))
    assert second["layout"] == first["layout"]


def test_a_link_that_a_console_has_just_added_is_no_spare_link():
    with open_site() as world:
        world.sim.lose("private", 30)
        first, second = (world.type(CONSOLE, [node])[0] for node in ("pve1", "pve2"))
    assert first["layout"] == second["layout"] == "degraded" and "unstable" in first["choice"]


def test_no_link_is_preferred_that_loses_packets_toward_a_skipped_member():
    with open_site() as world:
        world.sim.lose("public", 30, "pve3")
        report = run(world, f"{FAILOVER} skip=pve3")
        assert not any(map(world.sim.is_disturbed, world.running))
    assert report["result"] == "refused" and "network-unstable" in list_codes(report)


def test_a_console_rolls_back_from_a_blocked_link_that_also_flaps():
    with open_site() as world:
        fail_over_and_repair(world, "private")
        world.sim.drop_large("private")
        world.sim.flaps = {"private": 3}
        report = run(world, "salt-call --local corosync.apply nominal names=True force=network-unstable")
        assert {"writes-stalled", "went-back"} <= set(list_codes(report)) and is_stable(world)
