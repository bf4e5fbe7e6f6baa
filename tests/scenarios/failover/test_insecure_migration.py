"""Migration that is ``insecure`` without a network never follows the node names in a failover."""

import pytest
from pve_corosync.tools import datacenter

from tests.support.incidents.watch_duty import WATCH
from tests.support.simulator.network_designs import ADDRESSES

INSECURE = "migration: insecure\n"
SECURE = "migration: secure\n"
ON_PRIVATE = "replication: secure,network=10.66.0.0/24\n"

pytestmark = pytest.mark.slow


@pytest.fixture
def open_cluster(design_world):
    """Return a function that opens the guide's cluster, which is judged after every change."""

    def open_judged(text=INSECURE, pillar="generated"):
        world = design_world(f"guide/3/{pillar}")
        world.nodes.datacenter_cfg = text
        start_pmxcfs = world.sim.start_pmxcfs

        def judge_and_start(name):
            check_encrypted(world)
            start_pmxcfs(name)

        world.sim.start_pmxcfs = judge_and_start
        world.on_change = world.on_effect = lambda: check_encrypted(world)
        return world

    return open_judged


def list_name_networks(world):
    daemons = world.sim.daemons.values()
    return {world.sim.nets[at] for daemon in daemons for at in (daemon.published, daemon.hosts[daemon.name])}


def check_encrypted(world):
    if "public" in list_name_networks(world):
        assert datacenter.insecure(datacenter.settings(world.nodes.datacenter_cfg)) == []


def set_down(world, *networks):
    world.sim.dead = {*networks}
    world.settle()


def run_highstate(world, name):
    states = world.highstate(name)
    assert [state["comment"] for state in states.values() if not state["result"]] == []
    return states["pve_node.primary"]


def list_codes(report):
    return [item["code"] for item in report["findings"]]


@pytest.mark.parametrize(
    ("text", "pillar"),
    [
        (INSECURE, "generated"),
        ("migration_unsecure: 1\n", "bare"),
        ("  migration_unsecure: Yes\n", "generated"),
        ("migration: insecure,network=10.66.0.0/24\nreplication: type=insecure\n", "generated"),
    ],
)
def test_the_line_is_secure_for_as_long_as_a_name_is_away(open_cluster, text, pillar):
    world = open_cluster(text, pillar)
    set_down(world, "private")
    preview = world.type("salt-run corosync.failover test=True")[0]
    assert "migration-clear" not in list_codes(preview) and world.nodes.datacenter_cfg == text
    assert world.run("corosync.failover")["retcode"] == 0
    assert list_name_networks(world) == {"public"}
    assert not run_highstate(world, "pve1")["changes"]
    set_down(world)
    assert world.run("corosync.failback")["retcode"] == 0
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (text, {})


def test_the_consoles_do_the_same(open_cluster):
    world = open_cluster()
    world.has_master = False
    set_down(world, "private")
    assert world.type("salt-call --local corosync.apply degraded=True", world.running)[-1]["retcode"] == 0
    assert list_name_networks(world) == {"public"}
    set_down(world)
    assert world.type("salt-call --local corosync.apply nominal names=True", ["pve1"])[0]["retcode"] == 0
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (INSECURE, {})


def test_highstates_secure_the_line_with_the_first_name_and_restore_it_with_the_last(open_cluster):
    world = open_cluster()
    for layout, expected in (("degraded", [True, False, False]), ("nominal", [False, False, True])):
        world.pillar["layout"] = layout
        assert ["datacenter" in run_highstate(world, name)["changes"] for name in world.running] == expected
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (INSECURE, {})


def test_the_line_stays_secure_with_a_warning_if_the_names_stay(open_cluster):
    world = open_cluster()
    set_down(world, "private")
    world.run("corosync.failover")
    world.pillar["layouts"] = {"nominal": {"links": {0: {"network": "public"}}, "primary": "public"}}
    report = world.run("corosync.failback")
    assert report["retcode"] == 0
    assert [item["data"] for item in report["findings"] if item["code"].startswith("datacenter-")] == [
        {"key": "migration"}
    ]
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (SECURE, {})


