"""An invalid pillar refuses all work, but in an outage the last good one stands in for it."""

import copy
import json

import jinja2
import pytest
from pve_corosync import render
from pve_corosync.messages import format_message
from pve_corosync.node import last_pillar
from pve_corosync.pillar.digest import compute_digest

from tests.support.package_layout import REPO
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

WATCH = {"failover": "auto", "home": "auto", "healthy_for": "10s"}
#: ``{name: (the edit, the code of its error)}``
TYPOS = {
    "value": (lambda pillar: pillar.update(failback_after="10 minutes"), "option-range"),
    "watch": (lambda pillar: pillar.update(wacth=pillar.pop("watch")), "pillar-unknown-key"),
    "name": (lambda pillar: pillar.update(name=pillar.pop("cluster_name")), "pillar-missing"),
    "blank": (lambda pillar: pillar.update(cluster_name="pr od"), "cluster-name-bad"),
    "nodes": (lambda pillar: pillar.update(nodes=[*pillar["nodes"]]), "pillar-type"),
}


@pytest.fixture
def site(request):
    """A watched cluster whose nodes have stored their pillar."""
    with build_site(DESIGNS[getattr(request, "param", "guide")]) as site:
        site.pillar["watch"] = dict(WATCH)
        assert site.status()["result"] == "ok"
        site.good = copy.deepcopy(site.pillar)
        for name in site.nodes:
            site.backend.run_on_node(name, last_pillar.save, site.good, compute_digest(site.good))
        yield site


def add_typo(site, name="value"):
    """Edit the pillar of the master, refresh the nodes, and return the code of the error."""
    edit, code = TYPOS[name]
    edited = copy.deepcopy(site.good)
    edit(edited)
    serve_pillar(site, edited)
    return code


def serve_pillar(site, edited):
    get_minion = site.world._get_minion

    def get_refreshed_minion(node):
        minion = get_minion(node)
        minion.pillar = edited
        return minion

    site.world.master_fields["pillar"] = lambda minion: {"corosync": copy.deepcopy(edited)}
    site.world._get_minion = get_refreshed_minion


def list_codes(report, severity):
    return [item["code"] for item in report["findings"] if item["severity"] == severity]


def watch(site, checks=1):
    for _ in range(checks):
        report = site.world.run("corosync.watch_look", site.good["nodes"]["pve1"]["minion"])
        site.backend.sleep(60)
    return report


@pytest.mark.parametrize("typo", TYPOS)
def test_status_names_a_failover_that_ends_the_outage(site, typo):
    add_typo(site, typo)
    site.sim.dead = {"private"}
    status = site.status()
    assert "pillar-invalid" in list_codes(status, "warning")
    report = site.type(status["verdict"]["command"])
    assert (report["result"], site.has_quorum(), site.traffic()["names"]) == ("reached", True, "public")
    assert "pillar-invalid" in list_codes(report, "warning")
    assert "saltutil.refresh_pillar" not in site.world.called


def test_a_name_in_other_letters_gets_the_right_one_as_its_remedy(site):
    site.good["layout"] = "NOMINAL"
    add_typo(site)
    assert format_message("write", name="nominal") in [item["remedy"] for item in site.status()["findings"]]


def test_the_warning_names_the_error(site):
    add_typo(site)
    site.sim.dead = {"private"}
    screen = " ".join(" ".join(render.format_report(site.type("salt-run corosync.failover"))).split())
    assert "corosync:failback_after: '10 minutes'" in screen


@pytest.mark.parametrize(
    "command",
    "plan|apply|failover|failback|verify|restart|move_primary degraded|remove pve3|rebuild pve3".split("|"),
)
def test_without_an_outage_a_command_is_refused_with_the_error(site, command):
    before, code = site.state(), add_typo(site)
    report = site.type(f"salt-run corosync.{command}")
    assert (report["result"], report["retcode"], list_codes(report, "error")) == ("refused", 2, [code])
    assert site.state() == before


@pytest.mark.parametrize("command", ["salt-run corosync.status", "salt-call --local corosync.status"])
def test_without_an_outage_status_begins_with_the_error(site, command):
    code = add_typo(site)
    report = site.type(command, "pve1")
    assert (report["retcode"], report["verdict"]["kind"], list_codes(report, "error")) == (
        1,
        "pillar",
        [code],
    )


def test_no_node_is_removed_by_the_last_good_pillar_in_an_outage(site):
    code = add_typo(site)
    site.sim.dead = {"private"}
    report = site.type("salt-run corosync.remove pve3")
    assert (report["result"], list_codes(report, "error")) == ("refused", [code])


