"""A pillar that does not compile changes nothing outside an outage, and runs refresh the nodes' copies."""

import copy

import pytest
from pve_corosync import render

from tests.support.network_designs import DESIGNS, build_site
from tests.support.simulated_master import SimulatedMaster


@pytest.fixture
def master(request, tmp_path, monkeypatch):
    with build_site(DESIGNS[getattr(request, "param", "guide")]) as site:
        master = SimulatedMaster(site, tmp_path, monkeypatch)
        assert master.run("status")["result"] == "ok"
        yield master


def add_link(master):
    """Add link 1 and apply it; return the pillar from before."""
    old = copy.deepcopy(master.site.pillar)
    master.site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert master.run("apply")["result"] == "reached"
    return old


def list_codes(report, severity):
    return [item["code"] for item in report["findings"] if item["severity"] == severity]


@pytest.fixture
def outdated(master):
    """A master with a YAML error, whose nodes have a copy of the pillar that lacks link 1."""
    old = add_link(master)
    master.node_pillars = dict.fromkeys(master.site.nodes, old)
    master.break_pillar()
    return master


def test_status_begins_with_the_error_and_does_not_advise_the_old_copy(outdated):
    report = outdated.run("status")
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "pillar")
    assert "line 12" in report["verdict"]["text"]
    assert "corosync.apply" not in " ".join(render.format_report(report))


@pytest.mark.parametrize(
    "command",
    [
        ("plan",),
        ("apply",),
        ("apply", "degraded"),
        ("failover", "degraded"),
        ("failback",),
        ("restart", "nominal"),
        ("device",),
        ("remove", "pve3"),
    ],
    ids=" ".join,
)
def test_no_command_changes_a_working_cluster(outdated, command):
    before = outdated.site.state()
    report = outdated.run(*command)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert list_codes(report, "error")[0] == "pillar-render"
    assert outdated.site.state() == before


def test_a_pillar_that_lost_a_link_with_the_broken_file_changes_nothing(master):
    master.break_pillar(compiled=add_link(master))
    assert master.run("apply")["result"] == "refused"
    assert master.site.links() == ["private", "public"]


def test_a_backup_link_that_is_down_is_no_outage(outdated):
    outdated.site.sim.dead = {"public"}
    assert outdated.run("apply")["result"] == "refused"


def test_a_finished_failover_is_no_outage(master):
    master.site.sim.dead = {"private"}
    assert master.run("failover", "degraded")["result"] == "reached"
    del master.node_pillars["pve1"]["layouts"]["degraded"]["links"][1]
    master.break_pillar()
    assert master.run("apply", "degraded")["result"] == "refused"


def test_a_network_whose_state_is_not_known_is_no_outage(outdated):
    for name in outdated.site.nodes:
        outdated.site.backend.returns["corosync.ping", name] = "'corosync.ping' is not available."
    assert outdated.run("failover", "avoid-public")["result"] == "refused"


@pytest.mark.parametrize("is_unrelated", [True, False])
def test_the_operator_can_override_the_error(master, is_unrelated):
    master.break_pillar(compiled=is_unrelated and master.site.pillar)
    assert master.run("failover", "degraded", force="pillar-render")["result"] == "reached"


def test_an_error_that_leaves_the_key_unchanged_is_only_a_warning(master):
    master.break_pillar(compiled=master.site.pillar)
    for command in (("status",), ("plan",), ("failover", "degraded"), ("failback",), ("restart", "nominal")):
        report = master.run(*command)
        assert report["retcode"] == 0 and "pillar-render" in list_codes(report, "warning"), command


def test_the_key_must_equal_the_copy_of_every_node(master):
    old = add_link(master)
    master.node_pillars["pve3"] = old
    master.break_pillar(compiled=old)
    assert master.run("apply")["result"] == "refused"


def test_a_failover_is_finished_although_the_outage_is_over(master):
    master.site.sim.dead = {"private"}
    assert master.run("apply", "degraded")["result"] == "reached"
    master.site.sim.dead = set()
    master.break_pillar()
    assert master.run("failover", "degraded")["result"] == "reached"
    assert master.run("failback")["result"] == "refused"


