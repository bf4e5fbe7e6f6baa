"""A failover starts from what runs and changes only what failed; the return undoes it."""

import contextlib

import pytest
from pve_corosync.masterless import layout_change

from tests.support.incidents import pillar_edits
from tests.support.incidents.rules import find_routes, list_quorate
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

pytestmark = pytest.mark.slow

PLAIN = "apply degraded=True"


class Site:
    """A world, with short forms for what happens to it."""

    def __init__(self, world):
        self.world = world
        self.sim = world.sim
        self.pillar = world.pillar
        self.nominal = world.pillar["layouts"]["nominal"]

    def set_down(self, *networks):
        self.sim.dead = set(networks)
        self.world.settle()

    def run(self, words):
        self.world.nodes.sleep(60)
        return self.world.type(f"salt-run corosync.{words}")[0]

    def call(self, words, *nodes):
        """Type a command on consoles in turn, and return the last report."""
        return self.world.type(f"salt-call --local corosync.{words}", nodes or ["pve1"])[-1]

    def highstate(self):
        """Return the comments of the states that failed."""
        rows = [row for name in self.world.running for row in self.world.highstate(name).values()]
        return [row["comment"] for row in rows if not row["result"]]

    def fail_over(self, how):
        if how == "master":
            self.run("failover")
        elif how == "console":
            self.call(PLAIN, *self.world.running)
        else:
            self.pillar["watch"] = {"failover": "auto"}
            self.run("watch_look")
            self.run("watch_look")

    @property
    def links(self):
        return [self.sim.nets[row["pve1"]] for _, row in sorted(self.sim.daemons["pve1"].links.items())]

    def find_network(self, user):
        routes = find_routes(self.sim, self.world.running)
        (network,) = {network for route, network in routes.items() if route[0] == user}
        return network

    @property
    def state(self):
        return self.links, self.find_network("names"), self.sim.read_etc_pve("pve1")["datacenter.cfg"]

    @property
    def record(self):
        return self.world.nodes.reached["pve1"]


@pytest.fixture
def build():
    with contextlib.ExitStack() as stack:
        yield lambda design, count=2, pillar="generated": Site(
            stack.enter_context(build_world(Sequence(design, count, pillar)))
        )


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


# ---- an edit that nobody has applied

EDITS = {
    "a ring is dropped": lambda world: pillar_edits.drop_ring(world, "ring1"),
    "a ring is added": lambda world: pillar_edits.add_ring(world, "lan"),
    "a ring is only prepared": lambda world: pillar_edits.prepare_ring(world, "new"),
    "a ring is renumbered": lambda world: pillar_edits.renumber(world, "ring0"),
    "a network is removed": lambda world: pillar_edits.remove(world, "ring1"),
    "the names move": lambda world: pillar_edits.move_names(world, "ring1"),
    "the token changes": lambda world: world.pillar.update(token=9000),
}


@pytest.mark.parametrize("how", ["master", "watch", "console"])
@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_does_not_ride_on_a_failover_of_migration(build, edit, how):
    site = build("recommended")
    file = site.sim.daemons["pve1"].text
    EDITS[edit](site.world)
    site.set_down(*site.sim.dead, "bulk")
    site.fail_over(how)
    assert (site.find_network("names"), site.find_network("migration")) == ("lan", "lan")
    assert site.sim.daemons["pve1"].text == file
    assert site.highstate() == [] and site.find_network("migration") != "bulk"
    is_applied = site.sim.daemons["pve1"].text != file or site.find_network("names") != "lan"
    assert is_applied == (edit != "a ring is only prepared")


@pytest.mark.parametrize("how", ["master", "watch", "console"])
@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_does_not_keep_a_failover_from_restoring_quorum(build, edit, how):
    site = build("recommended")
    EDITS[edit](site.world)
    site.set_down(*site.sim.dead, "ring0", "ring1")
    site.fail_over(how)
    assert list_quorate(site.sim) == ["pve1", "pve2"]
    assert site.state[:2] == (["ring0", "ring1", "lan"], "lan")


@pytest.mark.parametrize("edit", EDITS)
def test_a_console_failover_with_nothing_down_applies_no_edit(build, edit):
    site = build("recommended")
    before = site.state, site.sim.daemons["pve1"].text
    EDITS[edit](site.world)
    assert site.call(PLAIN)["result"] == "already"
    assert (site.state, site.sim.daemons["pve1"].text) == before


def test_the_failback_applies_the_edit(build):
    site = build("recommended")
    pillar_edits.drop_ring(site.world, "ring1")
    site.set_down("ring0", "ring1")
    site.run("failover")
    site.set_down("ring1")
    assert site.run("failback")["retcode"] == 0 and site.links == ["ring0"]


