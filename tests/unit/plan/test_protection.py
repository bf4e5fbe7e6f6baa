"""What ``protect=True`` writes into a generated pillar, and what it says it cannot protect."""

import functools
import re
from unittest import mock

import pytest
import yaml
from pve_corosync import pillar_generator
from pve_corosync.cluster.boot_addresses import ELSEWHERE, make_fate
from pve_corosync.cluster.networks.external_servers import describe_servers
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.layout import Link
from pve_corosync.pillar.link_options import rank_links
from pve_corosync.plan import protection
from pve_corosync.tools import datacenter

from tests.support.simulator import simulation

NETWORKS = {"nic0": "10.0.0.{}", "nic1": "10.1.0.{}", "nic0.7": "10.7.0.{}", "wan": "198.51.100.{}"}
NETWORKS |= {"wg0": "10.9.0.{}", "dummy0": "10.8.0.{}"}
format_yaml = functools.partial(yaml.safe_dump, sort_keys=False)


def generate(links, spares, protect=True, master=None, edit=("", ""), change=None):
    """Return the pillar of a cluster whose networks are named like their interfaces."""
    networks = {name: NETWORKS[name] for name in [*links, *spares]}
    with mock.patch.dict(simulation.NETS, networks, clear=True):
        sim = simulation.Sim(dict(enumerate(links)), ["pve1", "pve2"])
        sim.interfaces = {name: name for name in networks}
        nodes = sim.observed()["nodes"]
    for facts in nodes.values():
        for copy in ("local", "cluster_file"):
            facts[copy]["text"] = facts[copy]["text"].replace(*edit)
        if change:
            change(facts)
        if master:
            facts["master_source"] = facts["addresses"][master][0].partition("/")[0]
    return pillar_generator.adopt(nodes, "pve*", protect)


def test_an_address_in_a_vrf_is_no_network():
    generated = generate(["nic0"], ["nic1"], change=lambda facts: facts.update(in_vrf=["nic1"]))
    assert [*generated.pillar["nodes"]["pve1"]["addresses"]] == ["nic0"]


@pytest.mark.parametrize(
    ("spares", "chosen", "codes"),
    [(["dummy0"], "dummy0", ["link", "shared"]), (["dummy0", "nic1"], "nic1", ["link"])],
)
def test_a_dummy_interface_is_the_last_choice_and_its_cards_are_not_known(spares, chosen, codes):
    generated = generate(["nic0"], spares, change=lambda facts: facts.update(dummies=["dummy0"]))
    assert generated.pillar["layouts"]["nominal"]["links"][1] == {"network": chosen}
    assert list_codes(generated) == codes


def list_codes(generated):
    return [item["code"].removeprefix("protect-") for item in generated.findings]


@pytest.mark.parametrize(
    ("links", "spares", "protected", "codes"),
    [
        (["nic0"], ["nic1"], ["nic0", "nic1"], ["link"]),
        (["nic0"], ["nic0.7", "wan"], ["nic0", "wan"], ["link", "public"]),
        (["nic0"], ["nic1", "wan"], ["nic0", "wan"], ["link", "public"]),
        (["nic0", "nic1"], ["wan"], ["nic0", "nic1"], []),
        (["nic0.7"], ["nic0", "nic1"], ["nic0.7", "nic1"], ["link"]),
        (["nic0.7"], ["nic0"], ["nic0.7", "nic0"], ["link", "no-network"]),
        (["nic0"], [], ["nic0"], ["no-network"]),
        (["nic0"], ["nic0.7"], ["nic0"], ["no-network"]),
        (["nic0", "nic0.7"], [], ["nic0", "nic0.7"], ["no-network"]),
    ],
)
def test_the_second_link_is_as_independent_of_the_first_as_the_cards_allow(links, spares, protected, codes):
    generated = generate(links, spares)
    config = load_config(generated.pillar)
    layout = config.get_layout()
    assert [link.network for link in layout.links.values()] == protected
    assert (layout.leaves_lossy_links, config.watch.failover) == (len(protected) > 1, "auto")
    assert list_codes(generated) == codes


@pytest.mark.parametrize(("links", "spares"), [(["nic0"], ["wan"]), (["nic0", "nic1"], []), (["nic0"], [])])
def test_without_the_option_the_same_keys_are_comments(links, spares):
    text = generate(links, spares, protect=False).format_file(format_yaml)
    config = load_config(yaml.safe_load(text)["corosync"])
    assert len(config.get_layout().links) == len(links) and not config.watch
    uncommented = re.sub(r"(?m)^( +)# (?!failback)", r"\1", text)
    pillars = yaml.safe_load(uncommented)["corosync"], generate(links, spares).pillar
    for pillar in pillars:
        pillar["layouts"].pop("degraded", None)
    assert pillars[0] == pillars[1]


