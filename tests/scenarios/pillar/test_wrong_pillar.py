"""A pillar that is valid and wrong hurts no cluster, and stops no rescue."""

import copy

import pytest
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step

from tests.support.incidents.rules import list_quorate
from tests.support.simulator import simulation
from tests.support.simulator.network_designs import Design, build_site

pytestmark = pytest.mark.slow

THREE = ("pve1", "pve2", "pve3")
TWO = THREE[:2]
KEY = "corosync:nodes:pve2:addresses:{}"


def run(world, command):
    return world.type(f"salt-run corosync.{command}")[0]


def describe(world):
    """Return all that a command can move."""
    rows = world.sim.daemons.values()
    files = [(row.version, row.published, dict(row.hosts), row.boot) for row in rows]
    return files, world.nodes.datacenter_cfg, dict(world.nodes.certified), [*world.nodes.reloads]


def list_codes(report, severity):
    return {item["code"] for item in report["findings"] if item["severity"] == severity}


def list_keys(report):
    return [item["data"]["key"] for item in report["findings"] if item["code"] == "pillar-mismatch"]


def mistype(world, network="vrack"):
    world.pillar["nodes"]["pve2"]["addresses"][network] += "2"


def swap_nodes(world, network="vrack"):
    one, two = (world.pillar["nodes"][name]["addresses"] for name in TWO)
    one[network], two[network] = two[network], one[network]


def swap_networks(world, network):
    own = world.pillar["nodes"]["pve2"]["addresses"]
    own[network], own["bulk"] = own["bulk"], own[network]


def check_twice(world):
    for _ in range(2):
        world.nodes.sleep(60)
        report = run(world, "watch_look")
    return report


@pytest.fixture
def watched(design_world):
    """Return a function that opens a watched cluster whose minions keep their pillar."""

    def open_watched(design, failover="auto"):
        world = design_world(f"{design}/3/generated")
        world.pillar["watch"] = {"failover": failover}
        world.pillars.freeze()
        return world

    return open_watched


# ---- the watch and status


@pytest.mark.parametrize(
    ("design", "mistake", "network"),
    [
        ("recommended", mistype, "lan"),
        ("recommended", mistype, "bulk"),
        ("recommended", swap_networks, "lan"),
        ("rented", mistype, "public"),
        ("guide", swap_nodes, "private"),
    ],
)
def test_a_saved_mistake_starts_no_failover_and_is_named(watched, design, mistake, network):
    world = watched(design)
    mistake(world, network)
    before = describe(world)
    report = check_twice(world)
    assert describe(world) == before
    assert report["decision"]["code"] == "watch-pillar" and KEY.format(network) in list_keys(report)
    status = run(world, "status")
    assert (status["verdict"]["kind"], status["verdict"]["command"], status["retcode"]) == ("wrong", "", 1)
    assert any(KEY.format(network) in item["remedy"] for item in status["findings"])


@pytest.mark.parametrize("failover", ["auto", "degraded"])
@pytest.mark.parametrize("network", ["private", "public"])
def test_the_watch_ends_an_outage_on_top_of_a_typo_with_the_real_address(watched, network, failover):
    world = watched("guide", failover)
    mistype(world, network)
    world.pillars.refresh("pve2")
    world.sim.dead.add("private")
    world.settle()
    check_twice(world)
    assert list_quorate(world.sim) == [*THREE]
    public = {name: world.sim.address("public", name) for name in THREE}
    assert all(row.hosts == public and public in row.links.values() for row in world.sim.daemons.values())
    assert "corosync.failover" not in run(world, "status")["verdict"]["command"]


@pytest.mark.parametrize("fault", ["loss", "lost card"])
def test_a_fault_of_the_mistyped_network_still_counts(watched, fault):
    world = watched("recommended")
    mistype(world, "lan")
    if fault == "loss":
        world.sim.lose("lan", 30)
    else:
        world.sim.gone.add(("lan", "pve3"))
    check_twice(world)
    assert "lan" not in {world.sim.nets[address] for address in world.nodes.published().values()}