def test_apply_takes_an_edit_into_the_active_failover_and_a_repeat_of_the_failover_does_not(build):
    site = build("recommended")
    site.set_down("bulk")
    site.run("failover")
    pillar_edits.drop_ring(site.world, "ring1")
    assert site.run("failover avoid-bulk")["result"] == "already"
    assert site.run("apply avoid-bulk")["result"] == "reached"
    assert site.highstate() == [] and site.links == ["ring0"]


def test_apply_also_takes_in_an_edit_that_changes_no_link(build):
    site = build("recommended")
    site.set_down("bulk")
    site.run("failover")
    pillar_edits.move_names(site.world, "ring1")
    assert site.run("apply avoid-bulk")["result"] == "already"
    assert site.run("failover avoid-bulk")["retcode"] == 0 and site.find_network("names") == "ring1"


def test_the_record_has_the_base_by_address_and_the_causes(build):
    site = build("recommended")
    site.run("failover avoid-lan-via-bulk")
    site.set_down("ring1", "ring0")
    site.run("failover")
    base = site.record["base"]
    assert [link["addresses"]["pve1"] for link in base["links"]] == ["10.10.0.1", "10.11.0.1"]
    assert base["primary"]["addresses"]["pve1"] == "192.168.7.1"
    assert site.record["causes"] == {"lan": "asked", "ring0": "down", "ring1": "down"}


def test_the_nodes_roll_a_failback_back_to_the_links_that_ran(build):
    site = build("recommended")
    site.run("failover avoid-ring0")
    pillar_edits.drop_ring(site.world, "ring1")
    assert site.run("apply nominal confirm=60")["retcode"] == 0 and site.links == ["ring0"]
    back = site.world.nodes.ready["pve1"]
    site.world.pillar = back["pillar"]
    site.call(f"apply {back['layout']} degraded=True names=False")
    assert site.links == ["ring0", "ring1"]


# ---- a cluster that has failed over


@pytest.mark.parametrize("how", ["master", "console"])
@pytest.mark.parametrize("down", [["cable"], []], ids=["still down", "flickered back"])
def test_a_repeat_changes_nothing(build, how, down):
    site = build("home lab")
    site.set_down("cable")
    site.fail_over(how)
    after = site.state
    site.set_down(*down)
    site.fail_over(how)
    assert site.state == after and site.find_network("names") == "lan"


def test_a_second_outage_keeps_announced_work(build):
    site = build("recommended")
    site.run("failover avoid-lan-via-bulk until=2h why=switch")
    site.set_down("ring0", "ring1")
    assert site.run("failover")["retcode"] == 0
    assert site.state[:2] == (["ring0", "ring1", "bulk"], "bulk")
    assert site.run("status")["planned"]["why"] == "switch"


def test_announced_work_yields_to_a_loss_of_quorum(build):
    site = build("recommended")
    site.run("failover avoid-lan-via-bulk until=2h")
    site.set_down("ring0", "ring1", "bulk")
    site.run("failover")
    assert list_quorate(site.sim) == ["pve1", "pve2"] and site.find_network("names") == "lan"


@pytest.mark.parametrize("first", ["degraded", "avoid-private-via-public"])
def test_a_second_failover_is_no_failback_of_the_first(build, first):
    site = build("guide, migration network")
    site.pillar["layouts"]["degraded"] = {
        "links": {0: {"network": "public"}, 1: {"network": "private"}},
        "primary": "public",
    }
    home = site.state
    site.set_down("private")
    site.run(f"failover {first}")
    after = site.state[:2]
    site.set_down("bulk")
    assert site.run("failover")["retcode"] == 0
    assert site.highstate() == [] and site.state[:2] == after
    site.set_down()
    assert site.run("failback")["retcode"] == 0 and site.state == home


@pytest.fixture
def unlisted(build):
    """The network of migration is down, and the pillar lacks it."""
    site = build("recommended")
    for row in site.pillar["nodes"].values():
        del row["addresses"]["bulk"]
    site.set_down("bulk")
    return site


def test_a_failover_without_a_working_substitute_is_refused(unlisted):
    for report in (unlisted.run("failover"), unlisted.run("failover test=True"), unlisted.call(PLAIN)):
        assert (report["result"], report["retcode"], list_errors(report)) == ("refused", 1, ["failover-none"])


# ---- the return by the pillar


def test_highstate_accepts_a_pillar_that_names_the_active_failover_and_returns_with_it(build):
    site = build("rented, private migration")
    home = site.state
    site.set_down("private")
    assert site.run("failover")["layout"] == "degraded"
    site.pillar["layout"] = "degraded"
    assert site.highstate() == []
    site.set_down()
    assert site.highstate() == [] and site.find_network("migration") == "public"
    site.pillar["layout"] = "nominal"
    site.highstate()
    site.run("failback")
    assert site.state == home


