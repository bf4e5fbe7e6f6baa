"""A rollback returns to the configuration that ran before, whether a layout has its name or not."""

import pytest
from pve_corosync import conf, render

from tests.support.simulator.confirmations import let_confirmation_expire
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow


@pytest.fixture
def site(request):
    with build_site(DESIGNS[getattr(request, "param", "guide")]) as site:
        yield site


def read_configuration(site):
    """Return the links and the token of each node's file, without the option that every run adds."""
    found = {}
    for name, daemon in site.sim.daemons.items():
        document = conf.parse(daemon.local)
        links = document.links()
        for link in links.values():
            link["options"].pop("knet_ping_precision", None)
        found[name] = links, document.get("totem.token"), dict(daemon.links)
    return found


def add_link(pillar):
    pillar["layouts"]["nominal"]["links"][2] = {"network": "lan"}


def move_link(pillar):
    pillar["layouts"]["nominal"]["links"][1] = {"network": "lan"}


def remove_link(pillar):
    del pillar["layouts"]["nominal"]["links"][1]


def change_priority(pillar):
    pillar["layouts"]["nominal"]["links"][1]["priority"] = 20


def set_token(pillar):
    pillar["token"] = 5000


def remove_network(pillar):
    remove_link(pillar)
    pillar["layouts"].pop("degraded", None)
    for node in pillar["nodes"].values():
        del node["addresses"]["ring1"]


@pytest.mark.parametrize("site", ["recommended"], indirect=True)
@pytest.mark.parametrize(
    "edit", [add_link, move_link, remove_link, change_priority, set_token, remove_network]
)
def test_an_edit_that_is_not_confirmed_is_undone(site, edit):
    before = read_configuration(site)
    edit(site.pillar)
    report = site.world.run("corosync.apply", confirm=120)
    assert report["result"] == "reached", report["summary"]
    assert read_configuration(site) != before
    assert report["confirm"]["target"] in " ".join(render.format_report(report))

    assert [row["result"] for row in let_confirmation_expire(site)] == ["reached", "already", "already"]
    assert read_configuration(site) == before
    assert {record["layout"] for record in site.backend.reached.values()} == {"nominal"}


def test_an_edit_is_undone_while_the_pillar_has_a_node_that_has_not_joined(site):
    before = read_configuration(site)
    addresses = {"private": "10.66.0.4", "public": "198.51.100.4"}
    site.pillar["nodes"]["pve4"] = {"nodeid": 2, "minion": "pve4.site.example", "addresses": addresses}
    set_token(site.pillar)
    assert site.world.run("corosync.apply", confirm=120)["result"] == "reached"
    let_confirmation_expire(site)
    assert read_configuration(site) == before


def test_a_rollback_restores_the_earlier_token(site):
    site.pillar["token"] = 5000
    assert site.world.run("corosync.apply")["result"] == "reached"
    site.pillar["token"] = 8000
    assert site.world.run("corosync.apply", confirm=120)["result"] == "reached"
    let_confirmation_expire(site)
    assert {token for _links, token, _running in read_configuration(site).values()} == {"5000"}


def test_a_rollback_restores_the_earlier_packet_size(site):
    site.pillar["knet_mtu"] = 1280
    assert site.world.run("corosync.apply")["result"] == "reached"
    site.pillar["knet_mtu"] = 1400
    assert site.world.run("corosync.apply", confirm=120)["result"] == "reached"
    let_confirmation_expire(site)
    assert {site.sim.get_packet_size(name) for name in site.nodes} == {1280}


def test_a_rollback_to_a_derived_layout_restores_a_token_that_the_pillar_did_not_have(site):
    site.pillar["token"] = 5000
    assert site.world.run("corosync.apply")["result"] == "reached"
    del site.pillar["token"], site.pillar["layouts"]["degraded"]
    assert site.world.run("corosync.failover", "avoid-private-via-public")["retcode"] == 0
    before = read_configuration(site)
    site.pillar["token"] = 8000
    assert site.world.run("corosync.apply", "nominal", confirm=120)["result"] == "reached"
    let_confirmation_expire(site)
    assert read_configuration(site) == before


def test_a_rollback_to_a_derived_layout_restores_a_packet_size_that_the_pillar_did_not_have(site):
    site.pillar["knet_mtu"] = 1280
    assert site.world.run("corosync.apply")["result"] == "reached"
    del site.pillar["knet_mtu"], site.pillar["layouts"]["degraded"]
    assert site.world.run("corosync.failover", "avoid-private-via-public")["retcode"] == 0
    site.pillar["knet_mtu"] = 1400
    assert site.world.run("corosync.apply", "nominal", confirm=120)["result"] == "reached"
    let_confirmation_expire(site)
    assert {site.sim.get_packet_size(name) for name in site.nodes} == {1280}


