"""Status names load, a blocked port and a lossy minority, where a repair of cables would not help."""

import pytest
from pve_corosync.messages import format_message

from tests.support.simulator.network_designs import Design, build_site
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

ONE_NETWORK = Design(("lan",), "lan")
STOP = "service.stop corosync"


def get_remedy(report, code):
    return next(item["remedy"] for item in report["findings"] if item["code"] == code)


def list_stops(report):
    return [line.strip() for line in report["verdict"]["also"] if line.endswith(STOP)]


def test_a_backfill_on_the_only_link_is_named_before_and_while_it_runs():
    with build_site(ONE_NETWORK) as site:
        site.sim.ceph_conf = "[global]\npublic_network = 192.168.7.0/24\n"
        risk = format_message("load/only-link", network="lan", users=[format_message("user/ceph")])
        assert risk in site.status()["verdict"]["also"]
        site.sim.lose("lan", 10)
        report = site.status()
        assert format_message("load/or-repair", loaded=["lan"], networks=["lan"]) in report["summary"]
        for user in ("ceph", "migration", "replication"):
            assert format_message(f"cure/{user}") in get_remedy(report, "network-unstable")
        assert not list_stops(report)


@pytest.mark.parametrize("network", ["ring1", "bulk"])
def test_load_explains_no_loss_on_a_dedicated_ring_and_no_size_limit(design_world, network):
    world = design_world("recommended/2/generated")
    if network == "bulk":
        world.sim.drop_large(network)
    else:
        world.sim.lose(network, 10)
    assert format_message("cure/migration") not in get_remedy(
        world.run("corosync.status"), "network-unstable"
    )


@pytest.mark.parametrize("nodes", [["pve2"], ["pve1", "pve2"]])
def test_the_port_is_suspected_if_writes_hang_on_one_node(design_world, nodes):
    world = design_world("guide/3/generated")
    world.sim.slow_down(*nodes)
    hint = format_message("slow-writes/port", text="\n", node=nodes[0]).splitlines()[-1].strip()
    assert (hint in world.ask_status()["text"]) == (len(nodes) == 1)


@pytest.mark.parametrize(("count", "lossy", "has_ha"), [(3, ["pve2"], False), (5, ["pve4", "pve5"], True)])
def test_a_sound_majority_writes_again_after_the_stop_that_status_offers(count, lossy, has_ha):
    with build_site(ONE_NETWORK, count) as site:
        for name in lossy:
            site.sim.lose("lan", 10, name)
            site.sim.daemons[name].ha = {"armed": has_ha, "configured": has_ha}
        report = site.status()
        assert not report["verdict"]["command"] and site.sim.is_disturbed("pve1")
        price = format_message("unstable/stop/ha", nodes=lossy)
        assert any(price in line for line in report["verdict"]["also"]) == has_ha
        site.world.type(*list_stops(report))
        assert [name for name, daemon in site.sim.daemons.items() if not daemon.runs] == lossy
        assert site.sim.has_quorum("pve1") and not site.sim.is_disturbed("pve1")
        site.pillar["watch"] = {"failover": "auto"}
        site.world.run("corosync.watch_look")
        assert not site.status()["verdict"]["command"] and not site.sim.is_disturbed("pve1")
        site.sim.repair("lan")
        site.world.type(site.status()["verdict"]["command"])
        assert site.has_quorum()


def test_status_says_why_it_does_not_start_a_node_on_a_lossy_path():
    with build_site(ONE_NETWORK, 3) as site:
        site.sim.lose("lan", 30, "pve3")
        site.world.type(*list_stops(site.status()))
        verdict = site.status()["verdict"]
        assert not verdict["command"]
        assert format_message("no-start-unstable", node="pve3", nodes=["pve1", "pve2"]) in verdict["text"]


@pytest.mark.parametrize(("count", "off"), [(2, []), (4, ["pve4"])])
def test_no_stop_is_offered_that_costs_quorum(count, off):
    with build_site(ONE_NETWORK, count) as site:
        for name in off:
            site.world.power_off(name)
        site.sim.lose("lan", 10, "pve2")
        report = site.status()
        assert report["verdict"]["kind"] == "unstable" and not list_stops(report)


@pytest.mark.parametrize("fault", ["port", "port, no echoes", "cut"])
def test_a_blocked_port_is_named_and_stops_no_ceph(fault):
    with open_watched_cluster("minimum/2") as line:
        line.sim.ceph_conf = "[global]\ncluster_network = 10.10.0.0/24\n"
        if fault == "cut":
            line.cut_network("ring0")
        else:
            line.sim.blocked = {5405}
        if fault == "port, no echoes":
            line.sim.no_echo = frozenset({"ring0", "lan"})
        line.settle()
        check = line.world.run("corosync.watch_look")
        verdict = line.world.ask_status()
        assert (check["result"], verdict["kind"]) == ("watch-backup-dead", "dead-link") and line.is_unchanged
        for text in (check["summary"], " ".join([verdict["text"], *verdict["also"]])):
            assert ("5405" in text) == (fault != "cut")
            assert (format_message("user/ceph") in text) == (fault == "cut")


@pytest.mark.parametrize("setup", ["guide/2", "home lab, cable as link 1/2"])
def test_a_blocked_port_keeps_its_failover(design_world, setup):
    world = design_world(f"{setup}/generated")
    world.sim.blocked = {5405}
    world.settle()
    verdict = world.ask_status()
    assert "5405" in verdict["text"] and "failover" in verdict