@pytest.mark.parametrize(
    ("links", "spares", "order"),
    [
        (["nic0"], ["wan"], ["wan", "nic0"]),
        (["nic0", "nic1"], [], ["nic1", "nic0"]),
        (["nic0", "nic1", "wan"], [], ["nic1", "nic0", "wan"]),
        (["nic0", "nic0.7"], ["wan"], ["wan", "nic0", "nic0.7"]),
    ],
)
def test_the_failover_keeps_each_network_on_its_number_and_prefers_the_substitute(links, spares, order):
    layouts = load_config(generate(links, spares).pillar).layouts
    normal, failover = ({n: link.network for n, link in layouts[name].links.items()} for name in layouts)
    ranks = rank_links({number: link.options for number, link in layouts["degraded"].links.items()})
    assert normal.items() <= failover.items() and [failover[number] for number in ranks] == order


@pytest.mark.parametrize(
    ("written", "order"),
    [(["public"], ["public", "vrack"]), (["public", "third"], ["public", "third", "vrack"])],
)
def test_a_network_that_a_written_failover_has_left_gets_the_lowest_priority(written, order):
    networks = {"nominal": ["vrack", "public"], "degraded": written}
    layouts = {
        name: simulation.layout(dict(enumerate(row)), ["pve1", "pve2"]) for name, row in networks.items()
    }
    links = protection._align_links(layouts["degraded"].links, layouts["nominal"].links)
    ranked = sorted(links.values(), key=lambda link: -link.get("priority", 1))
    assert [link["network"] for link in ranked] == order


def test_the_network_that_a_failover_leaves_is_the_one_with_the_highest_priority():
    normal = {0: Link("public", {}), 1: Link("vrack", {}, {"knet_link_priority": "20"})}
    links = protection._align_links({0: Link("third", {}), 1: Link("public", {})}, normal)
    ranked = sorted(links.values(), key=lambda link: -link.get("priority", 1))
    assert [link["network"] for link in ranked] == ["third", "public", "vrack"]


def test_the_failover_keeps_the_port_of_a_link():
    pillar = generate(["nic0"], ["wan"], edit=("linknumber: 0", "linknumber: 0\n    mcastport: 5500")).pillar
    assert [layout["links"][0] for layout in pillar["layouts"].values()] == [
        {"network": "nic0", "port": 5500}
    ] * 2


def use_for_migration(facts):
    facts["datacenter"] = datacenter.settings("migration: network=10.1.0.0/24,type=secure\n")


def use_for_backups(facts):
    facts["servers"] = describe_servers("pve1", "pbs: backup\n\tserver 10.1.0.200\n")


def lease_address(facts):
    address = facts["addresses"]["nic1"][0].partition("/")[0]
    facts["next_boot"] = facts["next_boot"] | {"addresses": {address: make_fate(ELSEWHERE)}}


def bond_cards(facts):
    facts["cards"] = {"nic1": ["eno1", "eno2"]}
    facts["bonds"] = {"nic1": {"mode": "balance-rr", "lacp_rate": "", "cards": ["eno1", "eno2"]}}


@pytest.mark.parametrize(
    ("spare", "change", "code", "data"),
    [
        ("nic1", use_for_migration, "protect-shared", {"users": ["migration", "replication"]}),
        ("nic1", use_for_backups, "protect-shared", {"users": ["storages"]}),
        ("nic1", lease_address, "protect-shared", {"nodes": ["pve1", "pve2"]}),
        ("wg0", None, "protect-shared", {"nodes": ["pve1", "pve2"]}),
        ("nic1", bond_cards, "link-bond", {"mode": "balance-rr"}),
    ],
)
def test_the_pillar_says_what_else_the_chosen_network_is(spare, change, code, data):
    generated = generate(["nic0"], [spare], change=change)
    (warning,) = [item for item in generated.findings if item["code"] == code]
    assert warning["data"].items() >= (data | {"network": spare}).items()
    assert warning["text"] in " ".join(line.removeprefix("# ") for line in generated.head)


@pytest.mark.parametrize(("master", "is_cut_off"), [("nic0", True), ("nic0.7", True), ("nic1", False)])
def test_a_master_behind_the_first_network_is_named(master, is_cut_off):
    assert ("master" in list_codes(generate(["nic0"], ["nic0.7", "nic1"], master=master))) == is_cut_off


def test_a_master_behind_the_link_with_the_highest_priority_is_named():
    edit = ("linknumber: 1", "linknumber: 1\n    knet_link_priority: 20")
    assert list_codes(generate(["nic0", "nic1"], [], master="nic1", edit=edit)) == ["master"]


def test_an_unencrypted_cluster_gets_no_public_link():
    assert list_codes(generate(["nic0"], ["wan"], edit=("secauth: on", "secauth: off"))) == ["no-network"]


def test_a_warning_on_the_first_link_rules_out_no_network():
    generated = generate(
        ["nic0"], ["nic1"], edit=("linknumber: 0", "linknumber: 0\n    knet_link_priority: 0")
    )
    assert list_codes(generated) == ["link"]