@pytest.mark.parametrize(("key", "old", "new"), [("knet_mtu", 1280, 1400), ("token", None, 8000)])
def test_the_master_too_undoes_a_setting_that_the_pillar_did_not_have_at_the_failover(site, key, old, new):
    if old:
        site.pillar[key] = old
        assert site.world.run("corosync.apply")["result"] == "reached"
        del site.pillar[key]
    del site.pillar["layouts"]["degraded"]
    assert site.world.run("corosync.failover", "avoid-private-via-public")["retcode"] == 0
    site.pillar[key] = new
    site.backend.cuts = {len(site.world.run("corosync.plan", "nominal")["steps"]): "private"}

    assert site.world.run("corosync.apply", "nominal")["back"]["result"] == "reached"

    for daemon in site.sim.daemons.values():
        assert conf.parse(daemon.local).get(f"totem.{key}") == (old and str(old))

    # Once the setting is taken out of the pillar again, no edit is pending that would forbid a failback.
    del site.pillar[key]
    site.sim.dead = {"public"}
    assert site.world.run("corosync.status")["verdict"]["command"] == "salt-run corosync.failback"


def test_the_rollback_of_a_failback_applies_no_edit_of_the_layout_that_was_left(site):
    assert site.world.run("corosync.failover", "degraded")["retcode"] == 0
    before = read_configuration(site)
    site.pillar["layouts"]["degraded"]["token"] = 5000
    assert site.world.run("corosync.apply", "nominal", confirm=120)["result"] == "reached"
    let_confirmation_expire(site)
    assert read_configuration(site) == before


def test_an_earlier_failover_is_not_the_target(site):
    assert [site.world.run(f"corosync.{name}")["retcode"] for name in ("failover", "failback")] == [0, 0]
    before = read_configuration(site)
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert site.world.run("corosync.apply", confirm=120)["confirm"]["layout"] == "nominal"
    let_confirmation_expire(site)
    assert read_configuration(site) == before


def test_an_edit_during_a_failover_is_undone_without_a_failback(site):
    site.sim.dead = {"private"}
    assert site.world.run("corosync.failover", "degraded")["retcode"] == 0
    before = read_configuration(site)
    del site.pillar["layouts"]["degraded"]["links"][1]
    assert site.world.run("corosync.apply", "degraded", confirm=120)["confirm"]["layout"] == "degraded"
    reports = let_confirmation_expire(site)
    assert [row["retcode"] for row in reports] == [0, 0, 0], reports[0]["findings"]
    assert read_configuration(site) == before and site.has_quorum()


@pytest.mark.parametrize("is_edited", [False, True], ids=["named layout", "edited layout"])
def test_a_mistyped_address_on_the_network_that_was_left_stops_no_rollback(site, is_edited):
    links = site.pillar["layouts"]["nominal"]["links"]
    if is_edited:
        links[1] = {"network": "public"}
    assert site.world.run("corosync.apply", None if is_edited else "degraded")["result"] == "reached"
    before = read_configuration(site)
    links.pop(1, None)
    site.pillar["nodes"]["pve2"]["addresses"]["public"] += "2"
    assert site.world.run("corosync.apply", "nominal", confirm=120)["result"] == "reached"
    reports = let_confirmation_expire(site)
    assert [row["retcode"] for row in reports] == [0, 0, 0], reports[0]["summary"]
    assert read_configuration(site) == before


@pytest.mark.parametrize("site", ["recommended"], indirect=True)
def test_a_rollback_does_not_lead_to_an_absent_address_that_force_has_let_pass(site):
    before = read_configuration(site)
    remove_link(site.pillar)
    site.pillar["nodes"]["pve2"]["addresses"]["ring1"] += "2"
    assert site.world.run("corosync.apply", confirm=120, force="address-absent")["result"] == "reached"
    let_confirmation_expire(site)
    assert read_configuration(site) == before


def test_an_edit_that_costs_quorum_is_rolled_back_by_the_master(site):
    site.pillar["layouts"]["nominal"]["links"][0] = {"network": "public"}
    site.backend.cuts = {len(site.world.run("corosync.plan")["steps"]): "public"}
    report = site.world.run("corosync.apply")
    assert (report["result"], report["back"]["result"]) == ("failed", "reached")
    assert site.links() == ["private"] and site.has_quorum()


def test_a_rollback_does_not_move_the_node_names(site):
    assert site.world.run("corosync.apply", "degraded")["result"] == "reached"
    assert site.world.run("corosync.apply", "nominal", confirm=120)["confirm"]["layout"] == "degraded"
    let_confirmation_expire(site)
    assert (site.links()[0], site.traffic()["names"]) == ("public", "private")


def test_a_restart_arms_no_rollback(site):
    assert site.world.run("corosync.restart")["result"] == "reached"
    staged = [names for function, _nodes, names in site.world.calls if function == "corosync.stage"]
    assert staged and not any("back" in names for names in staged)