@pytest.mark.parametrize("internal", ["10.66.0.{}", "203.0.113.{}"])
@pytest.mark.parametrize("name", ["degraded", "backup"])
def test_neither_the_layouts_name_nor_a_public_internal_network_decides(
    open_cluster, monkeypatch, name, internal
):
    monkeypatch.setitem(ADDRESSES, "private", internal)
    world = open_cluster()
    world.nodes.sleep(600)
    world.pillar["layouts"][name] = world.pillar["layouts"].pop("degraded")
    world.pillar |= {"layout": name, "watch": WATCH}
    set_down(world, "private")
    for _ in range(2):
        world.nodes.sleep(60)
        world.run("corosync.watch_look")
    assert (list_name_networks(world), world.nodes.datacenter_cfg) == ({"public"}, SECURE)
    set_down(world)
    world.pillar["layout"] = "nominal"
    assert world.run("corosync.failback")["retcode"] == 0
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (INSECURE, {})


def test_an_edit_that_moves_the_names_to_public_addresses_encrypts_for_good(open_cluster):
    world = open_cluster()
    world.pillar["layouts"]["nominal"]["primary"] = "public"
    report = world.run("corosync.failback")
    assert report["retcode"] == 0 and "datacenter-stays-secure" in list_codes(report)
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (SECURE, {})


def test_a_highstate_encrypts_before_an_edit_moves_its_name_to_a_public_address(open_cluster):
    world = open_cluster()
    world.pillar["layouts"]["nominal"]["primary"] = "public"
    assert "hosts" in run_highstate(world, "pve1")["changes"]
    assert world.nodes.datacenter_cfg == SECURE


def test_a_failback_is_no_failover_while_the_pillar_says_degraded(design_world):
    world = design_world("guide/2/generated")
    world.pillar["layout"] = "degraded"
    set_down(world, "private")
    world.run("corosync.failover")
    world.nodes.datacenter_cfg = INSECURE
    set_down(world)
    assert world.run("corosync.failback", "nominal")["retcode"] == 0
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (INSECURE, {})
    world.pillar["layout"] = "nominal"
    for name in world.running:
        run_highstate(world, name)
    set_down(world, "private")
    assert world.run("corosync.failover")["retcode"] == 0
    assert (list_name_networks(world), world.nodes.datacenter_cfg) == ({"public"}, SECURE)


def test_a_failover_to_a_layout_of_another_name_restores_nothing_on_public_addresses(design_world):
    """While the pillar says ``backup``, the failback looks like a failover, and records the line."""
    world = design_world("guide/2/generated")
    world.pillar["layouts"]["backup"] = world.pillar["layouts"].pop("degraded")
    world.pillar["layout"] = "backup"
    world.run("corosync.failover", "backup")
    world.nodes.datacenter_cfg = INSECURE
    assert world.run("corosync.failback", "nominal")["retcode"] == 0
    world.pillar["layout"] = "nominal"
    set_down(world, "private")
    assert world.run("corosync.failover", "backup")["retcode"] == 0
    assert (list_name_networks(world), world.nodes.datacenter_cfg) == ({"public"}, SECURE)


@pytest.mark.parametrize("pillar", ["generated", "bare"])
def test_a_record_that_has_the_wrong_direction_restores_nothing(open_cluster, pillar):
    """Release 0.15.0 has stored this after a failback, while the pillar said ``degraded``."""
    world = open_cluster(SECURE, pillar)
    public = {name: row["addresses"]["public"] for name, row in world.pillar["nodes"].items()}
    world.nodes.replaced = {"migration": {"value": " insecure", "layout": "degraded", "addresses": public}}
    set_down(world, "private")
    assert world.run("corosync.failover")["retcode"] == 0
    assert (list_name_networks(world), world.nodes.datacenter_cfg) == ({"public"}, SECURE)
    set_down(world)
    assert "datacenter-stays-secure" in list_codes(world.run("corosync.failback"))
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (SECURE, {})


@pytest.mark.parametrize("by_highstate", [False, True])
def test_a_cluster_whose_normal_network_is_public_gets_its_line_back(design_world, by_highstate):
    world = design_world("rented/3/old")
    world.nodes.datacenter_cfg = INSECURE
    world.pillar["layouts"]["degraded"]["primary"] = "private"
    for layout, network, text in (("degraded", "private", SECURE), ("nominal", "public", INSECURE)):
        if by_highstate:
            world.pillar["layout"] = layout
            for name in world.running:
                run_highstate(world, name)
        else:
            assert world.run("corosync.failover", layout)["retcode"] == 0
        assert (list_name_networks(world), world.nodes.datacenter_cfg) == ({network}, text)
    assert world.nodes.replaced == {}