@pytest.fixture
def drafted(master):
    """A master that compiles a pillar with link 1, which the nodes do not get."""
    master.other_pillars = dict.fromkeys(master.site.nodes, copy.deepcopy(master.site.pillar))
    master.site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    return master


def test_a_planned_change_is_refused_if_refreshed_nodes_have_another_pillar(drafted):
    before = drafted.site.state()
    report = drafted.run("apply")
    assert (report["result"], report["retcode"]) == ("refused", 1)
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (item["code"], item["data"]["keys"]) == ("pillar-conflict", ["corosync:layouts:nominal:links:1"])
    assert drafted.site.state() == before
    assert drafted.run("apply", force="pillar-conflict")["result"] == "reached"


def test_another_pillar_on_the_nodes_stops_no_failover_in_an_outage(drafted):
    drafted.site.sim.dead = {"private"}
    assert drafted.run("failover", "degraded")["result"] == "reached"
    assert drafted.run("failover", "degraded")["retcode"] == 0


def test_a_node_without_a_pillar_is_only_a_warning(master):
    master.other_pillars = {"pve2": None}
    add_link(master)


def test_a_refused_edit_does_not_reach_the_nodes(master):
    master.site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    master.site.pillar["nodes"]["pve2"]["addresses"]["public"] = "203.0.113.77"
    assert master.run("apply")["result"] == "refused"
    assert master.site.pillar not in master.node_pillars.values()


@pytest.mark.parametrize(
    "master, network", [("guide", "private"), ("recommended", "lan")], indirect=["master"]
)
def test_an_outage_uses_the_copy_and_ends_with_the_warning(master, network):
    master.break_pillar()
    master.site.sim.dead = {network}
    command = master.run("status")["verdict"]["command"].split()
    assert command[:2] == ["salt-run", "corosync.failover"]
    report = master.run("failover", *command[2:])
    assert report["result"] == "reached" and master.site.has_quorum()
    assert "pillar-render" in list_codes(report, "warning")
    assert report["verdict"]["command"] == "salt-run corosync.failback"


def test_a_warning_that_is_still_true_stays_on_the_last_screen_of_a_link_change(master):
    master.break_pillar()
    master.site.sim.dead = {"private"}
    report = master.run("apply", "degraded")
    assert report["result"] == "reached" and "pillar-render" in list_codes(report, "warning")
    assert "line 12" in " ".join(" ".join(render.format_report(report)).split())


def test_a_link_change_ends_with_the_warning_that_the_names_have_not_moved(master):
    assert "name-not-primary" in list_codes(master.run("apply", "degraded"), "warning")


def test_apply_refreshes_the_nodes_pillar(master):
    add_link(master)
    assert list(master.node_pillars.values()) == [master.site.pillar] * 3
    assert "pillar-differs" not in list_codes(master.run("status"), "warning")


def test_apply_refreshes_it_without_a_change_of_links_too(master):
    master.site.pillar["certificates"] = "keep"
    report = master.run("apply")
    assert report["result"] == "already" and "pillar-differs" not in list_codes(report, "warning")
    assert list(master.node_pillars.values()) == [master.site.pillar] * 3


def test_no_refresh_comes_before_the_last_step_of_a_failover(master):
    master.site.pillar["certificates"] = "keep"
    master.site.sim.dead = {"private"}
    assert master.run("failover", "degraded")["result"] == "reached"
    calls = [call[0] for call in master.site.backend.calls]
    assert "corosync.step" not in calls[calls.index("saltutil.refresh_pillar") :]


def test_a_preview_shows_that_the_nodes_differ_and_does_not_refresh_them(master):
    master.site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    report = master.run("apply", test=True)
    assert report["result"] == "test" and "pillar-differs" in list_codes(report, "warning")
    assert master.site.pillar not in master.node_pillars.values()