@pytest.mark.parametrize("network", ["ring1", "cable"], ids=["used", "unused"])
def test_the_watch_fails_back_beside_a_wrong_address_if_the_command_does(network):
    with build_site(Design(("ring0", "ring1"), "lan", unused=("cable",))) as site:
        site.pillar["watch"] = {"failover": "auto", "home": "auto", "healthy_for": 60}
        site.sim.dead = {"lan"}
        check_twice(site.world)
        substitute = site.traffic()["names"]
        mistype(site.world, network)
        site.sim.dead = set()
        is_allowed = run(site.world, "failback test=True")["retcode"] == 0
        check_twice(site.world)
        check_twice(site.world)
        assert substitute != "lan" and is_allowed == (network == "cable")
        assert site.traffic()["names"] == ("lan" if is_allowed else substitute)
        assert len(site.world.watch_runs) == (2 if is_allowed else 1), "it begins no run that is refused"


def test_the_consoles_end_an_outage_on_top_of_a_typo(plain_world):
    world = plain_world(TWO)
    mistype(world)
    world.sim.dead.add("vrack")
    world.settle()
    world.has_master = False
    world.type("salt-call --local corosync.apply degraded degraded=True", TWO)
    assert list_quorate(world.sim) == [*TWO]
    assert {world.sim.nets[address] for address in world.nodes.published().values()} == {"public"}


@pytest.mark.parametrize("command", ["apply", "failback", "move_primary", "verify", "failover avoid-bulk"])
def test_without_an_outage_no_command_goes_by_a_mistyped_name(design_world, command):
    world = design_world("recommended/3/generated")
    mistype(world, "lan")
    before = describe(world)
    report = run(world, command)
    assert report["retcode"] == 1 and KEY.format("lan") in list_keys(report)
    assert describe(world) == before


# ---- highstate


def rename_cluster(world):
    world.pillar["cluster_name"] = "test"
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}


def forget_member(world):
    del world.pillar["nodes"]["pve3"]


def swap_minions(world):
    one, two = (world.pillar["nodes"][name] for name in TWO)
    one["minion"], two["minion"] = two["minion"], one["minion"]


def add_link_by_hand(world):
    text = simulation.conf({0: "vrack", 1: "third"}, THREE, 6, {1: {"knet_link_priority": "10"}})
    world.sim.take(Step("cluster", 6, text, ""))
    world.settle()


def rescue_by_hand_from_cut(world):
    add_link_by_hand(world)
    world.sim.dead.add("vrack")
    world.settle()


def rescue_by_hand_from_loss(world):
    add_link_by_hand(world)
    world.sim.lose("vrack", 10)
    world.settle()


@pytest.mark.parametrize(
    "mistake",
    [mistype, swap_nodes, rename_cluster, forget_member, rescue_by_hand_from_cut, rescue_by_hand_from_loss],
)
def test_highstate_fails_and_the_cluster_keeps_quorum_and_ssh(plain_world, mistake):
    world = plain_world(THREE)
    mistake(world)
    before = describe(world)
    assert not any(world.highstate(name)["corosync.ring_layout"]["result"] for name in THREE)
    assert describe(world) == before and list_quorate(world.sim) == [*THREE]
    assert all(world.sim.admits_peer_ssh("vrack", "pve2", name) for name in ("pve1", "pve3"))


@pytest.mark.parametrize("arguments", [{}, {"layout": "nominal"}], ids=["by default", "with a layout"])
@pytest.mark.parametrize("node", ["pve2", "pve3"])
@pytest.mark.parametrize("mistake", [mistype, swap_nodes])
def test_the_state_of_the_names_checks_the_pillar_by_itself(design_world, mistake, node, arguments):
    world = design_world("recommended/3/generated")
    mistake(world, "lan")
    before = describe(world)
    result = world._get_minion(node).apply_state("pve_node.primary", **arguments)
    assert result["result"] is False and KEY.format("lan") in result["comment"]
    assert describe(world) == before


def test_the_names_do_not_follow_the_pillar_of_another_cluster(plain_world):
    world = plain_world(THREE)
    world.pillar["cluster_name"] = "test"
    world.pillar["layouts"]["nominal"]["primary"] = "public"
    before = describe(world)
    result = world._get_minion("pve1").apply_state("pve_node.primary")
    assert result["result"] is False and "corosync:cluster_name" in result["comment"]
    assert describe(world) == before