def test_a_layout_that_only_the_invalid_pillar_has_is_refused_with_its_error(site):
    code = add_typo(site)
    site.sim.dead = {"private"}
    assert list_codes(site.type("salt-run corosync.failover new"), "error") == [code, "layout-unknown"]


@pytest.mark.parametrize("site", ["recommended"], indirect=True)
def test_names_on_a_network_that_is_down_are_an_outage(site):
    add_typo(site)
    site.sim.dead = {"lan"}
    watch(site, 3)
    assert site.traffic()["names"] != "lan"


@pytest.mark.parametrize("site", ["recommended"], indirect=True)
@pytest.mark.parametrize("by", ["command", "watch"])
def test_loss_on_the_link_that_corosync_sends_on_is_an_outage(site, by):
    add_typo(site)
    site.sim.loss = lambda network, *pair: 30 * (network == "ring0")
    watch(site, 3) if by == "watch" else site.type(site.status()["verdict"]["command"])
    assert site.links()[0] != "ring0"


@pytest.mark.parametrize("console", [None, "pve2"], ids=["master", "console"])
def test_the_timers_of_the_last_link_are_lifted_and_then_nothing_more_is_applied(console):
    with build_site(DESIGNS["recommended"], 3) as site:
        site.pillar["leave_lossy_links"] = True
        assert site.type("salt-run corosync.apply")["retcode"] == 0
        good = copy.deepcopy(site.pillar)
        for name in site.nodes:
            site.backend.run_on_node(name, last_pillar.save, good, compute_digest(good))
        serve_pillar(site, good | {"failback_after": "10 minutes"})
        site.sim.dead = {"ring1"}
        site.world.settle()
        (command,) = [row["remedy"] for row in site.status()["findings"] if row["code"] == "link-no-fallback"]
        command = "salt-call --local corosync.apply" if console else command
        assert site.type(command, console)["result"] == "reached"
        assert "knet_pong_count" not in site.sim.daemons["pve1"].options[0]
        assert site.type(command, console)["retcode"] == 2


def test_a_node_that_is_off_is_not_needed(site):
    add_typo(site)
    site.world.power_off("pve1")
    site.sim.dead = {"private"}
    assert site.type(site.status()["verdict"]["command"])["result"] == "reached"
    assert ["pve2", "pve3"] in site.sim.partitions()


def test_the_pillar_of_a_node_that_was_not_refreshed_stands_in():
    with build_site(DESIGNS["guide"]) as site:
        site.world.master_fields["pillar"] = lambda minion: {"corosync": site.pillar | {"token": "3s"}}
        site.sim.dead = {"private"}
        assert site.type("salt-run corosync.failover")["result"] == "reached"


def test_the_pillar_of_another_cluster_does_not_stand_in(site):
    site.good["cluster_name"] = "new"
    code = add_typo(site)
    site.sim.dead = {"private"}
    assert list_codes(site.type("salt-run corosync.failover"), "error") == [code]


@pytest.mark.parametrize("way", ["console", "salt-ssh"])
def test_the_nodes_fail_over_without_a_master(site, way):
    given = {"pillar": json.dumps(site.good | {"layout": "nomnal"})} if way == "salt-ssh" else {}
    if way == "console":
        add_typo(site)
    site.world.has_master = False
    site.sim.dead = {"private"}
    status = site.world._get_minion("pve1").call("corosync.status", **given)
    assert "corosync.failover" in status["verdict"]["command"] and "pillar-invalid" in list_codes(
        status, "warning"
    )
    for name in site.nodes:
        report = site.world._get_minion(name).call("corosync.apply", degraded=True, **given)
    assert (report["retcode"], site.has_quorum(), site.traffic()["names"]) == (0, True, "public")
    assert "pillar-invalid" in list_codes(report, "warning")


@pytest.mark.parametrize("words", ["apply", "apply degraded", "apply degraded degraded=True"])
def test_without_an_outage_a_console_refuses(site, words):
    before, code = site.state(), add_typo(site)
    report = site.type(f"salt-call --local corosync.{words}", "pve1")
    assert (report["result"], report["retcode"], list_codes(report, "error")) == ("refused", 2, [code])
    assert site.state() == before


def test_without_an_outage_highstate_fails(site):
    site.highstate()  # it notes that it has nothing to do
    add_typo(site)
    state = site.world.highstate("pve1")["corosync.ring_layout"]
    assert state["result"] is False and "10 minutes" in state["comment"]