def test_a_run_warns_if_its_node_has_left_the_line_insecure(design_world):
    """A node of release 0.15.0 reports that it can secure the line, but goes by the layout's name."""
    world = design_world("guide/3/generated")
    world.nodes.datacenter_cfg = INSECURE
    world.nodes.returns["pve_node.data_network", "pve1"] = datacenter.changed("", "")
    world.pillar["layouts"]["nominal"]["primary"] = "public"
    assert "migration-clear" in list_codes(world.run("corosync.failback"))


def forget_offline_addresses(world):
    """Have ``.members`` lack the address of an offline node, as it does after a restart of pve-cluster."""
    members = world.sim.members

    def read_members(name, group=None):
        file = members(name, group)
        for row in file["nodelist"].values():
            if not row["online"]:
                row["ip"] = None
        return file

    world.sim.members = read_members


def test_the_line_waits_for_a_node_that_the_failback_has_skipped(open_cluster):
    world = open_cluster()
    forget_offline_addresses(world)
    set_down(world, "private")
    world.run("corosync.failover")
    world.power_off("pve3")
    set_down(world)
    assert world.run("corosync.failback", skip="pve3")["retcode"] == 0
    assert world.nodes.datacenter_cfg == SECURE
    world.boot("pve3")
    world.settle()
    assert world.run("corosync.failback")["retcode"] == 0
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (INSECURE, {})


def test_a_failover_warns_if_the_line_stays_insecure(design_world):
    world = design_world("guide/3/generated")
    world.nodes.datacenter_cfg = INSECURE
    world.nodes.returns["pve_node.data_network", "pve1"] = datacenter.changed("", "")
    set_down(world, "private")
    report = world.run("corosync.failover")
    assert report["retcode"] == 0 and "migration-clear" in list_codes(report)


def test_no_name_moves_if_the_line_cannot_be_changed(open_cluster):
    world = open_cluster()
    world.nodes.returns["pve_node.data_network", "pve1"] = "the lock of datacenter.cfg is held"
    set_down(world, "private")
    assert world.run("corosync.failover")["retcode"] == 1
    assert world.sim.has_quorum("pve1") and list_name_networks(world) == {"private"}
    world.nodes.returns.clear()
    assert world.follow(world.ask_status()["command"])["retcode"] == 0
    assert list_name_networks(world) == {"public"}


def test_replication_keeps_its_subnet_until_a_name_has_moved(open_cluster):
    world = open_cluster(INSECURE + ON_PRIVATE)
    world.nodes.returns["pve_node.publish_address", "pve1"] = "no peer answers"
    assert world.run("corosync.failover")["retcode"] == 1
    assert world.nodes.datacenter_cfg == SECURE + ON_PRIVATE
    world.nodes.returns.clear()
    run_highstate(world, "pve1")
    assert world.nodes.datacenter_cfg == SECURE + "replication: secure\n"


def test_a_second_insecure_line_does_not_bring_the_first_back_before_the_names(open_cluster):
    """While the pillar says ``backup``, the failback looks like a failover, and begins by encrypting."""
    world = open_cluster()
    world.pillar["layouts"]["backup"] = world.pillar["layouts"].pop("degraded")
    world.run("corosync.failover", "backup")
    world.pillar["layout"] = "backup"
    world.nodes.datacenter_cfg += "replication: insecure\n"
    world.on_change = world.on_effect = lambda: None
    world.nodes.returns["pve_node.publish_address", "pve1"] = "no peer answers"
    assert world.run("corosync.failback", "nominal")["retcode"] == 1
    assert world.nodes.datacenter_cfg == SECURE + "replication: secure\n"


def test_a_failover_that_leaves_the_names_alone_changes_no_line(design_world):
    world = design_world("recommended/3/generated")
    world.nodes.datacenter_cfg = INSECURE
    set_down(world, "ring0", "ring1")
    assert world.run("corosync.failover")["retcode"] == 0
    assert (world.nodes.datacenter_cfg, world.nodes.replaced) == (INSECURE, {})
