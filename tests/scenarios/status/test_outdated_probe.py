"""A failed probe leads the verdict until status can see that its cause is gone."""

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