@pytest.mark.parametrize("dead", [set(), {"private"}], ids=["repaired", "down"])
@pytest.mark.parametrize("failback", ["ask", "auto"])
def test_after_a_finished_failover_highstate_fails_and_names_the_key(site, dead, failback):
    site.sim.dead = {"private"}
    assert site.type("salt-run corosync.failover")["result"] == "reached"
    for name in site.nodes:
        good = site.good | {"failback": failback}
        site.backend.run_on_node(name, last_pillar.save, good, compute_digest(good))
    site.sim.dead = dead
    site.world.settle()
    before = site.state()
    serve_pillar(site, site.good | {"failback": "Auto"})
    for name in site.nodes:
        state = site.world.highstate(name)["corosync.ring_layout"]
        assert state["result"] is False and "corosync:failback" in state["comment"]
    assert site.state() == before


def test_highstate_finishes_a_failover_before_it_fails(site):
    add_typo(site)
    site.sim.dead = {"private"}
    assert site.type("salt-run corosync.apply degraded")["result"] == "reached"
    for name in site.nodes:
        states = site.world.highstate(name)
        assert states.pop("pve_firewall.managed")["result"] is False
        assert all(state["result"] for state in states.values())
        assert "corosync:failback_after" in states["corosync.ring_layout"]["comment"]
    assert site.traffic()["names"] == "public"
    assert site.world.highstate("pve1")["corosync.ring_layout"]["result"] is False


def test_the_fleet_names_the_error_and_in_an_outage_the_failover(site):
    add_typo(site)
    (row,) = site.world.run("corosync.fleet")["clusters"]
    assert (row["kind"], row["ok"]) == ("pillar", False)
    site.sim.dead = {"private"}
    assert site.world.run("corosync.fleet")["clusters"][0]["command"].startswith("salt-run corosync.failover")


@pytest.mark.parametrize("typo", TYPOS)
def test_the_watch_reports_the_error_and_fails_over_but_not_back(site, typo):
    code = add_typo(site, typo)
    report = watch(site, 2)
    assert (report["retcode"], report["result"]) == (2, "refused") and code in list_codes(report, "error")
    assert [tag.rpartition("/")[2] for tag, _data in site.world.events] == ["watch-pillar"]
    site.sim.dead = {"private"}
    watch(site)
    assert site.has_quorum() and site.traffic()["names"] == "public"
    site.sim.dead = set()
    watch(site, 4)
    assert len(site.world.watch_runs) == 1
    del site.world.master_fields["pillar"], site.world._get_minion
    watch(site, 2)
    assert site.traffic()["names"] == "private"


@pytest.mark.parametrize("policy", [False, {"failover": False}])
def test_a_watch_that_an_invalid_pillar_turns_off_does_nothing_and_is_not_shown_as_armed(site, policy):
    serve_pillar(site, site.good | {"watch": policy, "token": "soon"})
    shown = [site.status(), site.world.run("corosync.watch"), *site.world.run("corosync.fleet")["clusters"]]
    assert not any((report.get("watch") or {}).get("armed") for report in shown)
    assert "pillar-invalid" in list_codes(shown[1], "warning")
    site.sim.dead = {"private"}
    watch(site, 2)
    assert not site.world.watch_runs
    assert site.type("salt-run corosync.failover")["result"] == "reached"


def test_the_watch_can_be_paused(site):
    add_typo(site)
    assert site.status()["watch"]["armed"]
    report = site.type("salt-run corosync.watch pause=10m")
    assert (report["watch"]["paused_s"], list_codes(report, "warning")) == (600, ["pillar-invalid"])
    site.sim.dead = {"private"}
    watch(site)
    assert not site.world.watch_runs


def render_beacon_state(minion):
    functions = {
        "pillar.get": lambda key, default: minion.pillar.get(key.removeprefix("corosync:"), default),
        "corosync.fleet_facts": lambda **given: minion.call("corosync.fleet_facts", **given),
    }
    return jinja2.Template((REPO / "states/corosync/watch.sls").read_text()).render(salt=functions)


def test_a_typo_does_not_remove_the_beacon_and_a_valid_pillar_without_a_watch_does(site):
    del site.pillar["watch"]
    assert "beacon.absent" in render_beacon_state(site.world._get_minion("pve1"))
    add_typo(site, "watch")
    minion = site.world._get_minion("pve1")
    assert "beacon.present" in render_beacon_state(minion)
    minion.pillar = {"watch": False}  # as on the command line that uninstalls it
    assert "beacon.absent" in render_beacon_state(minion)
