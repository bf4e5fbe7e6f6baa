"""A pillar that does not compile changes nothing outside an outage, and runs refresh the nodes' copies."""

import copy

import pytest
from pve_corosync import render
from pve_corosync.pillar.digest import compute_digest

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_minion import Minion

pytestmark = pytest.mark.slow

YAML_ERROR = "Rendering SLS 'corosync' failed: mapping values are not allowed here, line 12"


class Pillars:
    """Salt's pillar in a ``Scenario``: the master compiles it, and a node keeps its copy until a refresh."""

    def __init__(self, site):
        self.site = site
        #: what compiles of the pillar while it has a YAML error; None while it has none.
        self.broken = None
        #: ``{node: its copy of the pillar}``
        self.copies = {name: copy.deepcopy(site.pillar) for name in site.nodes}
        #: ``{node: the pillar that Salt gives it}``, if that is not the one that the master compiles.
        self.others = {}
        world = site.world
        report_facts = world.nodes.report_facts
        world.master_fields["pillar"] = lambda minion: copy.deepcopy(self.broken or {"corosync": site.pillar})
        world.nodes.report_facts = lambda name: (
            report_facts(name) | {"pillar": compute_digest(self.copies[name])}
        )
        world.nodes.saltutil_refresh_pillar = self._refresh
        world._get_minion = self._get_minion

    def add_error(self, compiled=None):
        """Put a YAML error into the pillar; ``compiled`` is what is left of the key ``corosync``."""
        self.broken = {"_errors": [YAML_ERROR]} | ({"corosync": compiled} if compiled else {})

    def _refresh(self, name, wait):
        assert not self.broken, "the node would lose its pillar"
        self.copies[name] = copy.deepcopy(self.others.get(name, self.site.pillar))
        return True

    def _get_minion(self, name):
        minion = Minion(self.site.backend, name, self.site.pillar)
        minion.pillar = self.copies[name]
        return minion


@pytest.fixture
def site(request):
    with build_site(DESIGNS[getattr(request, "param", "guide")]) as site:
        site.pillars = Pillars(site)
        assert site.status()["result"] == "ok"
        yield site


def run(site, function, *args, **kwargs):
    return site.world.run(f"corosync.{function}", *args, **kwargs)


def add_link(site):
    """Add link 1 and apply it; return the pillar from before."""
    old = copy.deepcopy(site.pillar)
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert run(site, "apply")["result"] == "reached"
    return old


def list_codes(report, severity):
    return [item["code"] for item in report["findings"] if item["severity"] == severity]


@pytest.fixture
def outdated(site):
    """A master with a YAML error, whose nodes have a copy of the pillar that lacks link 1."""
    old = add_link(site)
    site.pillars.copies = dict.fromkeys(site.nodes, old)
    site.pillars.add_error()
    return site


def test_status_begins_with_the_error_and_does_not_advise_the_old_copy(outdated):
    report = run(outdated, "status")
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
    before = outdated.state()
    report = run(outdated, *command)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert list_codes(report, "error")[0] == "pillar-render"
    assert outdated.state() == before


def test_a_pillar_that_lost_a_link_with_the_broken_file_changes_nothing(site):
    site.pillars.add_error(compiled=add_link(site))
    assert run(site, "apply")["result"] == "refused"
    assert site.links() == ["private", "public"]


def test_a_backup_link_that_is_down_is_no_outage(outdated):
    outdated.sim.dead = {"public"}
    assert run(outdated, "apply")["result"] == "refused"


def test_a_finished_failover_is_no_outage(site):
    site.sim.dead = {"private"}
    assert run(site, "failover", "degraded")["result"] == "reached"
    del site.pillars.copies["pve1"]["layouts"]["degraded"]["links"][1]
    site.pillars.add_error()
    assert run(site, "apply", "degraded")["result"] == "refused"


def test_a_network_whose_state_is_not_known_is_no_outage(outdated):
    for name in outdated.nodes:
        outdated.backend.returns["corosync.ping", name] = "'corosync.ping' is not available."
    assert run(outdated, "failover", "avoid-public")["result"] == "refused"


@pytest.mark.parametrize("is_unrelated", [True, False])
def test_the_operator_can_override_the_error(site, is_unrelated):
    site.pillars.add_error(compiled=is_unrelated and site.pillar)
    assert run(site, "failover", "degraded", force="pillar-render")["result"] == "reached"


def test_an_error_that_leaves_the_key_unchanged_is_only_a_warning(site):
    site.pillars.add_error(compiled=site.pillar)
    for command in (("status",), ("plan",), ("failover", "degraded"), ("failback",), ("restart", "nominal")):
        report = run(site, *command)
        assert report["retcode"] == 0 and "pillar-render" in list_codes(report, "warning"), command