def test_migration_returns_though_the_pillar_had_another_layout_when_it_left(build):
    site = build("home lab, cable as link 0")
    home = site.state
    site.set_down("cable")
    site.pillar["layout"] = "degraded"
    site.highstate()
    site.run("failover")
    assert site.find_network("migration") == "lan"
    site.set_down()
    site.pillar["layout"] = "nominal"
    site.highstate()
    assert site.run("failback")["retcode"] == 0 and site.state == home


def test_a_permanent_move_ends_the_failover(build):
    site = build("rented, private migration")
    site.pillar["layouts"]["moved"] = {"links": {0: {"network": "public"}}, "primary": "public"}
    assert site.run("failover moved")["retcode"] == 0
    site.pillar["layout"] = "moved"
    assert site.run("status")["verdict"]["kind"] == "healthy"
    site.pillar["layouts"] = {"moved": site.pillar["layouts"]["moved"]}
    for row in site.pillar["nodes"].values():
        del row["addresses"]["private"]
    site.set_down("private")
    assert site.highstate() == [] and site.run("status")["verdict"]["kind"] == "healthy"
    assert site.find_network("migration") == "public"


# ---- consoles


def test_a_console_pings_the_networks_that_the_master_does(unlisted):
    assert (
        unlisted.call("status")["verdict"]["kind"] == unlisted.run("status")["verdict"]["kind"] == "dead-link"
    )


def test_a_console_sees_a_cut_cable_between_two_other_nodes(build):
    site = build("recommended", 3)
    site.set_down(("bulk", "pve2", "pve3"))
    assert site.call(PLAIN)["layout"] == "avoid-bulk"
    assert site.call("status")["verdict"]["after_repair"] == ["bulk"]
    assert list_errors(site.call("apply nominal names=True")) == ["primary-dead"]
    assert site.find_network("migration") == "lan"


@pytest.mark.parametrize("first", ["cable", "bulk"])
def test_a_console_joins_the_failover_that_another_has_begun(build, first):
    site = build("home lab, spare card", 3, "bare")
    site.set_down("lan")
    assert site.call(f"apply avoid-lan-via-{first} degraded=True")["result"] == "waiting"
    for node in ("pve2", "pve3"):
        assert site.call(PLAIN, node)["layout"] == f"avoid-lan-via-{first}"
    assert site.state[:2] == (["lan", first], first)


def test_a_console_that_has_waited_for_the_lock_joins_the_failover_of_its_holder(build, monkeypatch):
    site = build("recommended", 2, "bare")
    site.set_down("lan")
    change = layout_change._change_with_quorum

    def change_after_another_run(run, findings):
        monkeypatch.setattr(layout_change, "_change_with_quorum", change)
        assert run.request.layout.name == "avoid-lan-via-bulk"
        site.call("apply avoid-lan-via-ring1 degraded=True", "pve2")
        return change(run, findings)

    monkeypatch.setattr(layout_change, "_change_with_quorum", change_after_another_run)
    site.call(PLAIN)
    assert site.find_network("names") == "ring1"


# ---- programs that were written for a node of 0.4.0 or 0.5.0


@pytest.fixture
def repaired(build):
    """The consoles have failed over to a named layout, and the network is back."""
    site = build("rented, private migration", 2, "old")
    site.nominal["primary"] = "private"
    site.run("failback")
    site.home = site.state
    site.set_down("private")
    site.call("apply degraded degraded=True", "pve1", "pve2")
    assert (site.find_network("names"), site.find_network("migration")) == ("public", "public")
    site.set_down()
    return site


@pytest.mark.parametrize("words", ["apply nominal", "failback", "apply nominal names=True"])
def test_the_failback_restores_what_the_consoles_moved(repaired, words):
    assert repaired.call(words)["result"] == "reached" and repaired.state == repaired.home


def test_the_failback_restores_what_a_console_of_0_5_0_moved(repaired):
    for record in repaired.world.nodes.reached.values():
        del record["console"], record["base"], record["causes"]
    assert repaired.call("apply nominal")["result"] == "reached" and repaired.state == repaired.home


def test_names_false_fails_back_only_the_links(repaired):
    assert repaired.call("apply nominal names=False")["result"] == "reached"
    assert repaired.state[:2] == (["private"], "public")


def test_apply_leaves_the_names_that_the_master_moved(build):
    site = build("guide")
    site.run("failover")
    assert site.call("apply nominal")["result"] == "reached"
    assert site.state[:2] == (["private"], "public")