@pytest.mark.parametrize(("token", "count"), [(30000, 1), (3000, 0)])
def test_a_token_beyond_the_watchdog_is_applied_with_a_warning(plain_world, token, count):
    world = plain_world(THREE)
    for daemon in world.sim.daemons.values():
        daemon.ha = {"armed": True, "configured": True}
    world.pillar["token"] = token
    state = world.highstate("pve1")["corosync.ring_layout"]
    known = [item["text"] for item in run(world, "status")["findings"] if item["code"] == "ha-slow-token"]
    assert state["result"] and state["changes"] and len(known) == len(state.get("warnings", ())) == count
    assert all(text in state["warnings"][0] for text in known)


def test_a_new_link_brings_no_warning_of_names_that_the_next_state_adds(plain_world):
    world = plain_world(TWO)
    for name, daemon in world.sim.daemons.items():
        daemon.hosts = {name: daemon.hosts[name]}  # as the installer leaves it
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    states = world.highstate("pve1")
    links = states["corosync.ring_layout"]
    assert links["result"] and links["changes"] and "hosts" in states["pve_node.primary"]["changes"]
    assert "warnings" not in links


@pytest.mark.parametrize("kind", ["insecure", "secure"])
def test_migration_follows_an_edit_to_a_public_network_encrypted(plain_world, kind):
    world = plain_world(THREE)
    world.nodes.datacenter_cfg = f"migration: {kind}\n"
    world.pillar["layouts"]["nominal"]["primary"] = "public"
    state = world.highstate("pve1")["pve_node.primary"]
    assert state["result"] and "hosts" in state["changes"] and "warnings" not in state
    assert world.nodes.datacenter_cfg == "migration: secure\n"
    note = format_message("datacenter-stays-secure", key="migration")
    assert (note in state["comment"]) == (kind == "insecure")


# ---- procedures


@pytest.mark.parametrize(
    "command",
    [
        *(
            "reboot pve1",
            "ready pve1",
            "remove pve3",
            "rebuild pve3",
            "recover 100",
            "device",
            "restart nominal",
        ),
        *("failover", "move_primary", "update_certs renew=True", "reload_services always=True", "replicate"),
    ],
)
def test_a_copied_pillar_with_the_old_minion_ids_does_not_reach_the_first_cluster(plain_world, command):
    world = plain_world(THREE)
    world.pillars.freeze()
    copied = copy.deepcopy(world.pillar) | {"cluster_name": "test", "device": False}
    for row in copied["nodes"].values():
        row["addresses"] = {network: f"{address}0" for network, address in row["addresses"].items()}
    others = {f"{name}.test.example" for name in THREE}
    world.master_fields |= {
        "accepted": lambda target, kind: {
            id for id in {*world.node_of, *others} if kind != "list" or id in target
        },
        "pillar": lambda minion: {"corosync": copy.deepcopy(copied if minion in others else world.pillar)},
    }
    if command == "remove pve3":
        world.power_off("pve3")
        world.settle()
    before = describe(world)
    report = run(world, f"{command} cluster=test")
    assert report["result"] == "refused" and list_codes(report, "error") & {
        "pillar-mismatch",
        "cluster-other",
    }
    assert describe(world) == before


@pytest.mark.parametrize(
    ("mistake", "command"),
    [
        (swap_minions, "reboot pve1"),
        (forget_member, "reboot pve1"),
        (add_link_by_hand, "restart"),
        (mistype, "restart nominal"),
    ],
)
def test_a_procedure_is_refused_if_the_pillar_has_other_nodes_or_links(plain_world, mistake, command):
    world = plain_world(THREE)
    mistake(world)
    before = describe(world)
    assert run(world, command)["result"] == "refused" and describe(world) == before


@pytest.mark.parametrize("sign", ["its minion", "an old pillar and SSH", "none"])
def test_a_forced_removal_looks_for_a_node_that_the_pillar_lacks(plain_world, sign):
    world = plain_world(TWO)
    world.sim.dead.add("vrack")
    if sign == "an old pillar and SSH":
        world.pillars.freeze()
        world.stopped_minions.add("pve2")
        world.nodes.open.add((simulation.address("public", 2), 22))
    elif sign == "none":
        world.power_off("pve2")
    world.settle()
    del world.pillar["nodes"]["pve2"]
    report = run(world, "remove pve2 force=remove-no-quorum")
    expected = ("removed", set()) if sign == "none" else ("refused", {"remove-alive"})
    assert (report["result"], list_codes(report, "error")) == expected