def test_the_key_must_equal_the_copy_of_every_node(site):
    old = add_link(site)
    site.pillars.copies["pve3"] = old
    site.pillars.add_error(compiled=old)
    assert run(site, "apply")["result"] == "refused"


def test_a_failover_is_finished_although_the_outage_is_over(site):
    site.sim.dead = {"private"}
    assert run(site, "apply", "degraded")["result"] == "reached"
    site.sim.dead = set()
    site.pillars.add_error()
    assert run(site, "failover", "degraded")["result"] == "reached"
    assert run(site, "failback")["result"] == "refused"


@pytest.fixture
def drafted(site):
    """A master that compiles a pillar with link 1, which the nodes do not get."""
    site.pillars.others = dict.fromkeys(site.nodes, copy.deepcopy(site.pillar))
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    return site


def test_a_planned_change_is_refused_if_refreshed_nodes_have_another_pillar(drafted):
    before = drafted.state()
    report = run(drafted, "apply")
    assert (report["result"], report["retcode"]) == ("refused", 1)
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (item["code"], item["data"]["keys"]) == ("pillar-conflict", ["corosync:layouts:nominal:links:1"])
    assert drafted.state() == before
    assert run(drafted, "apply", force="pillar-conflict")["result"] == "reached"


def test_another_pillar_on_the_nodes_stops_no_failover_in_an_outage(drafted):
    drafted.sim.dead = {"private"}
    assert run(drafted, "failover", "degraded")["result"] == "reached"
    assert run(drafted, "failover", "degraded")["retcode"] == 0


def test_a_node_without_a_pillar_is_only_a_warning(site):
    site.pillars.others = {"pve2": None}
    add_link(site)


def test_a_refused_edit_does_not_reach_the_nodes(site):
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    site.pillar["nodes"]["pve2"]["addresses"]["public"] = "203.0.113.77"
    assert run(site, "apply")["result"] == "refused"
    assert site.pillar not in site.pillars.copies.values()


@pytest.mark.parametrize("site, network", [("guide", "private"), ("recommended", "lan")], indirect=["site"])
def test_an_outage_uses_the_copy_and_ends_with_the_warning(site, network):
    site.pillars.add_error()
    site.sim.dead = {network}
    command = run(site, "status")["verdict"]["command"].split()
    assert command[:2] == ["salt-run", "corosync.failover"]
    report = run(site, "failover", *command[2:])
    assert report["result"] == "reached" and site.has_quorum()
    assert "pillar-render" in list_codes(report, "warning")
    assert report["verdict"]["command"] == "salt-run corosync.failback"


def test_a_warning_that_is_still_true_stays_on_the_last_screen_of_a_link_change(site):
    site.pillars.add_error()
    site.sim.dead = {"private"}
    report = run(site, "apply", "degraded")
    assert report["result"] == "reached" and "pillar-render" in list_codes(report, "warning")
    assert "line 12" in " ".join(" ".join(render.format_report(report)).split())


def test_a_link_change_ends_with_the_warning_that_the_names_have_not_moved(site):
    assert "name-not-primary" in list_codes(run(site, "apply", "degraded"), "warning")


def test_apply_refreshes_the_nodes_pillar(site):
    add_link(site)
    assert list(site.pillars.copies.values()) == [site.pillar] * 3
    assert "pillar-differs" not in list_codes(run(site, "status"), "warning")


def test_apply_refreshes_it_without_a_change_of_links_too(site):
    site.pillar["certificates"] = "renew"
    report = run(site, "apply")
    assert report["result"] == "already" and "pillar-differs" not in list_codes(report, "warning")
    assert list(site.pillars.copies.values()) == [site.pillar] * 3


def test_a_repeated_failover_refreshes_it_although_its_links_are_active(site):
    site.sim.dead = {"private"}
    run(site, "failover", "degraded")
    site.pillar["certificates"] = "renew"
    assert run(site, "failover", "degraded")["retcode"] == 0
    assert list(site.pillars.copies.values()) == [site.pillar] * 3


def test_no_refresh_comes_before_the_last_step_of_a_failover(site):
    site.pillar["certificates"] = "renew"
    site.sim.dead = {"private"}
    assert run(site, "failover", "degraded")["result"] == "reached"
    calls = site.world.called
    assert "corosync.step" not in calls[calls.index("saltutil.refresh_pillar") :]


def test_a_preview_shows_that_the_nodes_differ_and_does_not_refresh_them(site):
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    report = run(site, "apply", test=True)
    assert report["result"] == "test" and "pillar-differs" in list_codes(report, "warning")
    assert site.pillar not in site.pillars.copies.values()
