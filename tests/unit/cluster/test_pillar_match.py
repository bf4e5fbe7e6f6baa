"""Which values of a valid pillar the nodes contradict, and which they do not."""

import pytest
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.pillar_match import Kind, Mismatch, find_mismatches
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulated_cluster, simulation

THREE = ("pve1", "pve2", "pve3")
TWO = THREE[:2]
KEY = "corosync:nodes:{}:addresses:{}"


def observe(nodes=THREE):
    return simulation.Sim({0: "vrack"}, nodes).observed()


def build_pillar(nodes=THREE, **addresses):
    pillar = simulated_cluster.pillar(nodes)
    for name, row in addresses.items():
        pillar["nodes"][name]["addresses"] |= row
    return pillar


def find(pillar, observed, **how):
    return find_mismatches(as_cluster(observed, load_config(pillar).get_layout(), **how))


def find_addresses(pillar, observed):
    return {row.key: row.actual for row in find(pillar, observed)}


@pytest.mark.parametrize("nodes", [TWO, THREE], ids=len)
@pytest.mark.parametrize(
    ("network", "value"),
    [
        ("vrack", "10.66.0.22"),
        ("vrack", "10.67.0.2"),
        ("public", "198.51.100.22"),
        ("public", "198.52.100.2"),
    ],
)
def test_a_mistyped_address_is_named_with_the_one_that_the_node_has(nodes, network, value):
    (mismatch,) = find(build_pillar(nodes, pve2={network: value}), observe(nodes))
    assert mismatch.to_finding()["data"] == {
        "kind": "address",
        "node": "pve2",
        "key": KEY.format("pve2", network),
        "value": value,
        "actual": simulation.address(network, 2),
    }
    assert not mismatch.is_foreign


def test_a_routed_address_is_found_by_its_use():
    observed = observe(TWO)
    for facts in observed["nodes"].values():
        facts["addresses"]["eth0"] = [facts["addresses"]["eth0"][0].replace("/24", "/32")]
    pillar = build_pillar(TWO, pve2={"vrack": "10.66.0.22"})
    assert find_addresses(pillar, observed) == {KEY.format("pve2", "vrack"): "10.66.0.2"}


def test_addresses_that_two_nodes_have_swapped_are_both_wrong():
    pillar = build_pillar(pve1={"vrack": "10.66.0.2"}, pve2={"vrack": "10.66.0.1"})
    expected = {KEY.format("pve1", "vrack"): "10.66.0.1", KEY.format("pve2", "vrack"): "10.66.0.2"}
    assert find_addresses(pillar, observe()) == expected


@pytest.mark.parametrize("nodes", [TWO, THREE], ids=len)
@pytest.mark.parametrize("number", [1, 2])
def test_two_swapped_networks_are_blamed_on_their_node_alone(nodes, number):
    name, own = f"pve{number}", {net: simulation.address(net, number) for net in ("vrack", "public")}
    pillar = build_pillar(nodes, **{name: {"vrack": own["public"], "public": own["vrack"]}})
    assert find_addresses(pillar, observe(nodes)) == {KEY.format(name, net): own[net] for net in own}


@pytest.mark.parametrize("network", ["vrack", "public"])
def test_a_lost_card_is_no_mismatch(network):
    sim = simulation.Sim({0: "vrack"}, THREE)
    sim.gone.add((network, "pve2"))
    assert find(build_pillar(), sim) == []


def test_an_address_that_was_added_for_a_move_is_no_mismatch():
    observed = observe()
    observed["nodes"]["pve2"]["addresses"]["eth0"].append("10.66.0.22/24")
    assert find(build_pillar(pve2={"vrack": "10.66.0.22"}), observed) == []


def test_nothing_is_known_of_a_node_that_does_not_answer():
    observed = observe()
    del observed["nodes"]["pve2"]
    assert find(build_pillar(pve2={"vrack": "10.66.0.22"}), observed) == []


def test_the_nodes_of_another_cluster_contradict_its_name_and_not_each_address():
    pillar = build_pillar(pve2={"vrack": "10.66.0.22"}) | {"cluster_name": "test"}
    mismatches = find(pillar, observe(), skip=["pve3"])
    assert [(row.kind, row.node, row.actual) for row in mismatches] == [
        (Kind.CLUSTER, n, "prod") for n in TWO
    ]
    assert all(row.is_foreign for row in mismatches)


@pytest.mark.parametrize("kind", Kind)
def test_only_a_pillar_with_the_right_cluster_and_minions_applies_to_a_node(kind):
    mismatch = Mismatch(kind, "pve2", "corosync:nodes", "wanted", "actual")
    assert mismatch.is_foreign == (kind not in (Kind.UNLISTED, Kind.ADDRESS))


def test_a_minion_of_another_node_is_named():
    observed = observe()
    observed["nodes"]["pve2"] = observed["nodes"].pop("pve3")
    assert [(row.key, row.actual) for row in find(build_pillar(), observed)] == [
        ("corosync:nodes:pve2:minion", "pve3")
    ]


def test_a_member_that_the_pillar_lacks_is_not_foreign():
    (mismatch,) = find(build_pillar(TWO), observe())
    assert (mismatch.kind, mismatch.node, mismatch.is_foreign) == (Kind.UNLISTED, "pve3", False)


@pytest.mark.parametrize(
    ("minion", "number", "kinds"),
    [(simulation.minion("pve2"), 9, []), ("other", 2, []), ("other", 9, [Kind.STRANGER])],
    ids=["its minion id", "its addresses", "only its name"],
)
def test_a_machine_without_a_cluster_needs_more_than_the_name_of_a_node(minion, number, kinds):
    facts = simulation.fresh("pve2", number) | {"minion": minion}
    assert [row.kind for row in find(build_pillar(), {"nodes": {"pve2": facts}})] == kinds


def test_the_layouts_get_the_address_that_the_node_has():
    observed = as_cluster(observe())
    config = rebase_config(load_config(build_pillar(pve2={"vrack": "10.66.0.22"})), observed)
    right = load_config(build_pillar())
    assert (config.layouts, config.networks) == (right.layouts, right.networks)
    assert locate(observed, config.layouts).active == ["nominal"]
    assert [row.value for row in find_mismatches(observed.toward(config.get_layout()))] == ["10.66.0.22"]


def test_an_operator_can_insist_on_an_address_that_a_node_lacks():
    config = load_config(build_pillar(pve2={"public": "198.51.100.22"}))
    request = build_request(config, "degraded", force=["address-absent"])
    layout = request.with_effective_layout(as_cluster(observe())).layout
    assert layout.links[0].addresses["pve2"] == "198.51.100.22"
