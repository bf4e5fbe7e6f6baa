"""A failed probe leads the verdict until status can see that its cause is gone."""

import copy

import pytest

from tests.support.fakes.imitated_master import list_codes

PROBE = "salt-run corosync.probe degraded"


@pytest.mark.parametrize("typo", ["203.0.113.99", "192.0.2.99"])
def test_a_wrong_address_is_forgotten_once_the_pillar_is_corrected(plain_world, typo):
    world = plain_world()
    addresses = world.pillar["nodes"]["pve2"]["addresses"]
    right = addresses["public"]
    addresses["public"] = typo
    (report,) = world.type(PROBE)
    assert report["retcode"] == 1 and "address-absent" in list_codes(report)
    assert world.ask_status()["kind"] != "healthy"

    addresses["public"] = right

    verdict = world.ask_status()
    assert (verdict["kind"], verdict["next"]["ok"], verdict["next"]["tested"]) == ("healthy", True, None)


def test_a_silent_network_counts_until_the_probe_is_repeated(plain_world):
    world = plain_world()
    world.sim.gone.add(("public", "pve2"))
    (report,) = world.type(PROBE)
    assert report["retcode"] == 1 and "port-filtered" in list_codes(report)

    world.sim.gone.clear()

    verdict = world.ask_status()
    assert (verdict["kind"], verdict["command"]) == ("no-failover", PROBE)
    world.type(PROBE)
    assert world.ask_status()["kind"] == "healthy"


def test_another_error_of_the_same_probe_still_counts(plain_world):
    world = plain_world(["pve1", "pve2", "pve3"])
    probe_links = world.nodes.pve_probe_links

    def probe_with_a_busy_port(name, *args, **kwargs):
        answer = probe_links(name, *args, **kwargs)
        if name == "pve3" and "0 public" in answer["links"]:
            answer["links"]["0 public"] = {"busy": "otherd", "peers": {}, "seconds": 0.0}
        return answer

    world.nodes.pve_probe_links = probe_with_a_busy_port
    addresses = world.pillar["nodes"]["pve2"]["addresses"]
    right = addresses["public"]
    addresses["public"] = "192.0.2.99"
    (report,) = world.type(PROBE)
    assert set(list_codes(report)) == {"address-absent", "port-busy"}

    addresses["public"] = right

    assert world.ask_status()["kind"] == "no-failover"

    world.nodes.pve_probe_links = probe_links
    world.type(PROBE)
    assert world.ask_status()["kind"] == "healthy"


def test_a_wrong_subnet_is_forgotten_although_no_node_could_test_its_port(plain_world):
    world = plain_world(["pve1", "pve2", "pve3"])
    right = copy.deepcopy(world.pillar["nodes"])
    for number, node in enumerate(world.pillar["nodes"].values(), 50):
        node["addresses"]["public"] = f"203.0.113.{number}"
    (report,) = world.type(PROBE)
    assert set(list_codes(report)) >= {"address-absent", "probe-silent"}

    world.pillar["nodes"] = right

    assert world.ask_status()["kind"] == "healthy"


def test_a_forgotten_probe_does_not_revive_an_older_success(plain_world):
    """A failed probe may lie between the two, and status reads only the newest probe of a layout."""
    world = plain_world()
    world.type("salt-run corosync.apply degraded")
    world.type("salt-run corosync.apply nominal")
    assert world.ask_status()["next"]["tested"]
    addresses = world.pillar["nodes"]["pve2"]["addresses"]
    right = addresses["public"]
    addresses["public"] = "192.0.2.99"
    world.type(PROBE)

    addresses["public"] = right

    assert world.ask_status()["next"]["tested"] is None
