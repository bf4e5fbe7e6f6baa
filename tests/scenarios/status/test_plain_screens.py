"""What a stranger reads first: what has happened, when, and between which nodes."""

import pytest
from pve_corosync import render, timespec
from pve_corosync.messages import format_message, join_pairs

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.network_designs import Design, build_site
from tests.support.simulator.simulated_machine import Clock

pytestmark = pytest.mark.slow

TWO_LINKS = Design(("private", "public"), "private")


def test_status_names_the_failover_and_keeps_its_time_after_a_later_run(plain_world):
    world = plain_world(["pve1", "pve2"])
    world.sim.dead.add("vrack")
    clock = Clock(world.nodes)
    begun = clock.time()
    (report,) = world.type("salt-run corosync.failover")
    times = {timespec.format_short(at, at) for at in (begun, clock.time())}
    cause = format_message("down", networks=["vrack"], nodes=["pve1", "pve2"])
    fields = {"cluster": "prod", "target": "public", "cause": cause, "networks": ["vrack"]}
    fields["risk"] = format_message("dead-link/risk")
    text = report["verdict"]["text"]
    assert text in [format_message("dead-link/failed-over", time=at, **fields) for at in times]

    world.nodes.sleep(600)
    world.type("salt-run corosync.failover")

    verdict = world.ask_status()
    assert (verdict["text"], verdict["command"]) == (text, "salt-run corosync.failback")


def test_a_link_that_is_down_everywhere_lists_no_pairs():
    with build_world(Sequence.parse("recommended/5/generated")) as world:
        world.sim.dead.add("ring1")
        (report,) = world.type("salt-run corosync.status")
    screen = " ".join(render.format_report(report))
    assert format_message("all-nodes") in report["verdict"]["text"]
    assert "pve1-" not in screen
    (item,) = [item for item in report["findings"] if item["code"] == "redundancy-lost"]
    assert len(item["data"]["pairs"]) == 10


def test_only_every_pair_of_every_node_is_called_all_nodes():
    assert join_pairs(["ab", "ac", "bc"], "abc") == format_message("all-nodes")
    assert join_pairs(["ab", "ac", "bc"], "abcd") == "a, b and c"
    assert join_pairs(["ab", "ac"], "abc") == "a-b, a-c"
    assert join_pairs(["ab"], "ab") == "a and b"


def test_the_forecast_names_the_spare_network_that_is_down():
    with build_site(TWO_LINKS) as site:
        site.sim.dead = {"public"}
        outage = site.status()["verdict"]["next"]
    assert outage["text"] == format_message("network-fails/no-spare", network="private", down=["public"])


def test_a_step_that_changes_priorities_names_the_preferred_link():
    with build_site(TWO_LINKS) as site:
        report = site.type("salt-run corosync.plan avoid-private-via-public")
    assert report["steps"][0]["text"].startswith(format_message("step/prefer", link=1, network="public"))
